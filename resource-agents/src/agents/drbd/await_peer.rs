//! After a takeover without the peer, keeps reconnecting until the peer has returned once.
//!
//! If the former Primary was only frozen and comes back still Primary, DRBD goes StandAlone and
//! stays so, even after that node reboots. Replication would never resume. Reconnecting is safe:
//! after a split brain DRBD discards neither copy, unless its configuration says so
//! (`after-sb-0pri` and similar), which `crm drbd check` warns about.

use crm_drbd::Resource;
use crm_drbd::state::Role;

use super::tools::Tools;
use crate::contract::Call;
use crate::shared::state_files;

/// Records that the peer was absent, or was disconnected by us (`ended`), at the promotion.
pub(super) fn note(call: &Call, found: &Resource, ended: bool) {
    if found.is_connected() && !ended {
        return;
    }
    // Without this record the operator must reconnect by hand, which `degraded` reports.
    if let Err(error) =
        state_files::path(&call.context, NOTE).and_then(|note| state_files::store(&note, "0"))
    {
        call.channel.progress(format!("cannot record that DRBD must reconnect later: {error}"));
    }
}

/// Reconnects if DRBD went StandAlone before the peer had returned.
pub(super) fn reconnect_if_due(call: &Call, tools: &Tools, name: &str, resource: &Resource) {
    let Ok(note) = state_files::path(&call.context, NOTE) else { return };
    let Ok(Some(checks)) = state_files::load(&note) else { return };
    // DRBD 8.4 reports `Connected` already during the handshake, which may still reject the peer.
    let has_returned = resource.data_peers().any(|(_, peer)| peer.role == Role::Secondary);
    if resource.role != Role::Primary || has_returned {
        let _ = state_files::remove(&note);
        return;
    }
    if !resource.stands_alone() {
        return;
    }
    let checks = checks.trim().parse().unwrap_or(0_u32).saturating_add(1);
    let _ = state_files::store(&note, &checks.to_string());
    if !is_due(checks) {
        return;
    }
    match resource.data_connections().iter().try_for_each(|one| tools.drbdadm("connect", one)) {
        Ok(()) => {
            call.channel.progress(format!("{name} was StandAlone: listening for its peer again"))
        }
        Err(refused) => {
            let what = format!("cannot listen for the peer of {name} again, trying later");
            call.channel.progress(refused.into_failure(&what).reason);
        }
    }
}

/// Backs off to every sixth status check (a minute by default), because a peer that is still
/// Primary breaks each new connection.
fn is_due(checks: u32) -> bool {
    matches!(checks, 1 | 2 | 4) || checks.is_multiple_of(6)
}

const NOTE: &str = "alone";
