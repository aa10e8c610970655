//! R35: a change to a service reaches one node at a time, and the serving node last.
//!
//! The record names the earlier definition that each node still uses. The coordinator has the next
//! node restarted only while the service works on all nodes that have the new definition. So a
//! rollout stops at the first node that fails, and a rollback touches only that node.

use super::Runs;
use super::copy_states::{
    CopyHealth, added_services, copy_state, copy_states, crashes, working_updated_copies,
};
use super::trial::{SHORT_TRIAL, TRIAL_AFTER_A_CRASH, trial};
use crate::data::record::{GrantState, Record, RestartStep, RollingRestart};
use crate::data::status::NeedState;
use crate::model::{Cluster, Group};
use crate::placement::NodeSituation;
use crate::planning::instructions::Instructions;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// Why a rollout does not restart the next node yet.
#[derive(Clone, Debug, Hash)]
pub(super) enum RolloutWait {
    Node(NodeId),
    Trial { ends: Time, crashes: SortedMap<NodeId, u32> },
}

/// Whether a copy that runs by the definition `old` can take the configured one as it is.
pub(crate) fn needs_no_restart(
    cluster: &Cluster,
    id: &GroupId,
    node: &NodeId,
    old: &Group,
) -> bool {
    cluster.service_group(id).is_some_and(|new| {
        cluster.has_service_on(id, node)
            && new.consists_of(old.resources.iter())
            && (new.id == old.id || new.survives_rename())
    })
}

pub(crate) fn end_rollouts(next: &mut Record) {
    next.rollouts
        .retain(|_, rollout| !rollout.earlier.is_empty() || rollout.renamed_from.is_some());
}

/// Gives a node the configured definition. A primary restarts in place, like a changed group.
pub(crate) fn update_node(next: &mut Record, id: &GroupId, node: &NodeId) {
    let earlier = next.rollouts.get_mut(id).and_then(|rollout| rollout.earlier.remove(node));
    if let Some(earlier) = earlier
        && next.owner(id) == Some(node)
    {
        next.retired.insert(id.clone(), earlier);
    }
}

impl Runs {
    /// A healthy copy is kept if the new definition crashes while the groups leave its node.
    pub(super) fn recheck_trials(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
    ) {
        self.passed_trials.retain(|id, seen| {
            let restart = next.intents.rolling.get(id);
            if restart.is_none_or(|restart| restart.step != RestartStep::MoveGroups) {
                return false;
            }
            let online = nodes.iter().filter(|(_, situation)| **situation == NodeSituation::Online);
            let counts = crashes(scene, next, id, online.map(|(node, _)| node));
            let has_crashed = counts.iter().any(|(node, count)| Some(count) > seen.get(node));
            if has_crashed {
                next.intents.rolling.remove(id);
            }
            !has_crashed
        });
    }

    pub(super) fn advance_rollouts(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        awaits_groups: bool,
        wake_up: &mut WakeUp,
    ) {
        let cluster = scene.cluster;
        let waits = std::mem::take(&mut self.rollouts);
        let mut services = Vec::from_iter(next.rollouts.keys().cloned());
        services.sort_by_key(|id| cluster.managed_by(id).is_some());
        for id in services {
            if next.intents.in_maintenance(&id) || next.intents.rolling.contains_key(&id) {
                continue;
            }
            if let Some(rollout) = next.rollouts.get_mut(&id) {
                rollout.earlier.retain(|node, _| cluster.node(node).is_some());
            }

            let states = copy_states(scene, next, &id, nodes);
            let node = match next_node(next, cluster, &id, &states) {
                Ok(Some(node)) => node,
                Ok(None) => continue,
                Err(awaited) => {
                    self.rollouts.insert(id, RolloutWait::Node(awaited));
                    continue;
                }
            };
            let report = scene.report_of(&node);
            if report.is_some_and(|report| report.refused_restart(&id).is_some()) {
                self.rollouts.insert(id, RolloutWait::Node(node));
                continue;
            }

            // The trial of the new definition begins again whenever the crash counts change.
            let now = scene.now();
            let working = working_updated_copies(next, cluster, &id, &states);
            let crashes = crashes(scene, next, &id, states.keys());
            let ends = match waits.get(&id) {
                Some(RolloutWait::Trial { ends, crashes: seen }) if *seen == crashes => *ends,
                _ if working == 0 => now,
                _ if !crashes.is_empty() => now + TRIAL_AFTER_A_CRASH,
                _ if working == 1 => now + trial(next),
                _ => now + SHORT_TRIAL,
            };
            let is_due = ends <= now
                && !awaits_groups
                && !self.awaits_other_rollout(next, cluster, &id, &node);

            // A copy that is coming up is not broken, and a group may be waiting for it.
            let need = report.and_then(|report| report.needs.get(id.as_str()));
            let is_awaited =
                awaits_groups && need.is_some_and(|need| need.state == NeedState::Pending);
            let is_healthy = states.get(&node) == Some(&CopyHealth::Healthy);
            let is_broken = !is_healthy && !is_awaited;

            if is_due || is_broken {
                if is_healthy {
                    self.passed_trials.insert(id.clone(), crashes);
                }
                roll_out_to(next, cluster, &id, node);
            } else {
                wake_up.at((ends > now).then_some(ends));
                self.rollouts.insert(id, RolloutWait::Trial { ends, crashes });
            }
        }
    }

    /// Services that one group needs take turns. Restarts on different nodes at once would leave it
    /// no node with both. A primary restarts last, because the groups that start after its
    /// followers cannot move meanwhile.
    fn awaits_other_rollout(
        &self,
        next: &Record,
        cluster: &Cluster,
        id: &GroupId,
        node: &NodeId,
    ) -> bool {
        let is_primary = next.owner(id) == Some(node);
        let affected = if is_primary {
            Vec::from_iter(&cluster.groups)
        } else {
            Vec::from_iter(cluster.dependents(id.as_str()))
        };
        let needs = affected.into_iter().flat_map(|group| &group.needs);

        // A restart that waits for a removed service to stop may be waiting for this rollout (R34).
        let is_restarting = |other: &GroupId| {
            let present = next.intents.rolling.get(other).and_then(|restart| restart.nodes.first());
            present.is_some_and(|node| !next.awaits_former_service(other, node))
                && !next.intents.in_maintenance(other)
        };
        needs.map(|need| GroupId::new(need)).any(|other| match self.rollouts.get(&other) {
            Some(RolloutWait::Trial { crashes, .. }) => crashes.is_empty(),
            _ => is_restarting(&other),
        })
    }

    /// The services of which a copy is being restarted, or is next. A primary's restart does not
    /// count: its readers should be back on a standby by then.
    pub(crate) fn restarting_services(&self, next: &Record) -> SortedSet<GroupId> {
        let mut restarting = SortedSet::from_iter(next.intents.rolling.keys().cloned());
        for (id, rollout) in &next.rollouts {
            let goes_on = matches!(self.rollouts.get(id), Some(RolloutWait::Trial { .. }));
            if goes_on && rollout.earlier.keys().any(|node| next.owner(id) != Some(node)) {
                restarting.insert(id.clone());
            }
        }
        restarting
    }

    /// Whether the service's rollout waits for more than a node's first report since the edit, or
    /// the first start of a service that the edit adds.
    pub(crate) fn is_rollout_held_up(
        &self,
        scene: Scene<'_>,
        next: &Record,
        id: &GroupId,
        instructions: &Instructions,
    ) -> bool {
        let node = match self.rollouts.get(id) {
            None => return false,
            Some(RolloutWait::Trial { .. }) => return true,
            Some(RolloutWait::Node(node)) => node,
        };
        let Some(report) = scene.report_of(node) else { return true };
        if next.earlier_definition(id, node).is_none() {
            // The wait is that of the last plan, and may just have ended.
            let works = |id: &GroupId| copy_state(next, id, node, report) == CopyHealth::Healthy;
            let starts = |id: &GroupId| {
                report.needs.get(id.as_str()).is_some_and(|it| it.state == NeedState::Pending)
            };
            let mut added = added_services(next, scene.cluster, id, node);
            return !(works(id) && added.all(|it| works(it) || starts(it)));
        }
        let report_is_due_or_has_come = report.applied.epoch == next.stamp.epoch
            && report.refused_restart(id).is_none()
            && (report.applied < instructions.last()
                || copy_state(next, id, node, report) != CopyHealth::Unknown);
        !report_is_due_or_has_come
    }

    /// The node on which the service has to work before its rollout goes on.
    pub(crate) fn rollout_waits_for(&self, service: &GroupId) -> Option<NodeId> {
        match self.rollouts.get(service)? {
            RolloutWait::Node(node) => Some(node.clone()),
            RolloutWait::Trial { crashes, .. } => crashes.keys().next().cloned(),
        }
    }
}

fn roll_out_to(next: &mut Record, cluster: &Cluster, id: &GroupId, node: NodeId) {
    let earlier = next.earlier_definition(id, &node);
    if next.owner(id) == Some(&node)
        || earlier.is_some_and(|old| needs_no_restart(cluster, id, &node, old))
    {
        return update_node(next, id, &node);
    }
    let (nodes, step, since) = (vec![node], RestartStep::MoveGroups, next.stamp);
    next.intents.rolling.insert(id.clone(), RollingRestart { nodes, step, since });
}

/// Updates the nodes that need no restart for it. Returns the node to restart next, or as the error
/// the node to wait for.
fn next_node(
    next: &mut Record,
    cluster: &Cluster,
    id: &GroupId,
    states: &SortedMap<NodeId, CopyHealth>,
) -> Result<Option<NodeId>, NodeId> {
    let wanted = cluster.nodes.iter().map(|node| &node.id).filter(|node| {
        cluster.has_service_on(id, node)
            && !next.intents.stops(id)
            && !next.intents.standby.contains(node)
    });
    let wanted: Vec<&NodeId> = wanted.collect();
    let (outdated, updated): (Vec<_>, Vec<_>) =
        states.iter().partition(|(node, _)| next.earlier_definition(id, node).is_some());

    // Each node stops a removed service by itself, so a failed stop holds no other node up.
    if cluster.service_group(id).is_none() && next.owner(id).is_none() {
        for (node, _) in outdated.iter().filter(|(_, state)| **state == CopyHealth::Stopped) {
            update_node(next, id, node);
        }
    }

    for (node, state) in &updated {
        if wanted.contains(node) && **state != CopyHealth::Healthy {
            return Err((*node).clone());
        }
    }
    if let Some((node, _)) = outdated.iter().find(|(_, state)| **state == CopyHealth::Unknown) {
        return Err((*node).clone());
    }

    let is_held = next.grants.get(id).is_some_and(|grant| grant.state == GrantState::Held);
    let ledger = next.ledgers.get(&ServiceId::new(id.as_str()));
    let lacks_primary = ledger.is_some_and(|ledger| !is_held || !ledger.is_served());
    for (node, _) in outdated.iter().filter(|(_, state)| **state == CopyHealth::Stopped) {
        let has_failed = next.failures.get(id).is_some_and(|nodes| nodes.contains_key(node));
        if (!wanted.contains(node) || (lacks_primary && has_failed)) && next.owner(id) != Some(node)
        {
            update_node(next, id, node);
        }
    }

    if lacks_primary {
        return Ok(None);
    }

    // The primary comes last. Before it, the order is by state, and then by the groups served.
    let candidates =
        outdated.iter().filter(|(node, _)| wanted.contains(node) && !next.intents.empties(node));
    let first = candidates.min_by_key(|(node, state)| {
        let is_primary = next.owner(id) == Some(node);
        let dependents = cluster.dependents(id.as_str());
        let served = dependents.filter(|group| next.owner(&group.id) == Some(node));
        (is_primary, **state, served.count())
    });
    let Some((node, state)) = first.copied() else { return Ok(None) };

    // The last copy that works waits for an absent node to try the new definition.
    let can_serve = |other: &NodeId| {
        states.get(other) == Some(&CopyHealth::Healthy) && !next.intents.empties(other)
    };
    let mut others = wanted.iter().copied().filter(|other| *other != node);
    let is_last_working = *state == CopyHealth::Healthy && !others.clone().any(can_serve);
    match others.next() {
        Some(absent) if is_last_working => Err(absent.clone()),
        _ => Ok(Some(node.clone())),
    }
}
