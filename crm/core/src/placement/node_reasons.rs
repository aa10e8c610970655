//! One line for each node, with the reasons for or against placing the group there.

use super::choose::Settlement;
use super::colocation::{Apart, Unit};
use super::index::{GroupIndex, NodeIndex};
use super::indexed_input::Facts;
use super::obstacle::{exclusion, obstacle};
use super::preference::{has_copy, rank, readiness};
use crate::data::readiness::Readiness;
use crate::data::status::{Obstacle, Verdict};
use std::fmt::Write;

/// Every node: the chosen one, the possible ones from the best on, then the others.
pub(super) fn verdicts(
    facts: &Facts<'_>,
    settlement: &Settlement<'_>,
    group: GroupIndex,
) -> Vec<Verdict> {
    let decision = &settlement.decisions[group];
    let unit = &settlement.units[decision.unit];
    let chosen = decision.node.and_then(|node| facts.node(node));
    let together = unit.core.contains(&group);
    // A group tied to one that is down or cannot move may go nowhere else.
    let tied = unit.apart.iter().any(|(other, why)| {
        *other == group && matches!(why, Apart::MateStuck(_) | Apart::MateDown(_))
    });
    let mut lines: Vec<_> = facts
        .nodes
        .indices()
        .map(|node| {
            let found = if together && unit.possible[node] {
                None
            } else {
                let own = obstacle(facts, group, node).map(|found| (group, found));
                own.or_else(|| if together { unit_obstacle(facts, unit, node) } else { None })
            };
            let tied = tied && Some(node) != chosen;
            let hosts = if unit.prefer.is_empty() { settlement.board.hosts[node] } else { 0 };
            let place = (Some(node) != chosen, found.is_some() || tied, rank(unit, node), hosts);
            (place, node, found)
        })
        .collect();
    lines.sort_unstable_by_key(|(place, node, _)| (*place, *node));
    lines
        .into_iter()
        .map(|(place, node, found)| {
            match found.or(place.1.then_some((group, Obstacle::Colocation))) {
                Some(found) => {
                    let found = exclusion(facts, group, node, found);
                    Verdict::excluded(found.node, found.obstacle, found.colocated)
                }
                None => {
                    let reason = merits(facts, settlement, group, node);
                    Verdict::possible(facts.nodes[node].id.clone(), reason)
                }
            }
        })
        .collect()
}

/// The merits of a node that could run the group.
fn merits(
    facts: &Facts<'_>,
    settlement: &Settlement<'_>,
    group: GroupIndex,
    node: NodeIndex,
) -> String {
    let number = settlement.decisions[group].unit;
    let unit = &settlement.units[number];
    let mut text = String::from(if facts.groups[group].owner() == Some(node) {
        "it has the group"
    } else {
        "it is available"
    });
    if let Some(choice) = unit.prefer.iter().position(|preferred| *preferred == node) {
        let _ = write!(text, ", choice {}", choice + 1);
    }
    if facts.groups[group].owner() != Some(node) {
        // Only the owner has it.
    } else if let Some(why) = facts.waits_at_owner(group) {
        let _ = write!(text, ", but cannot run it now: {why}");
    } else if let Some(why) = facts.unsuitable_nodes(group, node) {
        let _ = write!(text, ", but has no good copy any more: {why}");
    }
    if let Some(unmet) = super::needs::unmet(facts, group, node).first() {
        let _ = write!(text, ", but {unmet}");
    }
    if let Some(fault) = readiness(facts, group, node).and_then(Readiness::obstacle) {
        let _ = write!(text, ", but is tried last because it is not ready: {fault}");
    }
    if has_copy(facts, group, node) {
        text.push_str(", and comes first because a second copy runs there");
    }
    if let Some(other) = settlement.board.avoided_on(number, node) {
        let _ = write!(text, ", but {}, which it avoids, is there", facts.group_id(other));
    }
    text
}

/// The first obstacle of any group of the unit, and whose it is.
pub(super) fn unit_obstacle(
    facts: &Facts<'_>,
    unit: &Unit,
    node: NodeIndex,
) -> Option<(GroupIndex, Obstacle)> {
    let of = |group: &GroupIndex| obstacle(facts, *group, node).map(|found| (*group, found));
    unit.core.iter().find_map(of).or_else(|| unit.lacking.get(&node).cloned())
}
