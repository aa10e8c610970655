//! The coordinator records failures, and removes expired entries from the record: failures
//! and a node's leave.

use super::FailureHistory;
use crate::consensus::View;
use crate::data::packet::FailureKind;
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::membership::peer::Peer;
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::instructions::Instructions;
use crate::planning::scene::Scene;
use crate::planning::voters::is_proved_reset;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedSet;

/// The highest failure count for one group on one node.
const FAILURES_MAX: u32 = 1_000_000;

impl FailureHistory {
    /// Removes expired failures, and the leave of a node that is back.
    pub(super) fn forget_what_expired(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        wake_up: &mut WakeUp,
    ) {
        let now = scene.now();
        let mut proved = scene.view.proved();
        proved.extend(
            scene.view.peers().keys().filter(|name| is_proved_reset(scene.view, name)).cloned(),
        );
        next.intents.leaving.retain(|node| {
            let stays = scene.report_of(node).is_some_and(|report| !report.leaving);
            let is_back = stays && scene.is_reachable(node);
            !is_back
        });

        let stopped = settled_stops(scene, next);
        let mut next_expiry: Option<Time> = None;
        let present: SortedSet<(GroupId, NodeId)> = next
            .failures
            .iter()
            .flat_map(|(group, nodes)| nodes.keys().map(|node| (group.clone(), node.clone())))
            .collect();
        self.failing_since.retain(|key, _| present.contains(key));

        for (group, node) in present {
            let has_grant = next.grants.contains_key(&group);
            let dropped =
                if has_grant { next.retired.get(&group).map(AsRef::as_ref) } else { None };
            let Some(spec) = scene.cluster.group(&group).or(dropped) else {
                next.failures.remove(&group);
                continue;
            };
            let since = *self.failing_since.entry((group.clone(), node.clone())).or_insert(now);
            let expires = since + spec.failure_expiry;
            let Some(nodes) = next.failures.get_mut(&group) else { continue };
            let Some(failures) = nodes.get_mut(&node) else { continue };

            if proved.contains(&node) || stopped.contains(&(group.clone(), node.clone())) {
                // A machine that was off runs nothing: its failed stop is settled.
                failures.stop_failed = false;
            }
            if failures.is_blocked() {
                // It waits for the operator, for as long as the group is there.
                if next.grants.get(&group).is_none_or(|grant| grant.owner != node) {
                    nodes.remove(&node);
                }
            } else if now >= expires && !failures.stop_failed {
                nodes.remove(&node);
                self.failing_since.remove(&(group.clone(), node));
            } else if now < expires {
                next_expiry = Some(next_expiry.map_or(expires, |at| at.min(expires)));
            }
            if nodes.is_empty() {
                next.failures.remove(&group);
            }
        }

        next.intents.pins.retain(|group, _| scene.cluster.group(group).is_some());
        next.intents.restarts.retain(|group, _| scene.cluster.group(group).is_some());

        wake_up.at(next_expiry);
    }

    /// A new coordinator sees all earlier failures at once, and does not know their order.
    pub(crate) fn failed_last(&self, group: &GroupId) -> Option<NodeId> {
        let failures = self.failing_since.iter().filter(|((id, _), _)| id == group);
        let latest = failures.clone().map(|(_, since)| since).max()?;
        let mut nodes = failures.filter(|(_, since)| *since == latest).map(|((_, node), _)| node);
        match (nodes.next(), nodes.next()) {
            (Some(only), None) => Some(only.clone()),
            _ => None,
        }
    }
}

pub(super) fn count_failures(
    scene: Scene<'_>,
    next: &mut Record,
    instructions: &Instructions,
    out: &mut Outbox<Effect>,
) {
    let mut counted_now = Vec::new();
    let reports = scene.reports();

    for (name, report) in reports {
        let incarnation = if *name == scene.view.env.id {
            Some(scene.view.env.incarnation)
        } else {
            scene.view.peers().get(name).and_then(|peer| peer.session.live())
        };
        let Some(incarnation) = incarnation else { continue };
        let counted = match next.failures_counted.get(name) {
            Some((instance, number)) if *instance == incarnation => *number,
            Some(_) if report.is_first_since_boot => {
                forget_failures_on(next, name);
                next.failures_counted.remove(name);
                0
            }
            _ => 0,
        };
        for failure in report.failures.iter().filter(|failure| failure.number > counted) {
            // The node withdraws the failure when it learns that this definition is gone.
            let is_outdated = instructions.lacks_edit(report, &failure.group);
            if is_outdated && failure.kind.ends_with_definition() {
                break;
            }
            next.failures_counted.insert(name.clone(), (incarnation, failure.number));
            // One that the configuration dropped is still being stopped, and can fail at that.
            if scene.cluster.group(&failure.group).is_none() && next.owner(&failure.group).is_none()
            {
                continue;
            }
            // R46: a former owner's stop hangs by design, and must not bar it after its reset.
            if failure.kind == FailureKind::Stop && next.is_displaced(&failure.group, name) {
                continue;
            }
            let known = next.failures.entry(failure.group.clone()).or_default().entry(name.clone());
            let entry = known.or_default();
            if failure.kind != FailureKind::Block {
                entry.count = (entry.count + 1).min(FAILURES_MAX);
            }
            entry.reason = format!("{}: {}", failure.resource, failure.reason);
            entry.stop_failed |= failure.kind == FailureKind::Stop;
            counted_now.push((name.clone(), failure.group.clone(), entry.reason.clone()));
        }
    }

    for (node, group, reason) in counted_now {
        out.event(EventData::FailureCounted { node, group, reason });
    }
}

/// A reboot is the usual cure for a sick node. A failed stop needs its own proof.
fn forget_failures_on(next: &mut Record, node: &NodeId) {
    for nodes in next.failures.values_mut() {
        nodes.retain(|on, failures| on != node || failures.stop_failed);
    }
    next.failures.retain(|_, nodes| !nodes.is_empty());
}

/// Failed stops whose node has since checked again, perhaps after a boot, and reports the group
/// stopped.
fn settled_stops(scene: Scene<'_>, next: &Record) -> SortedSet<(GroupId, NodeId)> {
    let failed = next.failures.iter().flat_map(|(group, nodes)| {
        let failed = nodes.iter().filter(|(_, failures)| failures.stop_failed);
        failed.map(|(node, _)| (group.clone(), node.clone()))
    });
    let is_reported_stopped = |(group, node): &(GroupId, NodeId)| {
        // A report from an earlier term of this coordinator may be older than the failure.
        let state = scene.last_report(node).and_then(|report| report.groups.get(group));
        state.is_some_and(|state| state.phase.is_stopped())
    };
    failed.filter(is_reported_stopped).collect()
}

/// Drops a request to reset the restart count once the owner has applied the record with it. For an
/// everywhere service, all nodes that follow this coordinator must have applied it.
pub(super) fn answer_cleared(view: View<'_>, next: &mut Record) {
    let Some(current) = view.record() else { return };
    let has_applied = |node: &NodeId| {
        if *node == view.env.id {
            return view.applied().is_some_and(|applied| applied.record.stamp == current.stamp);
        }
        let heartbeat = view.peers().get(node).and_then(|peer| peer.heartbeat.as_ref());
        heartbeat.is_some_and(|heartbeat| heartbeat.applied == current.stamp)
    };
    let follows = |peer: &Peer| {
        let applied = peer.heartbeat.as_ref().map(|heartbeat| heartbeat.applied.epoch);
        peer.alive && applied == Some(current.stamp.epoch)
    };
    let all_have_applied = || {
        let mut followers = view.peers().iter().filter(|(_, peer)| follows(peer));
        has_applied(&view.env.id) && followers.all(|(node, _)| has_applied(node))
    };

    let outgoing = next.rollouts.keys().flat_map(|id| next.earlier_names(id));
    let outgoing = SortedSet::from_iter(outgoing.filter(|id| next.owner(id).is_none()).cloned());

    let Record { intents, grants, .. } = next;
    intents.forget.retain(|group| {
        let is_recorded = current.intents.forget.contains(group);
        let cluster = view.env.config.as_ref();
        let is_everywhere =
            cluster.is_some_and(|cluster| cluster.everywhere_service(group.as_str()).is_some());
        let is_done = if is_everywhere || outgoing.contains(group) {
            is_recorded && all_have_applied()
        } else {
            grants.get(group).is_none_or(|grant| is_recorded && has_applied(&grant.owner))
        };
        !is_done
    });
}

/// Lets a node have the role again, whatever failed there before. A failed stop still blocks it.
pub(crate) fn forget_failures(next: &mut Record, group: &GroupId, node: &NodeId) {
    if let Some(failures) = next.failures.get_mut(group) {
        failures.retain(|failed, failures| failed != node || failures.stop_failed);
    }
    next.failures.retain(|_, nodes| !nodes.is_empty());
}
