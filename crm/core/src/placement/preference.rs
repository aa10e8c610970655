//! Ranks the nodes by `prefer`, then by file order. Without `prefer`, the node that runs the fewest
//! groups comes first. A node that is not ready comes last in either case, and one that already
//! runs a copy comes first.

use super::colocation::Unit;
use super::index::{GroupIndex, NodeIndex, PerNode, Position};
use super::indexed_input::Facts;
use crate::data::readiness::Readiness;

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

/// A node's rank for a unit. Lower is better, and equal means no preference.
pub(super) fn rank(unit: &Unit, node: NodeIndex) -> (bool, usize) {
    let is_unready = unit.readiness[node] == ReadinessRank::NotReady;
    if unit.prefer.is_empty() {
        return (is_unready, 0);
    }
    let position = unit.prefer.iter().position(|preferred| *preferred == node);
    (is_unready, position.unwrap_or(unit.prefer.len() + node.number()))
}

/// The best of the candidates: a copy, then rank, then the node that the unit is on its way to, then
/// fewest groups hosted, then file order.
pub(super) fn best(
    unit: &Unit,
    candidates: &PerNode<bool>,
    hosts: &PerNode<usize>,
) -> Option<NodeIndex> {
    candidates.indices().filter(|node| candidates[*node]).min_by_key(|node| {
        let is_detour = unit.destination != Some(*node);
        (!unit.has_copy[*node], rank(unit, *node), is_detour, hosts[*node], *node)
    })
}

/// The best candidate that is preferred over `present`. This is where `failback: auto` leads.
pub(super) fn better_than(
    facts: &Facts<'_>,
    unit: &Unit,
    present: NodeIndex,
    candidates: &PerNode<bool>,
) -> Option<NodeIndex> {
    // The group of a managed service lists all its nodes, after those that the service prefers.
    let service =
        unit.core.first().and_then(|it| facts.situation.cluster.managed_by(facts.group_id(*it)));
    let listed = service.map(|service| service.policy.prefer.len()).filter(|count| *count > 0);
    unit.prefer
        .iter()
        .copied()
        .take(listed.unwrap_or(usize::MAX))
        .take_while(|node| *node != present)
        .find(|node| candidates[*node] && unit.readiness[*node] == ReadinessRank::NoObjection)
}
