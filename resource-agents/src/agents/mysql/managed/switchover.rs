//! Keeps a primary serving before a planned move, until a replica has applied nearly everything.

use std::time::Duration;

use super::Server;
use crate::contract::Call;
use crate::replicated::markers::Marker;

/// The addresses of the other nodes. The action `prepare` is not told them.
const REPLICAS: Marker = Marker("replicas");
/// A replica that applies the primary's last commit within this time holds up no switchover.
const NEARLY: Duration = Duration::from_millis(300);
const ANSWER_TIME: Duration = Duration::from_secs(1);

pub(super) fn remember_replicas(call: &Call) {
    let others = call.context.roles.links().filter(|(node, _)| *node != call.context.node);
    let _ = REPLICAS.set(call, &Vec::from_iter(others.map(|(_, link)| link)).join(" "));
}

/// The cluster's reports may be older than a large job. A replica that does not answer is not
/// waited for.
pub(super) fn wait_for_a_replica(server: &Server<'_>) {
    let (call, deadline) = (server.call, server.call.context.deadline);
    let hosts = REPLICAS.get(call).unwrap_or_default();
    let mut replicas = Vec::from_iter(hosts.split_whitespace().map(|host| server.remote(host)));

    let mut is_reported = false;
    while !replicas.is_empty() && deadline.remaining() > ANSWER_TIME * 2 {
        let Ok(own) = server.query("SELECT @@gtid_binlog_pos AS gtids", deadline) else { return };
        let (gtids, seconds) = (own.text("gtids"), NEARLY.as_secs_f64());
        let wait = format!("SELECT MASTER_GTID_WAIT('{gtids}', {seconds}) AS result");

        let mut is_applied = false;
        replicas.retain(|replica| {
            let answer = replica.query(&wait, deadline.at_most(ANSWER_TIME));
            is_applied |= answer.as_ref().is_ok_and(|it| it.text("result") == "0");
            answer.is_ok()
        });
        if is_applied {
            return;
        }
        if !std::mem::replace(&mut is_reported, true) {
            call.channel.progress("the primary serves until a replica has applied its relay log");
        }
    }
}
