//! The order of an edit: whatever it removes stops before whatever it adds starts (R34).
//!
//! Nothing shows whether a removed and an added resource are the same thing, so they are never
//! compared, and a change counts as a removal and an addition. `handovers.rs` keeps the result in
//! the record.

use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource};
use crate::placement::removed_resources::left;
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// The groups that have something new to start. `retired_before` has the old definitions that
/// groups could still run before this edit.
pub(super) fn gaining_groups(
    before: &Cluster,
    after: &Cluster,
    retired_before: &SortedMap<GroupId, Arc<Group>>,
) -> SortedSet<GroupId> {
    let gains = |new: &&Group| {
        // A group gains nothing by getting back a resource that it has not stopped yet.
        let earlier = retired_before.get(&new.id).map_or(&[][..], |old| &old.resources);
        let is_gained = |it: &Resource| !earlier.iter().any(|old| old.is_same_thing(it));
        // A change of a managed service has its own order (R35).
        let is_rolled_out = before.managed_by(&new.id).and(after.managed_by(&new.id)).is_some();
        !is_rolled_out && left(new, before.group(&new.id)).any(|it| !it.is_hook() && is_gained(it))
    };
    after.groups.iter().filter(gains).map(|group| group.id.clone()).collect()
}

/// The groups that may still run something that this edit or an earlier one has removed. Call it
/// once `next.retired` is up to date.
pub(super) fn losing_groups(
    next: &Record,
    before: &Cluster,
    after: &Cluster,
) -> SortedSet<GroupId> {
    let losing = next.retired.iter().filter(|(id, old)| {
        // Such a change may wait for days, and should not hold up the edits of other groups.
        let is_postponed = next.intents.in_maintenance(id) || next.last_ran.contains_key(*id);
        let is_awaited = next.handovers.values().any(|it| it.from.contains(*id));
        let is_exempt = |it: &Resource| {
            is_postponed
                && !is_awaited
                && was_changed_in_place(it, before.group(id), after.group(id))
        };
        left(old, after.group(id)).any(|it| !it.is_hook() && !is_exempt(it))
    });
    losing.map(|(id, _)| id.clone()).collect()
}

/// Whether an earlier edit has given the resource a successor of the same name and disk, which this
/// edit leaves as it is.
fn was_changed_in_place(old: &Resource, before: Option<&Group>, after: Option<&Group>) -> bool {
    let device = |resource: &Resource| resource.disk_mount().map(|(device, _)| device);
    let Some((before, after)) = before.zip(after) else { return false };
    after.resources.iter().any(|new| {
        new.id == old.id
            && device(new) == device(old)
            && before.resources.iter().any(|it| it.is_same_thing(new))
    })
}

/// The removed services that stop on all nodes at once. One that another service replaces from node
/// to node needs the groups to move meanwhile, so they cannot wait for it.
pub(super) fn removed_services(next: &Record, after: &Cluster) -> SortedSet<GroupId> {
    let removed = next.rollouts.iter().filter(|(id, rollout)| {
        after.service_group(id).is_none()
            && rollout.earlier.keys().all(|node| !next.awaits_replacement(id, node))
    });
    removed.map(|(id, _)| id.clone()).collect()
}

/// The services of which this edit brings the first copy.
pub(super) fn added_services(before: &Cluster, after: &Cluster) -> SortedSet<GroupId> {
    let added = after.everywhere.iter().filter(|new| {
        let is_renamed = |old: &Group| {
            after.service_group(&old.id).is_none() && new.consists_of(old.resources.iter())
        };
        before.service_group(&new.id).is_none() && !before.everywhere.iter().any(is_renamed)
    });
    added.map(|service| service.id.clone()).collect()
}
