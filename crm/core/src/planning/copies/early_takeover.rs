//! R46: a silent owner can complete no write without the copy that guards it, unless a stale mark
//! is committed first. The mark and the new grant change the same record, so one excludes the
//! other, and the takeover need not wait for the watchdog. Time only keeps it from being needless.

use crate::consensus::View;
use crate::data::guard::{Guard, GuardState, NotEarly};
use crate::data::record::Record;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedSet;

/// The groups that their standbys may take now.
pub(crate) fn due_takeovers(
    scene: Scene<'_>,
    next: &Record,
    wake_up: &mut WakeUp,
) -> SortedSet<GroupId> {
    let times = next.guards.values().filter_map(|guard| pause_ends(scene.view, &guard.owner));
    // A witness store that confirms this coordinator again does not cause a new plan.
    let retry =
        (!scene.view.reaches_a_quorum(next)).then(|| scene.now() + scene.view.env.timing.keepalive);
    wake_up.at(times.filter_map(|at| if at > scene.now() { Some(at) } else { retry }).min());

    let groups = next.guards.keys();
    groups.filter(|group| early_successor(scene, next, group).is_some()).cloned().collect()
}

/// The node that may take the group from its silent owner now.
pub(crate) fn early_successor<'a>(
    scene: Scene<'_>,
    next: &'a Record,
    group: &GroupId,
) -> Option<&'a NodeId> {
    let guard = valid_guard(scene, next, group).ok()?;
    let is_due = scene.now() >= pause_ends(scene.view, &guard.owner)?;

    // A coordinator outlives its quorum by a lease. Its takeover would be logged, but not committed.
    (is_due && scene.view.reaches_a_quorum(next)).then_some(&guard.standby)
}

/// The entry that allows an early takeover, or why there is none.
pub(crate) fn valid_guard<'a>(
    scene: Scene<'_>,
    record: &'a Record,
    group: &GroupId,
) -> Result<&'a Guard, NotEarly> {
    if record.intents.in_maintenance(group) {
        return Err(NotEarly::Maintenance);
    }
    if record.stale_marks.contains_key(group) {
        return Err(NotEarly::StaleCopy);
    }
    let armed =
        record.owner(group).and_then(|it| record.armed.get(it)).ok_or(NotEarly::NotArmed)?;

    let guard = record.guards.get(group).ok_or(NotEarly::Standby)?;
    let reported = generation_of(scene, &guard.standby, group).ok_or(NotEarly::Standby)?;
    let is_same = guard.copy.generation() == Some(reported) || !Rule::GuardNamesGeneration.holds();
    let is_confirmed =
        guard.state == GuardState::Confirmed(armed.run) || !Rule::EarlyTakeoverNeedsGuard.holds();
    if is_same && is_confirmed && record.owner(group) == Some(&guard.owner) {
        Ok(guard)
    } else {
        Err(NotEarly::Unconfirmed)
    }
}

/// What a reachable node reports of its own copy.
pub(super) fn generation_of<'a>(
    scene: Scene<'a>,
    node: &NodeId,
    group: &GroupId,
) -> Option<&'a str> {
    let data = scene.data_of(node, group)?;
    data.generation.as_deref().filter(|_| scene.is_reachable(node))
}

/// When a lost node has been silent for the dead time and the tolerated pause (R40). `None` if it
/// is reachable, even if only for a third node (R28).
fn pause_ends(view: View<'_>, node: &NodeId) -> Option<Time> {
    let is_lost = !view.members.is_only_lost_to_me(node);
    let peer = view.peers().get(node).filter(|peer| !peer.alive && is_lost)?;
    let timing = view.env.timing;
    let usual = peer.heard.unwrap_or(view.env.started) + timing.deadtime + timing.tolerated_pause;
    view.listens_until(node).max(Some(usual))
}
