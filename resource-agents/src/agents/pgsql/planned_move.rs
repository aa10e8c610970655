//! The actions before a planned move: make a checkpoint, and end idle sessions.

use super::client::Connection;
use super::instance::Instance;
use super::session::Session;
use crate::contract::{Call, Outcome};
use crate::shared::idle_sessions;

pub(super) fn prepare(call: &Call, instance: &Instance) -> Outcome {
    Session::open(call, instance)?.ask(&["CHECKPOINT"]).map(drop)
}

/// A commit that waits for a standby is active, so it is never ended.
pub(super) fn drain(call: &Call, instance: &Instance) -> Outcome {
    let connection = Connection::default();
    let session = Session::open(call, instance)?.over(&connection);
    idle_sessions::drain(call, |clients, idle_ms| {
        let clients =
            Vec::from_iter(clients.iter().map(|it| format!("'{} {}'", it.ip(), it.port())))
                .join(",");
        let statement = format!(
            "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity \
             WHERE backend_type = 'client backend' AND state = 'idle' \
             AND clock_timestamp() - state_change > '{idle_ms} ms' \
             AND host(client_addr) || ' ' || client_port IN ({clients})"
        );
        session.ask(&[statement]).map(drop)
    })
}
