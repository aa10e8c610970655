//! Keeps `cluster.yaml` in step with the configuration in force, and detects unapplied edits.
//!
//! The cluster state is authoritative. An edited file is never overwritten and never acted on: the
//! core receives its digest and reports that it differs.

use crate::store::config_text::{CONFIG_BYTES_MAX, read_limited, remember_applied};
use crate::store::replace_file;
use crm_core::model::split_committed;
use crm_core::types::digest::digest;
use crm_core::types::id::Digest;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The mode of every new copy of the configuration. Any value may be a secret that crm does not
/// recognise.
pub const CONFIG_MODE: u32 = 0o600;

/// Holds the digest of the text that the daemon last wrote to the file.
const APPLIED: &str = "applied";
/// Holds the digest of the text that is being written.
const APPLYING: &str = "applying";

#[derive(Debug)]
pub(crate) struct ConfigFile {
    file: PathBuf,
    state: PathBuf,
    /// The text in force, with its agents' meta-data.
    wanted: Option<String>,
    seen: Option<(Option<SystemTime>, u64)>,
    reported: Option<FileState>,
    /// The last text in force that the file had. A full disk may keep it from [`APPLIED`].
    followed: Option<Digest>,
    /// The last attempt to update the file or its bookkeeping has failed.
    has_failed: bool,
}

/// The state of the file, as it is reported to the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileState {
    /// `None` if the file is unreadable.
    pub(crate) digest: Option<Digest>,
    /// No operator has edited the file, and it could not be rewritten.
    pub(crate) is_outdated: bool,
}

/// The digest of the last text in force that `cluster.yaml` had. An edit was made to that text.
#[must_use]
pub fn base_of_edit(state: &Path) -> Option<Digest> {
    stored_digest(&state.join(APPLIED))
}

impl ConfigFile {
    pub(crate) fn new(file: PathBuf, state: PathBuf) -> ConfigFile {
        ConfigFile {
            file,
            state,
            wanted: None,
            seen: None,
            reported: None,
            followed: None,
            has_failed: false,
        }
    }

    /// Sets the text in force, and rewrites the file unless an operator has edited it.
    ///
    /// # Errors
    /// The file cannot be written. The daemon continues, and calls [`ConfigFile::retry`].
    pub(crate) fn in_force(&mut self, text: &str) -> Result<(), String> {
        let previous = self.wanted.replace(text.to_owned());
        let synced = self.sync_file(previous.as_deref());
        self.has_failed = synced.is_err();
        synced.map_err(|error| {
            format!(
                "{} cannot be updated to the configuration in force: {error}",
                self.file.display()
            )
        })
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Repeats the update of the file. Its first failure has been reported.
    pub(crate) fn retry(&mut self) {
        self.has_failed = self.sync_file(None).is_err();
    }

    /// `previous` was in force until now.
    fn sync_file(&mut self, previous: Option<&str>) -> io::Result<()> {
        let Some(committed) = self.wanted.as_deref() else { return Ok(()) };
        let (wanted, _) = split_committed(committed);
        let found = match fs::File::open(&self.file) {
            Ok(file) => {
                let mode = file.metadata()?.permissions().mode() & 0o777;
                let mut bytes = Vec::new();
                file.take(CONFIG_BYTES_MAX + 1).read_to_end(&mut bytes)?;
                Some((bytes, mode))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };

        let wanted_digest = Some(digest(wanted.as_bytes()));
        if found.as_ref().map(|(bytes, _)| digest_of(bytes)) == wanted_digest {
            self.followed = wanted_digest;
        }

        // An edited file no longer has the text that a rollback needs.
        if let Some((previous, (found, _))) = previous.zip(found.as_ref())
            && let (text, _) = split_committed(previous)
            && text != wanted
            && text != crm_text::decode(found)
        {
            self.save_previous(text.as_bytes())?;
        }

        match found {
            Some((found, _)) if crm_text::decode(&found) == wanted => {}
            Some((found, _)) if !self.is_ours(digest_of(&found)) => return Ok(()),
            Some((found, mode)) => {
                // After a crash here, the next daemon must recognise both texts as its own.
                if base_of_edit(&self.state) != Some(digest_of(&found)) {
                    remember_applied(&self.state, &crm_text::decode(&found))?;
                }
                self.mark_applying(wanted)?;
                self.save_previous(&found)?;
                // The operator sets the mode on one node only, so the daemon restricts its own copy
                // when the first secret arrives.
                if has_secrets(committed) && !has_secrets(&crm_text::decode(&found)) {
                    fs::set_permissions(&self.file, fs::Permissions::from_mode(mode & 0o770))?;
                }
                replace_file(&self.file, wanted.as_bytes(), CONFIG_MODE)?;
            }
            None => {
                self.mark_applying(wanted)?;
                replace_file(&self.file, wanted.as_bytes(), CONFIG_MODE)?;
            }
        }
        self.followed = wanted_digest;
        if base_of_edit(&self.state) != wanted_digest {
            remember_applied(&self.state, wanted)?;
        }
        // Usually the file does not exist.
        let _ = fs::remove_file(self.state.join(APPLYING));
        Ok(())
    }

    fn save_previous(&self, text: &[u8]) -> io::Result<()> {
        let old = self.file.with_extension("yaml.old");
        // A replaced file keeps its mode, and an earlier backup may be more permissive.
        match fs::remove_file(&old) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => replace_file(&old, text, CONFIG_MODE),
        }
    }

    fn mark_applying(&self, text: &str) -> io::Result<()> {
        let line = format!("{:032x}\n", digest(text.as_bytes()).0);
        replace_file(&self.state.join(APPLYING), line.as_bytes(), 0o600)
    }

    /// Whether a daemon wrote this text, as opposed to an operator.
    fn is_ours(&self, text: Digest) -> bool {
        let is_stored = |name| stored_digest(&self.state.join(name)) == Some(text);
        self.followed == Some(text) || [APPLIED, APPLYING].into_iter().any(is_stored)
    }

    /// The state of the file, if it changed since the last call.
    pub(crate) fn changed(&mut self) -> Option<FileState> {
        let meta = fs::metadata(&self.file).ok();
        let seen = meta.map(|meta| (meta.modified().ok(), meta.len()));
        let before = self.reported.map(|it| it.digest);
        let is_untouched = std::mem::replace(&mut self.seen, seen) == seen;
        let now = before
            .filter(|_| is_untouched)
            .unwrap_or_else(|| read_limited(&self.file).ok().map(|text| digest(text.as_bytes())));

        if before != Some(now) && self.is_in_force(now) {
            // An edit was discarded, so the file follows the configuration again.
            self.retry();
        }
        let is_outdated =
            self.has_failed && !self.is_in_force(now) && now.is_none_or(|it| self.is_ours(it));
        let state = FileState { digest: now, is_outdated };
        (self.reported.replace(state) != Some(state)).then_some(state)
    }

    fn is_in_force(&self, text: Option<Digest>) -> bool {
        let wanted = self.wanted.as_deref().map(|text| digest(split_committed(text).0.as_bytes()));
        text.is_some() && text == wanted
    }
}

fn stored_digest(file: &Path) -> Option<Digest> {
    let text = fs::read_to_string(file).ok()?;
    u128::from_str_radix(text.trim(), 16).ok().map(Digest)
}

fn has_secrets(text: &str) -> bool {
    crm_config::redact(text).is_some_and(|redacted| !redacted.secrets.is_empty())
}

/// The digest of the decoded text, whatever encoding the editor used.
fn digest_of(bytes: &[u8]) -> Digest {
    digest(crm_text::decode(bytes).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    fn config_file(dir: &TempDir) -> ConfigFile {
        ConfigFile::new(dir.path().join("cluster.yaml"), dir.path().to_owned())
    }
    fn read(dir: &TempDir, name: &str) -> Option<String> {
        fs::read_to_string(dir.path().join(name)).ok()
    }

    #[test]
    fn a_file_still_follows_after_the_daemon_died_while_it_wrote_it() {
        let dir = TempDir::new();
        // Make the last step fail: a file cannot replace a directory.
        let in_the_way = dir.path().join(APPLIED);
        fs::create_dir(&in_the_way).expect("a directory");
        config_file(&dir).in_force("one").expect_err("cut short");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("one"));
        fs::remove_dir(&in_the_way).expect("removed");
        config_file(&dir).in_force("two").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("two"));
    }

    #[test]
    fn an_unedited_file_is_updated_and_backed_up() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        config_file.in_force("one").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("one"));
        config_file.in_force("two").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("two"));
        assert_eq!(read(&dir, "cluster.yaml.old").as_deref(), Some("one"));
    }

    #[test]
    fn new_copies_are_private_and_an_existing_file_keeps_its_mode() {
        let dir = TempDir::new();
        let set = |name: &str, mode| {
            fs::set_permissions(dir.path().join(name), fs::Permissions::from_mode(mode))
                .expect("chmod");
        };
        let mode =
            |name: &str| fs::metadata(dir.path().join(name)).expect("there").permissions().mode();
        let mut config_file = config_file(&dir);
        config_file.in_force("one").expect("written");
        assert_eq!(mode("cluster.yaml") & 0o777, 0o600);
        for (text, kept) in [("two", 0o644), ("three", 0o660)] {
            set("cluster.yaml", kept);
            config_file.in_force(text).expect("written");
            assert_eq!(
                (mode("cluster.yaml") & 0o777, mode("cluster.yaml.old") & 0o777),
                (kept, 0o600)
            );
        }

        // A secret that is added later removes other users' access.
        let secret = "alerts: [routing_key: hunter2]";
        set("cluster.yaml", 0o644);
        config_file.in_force(secret).expect("written");
        assert_eq!(mode("cluster.yaml") & 0o777, 0o640);
    }

    #[test]
    fn a_file_is_ours_however_it_was_saved() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        fs::write(dir.path().join("cluster.yaml"), "\u{feff}one").expect("edit");
        config_file.in_force("one").expect("the same");
        config_file.changed();
        assert_eq!(config_file.reported.and_then(|it| it.digest), Some(digest(b"one")));
        config_file.in_force("two").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("two"));
    }

    #[test]
    fn an_edited_file_is_never_overwritten_until_it_equals_what_is_in_force() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        config_file.in_force("one").expect("written");
        fs::write(dir.path().join("cluster.yaml"), "mine").expect("edit");
        config_file.in_force("two").expect("left alone");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("mine"));
        // Once the edit is applied, the file follows the configuration again.
        config_file.in_force("mine").expect("equal");
        config_file.in_force("three").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("three"));
        assert_eq!(read(&dir, "cluster.yaml.old").as_deref(), Some("mine"));
    }

    #[test]
    fn a_file_follows_again_after_it_was_replaced_by_the_text_in_force() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        config_file.in_force("one").expect("written");
        fs::write(dir.path().join("cluster.yaml"), "mine").expect("edit");
        config_file.in_force("two").expect("left alone");
        fs::write(dir.path().join("cluster.yaml"), "two").expect("as `crm config` prints it");
        config_file.changed();
        config_file.in_force("three").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("three"));
    }

    #[test]
    fn a_crash_between_the_commit_and_the_rewriting_is_no_edit() {
        let dir = TempDir::new();
        config_file(&dir).in_force("one").expect("written");
        // The restarted daemon finds a text in force that differs from the file.
        config_file(&dir).in_force("two").expect("written");
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("two"));
    }

    #[test]
    fn a_file_that_could_not_be_rewritten_is_outdated_until_a_retry_succeeds() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        let is_outdated = |file: &mut ConfigFile| file.changed().map(|it| it.is_outdated);
        config_file.in_force("one").expect("written");
        assert_eq!(is_outdated(&mut config_file), Some(false));

        let in_the_way = dir.path().join(APPLYING);
        fs::create_dir(&in_the_way).expect("a directory");
        config_file.in_force("two").expect_err("not written");
        assert_eq!(is_outdated(&mut config_file), Some(true));
        config_file.retry();
        assert_eq!(is_outdated(&mut config_file), None);

        fs::remove_dir(&in_the_way).expect("removed");
        config_file.retry();
        assert_eq!(is_outdated(&mut config_file), Some(false));
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("two"));
    }

    #[test]
    fn a_retry_leaves_an_edit_alone_and_remembers_its_base() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        config_file.in_force("one").expect("written");
        fs::create_dir(dir.path().join(APPLYING)).expect("a directory");
        config_file.in_force("two").expect_err("not written");

        fs::write(dir.path().join("cluster.yaml"), "mine").expect("edit");
        assert_eq!(config_file.changed().map(|it| it.is_outdated), Some(false));
        fs::remove_dir(dir.path().join(APPLYING)).expect("removed");
        config_file.retry();
        assert_eq!(read(&dir, "cluster.yaml").as_deref(), Some("mine"));
        assert_eq!(base_of_edit(dir.path()), Some(digest(b"one")));
    }

    #[test]
    fn a_change_of_the_file_is_reported_once() {
        let dir = TempDir::new();
        let mut config_file = config_file(&dir);
        assert_eq!(config_file.changed().map(|it| it.digest), Some(None), "missing is told");
        assert_eq!(config_file.changed(), None);
        fs::write(dir.path().join("cluster.yaml"), "a").expect("write");
        assert_eq!(config_file.changed().map(|it| it.digest), Some(Some(digest(b"a"))));
        assert_eq!(config_file.changed(), None);
        fs::write(dir.path().join("cluster.yaml"), "ab").expect("write");
        assert_eq!(config_file.changed().map(|it| it.digest), Some(Some(digest(b"ab"))));
    }
}
