//! Finds out whether a client's commit would hang, because the standbys do not confirm it.
//!
//! The test write of a status check waits for no standby. Later checks look whether it has been
//! confirmed, so this needs no client and leaves no session waiting. Waiting commits keep their
//! connections, so the server may soon refuse the check. The titles of its processes then tell.

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::agents::pgsql::server::process_titles;
use crate::contract::Call;
use crate::shared::state_files;
use crm_metadata::replica::Position;

/// A standby may take this long for a confirmation.
const PATIENCE: Duration = Duration::from_secs(1);
/// The extension of the file that holds the watched write.
const NOTE: &str = "unconfirmed";
/// The same for the oldest waiting commit of a client.
const CLIENT_NOTE: &str = "waiting-commit";

/// The standbys for which commits wait, each with the position that it has confirmed if it streams.
pub(crate) struct Awaited {
    pub(crate) standbys: Vec<(String, Option<Position>)>,
    /// The confirmation of any one standby is enough.
    pub(crate) any: bool,
}

impl Awaited {
    /// The standbys that are known to lack this write.
    fn lacking(&self, write: &TestWrite) -> Vec<String> {
        let lacking = self.standbys.iter().filter(|(node, confirmed)| match confirmed {
            Some(confirmed) => confirmed.0 < write.position,
            // The standby may have confirmed the write before it disconnected.
            None => write.lacking.contains(node),
        });
        lacking.map(|(node, _)| node.clone()).collect()
    }

    fn absent(&self) -> Vec<String> {
        let absent = self.standbys.iter().filter(|(_, confirmed)| confirmed.is_none());
        absent.map(|(node, _)| node.clone()).collect()
    }

    fn holds_up(&self, write: &TestWrite) -> bool {
        let needed = if self.any { self.standbys.len() } else { 1 };
        write.lacking.len() >= needed
    }

    /// The earlier write if a commit would still wait for it, and otherwise the new one.
    fn write_to_watch(&self, earlier: Option<TestWrite>, new: TestWrite) -> TestWrite {
        let earlier = earlier.filter(|earlier| earlier.server == new.server);
        let earlier = earlier.map(|write| TestWrite { lacking: self.lacking(&write), ..write });
        let write = earlier.filter(|write| self.holds_up(write)).unwrap_or(new);
        TestWrite { held_up: self.holds_up(&write), ..write }
    }
}

/// The test write that later checks look for.
#[derive(Serialize, Deserialize)]
struct TestWrite {
    /// The pid of the server.
    server: i32,
    position: u64,
    time: SystemTime,
    /// The standbys that were known to lack it at the last check.
    lacking: Vec<String>,
    /// The server itself showed at the last check that a commit would wait for it.
    #[serde(default)]
    held_up: bool,
}

impl TestWrite {
    fn new(server: i32, position: Position, lacking: Vec<String>) -> TestWrite {
        TestWrite { server, position: position.0, time: SystemTime::now(), lacking, held_up: false }
    }

    /// Stands for the oldest commit that waits. It continues the earlier wait, unless that may have ended.
    fn after(self, earlier: Option<TestWrite>) -> TestWrite {
        let continued = earlier.filter(|earlier| {
            earlier.server == self.server && (earlier.held_up || self.position <= earlier.position)
        });
        match continued {
            Some(earlier) => TestWrite { time: earlier.time, ..self },
            None => self,
        }
    }
}

/// Reports the server as frozen while an earlier test write is unconfirmed. Otherwise notes this one.
pub(crate) fn report(
    call: &Call,
    pid: i32,
    written: Position,
    awaited: &Awaited,
) -> io::Result<()> {
    let note = state_files::path(&call.context, NOTE)?;
    if awaited.standbys.is_empty() {
        report_clients(call, pid)?;
        return state_files::remove(&note);
    }

    let new = TestWrite::new(pid, written, awaited.absent());
    let write = awaited.write_to_watch(load(&note)?, new);
    if write.held_up {
        let standbys = write.lacking.join(if awaited.any { " or " } else { " and " });
        report_wait(call, &write, &format!("commits wait for the standby on {standbys}"));
    } else {
        report_clients(call, pid)?;
    }
    state_files::store(&note, &serde_json::to_string(&write)?)
}

/// For a server that refuses the check. The oldest commit of a client takes the place of the test write.
pub(crate) fn report_from_titles(call: &Call, pid: i32) -> io::Result<()> {
    let note = state_files::path(&call.context, NOTE)?;
    let Some(oldest) = process_titles::oldest_waiting_commit(pid) else {
        return state_files::remove(&note);
    };

    let standbys = call.context.roles.sync.clone();
    let write = TestWrite::new(pid, oldest, standbys).after(load(&note)?);
    report_wait(call, &write, "commits wait for a standby");
    state_files::store(&note, &serde_json::to_string(&write)?)
}

/// A role or a session may ask for more than the test write, such as `remote_apply`. Then the same
/// commit is still waiting at the next check.
pub(crate) fn report_clients(call: &Call, pid: i32) -> io::Result<()> {
    let note = state_files::path(&call.context, CLIENT_NOTE)?;
    let Some(oldest) = process_titles::oldest_waiting_commit(pid) else {
        return state_files::remove(&note);
    };

    let commit = TestWrite::new(pid, oldest, Vec::new()).after(load(&note)?);
    if commit.time.elapsed().is_ok_and(|waited| waited >= PATIENCE) {
        report_wait(call, &commit, "commits wait for a standby to confirm or to replay them");
    }
    state_files::store(&note, &serde_json::to_string(&commit)?)
}

fn load(note: &Path) -> io::Result<Option<TestWrite>> {
    Ok(state_files::load(note)?.and_then(|text| serde_json::from_str(&text).ok()))
}

fn report_wait(call: &Call, write: &TestWrite, reason: &str) {
    let waited = write.time.elapsed().unwrap_or_default();
    if waited >= PATIENCE {
        call.channel.attribute("frozen", reason);
        call.channel.report(|it| it.frozen_ms = waited.as_millis().try_into().ok());
    }
    call.channel.attribute("recheck_ms", 500);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs one check for each pair of positions that `b` and `c` have confirmed. The checks write at
    /// 10, 20 and so on. Returns the position of the write that waits at the end.
    fn waiting(any: bool, checks: &[[Option<u64>; 2]]) -> Option<u64> {
        let (mut watched, mut waits) = (None, None);
        for (confirmed, position) in checks.iter().zip((10..).step_by(10)) {
            let nodes = ["b", "c"].map(str::to_owned).into_iter();
            let standbys = nodes.zip(confirmed.map(|it| it.map(Position))).collect();
            let awaited = Awaited { standbys, any };
            let new = TestWrite::new(1, Position(position), awaited.absent());
            let write = awaited.write_to_watch(watched, new);
            waits = write.held_up.then_some(write.position);
            watched = Some(write);
        }
        waits
    }

    const STREAMING: [Option<u64>; 2] = [Some(5), Some(5)];

    #[test]
    fn a_commit_waits_for_all_standbys_or_for_the_first() {
        assert_eq!(waiting(false, &[STREAMING, [Some(10), Some(10)]]), None);
        assert_eq!(waiting(false, &[STREAMING, [Some(10), Some(9)]]), Some(10));
        assert_eq!(waiting(true, &[STREAMING, [Some(10), Some(9)]]), None);
        assert_eq!(waiting(true, &[STREAMING, [Some(9), Some(9)]]), Some(10));
    }

    #[test]
    fn the_wait_for_an_absent_standby_counts_from_the_check_that_missed_it() {
        assert_eq!(waiting(false, &[STREAMING, [Some(10), None]]), Some(20));
        assert_eq!(waiting(false, &[STREAMING, [Some(10), None], [Some(20), None]]), Some(20));
    }

    #[test]
    fn the_wait_for_a_hanging_standby_goes_on_when_its_connection_ends() {
        assert_eq!(waiting(false, &[STREAMING, [Some(10), Some(5)], [Some(20), None]]), Some(10));
    }

    #[test]
    fn a_clients_commit_continues_only_a_wait_that_cannot_have_ended() {
        let continues = |server, position, held_up| {
            let time = SystemTime::UNIX_EPOCH;
            let earlier =
                TestWrite { time, held_up, ..TestWrite::new(1, Position(10), Vec::new()) };
            let write = TestWrite::new(server, Position(position), Vec::new()).after(Some(earlier));
            assert!(!write.held_up, "a busy server would stay frozen");
            write.time == time
        };
        assert!(continues(1, 10, false));
        assert!(continues(1, 11, true));
        assert!(!continues(1, 11, false));
        assert!(!continues(2, 10, true));
    }
}
