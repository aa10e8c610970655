//! Notices that the binary log of a primary was begun anew, for example by `RESET MASTER`.
//!
//! The new log reuses the names, positions and GTIDs of the old one, so a replica would continue
//! somewhere in it without an error. Only the creation time in a file's header tells them apart.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::mysql::{datadir, query};
use crate::contract::deadline::Deadline;
use crate::shared::state_files;

/// The time of a file's first event follows four magic bytes.
const CREATED_OFFSET: u64 = 4;

/// The newest file of the binary log at a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LogMark {
    number: u32,
    created: u32,
    /// Identifies the last reset since the promotion.
    reset: Option<u32>,
}

impl LogMark {
    fn parse(text: &str) -> Option<LogMark> {
        let mut numbers = text.split_whitespace().flat_map(str::parse);
        Some(LogMark { number: numbers.next()?, created: numbers.next()?, reset: numbers.next() })
    }

    fn text(&self) -> String {
        let reset = self.reset.map(|it| it.to_string()).unwrap_or_default();
        format!("{} {} {reset}", self.number, self.created)
    }

    /// The mark that follows `last`. `None` while the newest file has no header.
    fn read(base: &str, number: u32, last: Option<LogMark>) -> Option<LogMark> {
        let created = creation_time(base, number)?;
        let reset = last.and_then(|last| {
            // A file that is gone may have been purged.
            let is_replaced = creation_time(base, last.number).is_some_and(|it| it != last.created);
            if is_replaced || number < last.number { Some(created) } else { last.reset }
        });
        Some(LogMark { number, created, reset })
    }
}

fn creation_time(base: &str, number: u32) -> Option<u32> {
    let mut time = [0; 4];
    File::open(format!("{base}.{number:06}"))
        .ok()?
        .read_exact_at(&mut time, CREATED_OFFSET)
        .ok()?;
    Some(u32::from_le_bytes(time))
}

/// It lies with the data, so that it outlasts a reboot.
pub(super) fn mark_file() -> PathBuf {
    Path::new(&datadir()).join("crm-binlog")
}

/// Checks the log of a running primary. Returns the identifier of its last reset, if there was one
/// since the first check after the removal of [`mark_file`].
pub(super) fn last_reset(deadline: Deadline) -> Result<Option<u32>, String> {
    let fields = query("SELECT @@log_bin_basename AS base; SHOW MASTER STATUS", deadline)?;
    let file = mark_file();
    let stored = state_files::load(&file)
        .map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let last = stored.as_deref().and_then(LogMark::parse);
    let last_reset = last.and_then(|it| it.reset);

    let number = fields.text("File").rsplit('.').next().and_then(|it| it.parse().ok());
    let Some(mark) = number.and_then(|it| LogMark::read(fields.text("base"), it, last)) else {
        return Ok(last_reset);
    };
    if mark.reset != last_reset {
        // The GTIDs that it once replicated would look newer than those of the new log. MySQL
        // has no such variable.
        let _ = query("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos", deadline);
    }
    if Some(mark) != last {
        // On a full disk, the next check compares with the older mark again.
        let _ = state_files::store(&file, &mark.text());
    }
    Ok(mark.reset)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn i8_only_a_log_that_was_begun_anew_counts_as_reset() {
        let last = LogMark { number: 2, created: 20, reset: None };
        for (what, files, reset) in [
            ("no change", vec![(1, 10), (2, 20)], None),
            ("a rotation or a restart", vec![(1, 10), (2, 20), (3, 30)], None),
            ("a purge", vec![(4, 40)], None),
            ("a reset", vec![(1, 50)], Some(50)),
            ("a reset that has reached the same file", vec![(1, 50), (2, 60)], Some(60)),
            ("a reset that has passed it", vec![(2, 60), (3, 70)], Some(70)),
        ] {
            let directory = TempDir::new();
            let base = directory.join("binlog").display().to_string();
            for (number, created) in &files {
                let header = [*b"\xfebin", u32::to_le_bytes(*created)].concat();
                std::fs::write(format!("{base}.{number:06}"), header).expect("written");
            }

            let newest = files[files.len() - 1].0;
            let mark = LogMark::read(&base, newest, Some(last)).expect("a mark");
            assert_eq!(mark.reset, reset, "{what}");
            let again = LogMark::read(&base, newest, LogMark::parse(&mark.text()));
            assert_eq!(again, Some(mark), "the check after {what}");
        }
    }
}
