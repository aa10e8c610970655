//! The key files, which are read at start-up and again whenever they change.

pub(crate) mod rotation;

use crm_core::data::packet::{KeyChange, KeyStep};
use crm_core::model::WITNESS;
use crm_wire::{AuthKey, AuthKeys, KeyId, check_mode};
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Largest key file, in bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// Reads and validates a key file.
///
/// # Errors
/// The file is missing, readable by other users, or invalid. The message names the file and its
/// mode or line, and never contains a secret.
pub fn load(path: &Path) -> Result<AuthKeys, String> {
    let name = path.display().to_string();
    AuthKeys::parse(&name, &read(path)?).map_err(|error| error.to_string())
}

/// Returns the file's text, which is wiped from memory on drop.
fn read(path: &Path) -> Result<Zeroizing<String>, String> {
    let name = path.display().to_string();
    let mut file = File::open(path).map_err(|error| {
        format!(
            "{name} cannot be read: {error}\nhint: `crm init` creates it on the first node; copy it \
             to the others with mode 600"
        )
    })?;
    // Check the open file, not the path, so that the checked file is the one that is read.
    let meta = file.metadata().map_err(|error| format!("{name}: {error}"))?;
    check_mode(&name, meta.permissions().mode()).map_err(|error| error.to_string())?;
    // Allocate once: a growing buffer would leave copies of the keys in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX as usize + 1));
    (&mut file)
        .take(FILE_BYTES_MAX)
        .read_to_end(&mut bytes)
        .map_err(|error| format!("{name} cannot be read: {error}"))?;
    // The keys in force are stored nowhere else, so the file must open however it was saved. They
    // are ASCII, which UTF-16 only pads with zero bytes.
    let mut text = Zeroizing::new(crm_text::decode(&bytes));
    text.retain(|it| !matches!(it, '\0' | '\u{feff}'));
    Ok(if text.contains('\n') { text } else { Zeroizing::new(text.replace('\r', "\n")) })
}

/// Loads the nodes' keys and, if that file exists, the witness key. A bad witness key only costs
/// the witness's vote, so its problem is returned together with the nodes' keys.
///
/// # Errors
/// As [`load`], for the nodes' keys.
pub(crate) fn load_both(
    nodes: &Path,
    witness: &Path,
) -> Result<(AuthKeys, Option<String>), String> {
    let keys = load(nodes)?;
    if !witness.exists() {
        return Ok((keys, None));
    }
    let both = load(witness).and_then(|others| {
        keys.clone().with_keys_for(WITNESS, &others).map_err(|key| {
            let (nodes, witness) = (nodes.display(), witness.display());
            format!(
                "{witness}: key {key} is in {nodes} too; `crm keygen --witness` generates a new one"
            )
        })
    });
    match both {
        Ok(both) => Ok((both, None)),
        Err(problem) => Ok((keys, Some(problem))),
    }
}

/// Applies one step of a cluster-wide key rotation to the local key file.
///
/// # Errors
/// Why the file was left unchanged.
fn change(path: &Path, witness: &Path, change: &KeyChange) -> Result<(), String> {
    let name = path.display().to_string();
    let text = read(path)?;
    let keys = AuthKeys::parse(&name, &text).map_err(|error| error.to_string())?;
    let under = keys.find(KeyId(change.under));
    let key = under
        .and_then(|under| AuthKey::take_over(KeyId(change.number), &change.sealed, under))
        .ok_or_else(|| {
            format!("key {} was encrypted with a key that is not in {name}", change.number)
        })?;
    if change.step == KeyStep::Witness {
        return crate::store::replace_file(witness, crm_wire::file_with(&key).as_bytes(), 0o600)
            .map_err(|error| format!("{} cannot be written: {error}", witness.display()));
    }
    let refused = |error: crm_wire::RotationError| error.to_string();
    let accepted = crm_wire::accept_key(&name, &text, &key).map_err(refused)?;
    let before = text.clone();
    let mut text = accepted.unwrap_or(text);
    if matches!(change.step, KeyStep::SendWith | KeyStep::DropOthers) {
        text = crm_wire::switch_sending(&name, &text, key.id()).map_err(refused)?;
    }
    if change.step == KeyStep::DropOthers {
        text = crm_wire::drop_others(&name, &text).map_err(refused)?;
    }
    // A step is repeated until it is confirmed. Skip needless writes, or a slow disk would lag.
    if text == before {
        return Ok(());
    }
    crate::store::replace_file(path, text.as_bytes(), 0o600)
        .map_err(|error| format!("{name} cannot be written: {error}"))
}

/// Validates the key file and syncs it to disk, which the operator's copy may not have done.
///
/// # Errors
/// What is wrong with the file, with a hint.
pub fn sync_keys(path: &Path) -> Result<(), String> {
    load(path)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(path)
        .and_then(|file| file.sync_all())
        .and_then(|()| File::open(directory.unwrap_or(Path::new(".")))?.sync_all())
        .map_err(|error| format!("{} cannot be synced: {error}", path.display()))
}

/// Inode, timestamps, size and mode of a file, for detecting changes.
type FileStamp = Option<(u64, i64, i64, i64, u64, u32)>;

/// Detects changes to the key files.
#[derive(Clone, Debug)]
pub(crate) struct KeyFile {
    path: PathBuf,
    /// The witness key file. Only nodes have one.
    witness: Option<PathBuf>,
    stamps: (FileStamp, FileStamp),
}

impl KeyFile {
    /// Call this before the keys are first read, or a change in between is missed.
    pub(crate) fn new(path: PathBuf, witness: Option<PathBuf>) -> KeyFile {
        let mut file = KeyFile { path, witness, stamps: (None, None) };
        file.stamps = file.current_stamps();
        file
    }

    fn current_stamps(&self) -> (FileStamp, FileStamp) {
        (file_stamp(&self.path), self.witness.as_deref().and_then(file_stamp))
    }

    /// Loads the keys again, as [`load_both`] does, if a file has changed since the last call.
    pub(crate) fn changed(&mut self) -> Option<Result<(AuthKeys, Option<String>), String>> {
        let now = self.current_stamps();
        if now == self.stamps {
            return None;
        }
        self.stamps = now;
        Some(match &self.witness {
            Some(witness) => load_both(&self.path, witness),
            None => load(&self.path).map(|keys| (keys, None)),
        })
    }

    /// See [`change`].
    pub(crate) fn change(&self, change: &KeyChange) -> Result<(), String> {
        let Some(witness) = &self.witness else {
            return Err("a witness's key cannot be changed remotely".to_owned());
        };
        self::change(&self.path, witness, change)
    }
}

fn file_stamp(path: &Path) -> FileStamp {
    let meta = fs::metadata(path).ok()?;
    Some((meta.ino(), meta.mtime(), meta.mtime_nsec(), meta.ctime_nsec(), meta.len(), meta.mode()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    fn write(path: &Path, mode: u32) {
        fs::write(path, crm_wire::generate(std::array::from_fn(|place| place as u8)).as_bytes())
            .expect("write");
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("chmod");
    }

    #[test]
    fn a_key_file_that_others_may_read_is_refused_with_file_and_mode() {
        let dir = TempDir::new();
        let path = dir.path().join("authkeys");
        write(&path, 0o600);
        assert!(load(&path).is_ok());
        for mode in [0o640, 0o604, 0o644] {
            write(&path, mode);
            let error = load(&path).expect_err("refused");
            assert!(error.contains("authkeys") && error.contains(&format!("{mode:o}")), "{error}");
        }
    }

    #[test]
    fn a_key_file_opens_however_it_was_saved() {
        let dir = TempDir::new();
        let path = dir.path().join("authkeys");
        write(&path, 0o600);
        let text = fs::read_to_string(&path).expect("read");
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_be_bytes));
        for saved in
            [utf16, text.replace('\n', "\r").into(), format!("\u{feff}\u{feff}{text}").into()]
        {
            fs::write(&path, saved).expect("write");
            assert_eq!(*read(&path).expect("read"), text);
        }
    }

    #[test]
    fn an_empty_key_file_is_refused() {
        let dir = TempDir::new();
        let path = dir.path().join("authkeys");
        write(&path, 0o600);
        assert_eq!(sync_keys(&path), Ok(()));
        fs::write(&path, "").expect("write");
        let error = sync_keys(&path).expect_err("empty");
        assert!(error.contains("authkeys") && error.contains("\nhint: "), "{error}");
    }

    #[test]
    fn a_change_is_seen_once_and_a_bad_file_says_why() {
        let dir = TempDir::new();
        let path = dir.path().join("authkeys");
        write(&path, 0o600);
        let mut file = KeyFile::new(path.clone(), None);
        assert!(file.changed().is_none());
        fs::write(&path, "auth 3\n").expect("write");
        assert!(matches!(file.changed(), Some(Err(_))));
        assert!(file.changed().is_none());
        fs::remove_file(&path).expect("remove");
        assert!(matches!(file.changed(), Some(Err(_))), "a missing file keeps the old keys");
    }
}
