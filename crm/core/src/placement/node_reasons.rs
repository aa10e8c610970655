//! One line for each node, with the reasons for or against placing the group there.

use super::admission::Party;
use super::facts::{Control, Facts};
use super::index::{GroupIndex, NodeIndex, PerNode};
use super::obstacle::exclusion;
use super::outcome::Outcome;
use super::preference::{has_copy, readiness};
use super::roles::Roles;
use crate::data::readiness::Readiness;
use crate::data::status::{Obstacle, Verdict};
use std::fmt::Write;

/// A group, and what the reasons for its place are made of.
pub(super) struct Subject<'s, 'a> {
    pub(super) facts: &'s Facts<'a>,
    pub(super) now: &'s Outcome,
    pub(super) group: GroupIndex,
    /// The groups that would move with it.
    pub(super) party: &'s Party,
}

impl Subject<'_, '_> {
    /// Every node: the chosen one, the possible ones from the best on, then the others.
    pub(super) fn verdicts(
        &self,
        chosen: Option<NodeIndex>,
        load: &PerNode<usize>,
    ) -> Vec<Verdict> {
        let Subject { facts, now, group, party } = *self;
        let state = &facts.groups[group];
        // A group tied to one that is down or cannot move may go nowhere else.
        let is_tied = state.control == Control::Placement
            && state
                .bases
                .iter()
                .any(|base| facts.fixed_on(*base).is_some() || now.next.node(*base).is_none());

        let mut lines = Vec::from_iter(facts.nodes.indices().map(|node| {
            let is_other = Some(node) != chosen;
            let found = match is_other {
                true => self.objection(node).or(is_tied.then_some((group, Obstacle::Colocation))),
                false => self.own_obstacle(node),
            };
            let load = if party.unit.prefer.is_empty() { load[node] } else { 0 };
            ((is_other, found.is_some(), party.unit.rank(facts, node), load, node), found)
        }));
        lines.sort_unstable_by_key(|(order, _)| *order);

        let verdicts = lines.into_iter().map(|((.., node), found)| match found {
            Some(found) => {
                let found = exclusion(facts, group, node, found);
                Verdict::excluded(found.node, found.obstacle, found.colocated)
            }
            None => Verdict::possible(facts.nodes[node].id.clone(), self.merits(node)),
        });
        verdicts.collect()
    }

    pub(super) fn own_obstacle(&self, node: NodeIndex) -> Option<(GroupIndex, Obstacle)> {
        Roles::default().obstacle(self.facts, self.group, node).map(|found| (self.group, found))
    }

    /// What speaks against the node, for this group or for one that would move with it.
    pub(super) fn objection(&self, node: NodeIndex) -> Option<(GroupIndex, Obstacle)> {
        let state = &self.facts.groups[self.group];
        let has_more = self.party.groups().nth(1).is_some() || !state.spec.needs.is_empty();
        let is_placed =
            state.control == Control::Placement && self.now.next.node(self.group).is_some();
        match self.own_obstacle(node) {
            None if has_more && is_placed => self.party.objection(self.facts, self.now, node),
            own => own,
        }
    }

    /// The merits of a node that could run the group.
    fn merits(&self, node: NodeIndex) -> String {
        let Subject { facts, now, group, party } = *self;
        let is_owner = facts.groups[group].owner() == Some(node);
        let mut text = String::from(if is_owner { "it has the group" } else { "it is available" });
        if let Some(choice) = party.unit.prefer.iter().position(|preferred| *preferred == node) {
            let _ = write!(text, ", choice {}", choice + 1);
        }

        if is_owner && let Some(why) = facts.waits_at_owner(group) {
            let _ = write!(text, ", but cannot run it now: {why}");
        } else if is_owner && let Some(why) = facts.bad_copy(group, node) {
            let _ = write!(text, ", but has no good copy any more: {why}");
        }
        if let Some(unmet) = facts.unmet(group, node).first() {
            let _ = write!(text, ", but {unmet}");
        }
        if let Some(fault) = readiness(facts, group, node).and_then(Readiness::obstacle) {
            let _ = write!(text, ", but is tried last because it is not ready: {fault}");
        }
        if has_copy(facts, group, node) {
            text.push_str(", and comes first because a second copy runs there");
        }
        if let Some(other) = now.avoided_on(facts, &party.unit, node).next() {
            let _ = write!(text, ", but {}, which it avoids, is there", facts.group_id(other));
        }
        text
    }
}
