//! R35: a change to a service reaches one node at a time, and the serving node last.
//!
//! The record names the earlier definition that each node still uses. The coordinator has the next
//! node restarted only while the service works on all nodes that have the new definition. So a
//! rollout stops at the first node that fails, and a rollback touches only that node.

use crate::consensus::View;
use crate::data::config_change::Rollout;
use crate::data::packet::{GroupPhase, Report};
use crate::data::record::{GrantState, Record, RestartStep, RollingRestart};
use crate::data::replication::{Server, SyncState};
use crate::data::status::NeedState;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group, Service};
use crate::placement::NodeSituation;
use crate::placement::removed_resources::as_recorded;
use crate::planning::Planner;
use crate::planning::edits::handovers::{await_removed_services, have_same_agent};
use crate::planning::edits::probation::{SHORT_TRIAL, trial};
use crate::planning::edits::renames::{carry_intents, pair_up, rename_in};
use crate::types::id::{GroupId, NodeId, ServiceId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::{SortedMap, SortedSet};

/// How long the new definition must work once a copy with it has had to be restarted.
const TRIAL_AFTER_A_CRASH: Span = Span::secs(60);

/// Why a rollout does not restart the next node yet.
#[derive(Clone, Debug, Hash)]
pub(crate) enum RolloutWait {
    Node(NodeId),
    Trial { ends: Time, crashes: SortedMap<NodeId, u32> },
}

impl RolloutWait {
    /// Whether it was only for a node's first report since the edit, which is due or has come.
    pub(crate) fn is_brief(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        id: &GroupId,
        instructed: Stamp,
    ) -> bool {
        let RolloutWait::Node(node) = self else { return false };
        if next.earlier_definition(id, node).is_none() {
            return false;
        }
        let Some(report) = local.report_of(view, node) else { return false };
        report.applied.epoch == next.stamp.epoch
            && report.refused_restart(id).is_none()
            && (report.applied < instructed
                || copy_state(next, id, node, report) != CopyState::Unknown)
    }
}

/// The state of a service on one online node, in the order in which nodes are restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CopyState {
    Stopped,
    Unhealthy,
    Healthy,
    /// It has not been checked yet, or its stop has failed.
    Unknown,
}

/// Notes on which nodes each service runs by another definition than the one in `after`.
pub(crate) fn begin_rollouts(next: &mut Record, before: &Cluster, after: &Cluster) {
    let is_managed = |id: &GroupId| before.managed_by(id).or(after.managed_by(id)).is_some();
    let removed = before.service_groups().filter(|old| after.service_group(&old.id).is_none());
    let added = after.service_groups().filter(|new| before.service_group(&new.id).is_none());
    let mut added = Vec::from_iter(added);
    let without_rollout = added.iter().copied().filter(|new| !next.rollouts.contains_key(&new.id));
    let mut renames = pair_up(removed.collect(), without_rollout.collect());

    // An added service that is no rename may still replace a removed one.
    added.retain(|service| {
        !is_managed(&service.id) && renames.iter().all(|(_, new)| new.id != service.id)
    });
    for new in &added {
        // One rollout for each agent is enough. The other services follow it from node to node.
        let is_first = added.iter().find(|other| have_same_agent(other, new)) == Some(new);
        if is_first && let Some(pair) = replacement(next, before, after, &renames, new) {
            renames.push(pair);
        }
    }

    let mut rollouts = std::mem::take(&mut next.rollouts);
    for old in before.service_groups() {
        let new_name = renames.iter().find(|(from, _)| from.id == old.id).map(|(_, new)| &new.id);
        let id = new_name.unwrap_or(&old.id);
        let mut rollout = rollouts.remove(&old.id).unwrap_or_default();
        carry_intents(next, &old.id, id);
        if is_managed(&old.id) {
            let has_ledger = next.ledgers.contains_key(&ServiceId::new(old.id.as_str()));
            let is_broken = next.owner(&old.id).is_none() && next.failures.contains_key(&old.id);
            if after.managed_by(&old.id).is_none() || !has_ledger || is_broken {
                // There is no working primary to protect.
                let old_name = (new_name.is_some() && has_ledger).then(|| old.id.clone());
                let renamed_from = rollout.renamed_from.or(old_name).filter(|name| name != id);
                rollouts.insert(id.clone(), Rollout { renamed_from, ..Rollout::default() });
                continue;
            }
        } else {
            for handover in next.handovers.values_mut() {
                rename_in(&mut handover.from, &old.id, id);
                rename_in(&mut handover.to, &old.id, id);
            }
        }

        let recorded = as_recorded(old.clone());
        for node in before.nodes.iter().filter(|node| before.has_service_on(&old.id, &node.id)) {
            rollout.earlier.entry(node.id.clone()).or_insert_with(|| recorded.clone());
        }
        if let Some(new) = after.service_group(id) {
            let mut resources = old.resources.iter().zip(&new.resources);
            rollout.check_changed |= resources.any(|(old, new)| old.check != new.check);
        }
        rollouts.insert(id.clone(), rollout);
    }

    for (id, mut rollout) in rollouts {
        let new = after.service_group(&id);
        // A wrong check restarts a working server, so it is tried on one node first.
        let has_new_check = rollout.check_changed
            && after.managed_by(&id).is_none()
            && new.is_some_and(|new| new.resources.iter().any(|resource| resource.check.is_some()));
        rollout.earlier.retain(|node, old| {
            let is_current = !has_new_check && needs_no_restart(after, &id, node, old);
            let became_a_group = new.is_none() && after.group(&id).is_some();
            // A node that is removed during a maintenance keeps its copy running.
            let may_run = after.node(node).is_some() || next.intents.in_maintenance(&id);
            may_run && !is_current && !became_a_group
        });
        if after.managed_by(&id).is_none() {
            rollout.renamed_from = None;
        }

        if next.owner(&id).is_some_and(|owner| rollout.earlier.contains_key(owner)) {
            next.retired.remove(&id);
        }
        if let Some(new) = new
            && let Some(old) = before.service_group(&id)
            && !new.consists_of(old.resources.iter())
        {
            next.intents.rolling.remove(&id);
        }
        next.rollouts.insert(id, rollout);
    }
    end_rollouts(next);
    for service in added {
        await_removed_services(next, after, service);
    }
}

/// Chooses a removed and an added service with the agent of `sample`, and makes no claim that they
/// are the same. The added one's rollout stops the removed one, so those are preferred that most
/// groups need. A rollback has to continue the rollout that it undoes.
fn replacement<'a>(
    next: &Record,
    before: &'a Cluster,
    after: &'a Cluster,
    renames: &[(&Group, &Group)],
    sample: &Group,
) -> Option<(&'a Group, &'a Group)> {
    let only_in = |one: &'a Cluster, other: &'a Cluster| {
        one.everywhere.iter().filter(move |service| {
            other.service_group(&service.id).is_none()
                && have_same_agent(service, sample)
                && renames.iter().all(|(old, new)| old.id != service.id && new.id != service.id)
        })
    };
    let added = || only_in(after, before).filter(|new| !next.rollouts.contains_key(&new.id));
    let pairs = only_in(before, after).flat_map(|old| added().map(move |new| (old, new)));
    pairs.max_by_key(|(old, new)| {
        let rollout = next.rollouts.get(&old.id);
        let is_rollback =
            rollout.is_some_and(|rollout| rollout.earlier.values().any(|old| old.id == new.id));
        let users = before.dependents(old.id.as_str()).chain(after.dependents(new.id.as_str()));
        (is_rollback, next.intents.in_maintenance(&old.id), users.count())
    })
}

/// Whether a copy that runs by the definition `old` can take the configured one as it is.
fn needs_no_restart(cluster: &Cluster, id: &GroupId, node: &NodeId, old: &Group) -> bool {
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

/// A configured name under which another service still runs, and that service.
pub(crate) fn name_in_use<'a>(
    next: &'a Record,
    cluster: &Cluster,
) -> Option<(&'a GroupId, &'a GroupId)> {
    for (id, rollout) in &next.rollouts {
        let earlier_names = rollout.earlier.values().map(|old| &old.id);
        for name in earlier_names.chain(&rollout.renamed_from) {
            if name != id && cluster.all_groups().any(|group| group.id == *name) {
                return Some((name, id));
            }
        }
    }
    None
}

/// A managed service that is set up and was removed, and one of the same agent that was added. They
/// may be one database, but that is not certain enough to carry the ledger over.
pub(crate) fn replaced_database<'a>(
    next: &Record,
    before: &'a Cluster,
    after: &'a Cluster,
) -> Option<(&'a ServiceId, &'a ServiceId)> {
    let is_part_of_rename = |name: &GroupId| {
        next.rollouts.iter().any(|(new, rollout)| {
            rollout.renamed_from.as_ref().is_some_and(|old| old == name || new == name)
        })
    };
    let is_unmatched = |service: &Service, other: &Cluster| {
        other.service(&service.id).is_none() && !is_part_of_rename(&service.group_id())
    };

    for old in before.managed() {
        let replaces = |new: &&Service| new.agent == old.agent && is_unmatched(new, before);
        if is_unmatched(old, after)
            && next.ledgers.contains_key(&old.id)
            && let Some(new) = after.managed().find(replaces)
        {
            return Some((&old.id, &new.id));
        }
    }
    None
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

pub(crate) fn copy_state(next: &Record, id: &GroupId, node: &NodeId, report: &Report) -> CopyState {
    let service = ServiceId::new(id.as_str());
    if let Some(ledger) = next.ledgers.get(&service) {
        let phase = report.groups.get(id).map(|group| group.phase);
        let Some(copy) = report.copies.get(&service) else { return CopyState::Unknown };
        let is_joining = ledger.standing(node) == Some(SyncState::Joining);
        return match copy.server {
            Server::Stopped => CopyState::Stopped,
            Server::Primary if phase == Some(GroupPhase::Running) => CopyState::Healthy,
            Server::Standby if copy.streams && !is_joining => CopyState::Healthy,
            _ => CopyState::Unhealthy,
        };
    }
    let Some(need) = report.needs.get(id.as_str()) else { return CopyState::Unknown };
    match (need.phase.unwrap_or_default(), need.state) {
        (GroupPhase::Unknown | GroupPhase::StopFailed, _) => CopyState::Unknown,
        (GroupPhase::Stopped | GroupPhase::Failed, _) => CopyState::Stopped,
        (GroupPhase::Running, NeedState::Pending | NeedState::Unknown) => CopyState::Unknown,
        (_, NeedState::Healthy) if !need.wavering => CopyState::Healthy,
        _ => CopyState::Unhealthy,
    }
}

/// Whether a service that has waited for this rollout on the node does not work there.
fn fails_added_service(
    next: &Record,
    cluster: &Cluster,
    id: &GroupId,
    (node, report): (&NodeId, &Report),
) -> bool {
    let handovers = next.handovers.values().filter(|handover| handover.from.contains(id));
    handovers.flat_map(|handover| &handover.to).any(|added| {
        cluster.has_service_on(added, node)
            && !next.intents.stops(added)
            && !next.intents.in_maintenance(added)
            && !next.awaits_former_service(added, node)
            && copy_state(next, added, node, report) != CopyState::Healthy
    })
}

impl Planner {
    /// A healthy copy is kept if the new definition crashes while the groups leave its node.
    pub(crate) fn recheck_trials(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
    ) {
        self.passed_trials.retain(|id, seen| {
            let restart = next.intents.rolling.get(id);
            if restart.is_none_or(|restart| restart.step != RestartStep::MoveGroups) {
                return false;
            }
            let online = nodes.iter().filter(|(_, situation)| **situation == NodeSituation::Online);
            let counts = crashes(view, local, next, id, online.map(|(node, _)| node));
            let has_crashed = counts.iter().any(|(node, count)| Some(count) > seen.get(node));
            if has_crashed {
                next.intents.rolling.remove(id);
            }
            !has_crashed
        });
    }

    pub(crate) fn advance_rollouts(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
        nodes: &SortedMap<NodeId, NodeSituation>,
        awaits_groups: bool,
    ) {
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

            let states = copy_states(view, local, next, cluster, &id, nodes);
            let node = match next_node(next, cluster, &id, &states) {
                Ok(Some(node)) => node,
                Ok(None) => continue,
                Err(awaited) => {
                    self.rollouts.insert(id, RolloutWait::Node(awaited));
                    continue;
                }
            };
            let report = local.report_of(view, &node);
            if report.is_some_and(|report| report.refused_restart(&id).is_some()) {
                self.rollouts.insert(id, RolloutWait::Node(node));
                continue;
            }

            // The trial of the new definition begins again whenever the crash counts change.
            let now = view.env.now;
            let working = working_updated_copies(next, cluster, &id, &states);
            let crashes = crashes(view, local, next, &id, states.keys());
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
            let is_healthy = states.get(&node) == Some(&CopyState::Healthy);
            let is_broken = !is_healthy && !is_awaited;

            if is_due || is_broken {
                if is_healthy {
                    self.passed_trials.insert(id.clone(), crashes);
                }
                roll_out_to(next, cluster, &id, node);
            } else {
                self.plan_again_at((ends > now).then_some(ends));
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

    /// The node on which the service has to work before its rollout goes on.
    pub(crate) fn rollout_waits_for(&self, service: &GroupId) -> Option<NodeId> {
        match self.rollouts.get(service)? {
            RolloutWait::Node(node) => Some(node.clone()),
            RolloutWait::Trial { crashes, .. } => crashes.keys().next().cloned(),
        }
    }
}

/// The state of the service on each node that is joining, or is online and has reported.
fn copy_states(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    cluster: &Cluster,
    id: &GroupId,
    nodes: &SortedMap<NodeId, NodeSituation>,
) -> SortedMap<NodeId, CopyState> {
    let mut states = SortedMap::new();
    for (node, situation) in nodes {
        let state = match situation {
            NodeSituation::Online => {
                let Some(report) = local.report_of(view, node) else { continue };
                let is_held_up = fails_added_service(next, cluster, id, (node, report));
                match copy_state(next, id, node, report) {
                    CopyState::Healthy if is_held_up => CopyState::Unhealthy,
                    state => state,
                }
            }
            NodeSituation::Joining => CopyState::Unknown,
            _ => continue,
        };
        states.insert(node.clone(), state);
    }
    states
}

/// On how many nodes the service is healthy with the new definition.
fn working_updated_copies(
    next: &Record,
    cluster: &Cluster,
    id: &GroupId,
    states: &SortedMap<NodeId, CopyState>,
) -> usize {
    let working = states.iter().filter(|(node, state)| {
        cluster.has_service_on(id, node)
            && next.earlier_definition(id, node).is_none()
            && **state == CopyState::Healthy
    });
    working.count()
}

/// How often the service was restarted after a failure, on the nodes that have the new definition.
fn crashes<'a>(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    id: &GroupId,
    nodes: impl Iterator<Item = &'a NodeId>,
) -> SortedMap<NodeId, u32> {
    let updated = nodes.filter(|node| next.earlier_definition(id, node).is_none());
    let counts = updated.filter_map(|node| {
        Some((node.clone(), local.report_of(view, node)?.needs.get(id.as_str())?.restarts))
    });
    counts.filter(|(_, restarts)| *restarts > 0).collect()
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
    states: &SortedMap<NodeId, CopyState>,
) -> Result<Option<NodeId>, NodeId> {
    let wanted = cluster.nodes.iter().map(|node| &node.id).filter(|node| {
        cluster.has_service_on(id, node)
            && !next.intents.stops(id)
            && !next.intents.standby.contains(node)
    });
    let wanted: Vec<&NodeId> = wanted.collect();
    let (outdated, updated): (Vec<_>, Vec<_>) =
        states.iter().partition(|(node, _)| next.earlier_definition(id, node).is_some());

    for (node, state) in &updated {
        if wanted.contains(node) && **state != CopyState::Healthy {
            return Err((*node).clone());
        }
    }
    if let Some((node, _)) = outdated.iter().find(|(_, state)| **state == CopyState::Unknown) {
        return Err((*node).clone());
    }

    let is_held = next.grants.get(id).is_some_and(|grant| grant.state == GrantState::Held);
    let ledger = next.ledgers.get(&ServiceId::new(id.as_str()));
    let lacks_primary = ledger.is_some_and(|ledger| !is_held || !ledger.is_served());
    for (node, _) in outdated.iter().filter(|(_, state)| **state == CopyState::Stopped) {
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
        states.get(other) == Some(&CopyState::Healthy) && !next.intents.empties(other)
    };
    let mut others = wanted.iter().copied().filter(|other| *other != node);
    let is_last_working = *state == CopyState::Healthy && !others.clone().any(can_serve);
    match others.next() {
        Some(absent) if is_last_working => Err(absent.clone()),
        _ => Ok(Some(node.clone())),
    }
}
