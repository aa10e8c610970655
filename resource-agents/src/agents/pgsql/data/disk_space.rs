//! Measures directories, and checks that each filesystem has room for what is about to be written to it.

use crm_collections::SortedMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::files;

/// The bytes that some work adds to each filesystem, by its device.
#[derive(Default)]
pub(crate) struct Demand(SortedMap<u64, Share>);

struct Share {
    directory: PathBuf,
    added: u64,
    freed: u64,
}

impl Demand {
    /// `path` need not exist yet.
    pub(crate) fn add(&mut self, path: &Path, bytes: u64) {
        self.share(path).into_iter().for_each(|it| it.added = it.added.saturating_add(bytes));
    }

    pub(crate) fn free(&mut self, path: &Path, bytes: u64) {
        self.share(path).into_iter().for_each(|it| it.freed = it.freed.saturating_add(bytes));
    }

    fn share(&mut self, path: &Path) -> Option<&mut Share> {
        let (directory, device) = path.ancestors().find_map(|it| Some((it, device(it)?)))?;
        let new = || Share { directory: directory.to_owned(), added: 0, freed: 0 };
        Some(self.0.entry(device).or_insert_with(new))
    }

    /// Describes the first filesystem that is too small.
    pub(crate) fn shortage(&self) -> Option<String> {
        self.0.values().filter(|share| share.added > share.freed).find_map(|share| {
            let free = free(&share.directory)?;
            let (wanted, directory) = (share.added - share.freed, share.directory.display());
            (free < wanted).then(|| {
                format!("expected {} MB free in {directory}, found {} MB", wanted >> 20, free >> 20)
            })
        })
    }
}

pub(crate) fn free(path: &Path) -> Option<u64> {
    let found = nix::sys::statvfs::statvfs(path).ok()?;
    Some(found.blocks_available().saturating_mul(found.fragment_size()))
}

pub(super) fn device(path: &Path) -> Option<u64> {
    fs::metadata(path).ok().map(|found| found.dev())
}

/// The size of a file, or of a directory with all that is in it. Links are not followed.
pub(crate) fn used(path: &Path) -> u64 {
    let (mut open, mut bytes) = (vec![path.to_owned()], 0_u64);
    while let Some(path) = open.pop() {
        let Ok(found) = fs::symlink_metadata(&path) else { continue };
        bytes = bytes.saturating_add(found.blocks().saturating_mul(512));
        if found.is_dir() {
            open.extend(files::names(&path).into_iter().map(|name| path.join(name)));
        }
    }
    bytes
}

/// Room for the WAL that a standby receives first.
pub(crate) const WAL_RESERVE: u64 = 64 * 1024 * 1024;
