//! What a command would cost, by the same rules as placement's own moves.

use super::admission::{Refusal, Step};
use super::facts::Facts;
use super::families::{Family, families};
use super::layout::Scope;
use super::migrations::{with_migration, without_choice};
use super::rescues::rescue;
use super::situation::Situation;
use super::steps::resume;
use crate::types::id::{GroupId, NodeId};

/// Why `crm migrate` could not take the group to this node once its family rests.
#[must_use]
pub fn why_not_move(situation: &Situation<'_>, group: &GroupId, node: &NodeId) -> Option<Refusal> {
    let mut intents = situation.intents.clone();
    intents.pins.insert(group.clone(), node.clone());
    let situation = Situation { intents: &intents, ..situation.clone() };
    let facts = &Facts::new(&situation);

    let (group, node) = (facts.group(group)?, facts.node(node)?);
    let family = &families(facts).into_iter().find(|family| family.members.contains(&group))?;
    let step = forced_moves(facts, family);
    if without_choice(facts, &step.outcome, group).is_some() {
        return None;
    }
    with_migration(Scope { facts, family, load: &facts.nodes.each(0) }, &step, group, node).err()
}

/// Why a group that is served now would not be while this node is in standby.
#[must_use]
pub fn why_not_empty(situation: &Situation<'_>, node: &NodeId) -> Option<Refusal> {
    let mut intents = situation.intents.clone();
    intents.standby.insert(node.clone());
    // A group that has to leave is also tried where it has failed before.
    let emptied =
        Situation { intents: &intents, retried: &Default::default(), ..situation.clone() };
    let (facts, without) = (&Facts::new(situation), &Facts::new(&emptied));

    families(facts).iter().zip(&families(without)).find_map(|(family, same)| {
        let (now, after) =
            (forced_moves(facts, family).outcome, forced_moves(without, same).outcome);
        let stranded = now.served.difference(&after.served).copied();
        let stranded = Vec::from_iter(stranded.filter(|group| facts.groups[*group].held));
        Refusal::stranded(without, &after, &stranded)
    })
}

fn forced_moves(facts: &Facts<'_>, family: &Family) -> Step {
    let scope = Scope { facts, family, load: &facts.nodes.each(0) };
    rescue(scope, resume(scope).0)
}
