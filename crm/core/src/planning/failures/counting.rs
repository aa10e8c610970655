//! The coordinator records failures, and removes expired entries from the record: failures
//! and a node's leave.

use crate::consensus::View;
use crate::data::packet::FailureKind;
use crate::data::record::Record;
use crate::data::status::event::EventData;
use crate::local_groups::LocalGroups;
use crate::membership::peer::Peer;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::planning::voters::watchdog_proof::is_proved_reset;
use crate::planning::{Effect, Planner};
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// The highest failure count for one group on one node.
const FAILURES_MAX: u32 = 1_000_000;

impl Planner {
    /// Removes expired failures, and the leave of a node that is back.
    pub(crate) fn forget_what_expired(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
    ) {
        let now = view.env.now;
        let mut proved = view.proved();
        proved.extend(view.peers().keys().filter(|name| is_proved_reset(view, name)).cloned());
        next.intents.leaving.retain(|node| {
            let stays = local.report_of(view, node).is_some_and(|report| !report.leaving);
            let is_back = stays && view.members.is_reachable(view.env, node);
            !is_back
        });

        let stopped = settled_stops(view, local, next);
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
            let Some(spec) = cluster.group(&group).or(dropped) else {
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

        next.intents.pins.retain(|group, _| cluster.group(group).is_some());
        next.intents.restarts.retain(|group, _| cluster.group(group).is_some());

        self.plan_again_at(next_expiry);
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

pub(crate) fn count_failures(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    redefined: &SortedMap<GroupId, Stamp>,
    out: &mut Outbox<Effect>,
) {
    let mut counted_now = Vec::new();
    let reports = local.reports(view);

    for (name, report) in reports {
        let incarnation = if *name == view.env.id {
            Some(view.env.incarnation)
        } else {
            view.peers().get(name).and_then(|peer| peer.session.live())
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
            let is_outdated =
                redefined.get(&failure.group).is_some_and(|edited| report.applied < *edited);
            if is_outdated && failure.kind.ends_with_definition() {
                break;
            }
            next.failures_counted.insert(name.clone(), (incarnation, failure.number));
            // One that the configuration dropped is still being stopped, and can fail at that.
            if cluster.group(&failure.group).is_none() && next.owner(&failure.group).is_none() {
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
fn settled_stops(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
) -> SortedSet<(GroupId, NodeId)> {
    let failed = next.failures.iter().flat_map(|(group, nodes)| {
        let failed = nodes.iter().filter(|(_, failures)| failures.stop_failed);
        failed.map(|(node, _)| (group.clone(), node.clone()))
    });
    let is_reported_stopped = |(group, node): &(GroupId, NodeId)| {
        // A report from an earlier term of this coordinator may be older than the failure.
        let state = local.last_report(view, node).and_then(|report| report.groups.get(group));
        state.is_some_and(|state| state.phase.is_stopped())
    };
    failed.filter(is_reported_stopped).collect()
}

/// Drops a request to reset the restart count once the owner has applied the record with it. For an
/// everywhere service, all nodes that follow this coordinator must have applied it.
pub(crate) fn answer_cleared(view: View<'_>, next: &mut Record) {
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

    let Record { intents, grants, .. } = next;
    intents.forget.retain(|group| {
        let is_recorded = current.intents.forget.contains(group);
        let cluster = view.env.config.as_ref();
        let is_everywhere =
            cluster.is_some_and(|cluster| cluster.everywhere_service(group.as_str()).is_some());
        let is_done = if is_everywhere {
            is_recorded && all_have_applied()
        } else {
            grants.get(group).is_none_or(|grant| is_recorded && has_applied(&grant.owner))
        };
        !is_done
    });
}
