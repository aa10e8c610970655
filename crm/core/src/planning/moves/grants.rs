//! Turns placement's choices into the grants of the next record, one safe step at a time (R11).

use super::adoption::adopting_node;
use super::stop_proof::{MayRun, owner_is_proved_off};
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{Grant, GrantState, Record};
use crate::data::status::event::{GrantChange, StopProof};
use crate::model::Fencing;
use crate::placement::{NodeSituation, Placement, removed_resources};
use crate::planning::copies::{early_successor, note_stopped_owner};
use crate::planning::scene::Scene;
use crate::rules::Rule;
use crate::types::id::{GroupId, Incarnation, NodeId};
use crm_collections::SortedMap;

/// The nodes as the grants depend on them.
#[derive(Clone, Copy)]
pub(crate) struct Nodes<'a> {
    pub(crate) situations: &'a SortedMap<NodeId, NodeSituation>,
    pub(crate) may_run: &'a MayRun,
}

impl Nodes<'_> {
    fn is_online(self, node: &NodeId) -> bool {
        self.situations.get(node) == Some(&NodeSituation::Online)
    }

    fn can_take_orders(self, node: &NodeId) -> bool {
        matches!(self.situations.get(node), Some(NodeSituation::Online | NodeSituation::Joining))
    }
}

/// What is to become of a group that has an owner.
struct Change<'a> {
    group: &'a GroupId,
    grant: &'a Grant,
    /// The node that is to have the group, if any.
    wanted: Option<NodeId>,
    /// The group may stop, but must not start yet.
    must_wait: bool,
}

/// Takes the next safe step for each configured group. Returns the decisions, for `crm why`,
/// and whether a grant waits for a node that has not joined yet.
pub(super) fn grant_as_placed(
    scene: Scene<'_>,
    next: &mut Record,
    placement: &Placement,
    nodes: Nodes<'_>,
) -> (Vec<(GroupId, GrantChange)>, bool) {
    let view = scene.view;
    let stamp = next.stamp;
    let mut awaits_report = false;
    let mut decided: Vec<(GroupId, GrantChange)> = Vec::new();
    let leftovers = removed_resources::Leftovers::default();

    // A new coordinator does not call a move off because its target has not joined the term yet.
    let is_joining = |(name, situation): (&NodeId, &NodeSituation)| {
        *situation == NodeSituation::Awaited && scene.is_reachable(name)
    };
    let in_office = view.coordinating().map(|term| scene.now().since(term.elected));
    let just_elected = in_office.is_none_or(|span| span < view.env.timing.deadtime);
    let awaits_members = just_elected && nodes.situations.iter().any(is_joining);

    for (group, choice) in placement.groups() {
        let wanted = if choice.stops_for.is_none() { choice.node.clone() } else { None };
        let before = next.grants.get(group).cloned();
        match &before {
            None if next.intents.in_maintenance(group) => {
                let placed = (group, choice);
                if let Some(node) =
                    adopting_node(scene, next, placed, nodes.situations, nodes.may_run)
                    && !leftovers.may_run_elsewhere(scene.cluster, group, next)
                {
                    decided.push((group.clone(), GrantChange::Assigned { to: node.clone() }));
                    next.grants.insert(group.clone(), Grant::held(node, stamp));
                }
            }
            None => {
                // R22: no grant while the group may run on another node.
                if let Some(node) = wanted
                    && !choice.wait
                    && nodes.is_online(&node)
                    && !nodes.may_run.elsewhere_but(group, &node, &node)
                    && !leftovers.may_run_elsewhere(scene.cluster, group, next)
                {
                    let copy = scene.local.other_copy(view, group, &node);
                    if copy.or_else(|| scene.local.reported_copy(view, group, &node)).is_some() {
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
                let in_turn = (choice.stops_after.is_none() && !choice.awaits_prepare)
                    || owner_is_proved_off(scene, next, group, grant).is_some();
                let change = Change { group, grant, wanted, must_wait: choice.wait };
                if in_turn && let Some(change) = change_grant(scene, next, nodes, change) {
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
pub(super) fn end_dropped_groups(scene: Scene<'_>, next: &mut Record, nodes: Nodes<'_>) {
    if next.intents.maintenance.is_some() {
        return;
    }
    let dropped = next.grants.keys().filter(|group| scene.cluster.group(group).is_none());
    for group in Vec::from_iter(dropped.cloned()) {
        let Some(grant) = next.grants.get(&group).cloned() else { continue };
        // A dead owner does not wait for its turn: it gets no lease again while it owns a group.
        let in_turn = grant.state != GrantState::Held
            || !stops_later(scene, next, &group, nodes)
            || owner_is_proved_off(scene, next, &group, &grant).is_some();
        if in_turn {
            let end = Change { group: &group, grant: &grant, wanted: None, must_wait: false };
            change_grant(scene, next, nodes, end);
        }
    }
}

/// Whether another dropped group that starts after this one must stop first. As with configured
/// groups, there is no wait for a silent owner. An owner that has not checked
/// yet may be running it.
fn stops_later(scene: Scene<'_>, next: &Record, group: &GroupId, nodes: Nodes<'_>) -> bool {
    let reports = scene.reports();
    let dropped = next.retired.iter().filter(|(other, _)| scene.cluster.group(other).is_none());
    let after = dropped.filter(|(_, spec)| spec.starts_after.contains(group)).map(|(id, _)| id);
    // R38: a renamed base is a dropped group, and its dependents name only its successor.
    let dependents = scene.cluster.groups.iter().filter(|dependent| {
        let id = &dependent.id;
        let ends = next.grants.get(id).is_some_and(|grant| grant.state != GrantState::Held);
        let will_end = |base| next.owner(base).is_none() && !next.intents.in_maintenance(id);
        dependent.requires.iter().any(|base| ends || will_end(base))
    });

    let has_no_owner = |base: &GroupId| next.owner(base).is_none();
    after.chain(dependents.map(|dependent| &dependent.id)).any(|other| {
        let Some(owner) = next.owner(other) else { return false };
        let is_reachable = nodes.can_take_orders(owner);
        let state = reports.get(owner).and_then(|report| report.groups.get(other));
        // R38: a failed stop is awaited only for a group that the stuck one requires.
        let is_required = next.retired.get(other).is_some_and(|it| it.requires.contains(group))
            || scene.cluster.group(other).is_some_and(|it| it.requires.iter().any(has_no_owner));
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
    scene: Scene<'_>,
    next: &mut Record,
    nodes: Nodes<'_>,
    Change { group, grant, wanted, must_wait }: Change<'_>,
) -> Option<GrantChange> {
    let (owner, from) = (&grant.owner, grant.owner.clone());
    let stamp = next.stamp;
    let can_start_on = |node: &NodeId| {
        !must_wait && nodes.is_online(node) && !nodes.may_run.elsewhere_but(group, node, owner)
    };
    let has_no_copy = |node: &NodeId| scene.local.reported_copy(scene.view, group, node).is_none();

    // R46: the guard proves nothing to any node but the standby, so it never frees the group.
    let is_early = early_successor(scene, next, group).is_some_and(|standby| {
        wanted.as_ref() == Some(standby) && can_start_on(standby) && has_no_copy(standby)
    });
    let stop_proof =
        owner_is_proved_off(scene, next, group, grant).or(is_early.then_some(StopProof::Guarded));
    if stop_proof == Some(StopProof::Stopped) && note_stopped_owner(scene, next, group) {
        // The wanted node was chosen without this stale mark.
        return None;
    }

    // R43: a move that is called off during its drain stops nothing. The owner stays the same.
    let report = scene.report_of(owner).filter(|report| report.applied >= grant.since);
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
        && scene.cluster.managed_by(group).is_some()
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
                let held = Grant { deaths: deaths(scene.view), ..Grant::held(node, stamp) };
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
        && nodes.is_online(&node)
    {
        next.grants.insert(group.clone(), Grant::held(node, stamp));
        return Some(GrantChange::Released { from, proof: StopProof::Missing });
    }

    let reachable = nodes.can_take_orders(owner);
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
pub(crate) fn reconcile_taken(scene: Scene<'_>, next: &mut Record) {
    if scene.cluster.fencing != Fencing::None || !scene.view.reaches_a_quorum(next) {
        return;
    }

    let stamp = next.stamp;
    let mut taken: Vec<(GroupId, NodeId)> = scene
        .local
        .taken_groups()
        .into_iter()
        .map(|group| (group, scene.view.env.id.clone()))
        .collect();
    for (name, peer) in scene.view.peers().iter().filter(|(_, peer)| peer.alive) {
        let Some(heartbeat) = &peer.heartbeat else { continue };
        // A grant that is newer than the record that the taker had applied takes precedence.
        let open = heartbeat.taken.iter().filter(|group| {
            next.grants.get(*group).is_some_and(|grant| grant.since <= heartbeat.applied)
        });
        taken.extend(open.map(|group| (group.clone(), name.clone())));
    }

    for (group, node) in taken {
        let exempt = scene.cluster.group(&group).is_some_and(|spec| next.moves_on_silence(spec));
        if exempt && next.owner(&group).is_some_and(|owner| *owner != node) {
            next.grants.insert(group, Grant::held(node, stamp));
        }
    }
}
