//! Converts the colocations with a finite positive score.
//!
//! Without a tie, crm spreads groups over the nodes. So a colocation that nothing in the file outweighs becomes mandatory.

use super::{End, Ties};
use crate::finding::Origin;
use crate::pacemaker::locations::Role;
use crate::pacemaker::units::Outcome;
use crm_collections::SortedSet;
use std::cmp::Reverse;

/// `one` should run beside `base`, each in its role.
pub(super) struct Wish<'a> {
    pub(super) one: (End<'a>, Role),
    pub(super) base: (End<'a>, Role),
    pub(super) score: i64,
    pub(super) at: Origin,
}

impl Ties<'_, '_> {
    /// Call it when all mandatory colocations are known.
    pub(super) fn grant_wishes(&mut self) {
        let mut wishes = std::mem::take(&mut self.wishes);
        wishes.sort_by_key(|wish| Reverse(wish.score));
        for Wish { one, base, score, at } in wishes {
            let finding = match (one.0.outcome, base.0.outcome) {
                (_, Some(Outcome::Check { restricted: false })) => {
                    at.not_needed("a check runs on every node")
                }
                (Some(Outcome::Unit(unit)), Some(Outcome::Unit(other)))
                    if self.runs_with(unit, other) || self.runs_with(other, unit) =>
                {
                    at.not_needed("they run on one node anyway")
                }
                (Some(Outcome::Unit(unit)), Some(Outcome::Everywhere(service)))
                    if self.is_on_all_nodes(service) =>
                {
                    self.units[unit].need(&self.draft.services[service].name, false, &at);
                    at.changed("converted to `needs`, which outweighs all preferences and stickiness")
                }
                (Some(Outcome::Unit(unit)), Some(other))
                    if self.can_join(unit, (other, base.1), score) =>
                {
                    self.together(one, base, &at);
                    at.changed(format!(
                        "the colocation is mandatory now: `{}` always moves with `{}`, and does not run without it",
                        one.0.id, base.0.id
                    ))
                }
                _ => at.left(
                    "an optional colocation becomes mandatory only if it alone decides the node; these two may now run on different nodes",
                ),
            };
            self.report(one.0, finding);
        }
    }

    fn is_on_all_nodes(&self, service: usize) -> bool {
        let service = &self.draft.services[service];
        service.gone.is_none() && self.nodes_of(service).len() == self.cib.nodes.len()
    }

    /// Whether a chain of colocations leads from `unit` to `base`.
    fn runs_with(&self, unit: usize, base: usize) -> bool {
        let (mut open, mut seen) = (vec![unit], SortedSet::new());
        while let Some(unit) = open.pop() {
            if seen.insert(unit) {
                open.extend(self.units[unit].together.keys());
            }
        }
        seen.contains(&base)
    }

    /// Whether a colocation of this score decides where the unit runs.
    fn can_join(&self, index: usize, (base, role): (Outcome, Role), score: i64) -> bool {
        let unit = &self.units[index];
        let is_tied = !unit.together.is_empty()
            || unit.follow.is_some()
            || self.apart.iter().any(|it| it.one == index || it.other == index);
        let of_base = match base {
            Outcome::Unit(base) if self.units[base].is_intact() && role != Role::Unpromoted => {
                self.units[base].scores.allowed.clone()
            }
            Outcome::Managed(base)
                if self.draft.services[base].gone.is_none() && role == Role::Promoted =>
            {
                let nodes = self.nodes_of(&self.draft.services[base]);
                self.cib.nodes.iter().map(|node| nodes.iter().any(|it| it == node.name)).collect()
            }
            _ => return false,
        };

        let best = unit.scores.nodes.iter().copied().max().unwrap_or(0);
        let is_outweighed =
            |node: usize| !unit.scores.allowed[node] || best - unit.scores.nodes[node] >= score;
        !is_tied && !(0..of_base.len()).any(|node| of_base[node] && is_outweighed(node))
    }
}
