//! `crm-fence-peer`: called by DRBD when the peer is unreachable and this node is, or wants to
//! become, Primary.
//!
//! Exit codes: 4 if the peer's copy is recorded as stale; 7 if the peer is also proved dead; 1 to
//! refuse. DRBD also knows 5 and 6, but they are never used: either would allow a promotion without
//! a record of which copy is stale.
//!
//! DRBD 9 also calls the handler for a lost tiebreaker. That has no copy, so the handler exits with
//! 4 without asking the cluster.

use super::cluster::{ClusterView, HandlerError, commit, connect, is_daemon_starting, retry};
use super::{Call, log};
use crm_core::data::command::Command;
use crm_core::data::status::{NodeState, NodeStatus};
use crm_core::types::id::NodeId;
use crm_drbd::state::Role;
use std::time::Duration;

const NAME: &str = "crm-fence-peer";
const REFUSED: u8 = 1;
const OUTDATED: u8 = 4;
const DEAD: u8 = 7;

/// Timeout during a promotion. The caller of the promotion would not wait longer.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(45);
/// Timeout on a Primary. Its writes are suspended while the handler runs, and after a refusal they
/// stay suspended until the peer returns or an operator resumes them. So keep retrying: the peer
/// may have to be fenced first, the daemon may be restarting, or an operator may confirm the death
/// much later.
const PRIMARY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The same fault may have cut off the clients, and the coordinator must learn of that first (R41).
const REPORT_TIME: Duration = Duration::from_millis(300);
/// Timeout for each DRBD tool.
const TOOL_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn run(call: &Call) -> u8 {
    let mark = |is_promotion| retry(timeout(is_promotion), || attempt(call, is_promotion));
    let result = match is_primary(call) {
        true => mark(false),
        // DRBD 9's tools may only have been too slow to show the role. A refusal would leave a
        // Primary suspended, so ask again. A promotion cannot have ended, because it waits for us.
        false => mark(true).or_else(|why| if is_primary(call) { mark(false) } else { Err(why) }),
    };
    match result {
        Ok((message, code)) => {
            log(NAME, &format!("{}: {message}; answering {code}", call.resource));
            code
        }
        Err(reason) => {
            log(NAME, &format!("{}: refused: {reason}", call.resource));
            REFUSED
        }
    }
}

/// Returns the message for the log, and the exit code.
fn attempt(call: &Call, is_promotion: bool) -> Result<(String, u8), HandlerError> {
    if let Some(peer) = lost_tiebreaker(call) {
        return Ok((format!("{peer} is diskless by design, so no copy is stale"), OUTDATED));
    }
    // A new daemon waits for its predecessor's promotion to end, and that waits for this handler.
    if is_promotion && is_daemon_starting(call)? {
        return Err(HandlerError::Permanent(
            "the daemon is starting, so it has not ordered this promotion".to_owned(),
        ));
    }
    let (peer, code) = mark_peer_stale(call)?;
    Ok((format!("the copy on {peer} is recorded as stale"), code))
}

/// The lost peer's name, if DRBD reports it as intentionally diskless. In case of doubt, the peer
/// is assumed to have data.
fn lost_tiebreaker(call: &Call) -> Option<String> {
    // 8.4 has no tiebreakers, and its tools may wait for the promotion that called this handler.
    let loaded = std::fs::read_to_string("/proc/drbd").unwrap_or_default();
    if loaded.starts_with("version: 8.") {
        return None;
    }
    let resource =
        crm_agents::agents::drbd::drbd_state(TOOL_TIMEOUT).ok()?.remove(&call.resource)?;
    let (name, peer) = resource.peers.into_iter().find(|(name, peer)| match call.peer_id {
        Some(id) => peer.node_id == Some(id),
        None => call.peer.as_ref() == Ok(name),
    })?;
    peer.is_diskless_by_design().then_some(name)
}

fn timeout(is_promotion: bool) -> Duration {
    // Tests set a shorter timeout.
    let given = std::env::var("CRM_HANDLER_PATIENCE_MS").ok().and_then(|text| text.parse().ok());
    match given {
        Some(given) => Duration::from_millis(given),
        None if is_promotion => PROMOTION_TIMEOUT,
        None => PRIMARY_TIMEOUT,
    }
}

/// Whether this node is Primary already. Prefers /proc/drbd, which needs no lock that a running
/// promotion may hold. DRBD 9 lists no devices there.
fn is_primary(call: &Call) -> bool {
    let file = std::fs::read_to_string("/proc/drbd").unwrap_or_default();
    if let Some(is_primary) = serves(&file, &call.minors) {
        return is_primary;
    }
    let Ok(state) = crm_agents::agents::drbd::drbd_state(TOOL_TIMEOUT) else { return false };
    state.get(&call.resource).is_some_and(|resource| resource.role == Role::Primary)
}

/// Whether /proc/drbd shows the resource as Primary; `None` if it lists none of these devices. All
/// volumes of a resource have the same role.
fn serves(file: &str, minors: &[u32]) -> Option<bool> {
    let devices = crm_drbd::proc_drbd::read(file).ok()?.devices;
    let device = minors.iter().find_map(|minor| devices.get(minor))?;
    Some(device.role == Role::Primary)
}

/// Records the peer's copy as stale. Returns the peer and the exit code.
fn mark_peer_stale(call: &Call) -> Result<(NodeId, u8), HandlerError> {
    if call.resource.is_empty() {
        let what = "expected DRBD_RESOURCE in the environment, found none";
        return Err(HandlerError::Permanent(what.to_owned()));
    }
    let host = call.peer.as_ref().map_err(|why| HandlerError::Permanent(why.clone()))?;
    let (mut client, view) = connect(call, None)?;
    let peer = view.node(host)?;
    check_may_mark(&view)?;
    let could_take_over = |node: &NodeStatus| node.state == NodeState::Online && !node.leaving;
    if view.status.nodes.iter().any(|node| node.id == peer && could_take_over(node)) {
        std::thread::sleep(REPORT_TIME);
    }
    let mark = Command::MarkStale {
        group: view.group.clone(),
        node: peer.clone(),
        by: view.me.clone(),
        reason: format!("{} lost its connection to {} while it served", peer, view.me),
    };
    commit(&mut client, mark)?;
    let code = if is_dead(&view, &peer) { DEAD } else { OUTDATED };
    Ok((peer, code))
}

/// Checks what the coordinator will check again, in order to fail sooner and with a clearer
/// message.
fn check_may_mark(view: &ClusterView) -> Result<(), HandlerError> {
    let group = view
        .group()
        .ok_or_else(|| HandlerError::Transient("the group is not known yet".to_owned()))?;
    if group.stale_marks.contains_key(&view.me) {
        return Err(HandlerError::Permanent(format!(
            "the copy on this node, {}, is the stale one",
            view.me
        )));
    }
    match &group.owner {
        Some(owner) if *owner == view.me => Ok(()),
        Some(owner) => {
            Err(HandlerError::Permanent(format!("group {} is assigned to {owner}", view.group)))
        }
        None => Err(HandlerError::Permanent(format!(
            "group {} has no owner: only the cluster may make this node Primary",
            view.group
        ))),
    }
}

fn is_dead(view: &ClusterView, peer: &NodeId) -> bool {
    let state = view.status.nodes.iter().find(|node| node.id == *peer);
    state.is_some_and(|node| node.state == NodeState::Dead)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_with_several_volumes_is_found_in_proc_drbd() {
        let file = "version: 8.4.11 (api:1/proto:86-101)\n \
                    3: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C r-----\n \
                    4: cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C r-----\n \
                    5: cs:Connected ro:Secondary/Primary ds:UpToDate/UpToDate C r-----\n";
        assert_eq!(serves(file, &[3, 4]), Some(true));
        assert_eq!(serves(file, &[5]), Some(false));
        assert_eq!(serves(file, &[7]), None);
        assert_eq!(serves(file, &[]), None);
        assert_eq!(serves("version: 9.2.0 (api:2/proto:86-122)\n", &[3]), None);
    }
}
