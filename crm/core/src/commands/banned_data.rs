//! A ban applies to the data of its group (I8). While the ban exists, that data must stay in that
//! group.
//!
//! Under another group name, the stale copy would no longer be banned. Other data moved into the
//! group would be mistaken for the newest copy.

use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource};
use crate::types::id::{GroupId, NodeId, ResourceId};

/// Finds a group whose data a new configuration changes while a node that may run it has a stale
/// copy. Returns the group, the added or removed resource, and the node.
pub(super) fn stale_copy_at_stake(
    before: &Cluster,
    after: &Cluster,
    record: &Record,
) -> Option<(GroupId, ResourceId, NodeId)> {
    record.bans.iter().find_map(|(id, nodes)| {
        let old = before.group(id)?;
        let node = nodes.keys().find(|node| old.may_run_on(node) && after.node(node).is_some())?;
        let resource = changed(old, after.group(id))?;
        Some((id.clone(), resource, node.clone()))
    })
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
