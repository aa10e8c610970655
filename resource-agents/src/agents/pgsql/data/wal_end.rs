//! Finds the end of the write-ahead log on disk, without a server. The cluster compares it with the
//! positions that it knows, to recognise data that were restored from a backup.
//!
//! Page headers show where the valid part of a segment ends, and `pg_waldump` reads the last records.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use super::control_file::ControlFile;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::{programs, settings};
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_metadata::replica::Position;

pub(crate) const PAGE: u64 = 8192;
/// The size of a page header, and that of the first one in a segment.
pub(crate) const HEADER: u64 = 24;
pub(crate) const LONG_HEADER: u64 = 40;
const CHECKPOINT_RECORD: u64 = 114;
const MAX_OUTPUT: u64 = 256 * 1024 * 1024;

/// The timeline and the end of the last record that a start on these data would recover.
pub(crate) fn of_stopped(
    instance: &Instance,
    control: &ControlFile,
    deadline: Deadline,
) -> Option<(u32, Position)> {
    if control.is_clean() {
        // The server replays nothing after a shutdown checkpoint, whatever else lies in `pg_wal`.
        let end = record_end(control.checkpoint.0, CHECKPOINT_RECORD, control.segments?.bytes());
        return Some((control.timeline, Position(end)));
    }
    after(instance, control.timeline, control.checkpoint.max(control.recovered), deadline)
}

/// The timeline and the end of the last complete record. The log is known to reach `from`.
pub(crate) fn after(
    instance: &Instance,
    mut timeline: u32,
    from: Position,
    deadline: Deadline,
) -> Option<(u32, Position)> {
    let Some(wal) = Wal::list(instance) else { return Some((timeline, from)) };
    let (mut end, mut start) = (from.0, from.0 - from.0 % wal.segment_bytes);
    // After a switch the log ends with its segment, and the control file may name an older timeline.
    let previous = start.checked_sub(wal.segment_bytes).filter(|_| start == end);
    timeline = previous.and_then(|at| wal.open(timeline, at)).map_or(timeline, |(found, _)| found);

    while let Some((found, file)) = wal.open(timeline, start) {
        if found != timeline {
            (timeline, end) = (found, end.max(start));
        }
        let (valid, next) = (wal.valid_until(&file, start)?, start + wal.segment_bytes);
        if valid < next || wal.open(timeline, next).is_none() {
            end = wal.last_record_end(timeline, end, valid, deadline)?;
            // Only a segment that was switched early continues in the next one.
            if end < next {
                break;
            }
        }
        start = next;
    }
    Some((timeline, Position(end)))
}

/// The segments in `pg_wal`.
struct Wal<'a> {
    instance: &'a Instance,
    timelines: BTreeSet<u32>,
    segment_bytes: u64,
}

impl Wal<'_> {
    /// `None` if there is no segment.
    fn list(instance: &Instance) -> Option<Wal<'_>> {
        let mut wal = Wal { instance, timelines: BTreeSet::new(), segment_bytes: 0 };
        for entry in fs::read_dir(instance.datadir.join("pg_wal")).ok()?.flatten() {
            let name = entry.file_name().into_string().ok().filter(|name| name.len() == 24);
            let timeline = name.and_then(|name| u32::from_str_radix(name.get(..8)?, 16).ok());
            if let (Some(timeline), Ok(file)) = (timeline, entry.metadata()) {
                wal.timelines.insert(timeline);
                wal.segment_bytes = wal.segment_bytes.max(file.len());
            }
        }
        (wal.segment_bytes >= PAGE).then_some(wal)
    }

    fn name(&self, timeline: u32, at: u64) -> String {
        format!("{timeline:08X}{:08X}{:08X}", at >> 32, (at & 0xffff_ffff) / self.segment_bytes)
    }

    /// The segment that begins at `start`, on the newest timeline that has it.
    fn open(&self, oldest: u32, start: u64) -> Option<(u32, File)> {
        self.timelines.range(oldest..).rev().find_map(|timeline| {
            let path = self.instance.datadir.join("pg_wal").join(self.name(*timeline, start));
            let file = settings::as_owner(self.instance, || File::open(path)).ok()?;
            self.has_page(&file, start).then_some((*timeline, file))
        })
    }

    /// Each page contains its address. The pages of a recycled segment still contain the old
    /// addresses.
    fn has_page(&self, file: &File, address: u64) -> bool {
        let mut bytes = [0; 8];
        file.read_exact_at(&mut bytes, address % self.segment_bytes + 8).is_ok()
            && u64::from_ne_bytes(bytes) == address
    }

    /// The end of the last valid page; `None` for a server that was built with another page size.
    fn valid_until(&self, file: &File, start: u64) -> Option<u64> {
        let mut page_bytes = [0; 4];
        file.read_exact_at(&mut page_bytes, LONG_HEADER - 4).ok()?;
        let pages: Vec<u64> = (0..self.segment_bytes / PAGE).map(|n| start + n * PAGE).collect();
        let valid = pages.partition_point(|page| self.has_page(file, *page)) as u64;
        (u64::from(u32::from_ne_bytes(page_bytes)) == PAGE).then_some(start + valid * PAGE)
    }

    /// Reads backwards from `until` in growing steps, because one record can fill many pages.
    fn last_record_end(
        &self,
        timeline: u32,
        known: u64,
        until: u64,
        deadline: Deadline,
    ) -> Option<u64> {
        let (mut start, mut step) = (until, 2 * PAGE);
        while start > known {
            (start, step) = (until.saturating_sub(step).max(known), step.saturating_mul(16));
            let mut command = programs::command(self.instance, "pg_waldump").ok()?;
            command.arg("-p").arg(self.instance.datadir.join("pg_wal"));
            // Without an end it waits five seconds for a segment that is missing.
            command.arg(format!("--start={}", Position(start)));
            command.arg(format!("--end={}", Position(until)));
            command.args([self.name(timeline, start), self.name(timeline, until - 1)]);
            let (finished, text) =
                child::run_for_output(&mut command, deadline, MAX_OUTPUT).ok()?;
            // The program exits with 1 at the end of the WAL.
            finished.code.filter(|code| *code <= 1 && !finished.timed_out)?;
            if let Some(end) = text.lines().rev().find_map(|line| end_of(line, self.segment_bytes))
            {
                return Some(end);
            }
        }
        Some(known)
    }
}

/// The end of the record that a line of `pg_waldump` describes.
fn end_of(line: &str, segment_bytes: u64) -> Option<u64> {
    let field = |name: &str| line.split_once(name)?.1.split(',').next();
    let length = field("(rec/tot):")?.split_once('/')?.1.trim().parse().ok()?;
    let end = record_end(Position::parse(field(" lsn:")?)?.0, length, segment_bytes);
    let switches = line.starts_with("rmgr: XLOG") && field(" desc:")?.trim() == "SWITCH";
    Some(if switches { end.next_multiple_of(segment_bytes) } else { end })
}

/// A record continues behind the header of each page that it reaches.
fn record_end(mut at: u64, mut length: u64, segment_bytes: u64) -> u64 {
    while length > PAGE - at % PAGE {
        length -= PAGE - at % PAGE;
        at = (at + 1).next_multiple_of(PAGE);
        at += if at.is_multiple_of(segment_bytes) { LONG_HEADER } else { HEADER };
    }
    (at + length).next_multiple_of(8)
}

#[cfg(test)]
mod tests {
    use super::end_of;

    #[test]
    fn the_end_of_a_record_includes_page_headers_and_a_switch_fills_its_segment() {
        let end = |manager: &str, length: u64, at: &str, what: &str| {
            let line = format!(
                "rmgr: {manager} len (rec/tot):     24/ {length:5}, tx:          0, lsn: {at}, prev 0/00000100, desc: {what} "
            );
            end_of(&line, 0x10_0000)
        };
        assert_eq!(end("Transaction", 34, "0/00100100", "COMMIT"), Some(0x10_0128));
        assert_eq!(end("Heap", 0x100, "0/00101F00", "INSERT"), Some(0x10_2000));
        assert_eq!(end("Heap", 0x108, "0/00101F00", "INSERT"), Some(0x10_2020));
        assert_eq!(end("Heap", 0x108, "0/001FFF00", "INSERT"), Some(0x20_0030));
        assert_eq!(end("XLOG", 24, "0/00100100", "SWITCH"), Some(0x20_0000));
        assert_eq!(end_of("first record is after 0/100", 0x10_0000), None);
    }
}
