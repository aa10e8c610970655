//! The actions before a planned move: hand over new slots, make a checkpoint, and end idle sessions.

use super::instance::Instance;
use super::queries::client::Connection;
use super::queries::session::Session;
use super::replication::other_slots;
use crate::contract::{Call, Outcome};
use crate::shared::idle_sessions;

pub(super) fn prepare(call: &Call, instance: &Instance) -> Outcome {
    let connection = Connection::default();
    let session = Session::open(call, instance)?.over(&connection);
    if !instance.peers.is_empty() {
        other_slots::hand_over(&session);
    }
    session.ask(&["CHECKPOINT"]).map(drop)
}

/// A commit that waits for a standby is active, so it is never ended. Outside a transaction, a
/// session can hold only advisory locks.
pub(super) fn drain(call: &Call, instance: &Instance) -> Outcome {
    let connection = Connection::default();
    let session = Session::open(call, instance)?.over(&connection);
    idle_sessions::drain(call, |round| {
        let clients = round.clients.iter().map(|it| format!("'{} {}'", it.ip(), it.port()));
        let (clients, idle_ms) = (Vec::from_iter(clients).join(","), round.idle.as_millis());
        session.ask(&[format!(
            "SELECT client_port FROM pg_stat_activity WHERE CASE \
             WHEN backend_type <> 'client backend' THEN false \
             WHEN (host(client_addr) || ' ' || client_port IN ({clients})) IS NOT TRUE THEN false \
             WHEN state = 'idle' AND clock_timestamp() - state_change > '{idle_ms} ms' \
             AND pid NOT IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND pid > 0) \
             THEN NOT pg_terminate_backend(pid) ELSE true END"
        )])
    })
}
