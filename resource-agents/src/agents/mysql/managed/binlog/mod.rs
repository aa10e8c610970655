//! Reads the files of the binary log. Call these functions with the rights of the server's user.

pub(super) mod gtids;
pub(super) mod kept_logs;
pub(super) mod listed_log;
pub(super) mod log_reset;

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::contract::Call;
use crate::contract::deadline::Deadline;
use crate::replicated::markers::Marker;
use crm_metadata::replica::Position;
use gtids::{Gtid, Gtids};

/// The first event follows four magic bytes.
const FIRST_EVENT: u64 = 4;
const HEADER_BYTES: usize = 19;
/// A bit of this byte is set while the file is open, and stays after a crash.
const IN_USE_OFFSET: usize = 21;
/// Enough of an event for any likely `ALTER TABLE`.
const BODY_BYTES_MAX: u64 = 256 << 10;

const QUERY: u8 = 2;
const GTID: u8 = 162;
const GTID_LIST: u8 = 163;
const START_ENCRYPTION: u8 = 164;
/// These belong to no transaction: stop, rotate, format description and checkpoint.
const BETWEEN_TRANSACTIONS: [u8; 5] = [3, 4, 15, 161, GTID_LIST];
/// These change nothing by themselves: variables of a statement, the commit and annotations.
const WITHOUT_EFFECT: [u8; 5] = [5, 13, 14, 16, 160];

/// The log of the server that last ran here.
const LAST_LOG: Marker = Marker("binlog");

/// The number of the file in the upper half, and the offset in the lower one.
pub(super) fn position(file: &str, offset: u64) -> Option<Position> {
    let number: u32 = file.rsplit_once('.')?.1.parse().ok()?;
    Some(Position(u64::from(number) << 32 | offset.min(u32::MAX.into())))
}

pub(crate) struct Log {
    /// The file that lists the others.
    pub(super) index: PathBuf,
    pub(super) server_id: u64,
}

pub(super) struct Transaction {
    pub(super) gtid: Gtid,
    /// In seconds since 1970.
    pub(super) time: u32,
    pub(super) file: PathBuf,
    pub(super) bytes: Range<u64>,
    changes_data: bool,
}

pub(crate) struct Statement {
    /// The default database of its session.
    pub(super) database: String,
    pub(super) text: String,
}

impl fmt::Display for Log {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.server_id, self.index.display())
    }
}

impl Log {
    pub(super) fn parse(text: &str) -> Option<Log> {
        let (server_id, index) = text.split_once(' ')?;
        Some(Log { index: index.into(), server_id: server_id.parse().ok()? })
    }

    /// Keeps it for the time when the server is stopped.
    pub(super) fn remember(&self, call: &Call) {
        let _ = LAST_LOG.set(call, &self.to_string());
    }

    pub(super) fn remembered(call: &Call) -> Option<Log> {
        Log::parse(&LAST_LOG.get(call)?)
    }

    /// Oldest first.
    pub(super) fn files(&self, datadir: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(fs::read_to_string(datadir.join(&self.index))?
            .lines()
            .map(|it| datadir.join(it))
            .collect())
    }

    pub(super) fn newest(&self, datadir: &Path) -> io::Result<PathBuf> {
        self.files(datadir)?.pop().ok_or_else(|| ErrorKind::NotFound.into())
    }

    /// The server's last own transactions before its newest file.
    pub(super) fn own_before_newest(&self, datadir: &Path) -> io::Result<Gtids> {
        let (before, _) = read_transactions(&self.newest(datadir)?, |_| false)?;
        Ok(before.into_iter().filter(|it| it.server == self.server_id).collect())
    }

    /// The statements of other servers in this part of the log, and how far it was read in time.
    pub(super) fn replicated_statements(
        &self,
        datadir: &Path,
        part: Range<Position>,
        deadline: Deadline,
    ) -> io::Result<(Vec<Statement>, Position)> {
        let mut statements = Vec::new();
        for file in self.files(datadir)? {
            let Some(start) = position(&file.to_string_lossy(), 0) else { continue };
            if start.0 >> 32 < part.start.0 >> 32 || start >= part.end {
                continue;
            }

            let mut events = Events::open(&file, part.start.0.saturating_sub(start.0))?;
            while let Some(event) = events.read(|kind| kind == QUERY)? {
                let at = Position(start.0 + event.bytes.start);
                if at >= part.end || deadline.passed() {
                    return Ok((statements, at.min(part.end)));
                }
                if event.kind == QUERY && event.server != self.server_id {
                    statements.push(Statement::parse(&event.body));
                }
            }
        }
        Ok((statements, part.end))
    }

    /// The server's own transactions after `shared` that change data.
    ///
    /// # Errors
    /// The log does not show them all, because it was purged or is encrypted.
    pub(super) fn own_writes(
        &self,
        datadir: &Path,
        shared: &Gtids,
    ) -> io::Result<Vec<Transaction>> {
        let is_wanted = |gtid: Gtid| gtid.server == self.server_id && shared.ends_before(gtid);
        let mut writes = Vec::new();
        for file in self.files(datadir)?.iter().rev() {
            let (before, mut found) = read_transactions(file, is_wanted)?;
            found.retain(|it| it.changes_data);
            writes.splice(..0, found);
            if !before.into_iter().any(is_wanted) {
                return Ok(writes);
            }
        }
        Err(io::Error::other("some of them were purged from the binary log"))
    }
}

/// The beginning of a file.
pub(super) struct FileHeader {
    /// In seconds since 1970.
    pub(super) created: u32,
    pub(super) is_closed: bool,
    /// The bytes up to the end of the event that describes the file's format.
    length: u32,
}

impl FileHeader {
    pub(super) fn read(file: &Path) -> io::Result<FileHeader> {
        let mut bytes = [0; FIRST_EVENT as usize + HEADER_BYTES];
        File::open(file)?.read_exact(&mut bytes)?;
        let is_closed = bytes[IN_USE_OFFSET] & 1 == 0;
        Ok(FileHeader {
            created: number(&bytes, 4, 4) as u32,
            is_closed,
            length: number(&bytes, 17, 4) as u32,
        })
    }

    /// The bytes with which a file of some of these transactions has to begin.
    pub(super) fn copy(file: &Path) -> io::Result<Vec<u8>> {
        let length = u64::from(FileHeader::read(file)?.length).min(BODY_BYTES_MAX);
        let mut bytes = vec![0; length as usize];
        File::open(file)?.read_exact_at(&mut bytes, 0)?;
        bytes.get_mut(IN_USE_OFFSET).into_iter().for_each(|flags| *flags &= !1);
        Ok(bytes)
    }
}

struct Event {
    kind: u8,
    time: u32,
    server: u64,
    bytes: Range<u64>,
    /// Its beginning, if it was asked for.
    body: Vec<u8>,
}

/// Reads the events of one file.
struct Events {
    file: BufReader<File>,
    offset: u64,
}

impl Events {
    fn open(path: &Path, offset: u64) -> io::Result<Events> {
        let file = BufReader::with_capacity(256 << 10, File::open(path)?);
        let mut events = Events { file, offset: FIRST_EVENT };
        events.file.seek_relative(FIRST_EVENT as i64)?;

        // The description of the format comes first, and then the sign of an encryption.
        events.read(|_| false)?;
        let second = events.offset;
        if events.read(|_| false)?.is_some_and(|it| it.kind == START_ENCRYPTION) {
            return Err(io::Error::other("the binary log is encrypted"));
        }
        events.offset = offset.max(second);
        events.file.seek(SeekFrom::Start(events.offset))?;
        Ok(events)
    }

    fn read(&mut self, wants_body: impl FnOnce(u8) -> bool) -> io::Result<Option<Event>> {
        let mut header = [0; HEADER_BYTES];
        match self.file.read_exact(&mut header) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
            read => read?,
        }
        let (kind, length) = (header[4], number(&header, 9, 4));
        // A power cut can leave zeros at the end.
        let Some(rest) = length.checked_sub(HEADER_BYTES as u64) else { return Ok(None) };
        let mut body = Vec::new();
        if wants_body(kind) {
            self.file.by_ref().take(rest.min(BODY_BYTES_MAX)).read_to_end(&mut body)?;
        }
        self.file.seek_relative((rest - body.len() as u64) as i64)?;

        let bytes = self.offset..self.offset + length;
        self.offset = bytes.end;
        let (time, server) = (number(&header, 0, 4) as u32, number(&header, 5, 4));
        Ok(Some(Event { kind, time, server, bytes, body }))
    }
}

/// Returns each server's last transaction before this file, and the wanted ones in it.
fn read_transactions(
    path: &Path,
    is_wanted: impl Fn(Gtid) -> bool,
) -> io::Result<(Vec<Gtid>, Vec<Transaction>)> {
    let (mut before, mut wanted) = (Vec::new(), Vec::<Transaction>::new());
    let (mut events, mut is_inside) = (Events::open(path, FIRST_EVENT)?, false);

    while let Some(Event { kind, time, server, bytes, body }) =
        events.read(|kind| matches!(kind, GTID | GTID_LIST) || (kind == QUERY && is_inside))?
    {
        match kind {
            GTID_LIST => {
                let (entries, _) = body.get(4..).unwrap_or_default().as_chunks();
                let gtid = |it: &[u8; 16]| Gtid {
                    domain: number(it, 0, 4),
                    server: number(it, 4, 4),
                    sequence: number(it, 8, 8),
                };
                before.extend(entries.iter().map(gtid));
            }
            GTID => {
                let gtid =
                    Gtid { domain: number(&body, 8, 4), server, sequence: number(&body, 0, 8) };
                is_inside = is_wanted(gtid);
                wanted.extend(is_inside.then(|| Transaction {
                    gtid,
                    time,
                    file: path.into(),
                    bytes,
                    changes_data: false,
                }));
            }
            _ if BETWEEN_TRANSACTIONS.contains(&kind) => is_inside = false,
            _ => {
                if let Some(last) = wanted.last_mut().filter(|_| is_inside) {
                    last.bytes.end = bytes.end;
                    last.changes_data |= match kind {
                        QUERY => changes_data(&Statement::parse(&body).text.to_uppercase()),
                        _ => !WITHOUT_EFFECT.contains(&kind),
                    };
                }
            }
        }
    }
    Ok((before, wanted))
}

impl Statement {
    /// The text of a query event follows its variables and the name of its database.
    fn parse(body: &[u8]) -> Statement {
        let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into();
        let start = 13 + number(body, 11, 2) as usize;
        let end = start + number(body, 8, 1) as usize;
        Statement { database: text(body.get(start..end)), text: text(body.get(end + 1..)) }
    }
}

/// The server also logs maintenance, temporary tables, and that a restart has emptied a MEMORY table.
fn changes_data(statement: &str) -> bool {
    let mut text = statement.trim_start();
    // The server runs what is in a comment that begins with `!` or `M!`.
    while let Some((comment, rest)) = text.strip_prefix("/*").and_then(|it| it.split_once("*/"))
        && !comment.starts_with(['!', 'M'])
    {
        text = rest.trim_start();
    }

    let words = text.split(|it: char| !it.is_ascii_alphabetic()).filter(|it| !it.is_empty());
    match Vec::from_iter(words.take(4))[..] {
        ["FLUSH" | "OPTIMIZE", ..] | ["ANALYZE", "TABLE" | "TABLES", ..] => false,
        ["CREATE" | "DROP", "TEMPORARY", ..] | ["CREATE", "OR", "REPLACE", "TEMPORARY"] => false,
        ["TRUNCATE" | "DELETE", ..] => !text.contains("` /* GENERATED BY SERVER"),
        // The event's checksum follows the text.
        _ => !(text.starts_with("COMMIT") || text.starts_with("ROLLBACK")),
    }
}

/// A little-endian number; 0 if the bytes are missing.
fn number(bytes: &[u8], offset: usize, length: usize) -> u64 {
    let bytes = bytes.get(offset..offset + length).unwrap_or_default();
    bytes.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_log_file_is_ahead_of_any_offset_in_an_earlier_one() {
        assert!(position("a.b.000010", 4) > position("a.b.000009", 5_000_000_000));
    }

    #[test]
    fn i8_only_statements_that_leave_the_data_alone_are_passed_over() {
        for (statement, changes) in [
            ("flush privileges", false),
            ("/* cron */ FLUSH SLOW LOGS", false),
            ("analyze table t", false),
            ("DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `t`", false),
            ("create temporary table t (n int)", false),
            (
                "TRUNCATE TABLE `a`.`t` /* generated by server for memory table after a restart */",
                false,
            ),
            ("TRUNCATE TABLE `a`.`t`", true),
            ("DROP TABLE `t` /* generated by server */", true),
            ("analyze delete from t", true),
            ("/*!50000 drop table t */", true),
            ("insert into flush values (1)", true),
            ("", true),
        ] {
            assert_eq!(changes_data(&statement.to_uppercase()), changes, "{statement}");
        }
    }
}
