//! Holds back the writes to some tables on the primary, while a dump reads them.

use std::io::{Read, Write};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use super::helper::{Helper, Output, SILENCE_MAX};
use super::queries::{Remote, identifier};
use super::special_tables::SpecialTable;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};

/// The primary ends the lock after `wait_timeout` if this machine dies.
const TIMEOUTS: &str = "SET lock_wait_timeout = 5, wait_timeout = 20";
const KEEPALIVE: Duration = Duration::from_secs(3);
const WAITING_COMMITS: &str = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE \
    '^(Binlog_snapshot|Rpl_semi_sync_master_(clients|wait_sessions))'";

pub(super) struct TableLock<'a> {
    primary: &'a Remote<'a>,
    session: Option<Session>,
    /// The end of the last commit, if commits wait for a replica.
    standstill: Option<String>,
}

impl<'a> TableLock<'a> {
    pub(super) fn take(
        primary: &'a Remote<'a>,
        tables: &[SpecialTable],
    ) -> Result<TableLock<'a>, Failure> {
        // With `sync: required`, a lock would wait for commits that wait for this copy. As long as
        // no further commit arrives, all snapshots are the same anyway.
        let standstill = if tables.is_empty() { None } else { standstill(primary)? };
        let locked =
            Vec::from_iter(tables.iter().filter(|it| standstill.is_none() || !it.has_snapshot));
        let session = if locked.is_empty() { None } else { Some(Session::lock(primary, &locked)?) };
        Ok(TableLock { primary, session, standstill })
    }

    /// Fails if the tables may have changed meanwhile.
    pub(super) fn release(self) -> Outcome {
        self.session.map_or(Ok(()), Session::unlock)?;
        match self.standstill.is_none() || self.standstill == standstill(self.primary)? {
            true => Ok(()),
            false => Err(Failure::generic("the primary's commits went on while the copy began")),
        }
    }
}

fn standstill(primary: &Remote<'_>) -> Result<Option<String>, Failure> {
    let fields = primary.query(WAITING_COMMITS, Deadline::after(SILENCE_MAX))?;
    let is_waiting = fields.number("Rpl_semi_sync_master_wait_sessions") > Some(0)
        && fields.number("Rpl_semi_sync_master_clients") == Some(0);
    let end = ["Binlog_snapshot_file", "Binlog_snapshot_position"].map(|it| fields.text(it));
    Ok(is_waiting.then(|| end.join(" ")))
}

struct Session {
    client: Helper,
    /// The client ends when this is dropped.
    keepalive: Sender<()>,
    output: Output,
}

impl Session {
    fn lock(primary: &Remote<'_>, tables: &[&SpecialTable]) -> Result<Session, Failure> {
        let name =
            |it: &&SpecialTable| format!("{}.{}", identifier(&it.database), identifier(&it.name));
        let names = Vec::from_iter(tables.iter().map(name)).join(", ");
        let mut client = Helper::spawn(primary.client()?.arg("--unbuffered"))?;
        let (mut input, mut output) = (client.input()?, client.output()?);
        writeln!(input, "{TIMEOUTS}; FLUSH LOCAL TABLES {names} WITH READ LOCK; SELECT 1;")
            .and_then(|()| output.read_exact(&mut [0]))
            .map_err(|_| client.failure())?;

        let (keepalive, released) = mpsc::channel();
        let is_held = move || released.recv_timeout(KEEPALIVE) == Err(RecvTimeoutError::Timeout);
        let keep_alive = move || {
            while is_held() && writeln!(input, "DO 0;").is_ok() {}
            // This makes the client fail if the session has ended before.
            let _ = writeln!(input, "UNLOCK TABLES;");
        };
        std::thread::Builder::new()
            .spawn(keep_alive)
            .map_err(|error| Failure::system("cannot start a thread", &error))?;
        Ok(Session { client, keepalive, output })
    }

    /// Fails if the lock has not lasted until now.
    fn unlock(mut self) -> Outcome {
        drop(self.keepalive);
        match self.output.read_to_end(&mut Vec::new()) {
            Ok(_) => self.client.finish(),
            Err(error) => Err(Failure::system("cannot unlock the primary's tables", &error)),
        }
    }
}
