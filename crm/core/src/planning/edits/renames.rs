//! Recognises the groups and services that an edit has renamed, and carries their state over.

use crate::data::record::Record;
use crate::model::{Cluster, Failback, Group};
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};

/// Pairs removed with added definitions that have the same resources.
pub(crate) fn pair_up<'a>(
    mut removed: Vec<&'a Group>,
    added: Vec<&'a Group>,
) -> Vec<(&'a Group, &'a Group)> {
    let pairs = added.into_iter().filter_map(|new| {
        let position = removed.iter().position(|old| new.consists_of(old.resources.iter()))?;
        Some((removed.remove(position), new))
    });
    pairs.collect()
}

/// The old and the new definition of each group whose name has changed and whose resources have not.
pub(super) fn renamed_groups<'a>(
    before: &'a Cluster,
    after: &'a Cluster,
) -> Vec<(&'a Group, &'a Group)> {
    let only_in = |one: &'a Cluster, other: &Cluster| {
        one.groups.iter().filter(|group| other.group(&group.id).is_none()).collect()
    };
    pair_up(only_in(before, after), only_in(after, before))
}

/// What operators have asked for a group or service holds under its new name.
pub(super) fn carry_intents(next: &mut Record, old: &GroupId, new: &GroupId) {
    rename_in(&mut next.intents.stopped, old, new);
    rekey(&mut next.intents.maintained, old, new);
    rekey(&mut next.intents.pins, old, new);
}

/// Returns whether the group keeps its grant. Otherwise it restarts, on the same node if possible.
pub(super) fn carry_grant(next: &mut Record, old: &Group, new: &Group) -> bool {
    let is_changing = [old, new].iter().any(|group| next.retired.contains_key(&group.id));
    if new.survives_rename() && !is_changing && next.awaited_handover(&old.id).is_none() {
        rekey(&mut next.grants, &old.id, &new.id);
        rekey(&mut next.failures, &old.id, &new.id);
        rekey(&mut next.intents.restarts, &old.id, &new.id);
        return true;
    }
    if new.failback == Failback::Manual
        && let Some(owner) = next.owner(&old.id).cloned()
    {
        next.intents.pins.entry(new.id.clone()).or_insert(owner);
    }
    false
}

pub(super) fn rename_in(names: &mut SortedSet<GroupId>, old: &GroupId, new: &GroupId) {
    if names.remove(old) {
        names.insert(new.clone());
    }
}

fn rekey<T>(map: &mut SortedMap<GroupId, T>, old: &GroupId, new: &GroupId) {
    if let Some(value) = map.remove(old) {
        map.insert(new.clone(), value);
    }
}
