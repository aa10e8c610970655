//! The primary of a managed service belongs where the groups that follow it can run.

use super::colocation::mates;
use super::follow_role::is_exclusive;
use super::index::{GroupIndex, NodeIndex, PerNode};
use super::indexed_input::Facts;
use super::needs::unmet;
use super::obstacle::beside_role;
use super::optional_moves::{Restraint, can_move_with_dependents, missing_base, stays_on};
use super::preference::ReadinessRank;
use super::start_conditions::waits_in_vain;
use crate::data::status::{NeedState, Obstacle};
use crm_collections::SortedMap;

/// A follower that could not move with its primary, because it is in maintenance.
pub(super) fn maintained_follower(facts: &Facts<'_>, core: &[GroupIndex]) -> Option<GroupIndex> {
    all_followers(facts, core).into_iter().find(|group| {
        let is_beside = |node| core.iter().any(|it| facts.maintained_on(*it) == Some(node));
        facts.situation.intents.in_maintenance(facts.group_id(*group))
            && facts.maintained_on(*group).is_some_and(is_beside)
    })
}

/// The followers that the cluster is to run.
fn followers(facts: &Facts<'_>, core: &[GroupIndex]) -> Vec<GroupIndex> {
    let mut groups = all_followers(facts, core);
    groups.retain(|it| {
        let id = facts.group_id(*it);
        let cannot_start = !facts.groups[*it].held && facts.situation.held_up.contains_key(id);
        !facts.is_stopped(*it) && !facts.situation.intents.in_maintenance(id) && !cannot_start
    });
    groups
}

/// The groups that follow a primary among `core`.
fn all_followers(facts: &Facts<'_>, core: &[GroupIndex]) -> Vec<GroupIndex> {
    let Facts { situation, .. } = facts;
    let services = core.iter().filter_map(|it| situation.cluster.managed_by(facts.group_id(*it)));
    let groups = services.flat_map(|service| situation.cluster.followers(service.id.as_str()));
    let groups =
        groups.filter(|group| group.follow.as_ref().is_some_and(|it| is_exclusive(&it.role)));
    groups.filter_map(|group| facts.group(&group.id)).collect()
}

/// Why clients of this follower would get no service on the node. What is only unknown does not
/// count.
fn known_obstacle(facts: &Facts<'_>, follower: GroupIndex, node: NodeIndex) -> Option<Obstacle> {
    let state = &facts.groups[follower];
    let has_waited = state.hindered.is_some() && state.owned_by() == Some(node);
    if let Some(fault) = facts.waits_at_owner(follower).filter(|_| has_waited) {
        return Some(Obstacle::ExternalFault { fault: fault.to_owned() });
    }
    // A switchover would interrupt the clients for longer than the restart of a service does.
    let restarts =
        |need: &str| facts.situation.intents.rolling.keys().any(|id| id.as_str() == need);
    let mut unmet = unmet(facts, follower, node).iter();
    let failed = unmet.find(|it| it.state == NeedState::Failed && !restarts(&it.need));
    let is_known = |it: &Obstacle| {
        !it.may_pass_at_once() && !matches!(it, Obstacle::EligibilityUnknown { .. })
    };
    let need = || failed.map(|unmet| Obstacle::Need { unmet: unmet.clone(), binding: false });
    beside_role(facts, follower, node).filter(is_known).or_else(need)
}

/// The possible nodes on which a follower cannot run, each with that follower.
pub(super) fn out_of_reach(
    facts: &Facts<'_>,
    core: &[GroupIndex],
    possible: &PerNode<bool>,
) -> SortedMap<NodeIndex, (GroupIndex, Obstacle)> {
    let followers = followers(facts, core);
    let found = possible.indices().filter(|node| possible[*node]).filter_map(|node| {
        let mut all = followers.iter().copied();
        Some((node, all.find_map(|it| Some((it, known_obstacle(facts, it, node)?)))?))
    });
    found.collect()
}

/// Whether the node will soon know if it can run the followers of this primary.
pub(super) fn awaits_followers(facts: &Facts<'_>, primary: GroupIndex, node: NodeIndex) -> bool {
    ReadinessRank::of(facts, &followers(facts, &[primary]), node) == ReadinessRank::Pending
        && beside_role(facts, primary, node).is_none()
}

/// Whether nothing speaks against the followers on this node, so that a switchover is worth it.
pub(super) fn can_follow_to(facts: &Facts<'_>, core: &[GroupIndex], node: NodeIndex) -> bool {
    let followers = followers(facts, core);
    let has_to_move = |group| stays_on(facts, group).is_some_and(|present| present != node);
    let is_clear = |follower: &GroupIndex| {
        beside_role(facts, *follower, node).is_none()
            && unmet(facts, *follower, node).is_empty()
            && (!has_to_move(*follower) || can_move_with_dependents(facts, *follower, node))
    };
    followers.iter().all(is_clear)
        && ReadinessRank::of(facts, &followers, node) == ReadinessRank::NoObjection
}

/// Whether a switchover to the node would cost a group its service. That rules out a failback, but
/// not the rescue of a follower.
pub(super) fn strands_a_group(facts: &Facts<'_>, core: &[GroupIndex], node: NodeIndex) -> bool {
    let followers = followers(facts, core);
    let is_dependent = |it: &GroupIndex| mates(facts, *it).any(|base| followers.contains(&base));
    let present = core.iter().find_map(|it| stays_on(facts, *it));
    let is_stranded = |group| {
        if facts.situation.intents.in_maintenance(facts.group_id(group)) {
            return facts.maintained_on(group).is_some_and(|at| at != facts.nodes[node].id);
        }
        // It may not have had its turn to start yet.
        let is_due =
            !facts.is_stopped(group) && !facts.is_retried(group) && !waits_in_vain(facts, group);
        is_due
            && present.is_some_and(|at| beside_role(facts, group, at).is_none())
            && beside_role(facts, group, node).is_some()
    };
    (!followers.is_empty() && facts.groups.indices().filter(is_dependent).any(is_stranded))
        || strands_a_reader(facts, core, node)
}

/// Whether a switchover to the node would stop a follower of the standby role that could not start
/// again.
fn strands_a_reader(facts: &Facts<'_>, core: &[GroupIndex], node: NodeIndex) -> bool {
    let primaries = core.iter().filter(|it| stays_on(facts, **it).is_some_and(|at| at != node));
    let is_managed =
        |it: &GroupIndex| facts.situation.cluster.managed_by(facts.group_id(*it)).is_some();
    primaries.copied().filter(is_managed).any(|primary| {
        let groups = facts.situation.cluster.followers(facts.group_id(primary).as_str());
        let mut beside = groups
            .filter_map(|it| facts.group(&it.id))
            .filter(|it| stays_on(facts, *it) == stays_on(facts, primary));
        beside.any(|group| {
            let base = missing_base(facts, &[group], vec![group]);
            base.is_some_and(|it| Restraint::Base(it).lasting(facts).is_some())
        })
    })
}
