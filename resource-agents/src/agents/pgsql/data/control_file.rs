//! Reads a data directory's control file with `pg_controldata`, which needs no running server.

use super::segments::Segments;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::programs;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_metadata::replica::Position;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ControlFile {
    /// The system identifier, which all copies of one database share.
    pub(crate) system: String,
    pub(crate) state: String,
    /// The newest timeline on which the data have changed; a promotion may show only after the next checkpoint.
    pub(crate) timeline: u32,
    pub(crate) checkpoint: Position,
    /// Where a replay from that checkpoint begins.
    pub(crate) redo: Position,
    /// The minimum recovery point: a standby has replayed at least this far.
    pub(crate) recovered: Position,
    pub(crate) segments: Option<Segments>,
    /// The primary's limits, by their names. A standby with a lower limit exits when it is promoted.
    pub(crate) limits: Vec<(String, u64)>,
}

impl ControlFile {
    /// # Errors
    /// The file is damaged, or the program is missing.
    pub(crate) fn read(instance: &Instance, deadline: Deadline) -> Result<ControlFile, Failure> {
        let mut command = programs::command(instance, "pg_controldata")?;
        command.arg("-D").arg(&instance.datadir);
        let (finished, text) = child::run_for_output(&mut command, deadline, MAX_OUTPUT)
            .map_err(|error| Failure::system("cannot run pg_controldata", &error))?;
        match ControlFile::parse(&text).filter(|_| finished.succeeded()) {
            Some(control) => Ok(control),
            None => Err(Failure::generic(format!(
                "expected pg_controldata to describe {}: {}",
                instance.datadir.display(),
                finished.summary()
            ))),
        }
    }

    pub(crate) fn is_clean(&self) -> bool {
        self.state == "shut down"
    }

    fn parse(text: &str) -> Option<ControlFile> {
        let value = |name: &str| {
            text.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix(':')?.trim()))
        };
        let limit = |name: &&str| {
            Some(((*name).to_owned(), value(&format!("{name} setting"))?.parse().ok()?))
        };
        Some(ControlFile {
            system: value("Database system identifier")?.to_owned(),
            state: value("Database cluster state")?.to_owned(),
            timeline: ["Latest checkpoint's TimeLineID", "Min recovery ending loc's timeline"]
                .into_iter()
                .filter_map(|name| value(name)?.parse().ok())
                .max()?,
            checkpoint: Position::parse(value("Latest checkpoint location")?)?,
            redo: Position::parse(value("Latest checkpoint's REDO location")?)?,
            recovered: Position::parse(value("Minimum recovery ending location")?)?,
            segments: value("Bytes per WAL segment")
                .and_then(|bytes| Segments::of_size(bytes.parse().ok()?)),
            limits: LIMITS.iter().filter_map(limit).collect(),
        })
    }
}

const LIMITS: [&str; 5] = [
    "max_connections",
    "max_worker_processes",
    "max_wal_senders",
    "max_prepared_xacts",
    "max_locks_per_xact",
];
const MAX_OUTPUT: u64 = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_that_count_are_found() {
        let text = "pg_control version number:            1300\n\
            Database system identifier:           7585\n\
            Database cluster state:               shut down\n\
            Latest checkpoint location:           0/305FF48\n\
            Latest checkpoint's REDO location:    0/305FF48\n\
            Latest checkpoint's TimeLineID:       2\n\
            Minimum recovery ending location:     0/0\n\
            max_connections setting:              100\n";
        let control = ControlFile::parse(text).expect("whole");
        assert!(control.is_clean());
        assert_eq!((control.timeline, control.checkpoint), (2, Position(0x0305_FF48)));
        assert_eq!(control.limits, [("max_connections".to_owned(), 100)]);
        assert_eq!(ControlFile::parse("Database cluster state: shut down\n"), None);
    }
}
