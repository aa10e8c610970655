//! Follows the locks of a backup on the primary, and reads under them what the backup leaves out.

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use super::memory_tables;
use super::socket_relay::{Stage, StageRequest};
use crate::agents::mysql::managed::Server;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::replicated::Database;

const QUERY_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// With `sync: required`, commits wait for the replica, which waits for the backup's last lock,
/// which waits for them. That lock already holds new commits back. The end of one wait releases
/// a whole group, so all other clients that may be in it lose their connection first.
const END_WAITING_COMMITS: &str = "DELIMITER $$\nBEGIN NOT ATOMIC \
    DECLARE CONTINUE HANDLER FOR 1094 BEGIN END; \
    IF (SELECT MAX(state LIKE '%semi-sync ACK%' AND time_ms > 5000) \
        AND MAX(info = 'BACKUP STAGE BLOCK_COMMIT' AND time_ms > 2000) \
        FROM information_schema.PROCESSLIST) THEN \
    FOR found IN (SELECT id FROM information_schema.PROCESSLIST WHERE state LIKE '%semi-sync ACK%' \
        OR command IN ('Query', 'Execute', 'Bulk_execute') AND time_ms > 1000 \
        AND id <> CONNECTION_ID() AND IFNULL(state, '') NOT LIKE '%backup lock%' \
        ORDER BY state LIKE '%semi-sync ACK%') \
    DO KILL CONNECTION found.id; END FOR; END IF; END$$";

pub(super) struct Locks<'a> {
    server: &'a Server<'a>,
    pid: Option<i32>,
    /// The last stage that the backup has asked for.
    stage: Stage,
    /// Set when the first writes may have to wait.
    is_locked: Arc<AtomicBool>,
    memory_rows: Option<File>,
    position: Option<String>,
}

impl<'a> Locks<'a> {
    pub(super) fn new(server: &'a Server<'a>, is_locked: Arc<AtomicBool>) -> Result<Self, Failure> {
        let pid = server.process()?;
        Ok(Locks { server, pid, stage: Stage::Start, is_locked, memory_rows: None, position: None })
    }

    pub(super) fn follow(
        &mut self,
        requests: &Receiver<StageRequest>,
        is_over: impl Fn() -> bool,
    ) -> Outcome {
        let mut checked = Instant::now();
        while !is_over() {
            if let Ok((next, _permit)) = requests.recv_timeout(POLL_INTERVAL) {
                self.enter(next)?;
            } else if self.stage < Stage::End && checked.elapsed() > CHECK_INTERVAL {
                self.check_server()?;
                checked = Instant::now();
            }
        }
        Ok(())
    }

    fn enter(&mut self, next: Stage) -> Outcome {
        self.is_locked.fetch_or(next > Stage::Start, Ordering::Relaxed);
        if self.stage >= Stage::BlockDdl && self.memory_rows.is_none() {
            self.memory_rows = Some(memory_tables::read(self.server)?);
        }
        if self.stage == Stage::BlockCommit {
            // The backup's own note leaves out what was logged under another `server_id`.
            let query = "SELECT @@gtid_binlog_pos AS gtids";
            let fields = self.server.query(query, Deadline::after(QUERY_TIME))?;
            self.position = Some(fields.text("gtids").to_owned());
        }
        self.stage = next;
        Ok(())
    }

    fn check_server(&self) -> Outcome {
        if self.server.process()? != self.pid {
            return Err(Failure::generic("the server has ended"));
        }
        if self.stage == Stage::BlockCommit {
            let _ = self.server.query(END_WAITING_COMMITS, Deadline::after(QUERY_TIME));
        }
        Ok(())
    }

    /// The rows of the MEMORY tables, and the GTIDs at which the backup ends.
    pub(super) fn findings(self) -> Result<(File, String), Failure> {
        let found = self.memory_rows.zip(self.position);
        found.ok_or_else(|| Failure::generic("mariadb-backup has not taken its locks"))
    }
}
