//! R36: a move enters a family's step only if it leaves every served group served.

use super::facts::Facts;
use super::families::with_dependents;
use super::index::{GroupIndex, NodeIndex, Places};
use super::layout::Scope;
use super::obstacle::{beside_role, exclusion, lacking_needs};
use super::outcome::{Outcome, Unserved, outcome, readers};
use super::preference::{ReadinessRank, Unit};
use super::roles::followed_primary;
use super::situation::StepCause;
use crate::data::status::{Exclusion, NeedState, Obstacle};
use crate::types::id::GroupId;
use crm_collections::SortedMap;
use thiserror::Error;

/// Why a move is not made.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("{0}")]
    Excluded(Exclusion),
    #[error("{group}, which it avoids, is there")]
    Avoids { group: GroupId },
    #[error("group {group} would have no node")]
    NoNode { group: GroupId },
    #[error("group {group} has failed there, and has not worked for a minute since")]
    FailedThere { group: GroupId },
    #[error("{group} could not start again while group {base} is down")]
    BaseDown { group: GroupId, base: GroupId },
    #[error("{group} could not start again while {base} is in maintenance")]
    BaseInMaintenance { group: GroupId, base: GroupId },
    #[error("{group} could not start again before the edit of {edited} ends")]
    HeldUp { group: GroupId, edited: GroupId },
    #[error("group {group} runs with it, and is in maintenance")]
    Maintenance { group: GroupId },
    #[error("group {group} runs with it, and cannot be moved now")]
    Stuck { group: GroupId },
}

impl Refusal {
    /// Why the group is not served in this outcome.
    pub(super) fn unserved(facts: &Facts<'_>, outcome: &Outcome, group: GroupIndex) -> Refusal {
        let (why, intents) = (outcome.why_unserved(facts, group), facts.situation.intents);
        let group = facts.group_id(group).clone();
        match why.unwrap_or(Unserved::NoNode) {
            Unserved::NoNode => Refusal::NoNode { group },
            Unserved::FailedThere => Refusal::FailedThere { group },
            Unserved::HeldUp => {
                let edited = facts.situation.held_up.get(&group).unwrap_or(&group).clone();
                Refusal::HeldUp { group, edited }
            }
            Unserved::Lacks(base) if intents.in_maintenance(facts.group_id(base)) => {
                Refusal::BaseInMaintenance { group, base: facts.group_id(base).clone() }
            }
            Unserved::Lacks(base) => {
                Refusal::BaseDown { group, base: facts.group_id(base).clone() }
            }
            Unserved::LeftBehind if intents.in_maintenance(&group) => {
                Refusal::Maintenance { group }
            }
            Unserved::LeftBehind => Refusal::Stuck { group },
        }
    }

    /// Names one of the groups that lose their service: one that is not just waiting for another.
    pub(super) fn stranded(
        facts: &Facts<'_>,
        after: &Outcome,
        groups: &[GroupIndex],
    ) -> Option<Refusal> {
        let is_consequence = |group: &&GroupIndex| match after.why_unserved(facts, **group) {
            Some(Unserved::Lacks(base)) => groups.contains(&base),
            Some(Unserved::NoNode) => {
                facts.groups[**group].bases.iter().any(|base| groups.contains(base))
            }
            _ => false,
        };
        let cause = groups.iter().min_by_key(is_consequence)?;
        Some(Refusal::unserved(facts, after, *cause))
    }
}

/// Groups that go to one node together.
pub(super) struct Party {
    pub(super) unit: Unit,
    /// The units of the groups that follow a primary of `unit`.
    pub(super) followers: Vec<GroupIndex>,
}

impl Party {
    /// The group, and all that would have to move with it.
    pub(super) fn of(facts: &Facts<'_>, now: &Outcome, group: GroupIndex) -> Party {
        Party::around(facts, now, now.unit_of(facts, group))
    }

    pub(super) fn around(facts: &Facts<'_>, now: &Outcome, unit: Unit) -> Party {
        let mut followers = Vec::new();
        for follower in unit.groups.iter().flat_map(|group| &facts.groups[*group].followers) {
            if followed_primary(facts, *follower).is_some() && now.served.contains(follower) {
                followers.extend(now.unit_of(facts, *follower).groups);
            }
        }
        followers.retain(|group| !unit.groups.contains(group) && facts.fixed_on(*group).is_none());
        Party { unit, followers }
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = GroupIndex> + Clone + '_ {
        self.unit.groups.iter().chain(&self.followers).copied()
    }

    /// A need without a result counts as pending too, because the group's start would wait for it.
    pub(super) fn readiness_on(&self, facts: &Facts<'_>, node: NodeIndex) -> ReadinessRank {
        let rank = ReadinessRank::of(facts, &Vec::from_iter(self.groups()), node);
        let arriving = self.groups().filter(|group| facts.groups[*group].held_on() != Some(node));
        let mut needs = arriving.flat_map(|group| facts.unmet(group, node));
        if needs.any(|need| need.state == NeedState::Pending) {
            return rank.max(ReadinessRank::Pending);
        }
        rank
    }

    /// What keeps one of the groups off the node, and which group. A primary brings its role along.
    pub(super) fn obstacle(
        &self,
        facts: &Facts<'_>,
        now: &Outcome,
        node: NodeIndex,
    ) -> Option<(GroupIndex, Obstacle)> {
        self.groups().find_map(|group| {
            let primary = followed_primary(facts, group);
            let brings_role = primary.is_some_and(|primary| self.unit.groups.contains(&primary));
            let obstacle = if brings_role {
                beside_role(facts, group, node)
            } else {
                now.roles.obstacle(facts, group, node)
            };
            Some((group, obstacle?))
        })
    }

    /// The same, or a need that makes the node worse than the party's present one. A follower's
    /// dependents do not count: an operator may switch a primary over without them.
    pub(super) fn objection(
        &self,
        facts: &Facts<'_>,
        now: &Outcome,
        node: NodeIndex,
    ) -> Option<(GroupIndex, Obstacle)> {
        let mut followers = self.followers.clone();
        followers.retain(|group| followed_primary(facts, *group).is_some());
        let party = Party { unit: self.unit.clone(), followers };
        party.obstacle(facts, now, node).or_else(|| party.worse_need(facts, now, node))
    }

    fn worse_need(
        &self,
        facts: &Facts<'_>,
        now: &Outcome,
        node: NodeIndex,
    ) -> Option<(GroupIndex, Obstacle)> {
        let present = self.groups().find_map(|group| now.end.node(group))?;
        let lacking = |node: NodeIndex| {
            let needs =
                move |group| lacking_needs(facts, group, node).map(move |need| (group, need));
            self.groups().flat_map(needs)
        };
        if lacking(node).count() <= lacking(present).count() {
            return None;
        }
        let (group, unmet) =
            lacking(node).find(|(_, new)| lacking(present).all(|(_, old)| old.need != new.need))?;
        Some((group, Obstacle::Need { unmet: unmet.clone(), binding: false }))
    }
}

/// The moves that a family makes together, and their result.
#[derive(Clone)]
pub(super) struct Step {
    targets: SortedMap<GroupIndex, (NodeIndex, StepCause)>,
    pub(super) outcome: Outcome,
}

impl Step {
    /// For a step that was admitted earlier, or none.
    pub(super) fn resume(
        scope: Scope<'_, '_>,
        targets: SortedMap<GroupIndex, (NodeIndex, StepCause)>,
    ) -> Step {
        let places: Places = targets.iter().map(|(group, (node, _))| (*group, *node)).collect();
        Step { targets, outcome: outcome(scope, &places) }
    }

    pub(super) fn targets(&self) -> &SortedMap<GroupIndex, (NodeIndex, StepCause)> {
        &self.targets
    }

    /// Whether the owner of one of its groups pauses. The step goes on when that node is back.
    pub(super) fn is_suspended(&self, facts: &Facts<'_>) -> bool {
        let mut owners = self.targets.keys().filter_map(|group| facts.groups[*group].owner());
        owners.any(|owner| facts.is_paused(owner))
    }

    /// This step with one more move, unless that would cost a group its service.
    pub(super) fn admit(
        &self,
        scope: Scope<'_, '_>,
        party: &Party,
        node: NodeIndex,
        cause: StepCause,
    ) -> Result<Step, Refusal> {
        let (facts, now) = (scope.facts, &self.outcome);
        let mut targets = self.targets.clone();
        targets.extend(party.groups().map(|group| (group, (node, cause.clone()))));
        let mut step = Step::resume(scope, targets.clone());

        // A switchover takes the role away from the target of a reader's earlier move.
        targets.retain(|group, (target, _)| {
            now.end.node(*group) != Some(*target) || step.outcome.end.node(*group) == Some(*target)
        });
        if targets.len() < step.targets.len() {
            step = Step::resume(scope, targets);
        }
        let after = &step.outcome;

        let mut stranded = Vec::from_iter(now.served.difference(&after.served).copied());
        let accepted = may_stop_in_switchover(facts, party, &cause);
        stranded.retain(|group| !accepted.contains(group));
        let misses_target = |group: &&GroupIndex| after.end.node(**group) != Some(node);
        stranded.extend(party.unit.groups.iter().filter(misses_target));
        if let Some(refusal) = Refusal::stranded(facts, after, &stranded) {
            return Err(match party.obstacle(facts, now, node) {
                Some(found) => {
                    Refusal::Excluded(exclusion(facts, party.unit.leader(), node, found))
                }
                None => refusal,
            });
        }

        // A group that only stops for its base is to start again on the same node.
        for group in after.interrupted(now) {
            if let Some(own) = facts.groups[group].held_on()
                && after.end.node(group) == Some(own)
            {
                step.targets.entry(group).or_insert((own, cause.clone()));
            }
        }
        Ok(step)
    }
}

/// The only groups that a step may leave down. A primary that has to move does not stay for its
/// readers. An operator's switchover does not stay for the dependents of any follower either, and
/// its preview announces that.
fn may_stop_in_switchover(facts: &Facts<'_>, party: &Party, cause: &StepCause) -> Vec<GroupIndex> {
    match cause {
        StepCause::Rescue => readers(facts, &party.unit.groups),
        StepCause::Migration(_) => {
            let followers =
                party.unit.groups.iter().flat_map(|group| &facts.groups[*group].followers);
            let groups = followers.flat_map(|follower| with_dependents(facts, *follower));
            groups.filter(|group| followed_primary(facts, *group).is_none()).collect()
        }
        _ => Vec::new(),
    }
}
