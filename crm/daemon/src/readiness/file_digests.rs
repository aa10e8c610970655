//! The digests of the files and directories in `same_files`.

use crm_core::data::readiness::{FileDigests, FileState};
use crm_core::types::id::Digest;
use ring::digest::{SHA256, digest};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Each file is read every few seconds.
const BYTES_MAX: u64 = 16 << 20;
/// The digests of a directory's files go to the other nodes each time.
const ENTRIES_MAX: usize = 500;
/// What package managers and editors leave behind, on one node and not on the other.
const LEFTOVERS: [&str; 10] = [
    "~",
    ".swp",
    ".dpkg-old",
    ".dpkg-dist",
    ".dpkg-new",
    ".dpkg-bak",
    ".ucf-old",
    ".ucf-dist",
    ".rpmnew",
    ".rpmsave",
];

/// The state of a listed path, and of each file below it. All directories have the same digest.
pub(super) fn of(listed: &str) -> FileDigests {
    let (path, mut all) = (Path::new(listed), FileDigests::new());
    let found = fs::metadata(path).and_then(|about| match about.is_dir() {
        true => Walk { device: about.dev(), entries: 0, bytes: 0, all: &mut all }
            .directory(path)
            .map(|()| Digest(0)),
        false => content(path).map(|bytes| sum(&bytes)),
    });
    if found.is_err() {
        all.clear();
    }
    all.insert(listed.to_owned(), state(found));
    all
}

struct Walk<'a> {
    device: u64,
    entries: usize,
    bytes: u64,
    all: &'a mut FileDigests,
}

impl Walk<'_> {
    /// Neither links nor mounts are followed, because they may lead to a volume.
    fn directory(&mut self, directory: &Path) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            let name = path.display().to_string();
            // On an overlay, each file has the device of its layer.
            let about = fs::symlink_metadata(&path).ok();
            let about = about.filter(|it| !it.is_dir() || it.dev() == self.device);
            let is_leftover = LEFTOVERS.iter().any(|end| name.ends_with(end));
            let Some(about) = about.filter(|_| !is_leftover) else { continue };

            self.entries += 1;
            self.bytes += about.len();
            if self.entries > ENTRIES_MAX || self.bytes > BYTES_MAX {
                return Err(io::Error::other(format!(
                    "it has over {ENTRIES_MAX} entries or {} MiB; list only what matters in it",
                    BYTES_MAX >> 20
                )));
            }
            if about.is_dir() {
                self.directory(&path)?;
            } else if about.is_symlink() {
                let target = fs::read_link(&path).map(|it| sum(it.as_os_str().as_bytes()));
                self.all.insert(name, state(target));
            } else if about.is_file() {
                self.all.insert(name, state(content(&path).map(|bytes| sum(&bytes))));
            }
        }
        Ok(())
    }
}

fn state(found: io::Result<Digest>) -> FileState {
    found.map_or_else(|error| FileState::Unreadable(error.to_string()), FileState::Content)
}

fn content(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a pipe or a device could block, or have an effect.
    let about = fs::metadata(path)?;
    if !about.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    if about.len() > BYTES_MAX {
        return Err(io::Error::other(format!("it is larger than {} MiB", BYTES_MAX >> 20)));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn sum(bytes: &[u8]) -> Digest {
    let first = digest(&SHA256, bytes).as_ref().first_chunk().copied().unwrap_or_default();
    Digest(u128::from_be_bytes(first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    fn digests(path: &Path) -> FileDigests {
        of(&path.display().to_string())
    }

    fn is_unreadable(path: &Path) -> bool {
        matches!(Vec::from_iter(digests(path).values())[..], [FileState::Unreadable(_)])
    }

    #[test]
    fn only_regular_files_have_a_digest_and_the_last_byte_counts() {
        let dir = TempDir::new();
        let with = |last: u8| {
            fs::write(dir.join("file"), [vec![0; 40_000], vec![last]].concat()).expect("written");
            digests(&dir.join("file"))
        };
        assert_eq!(with(1), with(1));
        assert_ne!(with(1), with(2));
        assert!(is_unreadable(Path::new("/dev/zero")));
    }

    #[test]
    fn a_directory_lists_its_files_and_links_but_no_leftovers() {
        let dir = TempDir::new();
        fs::create_dir(dir.join("conf.d")).expect("made");
        for name in ["conf.d/site", "conf.d/site~", "main.dpkg-dist"] {
            fs::write(dir.join(name), "").expect("written");
        }
        std::os::unix::fs::symlink("/dev/zero", dir.join("link")).expect("linked");

        let all = digests(&dir);
        let names = all.keys().map(|it| it.trim_start_matches(&*dir.to_string_lossy()));
        assert_eq!(Vec::from_iter(names), ["", "/conf.d/site", "/link"]);
        assert!(all.values().all(|it| matches!(it, FileState::Content(_))));

        (0..ENTRIES_MAX).for_each(|it| fs::write(dir.join(it.to_string()), "").expect("written"));
        assert!(is_unreadable(&dir));
    }
}
