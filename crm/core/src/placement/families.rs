//! A family is a set of groups that `runs_with`, `starts_after`, `requires`, `avoids` or `follow`
//! connect. Each family is placed on its own.

use super::facts::{Control, Facts};
use super::index::{GroupIndex, NodeIndex};
use super::obstacle::beside_role;
use super::preference::ReadinessRank;
use super::situation::NodeSituation;
use crate::data::packet::GroupPhase;
use crate::data::status::NeedState;
use crm_collections::SortedSet;
use std::cell::OnceCell;
use std::cmp::Reverse;

pub(super) struct Family {
    /// Higher priority first, then in the order of the file.
    pub(super) members: Vec<GroupIndex>,
    is_undecided: OnceCell<bool>,
}

/// All families, in the order of their first members.
pub(super) fn families(facts: &Facts<'_>) -> Vec<Family> {
    let mut ties = facts.groups.each(Vec::new());
    for (group, state) in facts.groups.indexed() {
        let named = state.bases.iter().chain(&state.starts_after).chain(&state.avoided);
        for other in named.chain(&state.primary) {
            ties[group].push(*other);
            ties[*other].push(group);
        }
    }

    let order = |group: &GroupIndex| (Reverse(facts.groups[*group].spec.priority), *group);
    let (mut families, mut is_taken) = (Vec::new(), facts.groups.each(false));
    for first in facts.groups.indices() {
        if !is_taken[first] {
            let mut members = reachable(first, |group| ties[group].iter().copied());
            members.iter().for_each(|group| is_taken[*group] = true);
            members.sort_by_key(order);
            families.push(Family { members, is_undecided: OnceCell::new() });
        }
    }
    families.sort_by_key(|family| order(&family.members[0]));
    families
}

/// `first`, and every group to which `next` leads from there.
fn reachable<I: Iterator<Item = GroupIndex>>(
    first: GroupIndex,
    next: impl Fn(GroupIndex) -> I,
) -> Vec<GroupIndex> {
    let (mut found, mut seen) = (vec![first], SortedSet::from([first]));
    let mut at = 0;
    while let Some(group) = found.get(at).copied() {
        found.extend(next(group).filter(|other| seen.insert(*other)));
        at += 1;
    }
    found
}

/// `first`, and the groups that `runs_with` ties to it through those that count.
pub(super) fn colocated(
    facts: &Facts<'_>,
    first: GroupIndex,
    counts: impl Fn(GroupIndex) -> bool,
) -> Vec<GroupIndex> {
    reachable(first, |group| {
        let state = &facts.groups[group];
        state.bases.iter().chain(&state.dependents).copied().filter(|other| counts(*other))
    })
}

/// The group, and all that stop when it does.
pub(super) fn with_dependents(facts: &Facts<'_>, first: GroupIndex) -> Vec<GroupIndex> {
    reachable(first, |group| {
        let state = &facts.groups[group];
        state.dependents.iter().chain(&state.required_by).copied()
    })
}

/// The group, and all without which it cannot start.
pub(super) fn with_bases(facts: &Facts<'_>, first: GroupIndex) -> Vec<GroupIndex> {
    reachable(first, |group| {
        let state = &facts.groups[group];
        state.bases.iter().chain(&state.starts_after).chain(&state.primary).copied()
    })
}

/// Takes groups out of the set until all that are left meet the condition.
pub(super) fn keep_while(
    groups: &mut SortedSet<GroupIndex>,
    stays: impl Fn(GroupIndex, &SortedSet<GroupIndex>) -> bool,
) {
    loop {
        let count = groups.len();
        for group in Vec::from_iter(groups.iter().copied()) {
            if !stays(group, groups) {
                groups.remove(&group);
            }
        }
        if groups.len() == count {
            return;
        }
    }
}

impl Family {
    /// Whether a member has its grant, and will run without further help.
    pub(super) fn starts(&self, facts: &Facts<'_>) -> bool {
        self.members.iter().any(|group| {
            let state = &facts.groups[*group];
            state.control == Control::Placement
                && state.held_on().is_some()
                && state.phase != GroupPhase::Failed
                && !facts.is_running(*group)
                && !facts.is_blocked(*group)
        })
    }

    /// Whether an online node will soon know if it can run a member. Without waiting for that, the
    /// first answer would choose the target of a move, and a later one would cause another move.
    pub(super) fn is_undecided(&self, facts: &Facts<'_>) -> bool {
        *self.is_undecided.get_or_init(|| {
            let is_placed =
                |group: &&GroupIndex| facts.groups[**group].control == Control::Placement;
            let mut members = self.members.iter().filter(is_placed);
            members.any(|group| facts.nodes.indices().any(|node| will_answer(facts, *group, node)))
        })
    }
}

fn will_answer(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> bool {
    if facts.nodes[node].situation != NodeSituation::Online {
        return false;
    }
    match beside_role(facts, group, node) {
        Some(obstacle) => obstacle.may_pass_at_once(),
        None => {
            facts.unmet(group, node).iter().any(|need| need.state == NeedState::Pending)
                || ReadinessRank::of(facts, &[group], node) == ReadinessRank::Pending
        }
    }
}
