//! Recognises the groups and services that an edit has renamed, and carries their state over.

use crate::data::record::Record;
use crate::model::{Cluster, Failback, Group};
use crate::types::id::GroupId;
use crm_collections::SortedMap;
use std::cmp::Reverse;

/// Pairs removed with added definitions: first those with the same resources, and then the `similar`
/// ones that have most parameters in common.
pub(crate) fn pair_up<'a>(
    removed: Vec<&'a Group>,
    added: Vec<&'a Group>,
    similar: impl Fn(&Group, &Group) -> bool,
) -> Vec<(&'a Group, &'a Group)> {
    let mut candidates = Vec::new();
    for new in added {
        for old in removed.iter().copied() {
            let is_exact = new.consists_of(old.resources.iter());
            if is_exact || similar(old, new) {
                candidates.push((Reverse((is_exact, common_parameters(old, new))), old, new));
            }
        }
    }
    candidates.sort_by_key(|(likeness, ..)| *likeness);

    let mut pairs: Vec<(&Group, &Group)> = Vec::new();
    for (_, old, new) in candidates {
        if pairs.iter().all(|pair| pair.0.id != old.id && pair.1.id != new.id) {
            pairs.push((old, new));
        }
    }
    pairs
}

/// Whether `old`, which was paired with `new`, may have become `other` instead.
pub(super) fn is_ambiguous(old: &Group, new: &Group, other: &Group) -> bool {
    !new.consists_of(old.resources.iter())
        && old.resources.iter().zip(&other.resources).all(|(a, b)| a.agent == b.agent)
}

fn common_parameters(old: &Group, new: &Group) -> usize {
    let both = old.resources.iter().zip(&new.resources);
    both.map(|(a, b)| {
        a.params.iter().filter(|(key, value)| b.params.get(*key) == Some(value)).count()
    })
    .sum()
}

/// The old and the new definition of each group whose name has changed and whose resources have not.
pub(super) fn renamed_groups<'a>(
    before: &'a Cluster,
    after: &'a Cluster,
) -> Vec<(&'a Group, &'a Group)> {
    let only_in = |one: &'a Cluster, other: &Cluster| {
        one.groups.iter().filter(|group| other.group(&group.id).is_none()).collect()
    };
    pair_up(only_in(before, after), only_in(after, before), |_, _| false)
}

/// What operators have asked for a group or service holds under its new name.
pub(super) fn carry_intents(next: &mut Record, old: &GroupId, new: &GroupId) {
    if next.intents.stopped.remove(old) {
        next.intents.stopped.insert(new.clone());
    }
    rekey(&mut next.intents.maintained, old, new);
    rekey(&mut next.intents.pins, old, new);
}

/// Returns whether the group keeps its grant. Otherwise it restarts, on the same node if possible.
pub(super) fn carry_grant(next: &mut Record, old: &Group, new: &Group) -> bool {
    let is_changing = [old, new].iter().any(|it| next.retired.contains_key(&it.id));
    if new.survives_rename() && !is_changing && next.awaited_handover(&old.id).is_none() {
        rekey(&mut next.grants, &old.id, &new.id);
        rekey(&mut next.failures, &old.id, &new.id);
        rekey(&mut next.intents.restarts, &old.id, &new.id);
        return true;
    }
    if let Some(owner) = next.owner(&old.id).cloned().filter(|_| new.failback == Failback::Manual) {
        next.intents.pins.entry(new.id.clone()).or_insert(owner);
    }
    false
}

fn rekey<T>(map: &mut SortedMap<GroupId, T>, old: &GroupId, new: &GroupId) {
    if let Some(value) = map.remove(old) {
        map.insert(new.clone(), value);
    }
}
