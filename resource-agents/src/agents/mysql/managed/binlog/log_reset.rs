//! Notices that the binary log of a primary was begun anew, for example by `RESET MASTER`.
//!
//! The new log reuses the names, positions and GTIDs of the old one, so a replica would continue
//! somewhere in it without an error. Only the creation time in a file's header tells them apart.
//!
//! A filter that is added or removed counts as a reset too, because the replicas then lack writes.

use std::path::{Path, PathBuf};

use super::{FileHeader, Log};
use crate::agents::mysql::managed::history::Promotion;
use crate::agents::mysql::managed::options::filters::Logged;
use crate::agents::mysql::managed::side_directory::SideDirectory;
use crate::contract::Outcome;
use crate::replicated::unix_time;

/// It lies with the data, so that it outlasts a reboot.
const MARK_FILE: &str = "crm-binlog";
const FILTERED: &str = " filtered";

/// The newest file of the binary log at a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogMark {
    number: u32,
    created: u32,
    /// Identifies the last reset since the promotion.
    pub(crate) reset: Option<u32>,
    is_filtered: bool,
}

impl LogMark {
    pub(crate) fn stored(side: &SideDirectory) -> Option<LogMark> {
        LogMark::parse(&side.load(MARK_FILE)?)
    }

    pub(crate) fn store(&self, side: &SideDirectory) -> Outcome {
        side.store(MARK_FILE, &self.text())
    }

    /// Makes the next check begin anew, for a log in which no replica has a position yet.
    pub(crate) fn forget(side: &SideDirectory) {
        // A mark that stays can only cause a needless copy.
        let _ = side.work("remove a note", || std::fs::remove_file(side.datadir.join(MARK_FILE)));
    }

    /// The mark of the log as it is now. It is `last` while the newest file has no header.
    pub(crate) fn current(
        side: &SideDirectory,
        log: &Log,
        last: Option<LogMark>,
    ) -> Option<LogMark> {
        let read =
            || Ok(log.files(&side.datadir)?.pop().and_then(|newest| LogMark::read(&newest, last)));
        side.work("read the binary log", read).ok().flatten().or(last)
    }

    pub(crate) fn with_filter(self, logged: Logged) -> LogMark {
        let is_filtered = logged.filter().is_some();
        if logged == Logged::Unknown || is_filtered == self.is_filtered {
            return self;
        }
        LogMark { reset: Some(unix_time().as_secs() as u32), is_filtered, ..self }
    }

    /// The text that has to replace the published one, if the log was reset since.
    pub(crate) fn republished(&self, published: &Promotion) -> Option<Promotion> {
        let describe = if self.is_filtered { Promotion::filtered } else { Promotion::without_log };
        let text = describe(published.host(), self.reset?.into());
        Some(text).filter(|it| it != published)
    }

    fn parse(text: &str) -> Option<LogMark> {
        let mut numbers = text.split_whitespace().flat_map(str::parse);
        let (number, created, reset) = (numbers.next()?, numbers.next()?, numbers.next());
        Some(LogMark { number, created, reset, is_filtered: text.ends_with(FILTERED) })
    }

    fn text(&self) -> String {
        let reset = self.reset.map(|it| it.to_string()).unwrap_or_default();
        let filtered = if self.is_filtered { FILTERED } else { "" };
        format!("{} {} {reset}{filtered}", self.number, self.created)
    }

    fn read(newest: &Path, last: Option<LogMark>) -> Option<LogMark> {
        let number = newest.extension()?.to_str()?.parse().ok()?;
        let creation_time = |file: PathBuf| FileHeader::read(&file).ok().map(|it| it.created);
        let created = creation_time(newest.to_owned())?;
        let reset = last.and_then(|last| {
            // A file that is gone may have been purged.
            let found = creation_time(newest.with_extension(format!("{:06}", last.number)));
            let is_replaced = found.is_some_and(|it| it != last.created);
            if is_replaced || number < last.number { Some(created) } else { last.reset }
        });
        Some(LogMark { number, created, reset, is_filtered: last.is_some_and(|it| it.is_filtered) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn i8_only_a_log_that_was_begun_anew_counts_as_reset() {
        let last = LogMark { number: 2, created: 20, reset: None, is_filtered: false };
        for (what, files, reset) in [
            ("no change", vec![(1, 10), (2, 20)], None),
            ("a rotation or a restart", vec![(1, 10), (2, 20), (3, 30)], None),
            ("a purge", vec![(4, 40)], None),
            ("a reset", vec![(1, 50)], Some(50)),
            ("a reset that has reached the same file", vec![(1, 50), (2, 60)], Some(60)),
            ("a reset that has passed it", vec![(2, 60), (3, 70)], Some(70)),
        ] {
            let directory = TempDir::new();
            let file = |number: u32| directory.path().join(format!("binlog.{number:06}"));
            for (number, created) in &files {
                let header = [&b"\xfebin"[..], &u32::to_le_bytes(*created), &[0; 15]].concat();
                std::fs::write(file(*number), header).expect("written");
            }

            let newest = file(files[files.len() - 1].0);
            let mark = LogMark::read(&newest, Some(last)).expect("a mark");
            assert_eq!(mark.reset, reset, "{what}");
            let again = LogMark::read(&newest, LogMark::parse(&mark.text()));
            assert_eq!(again, Some(mark), "the check after {what}");
        }
    }
}
