//! A stale mark applies to the data of its group (I8). While the mark exists, that data must stay in that
//! group.
//!
//! Under another group name, the stale copy would no longer be marked. Other data moved into the
//! group would be mistaken for the newest copy.

use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource};
use crate::types::id::{GroupId, NodeId, ResourceId};
use crm_collections::SortedMap;

/// Finds a group whose data a new configuration changes while a node that may run it has a stale
/// copy. Returns the group, the added or removed resource, and the node.
pub(super) fn stale_copy_at_stake(
    before: &Cluster,
    after: &Cluster,
    record: &Record,
) -> Option<(GroupId, ResourceId, NodeId)> {
    record.stale_marks.iter().find_map(|(id, nodes)| {
        let old = before.group(id)?;
        let mut users = Vec::from_iter(
            after.groups.iter().filter(|it| it.id != *id && it.shares_data_with(old)),
        );
        users.push(old);
        let may_serve = |node: &&NodeId| users.iter().any(|it| it.may_run_on(node));
        let node = nodes.keys().filter(may_serve).find(|node| after.node(node).is_some())?;
        let resource = changed(old, after.group(id))?;
        Some((id.clone(), resource, node.clone()))
    })
}

/// Finds a mark that would protect nothing any more: no resource shows where its data go, and its
/// group is removed, or another group gains something that could use them, such as a script.
/// Returns the group and the node of the mark.
pub(super) fn mark_left_behind<'a>(
    before: &Cluster,
    after: &Cluster,
    record: &'a Record,
) -> Option<(&'a GroupId, &'a NodeId)> {
    record.stale_marks.iter().find_map(|(id, nodes)| {
        let old = before.group(id).filter(|_| before.managed_by(id).is_none())?;
        let keeps_mark = |disk: &Resource| {
            let mut successors = after.groups.iter().filter(|it| it.id == *id || disk.has_copies());
            successors.any(|group| has(group, disk))
        };
        let mut disks = old.resources.iter().filter(|it| it.is_mirrored()).peekable();
        if disks.peek().is_some() && disks.all(keeps_mark) {
            return None;
        }

        let gains_resource = |new: &Group, node: &NodeId| {
            let earlier = before.group(&new.id).filter(|it| it.may_run_on(node));
            let mut users = new.resources.iter().filter(|it| !it.is_like_an_address());
            new.id != *id
                && new.may_run_on(node)
                && users.any(|user| earlier.is_none_or(|group| !has(group, user)))
        };
        let mut nodes = nodes.keys().filter(|node| after.node(node).is_some());
        let node = nodes.find(|node| {
            after.group(id).is_none() || after.groups.iter().any(|it| gains_resource(it, node))
        })?;
        Some((id, node))
    })
}

fn has(group: &Group, resource: &Resource) -> bool {
    group.resources.iter().any(|other| other.acts_alike(resource))
}

/// Finds replicated data that would pass to another group when a maintenance ends. Until then it
/// would be written under a name that gets no mark. Returns the old group and the new one.
pub(super) fn data_moved_in_maintenance<'a>(
    running: &'a SortedMap<GroupId, Group>,
    after: &'a Cluster,
    record: &Record,
) -> Option<(&'a GroupId, &'a GroupId)> {
    let mut maintained = running.iter().filter(|(id, _)| record.intents.in_maintenance(id));
    maintained.find_map(|(id, old)| {
        let mut others =
            after.groups.iter().filter(|it| it.id != *id && after.managed_by(&it.id).is_none());
        Some((id, &others.find(|it| it.shares_data_with(old))?.id))
    })
}

/// Finds a group that would lose a replicated resource from the configuration, while a maintenance
/// lets it go on writing. No copy would get a mark, and a later edit may bring the group back.
pub(super) fn data_dropped_in_maintenance<'a>(
    before: &'a Cluster,
    after: &Cluster,
    record: &Record,
) -> Option<&'a GroupId> {
    let loses_data = |old: &&Group| {
        record.intents.in_maintenance(&old.id)
            && record.owner(&old.id).is_some()
            && before.managed_by(&old.id).is_none()
            && drops_data(old, after.group(&old.id))
    };
    before.groups.iter().find(loses_data).map(|group| &group.id)
}

/// The same in the other order: a group that still runs a replicated resource which an edit has
/// removed. `in_question` says which groups the maintenance would cover.
pub(super) fn dropped_data_in_use<'a>(
    cluster: &Cluster,
    record: &'a Record,
    in_question: impl Fn(&GroupId) -> bool,
) -> Option<&'a GroupId> {
    let mut running = record.retired.iter().filter(|(id, _)| record.owner(id).is_some());
    let found = running.find(|(id, old)| in_question(id) && drops_data(old, cluster.group(id)));
    found.map(|(id, _)| id)
}

fn drops_data(old: &Group, new: Option<&Group>) -> bool {
    let kept = new.map_or(&[][..], |group| &group.resources);
    let is_dropped = |disk: &Resource| !kept.iter().any(|other| other.acts_alike(disk));
    old.resources.iter().any(|resource| resource.has_copies() && is_dropped(resource))
}

/// A replicated resource that only one of the two definitions has.
fn changed(old: &Group, new: Option<&Group>) -> Option<ResourceId> {
    let copies = |group: Option<&Group>| -> Vec<Resource> {
        let all = group.into_iter().flat_map(|group| &group.resources);
        all.filter(|resource| resource.has_copies()).cloned().collect()
    };
    let (old, new) = (copies(Some(old)), copies(new));
    let lacks = |of: &[Resource], one: &Resource| !of.iter().any(|other| other.acts_alike(one));
    let gone = old.iter().find(|resource| lacks(&new, resource));
    gone.or_else(|| new.iter().find(|resource| lacks(&old, resource))).map(|r| r.id.clone())
}
