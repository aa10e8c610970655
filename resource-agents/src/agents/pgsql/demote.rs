//! Demotes a primary by shutting it down. The next primary must have its last record. A later start makes it
//! a standby.

use std::sync::mpsc;
use std::time::Duration;

use super::queries::client::Answer;
use super::queries::session::Session;
use super::replication::standby_name;
use super::server::servers::{self, Found};
use super::server::shutdown_blockers;
use super::{Instance, stop};
use crate::contract::deadline::PROBE_TIMEOUT;
use crate::contract::{Call, Outcome};

pub(super) fn demote(call: &Call, instance: &Instance) -> Outcome {
    let deadline = call.context.deadline;
    // The new children of a killed server look like several servers. The stop ends them all, and fails if it cannot.
    let Ok(Found::Server(server)) = servers::find(&instance.served(), deadline) else {
        return stop::stop(call, instance);
    };
    // A checkpoint now shortens the shutdown checkpoint, during which no client is served.
    let session = Session::new(call, instance, server.pid, deadline.at_most(PROBE_TIMEOUT));
    let standbys = match session.answer(&["CHECKPOINT", SENDERS]) {
        Answer::NotYet(_) | Answer::Silent(_) => {
            return stop::stop_within(call, instance, CRASHED_STOP_TIMEOUT);
        }
        Answer::Rows(rows) => Some(standbys_in(&session, &rows)),
        _ => None,
    };
    let (stopping, stopped) = mpsc::channel();
    std::thread::scope(|scope| {
        let watch = move || shutdown_blockers::end(instance, server, standbys.as_deref(), &stopped);
        // Without the thread the stop only takes longer.
        let _ = std::thread::Builder::new().spawn_scoped(scope, watch);
        let outcome = stop::stop(call, instance);
        drop(stopping);
        outcome
    })
}

/// The senders of our own standbys in an answer to [`SENDERS`].
fn standbys_in(session: &Session<'_>, rows: &str) -> Vec<i32> {
    let is_ours = |name: &str| {
        let mut nodes = session.instance.peers.iter().map(|peer| peer.node.as_str());
        nodes.any(|node| name == node || name == standby_name::of(session.call, node))
    };
    let senders = rows.lines().filter_map(|row| row.split_once('|'));
    senders.filter(|(_, name)| is_ours(name)).filter_map(|(pid, _)| pid.parse().ok()).collect()
}

const SENDERS: &str = "SELECT pid, application_name FROM pg_stat_replication";
/// A server that recovers from a crash may never finish a shutdown, and the standby waits meanwhile.
const CRASHED_STOP_TIMEOUT: Duration = Duration::from_secs(1);
