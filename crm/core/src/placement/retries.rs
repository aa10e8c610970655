//! R36: a group that has failed everywhere has no say in where its colocated groups run, until it
//! runs again.

use super::colocation::{Apart, Unit, mates};
use super::index::{GroupIndex, NodeIndex};
use super::indexed_input::{Facts, Hold};
use super::needs::unmet;
use super::obstacle::obstacle;
use super::start_conditions::waits_in_vain;

/// The retried groups of a unit that do not run, and the groups that must run with them.
#[derive(Default)]
pub(super) struct Retries {
    /// Those that are tried on the node of the other groups.
    pub(super) guests: Vec<GroupIndex>,
    /// Those that cannot run there, and that depend on none of the other groups.
    pub(super) elsewhere: Vec<GroupIndex>,
}

/// Empty unless one of the other groups has a node to lose, or needs a certain one.
pub(super) fn retries(facts: &Facts<'_>, core: &[GroupIndex]) -> Retries {
    let sound = sound_groups(facts, core);
    let mut guests: Vec<GroupIndex> =
        core.iter().copied().filter(|it| !sound.contains(it)).collect();

    // An operator may move the whole unit for them, and so may a silent owner.
    let has_a_say = |group: &GroupIndex| {
        facts.situation.intents.pins.contains_key(facts.group_id(*group))
            || matches!(facts.groups[*group].hold, Hold::Silence(_))
    };
    let home = sound.iter().find_map(|group| facts.groups[*group].owned_by());
    let home = home.or_else(|| node_with_their_needs(facts, &sound));
    let Some(home) = home.filter(|_| !guests.iter().any(has_a_say)) else {
        return Retries::default();
    };

    let mut elsewhere = with_their_bases(facts, guests.clone(), &[]);
    if elsewhere.iter().all(|group| obstacle(facts, *group, home).is_none()) {
        elsewhere.clear();
    }
    guests.retain(|group| !elsewhere.contains(group));
    Retries { guests, elsewhere }
}

/// The groups whose start or survival does not depend on a retry.
fn sound_groups(facts: &Facts<'_>, core: &[GroupIndex]) -> Vec<GroupIndex> {
    let carries = |base: GroupIndex, others: &[GroupIndex]| {
        others.iter().any(|it| facts.groups[*it].held && mates(facts, *it).any(|mate| mate == base))
    };
    let mut sound = core.to_vec();
    sound.retain(|group| {
        // Its dependents keep their node while it is not even tried.
        let only_waits = || waits_in_vain(facts, *group) && carries(*group, core);
        !facts.is_retried(*group) || facts.is_running(*group) || only_waits()
    });

    while let Some(at) = sound.iter().position(|group| {
        let spec = facts.groups[*group].spec;
        let earlier = if facts.is_running(*group) { &spec.requires } else { &spec.starts_after };
        let earlier =
            earlier.iter().filter_map(|id| facts.group(id)).filter(|it| core.contains(it));
        let earlier = earlier.filter(|_| !carries(*group, &sound));
        mates(facts, *group).chain(earlier).any(|base| !sound.contains(&base))
    }) {
        sound.remove(at);
    }
    sound
}

/// A node that has all that these groups need, if another possible node does not.
fn node_with_their_needs(facts: &Facts<'_>, groups: &[GroupIndex]) -> Option<NodeIndex> {
    let is_possible =
        |node: &NodeIndex| groups.iter().all(|it| obstacle(facts, *it, *node).is_none());
    let has_needs = |node: &NodeIndex| groups.iter().all(|it| unmet(facts, *it, *node).is_empty());
    let (with, without): (Vec<_>, Vec<_>) =
        facts.nodes.indices().filter(is_possible).partition(has_needs);
    without.first().and(with.first()).copied()
}

/// The unit's guests that can run on the node that it has got.
pub(super) fn guests_on(facts: &Facts<'_>, unit: &Unit, node: NodeIndex) -> Vec<GroupIndex> {
    let guests = unit.apart.iter().filter(|(_, why)| *why == Apart::Guest).map(|(group, _)| *group);
    let able = guests.filter(|group| obstacle(facts, *group, node).is_none());
    with_their_bases(facts, able.collect(), &unit.core)
}

/// Leaves out each group that must run with one that is neither in `groups` nor `present`.
fn with_their_bases(
    facts: &Facts<'_>,
    mut groups: Vec<GroupIndex>,
    present: &[GroupIndex],
) -> Vec<GroupIndex> {
    while let Some(at) = groups.iter().position(|group| {
        mates(facts, *group).any(|base| !groups.contains(&base) && !present.contains(&base))
    }) {
        groups.remove(at);
    }
    groups
}
