//! Turns placement's choices into the grants of the next record, one safe step at a time (R11).

use super::adoption::adopting_node;
use super::evidence::evidence;
use super::placement_input::Survey;
use super::planned_moves::Scene;
use super::stop_proof::{MayRun, owner_is_proved_off};
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{Grant, GrantState, Intents, Record};
use crate::data::status::Decision;
use crate::data::status::event::{EventData, GrantChange, MoveMotive, StopProof};
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Fencing};
use crate::outbox::Outbox;
use crate::placement::{Choice, NodeSituation, Placement, removed_resources};
use crate::planning::copies::early_takeover::early_successor;
use crate::planning::copies::guards::{guard_new_owners, note_stopped_owner};
use crate::planning::databases::managed_services;
use crate::planning::runs::rolling_restart::advance_restarts;
use crate::planning::{Effect, Planner};
use crate::rules::Rule;
use crate::types::id::{GroupId, Incarnation, NodeId};
use crm_collections::{SortedMap, SortedSet};

impl Planner {
    pub(crate) fn change_grants(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
        survey: Survey,
        mut placement: Placement,
        out: &mut Outbox<Effect>,
    ) {
        let Survey { nodes, may_run, .. } = survey;

        let stamp = next.stamp;
        let scene = Scene { view, local, cluster };
        let preparing = self.note_planned_moves(scene, next, &mut placement);
        let (decided, awaits_report) =
            grant_as_placed(scene, next, &placement, &preparing, &nodes, &may_run);
        guard_new_owners(view, local, next, cluster);
        self.advance_planned_moves(scene, next, &placement);
        // The wait for a node's first report can end by time alone.
        self.plan_again_at(awaits_report.then_some(view.env.now + view.env.timing.keepalive));
        end_dropped_groups(view, local, next, cluster, &nodes, &may_run);
        self.count_failbacks(view, next, cluster, &placement, &decided);
        managed_services::note_chosen_positions(view, local, next);
        managed_services::note_grants(next, cluster);
        let awaits_groups = self.awaits_groups(view.env.now, next, &placement);
        self.recheck_trials(view, local, next, &nodes);
        advance_restarts(view, local, next, cluster, &nodes, &placement, awaits_groups, out);
        self.advance_rollouts(view, local, next, cluster, &nodes, awaits_groups);

        self.plan_again_for_absent_nodes(view, next, &nodes);
        self.plan_again_when_reset(view);
        for (group, change) in decided {
            let Some(choice) = placement.groups.get(&group) else { continue };
            let (reason, motive) =
                (choice.reason.to_string(), motive(&next.intents, &group, choice));
            let (reasons, evidence) = (choice.reason.clone(), evidence(view, local, &group));
            let decision = Decision { stamp, change: change.to_string(), reasons, evidence };
            self.decided(&group, decision);
            out.event(EventData::Decided { group, change, motive, reason });
        }
        self.keep_placement(view, next, placement);
    }
}

/// Takes the next safe step for each configured group. Returns the decisions, for `crm why`,
/// and whether a grant waits for a node that has not joined yet.
fn grant_as_placed(
    Scene { view, local, cluster }: Scene<'_>,
    next: &mut Record,
    placement: &Placement,
    preparing: &SortedSet<GroupId>,
    nodes: &SortedMap<NodeId, NodeSituation>,
    may_run: &MayRun,
) -> (Vec<(GroupId, GrantChange)>, bool) {
    let stamp = next.stamp;
    let mut awaits_report = false;
    let mut decided: Vec<(GroupId, GrantChange)> = Vec::new();
    let leftovers = removed_resources::Leftovers::default();

    // A new coordinator does not call a move off because its target has not joined the term yet.
    let is_joining = |(name, situation): (&NodeId, &NodeSituation)| {
        *situation == NodeSituation::Awaited && view.members.is_reachable(view.env, name)
    };
    let in_office = view.coordinating().map(|term| view.env.now.since(term.elected));
    let just_elected = in_office.is_none_or(|span| span < view.env.timing.deadtime);
    let awaits_members = just_elected && nodes.iter().any(is_joining);

    for (group, choice) in &placement.groups {
        let wanted = if choice.stops_for.is_none() { choice.node.clone() } else { None };
        let before = next.grants.get(group).cloned();
        match &before {
            None if next.intents.in_maintenance(group) => {
                let placed = (group, choice);
                if let Some(node) =
                    adopting_node(view, local, next, cluster, placed, nodes, may_run)
                    && !leftovers.may_run_elsewhere(cluster, group, next)
                {
                    decided.push((group.clone(), GrantChange::Assigned { to: node.clone() }));
                    next.grants.insert(group.clone(), Grant::held(node, stamp));
                }
            }
            None => {
                // R22: no grant while the group may run on another node.
                if let Some(node) = wanted
                    && !choice.wait
                    && nodes.get(&node) == Some(&NodeSituation::Online)
                    && !may_run.elsewhere_but(group, &node, &node)
                    && !leftovers.may_run_elsewhere(cluster, group, next)
                {
                    let copy = local.other_copy(view, group, &node);
                    if copy.or_else(|| local.reported_copy(view, group, &node)).is_some() {
                        awaits_report = true;
                    } else {
                        decided.push((group.clone(), GrantChange::Assigned { to: node.clone() }));
                        let held = Grant { deaths: deaths(view), ..Grant::held(node, stamp) };
                        next.grants.insert(group.clone(), held);
                    }
                }
            }
            Some(grant)
                if awaits_members
                    && grant.state == GrantState::Ending
                    && wanted.as_ref() == Some(&grant.owner) =>
            {
                awaits_report = true;
            }
            Some(grant) => {
                // A group that starts after this one stops first; a proof that the owner is off
                // needs no order.
                let in_turn = (choice.stops_after.is_none() && !preparing.contains(group))
                    || owner_is_proved_off(view, local, next, cluster, group, grant).is_some();
                if in_turn
                    && let Some(change) = change_grant(
                        view,
                        local,
                        next,
                        cluster,
                        group,
                        grant,
                        wanted,
                        choice.wait,
                        nodes,
                        may_run,
                    )
                {
                    decided.push((group.clone(), change));
                }
            }
        }
        if choice.pin_finished.is_some() {
            next.intents.pins.remove(group);
        }
    }
    (decided, awaits_report)
}

/// A group that the configuration has dropped ends like any other, and not during maintenance.
fn end_dropped_groups(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    nodes: &SortedMap<NodeId, NodeSituation>,
    may_run: &MayRun,
) {
    if next.intents.maintenance.is_some() {
        return;
    }
    let dropped = next.grants.keys().filter(|group| cluster.group(group).is_none());
    for group in Vec::from_iter(dropped.cloned()) {
        let Some(grant) = next.grants.get(&group).cloned() else { continue };
        // As above. A node that is proved dead gets no authority again while it owns something.
        let in_turn = grant.state != GrantState::Held
            || !stops_later(view, local, next, cluster, &group, nodes)
            || owner_is_proved_off(view, local, next, cluster, &group, &grant).is_some();
        if in_turn {
            change_grant(view, local, next, cluster, &group, &grant, None, false, nodes, may_run);
        }
    }
}

/// Whether another dropped group that starts after this one must stop first. As with configured
/// groups, there is no wait for a silent owner. An owner that has not checked
/// yet may be running it.
fn stops_later(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    cluster: &Cluster,
    group: &GroupId,
    nodes: &SortedMap<NodeId, NodeSituation>,
) -> bool {
    let reports = local.reports(view);
    let dropped = next.retired.iter().filter(|(other, _)| cluster.group(other).is_none());
    let after = dropped.filter(|(_, spec)| spec.starts_after.contains(group)).map(|(id, _)| id);
    // R38: a renamed base is a dropped group, and its dependents name only its successor.
    let dependents = cluster.groups.iter().filter(|dependent| {
        let id = &dependent.id;
        let ends = next.grants.get(id).is_some_and(|grant| grant.state != GrantState::Held);
        let will_end = |base| next.owner(base).is_none() && !next.intents.in_maintenance(id);
        dependent.requires.iter().any(|base| ends || will_end(base))
    });

    let has_no_owner = |base: &GroupId| next.owner(base).is_none();
    after.chain(dependents.map(|dependent| &dependent.id)).any(|other| {
        let Some(owner) = next.owner(other) else { return false };
        let is_reachable =
            matches!(nodes.get(owner), Some(NodeSituation::Online | NodeSituation::Joining));
        let state = reports.get(owner).and_then(|report| report.groups.get(other));
        // R38: a failed stop is awaited only for a group that the stuck one requires.
        let is_required = next.retired.get(other).is_some_and(|it| it.requires.contains(group))
            || cluster.group(other).is_some_and(|it| it.requires.iter().any(has_no_owner));
        let has_yet_to_stop = state.is_none_or(|state| {
            !state.phase.is_stopped() && (is_required || state.phase != GroupPhase::StopFailed)
        });
        is_reachable && has_yet_to_stop
    })
}

/// The daemon instances that a device or the operator has proved dead. Silence and T_out do not
/// count, because the machine may only be paused (H25).
fn deaths(view: View<'_>) -> SortedMap<NodeId, Incarnation> {
    let proofs = view.peers().iter().filter_map(|(name, peer)| {
        let instance = peer.proof.as_ref()?.incarnation?;
        (peer.session.live() == Some(instance)).then(|| (name.clone(), instance))
    });
    proofs.collect()
}

/// R11 for one group that has an owner. Returns the change, for `crm why`.
fn change_grant(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    group: &GroupId,
    grant: &Grant,
    wanted: Option<NodeId>,
    wait: bool,
    nodes: &SortedMap<NodeId, NodeSituation>,
    may_run: &MayRun,
) -> Option<GrantChange> {
    let (owner, from) = (&grant.owner, grant.owner.clone());
    let stamp = next.stamp;
    let can_start_on = |node: &NodeId| {
        !wait
            && nodes.get(node) == Some(&NodeSituation::Online)
            && !may_run.elsewhere_but(group, node, owner)
    };
    let has_no_copy = |node: &NodeId| local.reported_copy(view, group, node).is_none();

    // R46: the guard proves nothing to any node but the standby, so it never frees the group.
    let is_early = early_successor(view, local, next, group).is_some_and(|standby| {
        wanted.as_ref() == Some(standby) && can_start_on(standby) && has_no_copy(standby)
    });
    let stop_proof = owner_is_proved_off(view, local, next, cluster, group, grant)
        .or(is_early.then_some(StopProof::Guarded));
    if stop_proof == Some(StopProof::Stopped) && note_stopped_owner(view, local, next, group) {
        // The wanted node was chosen without this stale mark.
        return None;
    }

    // R43: a move that is called off during its drain stops nothing. The owner stays the same.
    let report = local.report_of(view, owner).filter(|report| report.applied >= grant.since);
    if grant.state == GrantState::Ending
        && wanted.as_ref() == Some(owner)
        && report.and_then(|report| report.groups.get(group)).is_some_and(|state| state.can_resume)
        && stop_proof.is_none()
        && !next.intents.in_maintenance(group)
    {
        next.grants.insert(group.clone(), Grant::held(owner.clone(), stamp));
        return Some(GrantChange::Returned { to: from });
    }

    // A primary is chosen only while no node has the role, so a stopped one gives it up even if it
    // is wanted back.
    let vacates = grant.state == GrantState::Ending
        && stop_proof.is_some()
        && cluster.managed_by(group).is_some()
        && !next.intents.in_maintenance(group);
    if wanted.as_ref() == Some(owner) && !vacates {
        // Ending and wanted back: only after its stop is proved (R11).
        if grant.state == GrantState::Ending && stop_proof.is_some() && can_start_on(owner) {
            next.grants.insert(group.clone(), Grant::held(owner.clone(), stamp));
            return Some(GrantChange::Returned { to: from });
        }
        return None;
    }

    if let Some(proof) = stop_proof {
        return match wanted.filter(|node| can_start_on(node) && has_no_copy(node)) {
            Some(node) => {
                let change = GrantChange::Moved { from, to: node.clone(), proof };
                let held = Grant { deaths: deaths(view), ..Grant::held(node, stamp) };
                next.grants.insert(group.clone(), held);
                Some(change)
            }
            None => {
                next.grants.remove(group);
                Some(GrantChange::Released { from, proof })
            }
        };
    }

    if !Rule::OwnerStays.holds() && grant.state == GrantState::Held {
        next.grants.remove(group);
        return Some(GrantChange::Released { from, proof: StopProof::Missing });
    }
    if !Rule::StopBeforeStart.holds()
        && let Some(node) = wanted
        && nodes.get(&node) == Some(&NodeSituation::Online)
    {
        next.grants.insert(group.clone(), Grant::held(node, stamp));
        return Some(GrantChange::Released { from, proof: StopProof::Missing });
    }

    let reachable =
        matches!(nodes.get(owner), Some(NodeSituation::Online | NodeSituation::Joining));
    if grant.state == GrantState::Held && reachable {
        next.grants.insert(
            group.clone(),
            Grant { state: GrantState::Ending, ..Grant::held(owner.clone(), stamp) },
        );
        return Some(GrantChange::StopOrdered { on: from });
    }
    None
}

/// When the nodes meet again, a group that was taken on silence becomes a grant like any other:
/// the newer holder keeps it.
pub(crate) fn reconcile_taken(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
) {
    if cluster.fencing != Fencing::None || !view.reaches_a_quorum(next) {
        return;
    }

    let stamp = next.stamp;
    let mut taken: Vec<(GroupId, NodeId)> =
        local.taken_groups().into_iter().map(|group| (group, view.env.id.clone())).collect();
    for (name, peer) in view.peers().iter().filter(|(_, peer)| peer.alive) {
        let Some(heartbeat) = &peer.heartbeat else { continue };
        // A grant that is newer than the record that the taker had applied takes precedence.
        let open = heartbeat.taken.iter().filter(|group| {
            next.grants.get(*group).is_some_and(|grant| grant.since <= heartbeat.applied)
        });
        taken.extend(open.map(|group| (group.clone(), name.clone())));
    }

    for (group, node) in taken {
        let exempt = cluster.group(&group).is_some_and(|spec| next.moves_on_silence(spec));
        if exempt && next.owner(&group).is_some_and(|owner| *owner != node) {
            next.grants.insert(group, Grant::held(node, stamp));
        }
    }
}

fn motive(intents: &Intents, group: &GroupId, choice: &Choice) -> MoveMotive {
    match &choice.node {
        None if intents.cluster_stopped || intents.stopped.contains(group) => {
            MoveMotive::OperatorStop
        }
        Some(node) if intents.pins.get(group) == Some(node) => MoveMotive::OperatorMove,
        _ => MoveMotive::Placement,
    }
}
