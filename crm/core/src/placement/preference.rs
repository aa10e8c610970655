//! Ranks the nodes by `prefer`, then by file order. Without `prefer`, the node that runs the fewest
//! groups comes first. A node that is not ready comes last in either case, and one that already
//! runs a copy comes first.

use super::facts::Facts;
use super::index::{GroupIndex, NodeIndex, PerNode, Position};
use crate::data::readiness::Readiness;
use crate::model::Failback;
use crate::types::time::Span;
use std::cmp::Reverse;

/// How a node's readiness counts, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ReadinessRank {
    /// It is ready, owns the group, or runs a release that cannot tell.
    NoObjection,
    /// No group that works is moved there by itself. For a group that needs a node it keeps its
    /// rank, or the order of the first results would decide where everything starts.
    Pending,
    NotReady,
}

impl ReadinessRank {
    pub(super) fn of(facts: &Facts<'_>, groups: &[GroupIndex], node: NodeIndex) -> ReadinessRank {
        let ranks = groups.iter().map(|group| match readiness(facts, *group, node) {
            Some(Readiness::Pending) => ReadinessRank::Pending,
            Some(readiness) if readiness.obstacle().is_some() => ReadinessRank::NotReady,
            _ => ReadinessRank::NoObjection,
        });
        ranks.max().unwrap_or(ReadinessRank::NoObjection)
    }
}

pub(super) fn readiness<'a>(
    facts: &Facts<'a>,
    group: GroupIndex,
    node: NodeIndex,
) -> Option<&'a Readiness> {
    facts.situation.unready.get(facts.group_id(group))?.get(facts.nodes[node].id)
}

/// Whether the node reports a second copy of the group, beside which no other node may start it.
pub(super) fn has_copy(facts: &Facts<'_>, group: GroupIndex, node: NodeIndex) -> bool {
    readiness(facts, group, node).is_some_and(Readiness::has_copy)
        && !facts.groups[group].spec.is_stateless()
}

/// Groups that are placed together.
#[derive(Clone)]
pub(super) struct Unit {
    /// Never empty. The first one leads: it supplies `failback` for all.
    pub(super) groups: Vec<GroupIndex>,
    /// The preference of the first group that has one.
    pub(super) prefer: Vec<NodeIndex>,
}

impl Unit {
    pub(super) fn of(facts: &Facts<'_>, mut groups: Vec<GroupIndex>) -> Unit {
        groups.sort_by_key(|group| {
            let state = &facts.groups[*group];
            (
                facts.is_retried(*group),
                Reverse(state.spec.priority),
                !state.bases.is_empty(),
                *group,
            )
        });
        let mut lists = groups.iter().map(|group| &facts.groups[*group].prefer);
        let prefer = lists.find(|prefer| !prefer.is_empty()).cloned().unwrap_or_default();
        Unit { groups, prefer }
    }

    pub(super) fn leader(&self) -> GroupIndex {
        self.groups[0]
    }

    pub(super) fn fails_back(&self, facts: &Facts<'_>) -> bool {
        facts.groups[self.leader()].spec.failback == Failback::Auto
    }

    /// Lower is better, and equal means no preference.
    pub(super) fn rank(&self, facts: &Facts<'_>, node: NodeIndex) -> (bool, usize) {
        let is_unready = ReadinessRank::of(facts, &self.groups, node) == ReadinessRank::NotReady;
        if self.prefer.is_empty() {
            return (is_unready, 0);
        }
        let position = self.prefer.iter().position(|preferred| *preferred == node);
        (is_unready, position.unwrap_or(self.prefer.len() + node.number()))
    }

    /// The order of the nodes that can run the unit equally well: a second copy, an operator's
    /// choice, the rank, the node that it is on its way to, the fewest groups, and then the file.
    pub(super) fn order(
        &self,
        facts: &Facts<'_>,
        node: NodeIndex,
        load: &PerNode<usize>,
    ) -> impl Ord + use<> {
        let has_copy = self.groups.iter().any(|group| has_copy(facts, *group, node));
        let is_destination =
            self.groups.iter().any(|group| facts.destination(*group) == Some(node));
        let is_pinned =
            self.groups.iter().any(|group| facts.pin(*group) == Some(facts.nodes[node].id));
        (!has_copy, !is_pinned, self.rank(facts, node), !is_destination, load[node], node)
    }

    /// The nodes to which `failback: auto` could lead from `present`, the best one first.
    pub(super) fn better_than(&self, facts: &Facts<'_>, present: NodeIndex) -> &[NodeIndex] {
        // The group of a managed service lists all its nodes, after those that the service prefers.
        let service = facts.situation.cluster.managed_by(facts.group_id(self.leader()));
        let listed = service.map(|service| service.policy.prefer.len()).filter(|count| *count > 0);
        let before = self.prefer.iter().take_while(|node| **node != present).count();
        &self.prefer[..before.min(listed.unwrap_or(usize::MAX))]
    }

    /// The `failback_delay` of the leading group, if the node has not been fit for so long.
    pub(super) fn failback_wait(&self, facts: &Facts<'_>, node: NodeIndex) -> Option<Span> {
        let (leader, node) = (facts.groups[self.leader()].spec, facts.nodes[node].id);
        let needs = facts.situation.needs;
        let is_due = || needs.failback_due.contains(&(leader.id.clone(), node.clone()));
        Some(needs.failback_delay(leader, node)).filter(|delay| *delay > Span::ZERO && !is_due())
    }
}
