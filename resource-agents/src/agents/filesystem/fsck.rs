//! Runs fsck before the mount, where necessary.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::process::Command;

use crate::contract::{Call, Failure, Outcome};
use crate::shared::child;

/// The `fsck` parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum When {
    /// Check the filesystem only if it needs a check.
    Auto,
    Force,
    Never,
}

impl When {
    pub(super) fn parse(word: &str) -> When {
        match word {
            "force" => When::Force,
            "never" => When::Never,
            _ => When::Auto,
        }
    }
}

/// Checks the filesystem and makes the repairs that need no confirmation.
pub(super) fn run(call: &Call, when: When, kind: &str, device: &Path) -> Outcome {
    let due = match when {
        When::Never => None,
        When::Force => Some("`fsck: force` is set"),
        When::Auto => due(kind, &superblock(device)),
    };
    let Some(why) = due else { return Ok(()) };
    let tool = format!("fsck.{kind}");
    let Some(path) = child::find_tool(&tool) else {
        return Err(Failure::installed(format!(
            "{} must be checked ({why}) and the program {tool} is not installed",
            device.display()
        )));
    };
    call.channel.progress(format!("checking {} ({why})", device.display()));
    let mut command = Command::new(path);
    command.arg("-a");
    if when == When::Force && is_ext(kind) {
        command.arg("-f");
    }
    command.arg(device);
    let finished = child::run(&mut command, call.context.deadline)
        .map_err(|error| Failure::system(format!("cannot run {tool}"), &error))?;
    match finished.code {
        // 1: errors were corrected. 2: a reboot would be needed if it were mounted.
        Some(0..4) => Ok(()),
        _ => Err(Failure::generic(format!(
            "{tool} of {}: {}; check it by hand before it is mounted",
            device.display(),
            finished.summary()
        ))),
    }
}

/// Why the filesystem needs a check, if it does. Only the ext family can lack a journal or have
/// errors flagged in its superblock. For the others, the kernel replays the journal.
fn due(kind: &str, superblock: &[u8]) -> Option<&'static str> {
    if kind == "ext2" {
        return Some("ext2 has no journal");
    }
    let number = |at: usize| {
        superblock.get(at..at + 2).map_or(0, |bytes| u16::from_le_bytes([bytes[0], bytes[1]]))
    };
    if !is_ext(kind) || number(MAGIC_AT) != MAGIC {
        return None;
    }
    if number(COMPATIBLE_AT) & HAS_JOURNAL == 0 {
        return Some("it has no journal");
    }
    (number(STATE_AT) & HAS_ERRORS != 0).then_some("its superblock reports errors")
}

fn is_ext(kind: &str) -> bool {
    matches!(kind, "ext2" | "ext3" | "ext4")
}

/// The first superblock of the ext family; empty if it cannot be read.
fn superblock(device: &Path) -> Vec<u8> {
    let mut bytes = vec![0; 256];
    let read = File::open(device).and_then(|mut file| {
        file.seek(SeekFrom::Start(1024))?;
        file.read_exact(&mut bytes)
    });
    if read.is_err() {
        bytes.clear();
    }
    bytes
}

const MAGIC_AT: usize = 56;
const STATE_AT: usize = 58;
const COMPATIBLE_AT: usize = 92;
const MAGIC: u16 = 0xef53;
const HAS_JOURNAL: u16 = 4;
const HAS_ERRORS: u16 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    fn block(compatible: u8, state: u8) -> Vec<u8> {
        let mut bytes = vec![0; 256];
        bytes[MAGIC_AT..MAGIC_AT + 2].copy_from_slice(&MAGIC.to_le_bytes());
        bytes[COMPATIBLE_AT] = compatible;
        bytes[STATE_AT] = state;
        bytes
    }

    #[test]
    fn ext2_is_always_checked_and_journalled_types_only_after_errors() {
        assert!(due("ext2", &[]).is_some());
        assert!(due("ext4", &block(0, 1)).is_some(), "no journal");
        assert!(due("ext4", &block(4, 3)).is_some(), "errors noted");
        assert_eq!(due("ext3", &block(4, 1)), None);
        assert_eq!(due("ext4", &block(4, 0)), None, "not cleanly unmounted: the kernel replays");
        for kind in ["xfs", "btrfs", "vfat", "reiserfs", "jfs", "nfs"] {
            assert_eq!(due(kind, &block(0, 2)), None, "{kind}");
        }
        assert_eq!(due("ext4", &[]), None, "unreadable: the mount will say why");
    }
}
