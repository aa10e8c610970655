//! Retired resources: a group may still run them although the configuration no longer lists them
//! (I1).
//!
//! When the configuration drops a group or some of its resources, the record keeps the old
//! definition. It stays until the owner reports that none of it runs. Until then those resources
//! are granted to no one else. A daemon that starts meanwhile learns from it which resources to
//! probe.

use crate::data::record::Record;
use crate::model::{Cluster, Group, Resource, ResourceIndex};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;
use std::cell::OnceCell;
use std::sync::Arc;

/// Keeps the definitions that granted groups had before this change of the configuration.
pub(crate) fn keep(next: &mut Record, before: &Cluster, after: &Cluster) {
    next.retired = may_run(next, before)
        .into_iter()
        .filter(|(id, group)| {
            let new = after.group(id);
            left(group, new).next().is_some() || new.is_some_and(|new| reorders(group, new))
        })
        .map(|(id, group)| (id, as_recorded(group)))
        .collect();
}

/// Without what is not encoded, because the other nodes read its defaults.
pub(crate) fn as_recorded(mut group: Group) -> Arc<Group> {
    group.requires.clear();
    group.standby_hooks = None;
    group.early_takeover = false;
    for resource in &mut group.resources {
        (resource.may_rest, resource.check, resource.options) = (false, None, Default::default());
    }
    Arc::new(group)
}

/// Whether the shared resources come in another order in `new`. A later daemon instance must stop
/// them by the order in which they were started (I2).
fn reorders(old: &Group, new: &Group) -> bool {
    let position_in_new =
        |resource: &Resource| new.resources.iter().position(|other| other.is_same_thing(resource));
    !old.resources.iter().filter_map(position_in_new).is_sorted()
}

/// Every granted group with all the resources that its owner may run, under `cluster` or earlier
/// definitions.
pub(crate) fn may_run(record: &Record, cluster: &Cluster) -> SortedMap<GroupId, Group> {
    let definition =
        |id: &GroupId| match (record.retired.get(id).map(Arc::as_ref), cluster.group(id)) {
            (Some(old), Some(new)) => Some(old.followed_by(new)),
            (one, other) => one.or(other).cloned(),
        };
    let granted = record.grants.keys();
    granted.filter_map(|id| Some((id.clone(), definition(id)?))).collect()
}

/// The resources that `old` has and its definition in force has not.
pub(crate) fn left<'a>(
    old: &'a Group,
    now: Option<&'a Group>,
) -> impl Iterator<Item = &'a Resource> {
    old.resources.iter().filter(move |resource| {
        !now.is_some_and(|now| now.resources.iter().any(|new| new.is_same_thing(resource)))
    })
}

/// The resources that groups may still run of their earlier definitions. The set is gathered at the
/// first question, so ask it only about one configuration and one set of such definitions.
#[derive(Default)]
pub(crate) struct Leftovers(OnceCell<ResourceIndex>);

impl Leftovers {
    /// Whether something of this group is still to be stopped by the owner of another one that had
    /// it.
    pub(crate) fn may_run_elsewhere(
        &self,
        cluster: &Cluster,
        id: &GroupId,
        record: &Record,
    ) -> bool {
        cluster.group(id).is_none_or(|group| self.waits_for(cluster, group, record).is_some())
    }

    /// The group, and its owner, which may still run something of this one.
    pub(crate) fn waits_for<'a>(
        &'a self,
        cluster: &Cluster,
        group: &Group,
        record: &'a Record,
    ) -> Option<(&'a GroupId, &'a NodeId)> {
        if record.retired.is_empty() && record.handovers.is_empty() {
            return None;
        }
        let holders = self.0.get_or_init(|| {
            let removed = record.retired.iter().flat_map(|(id, old)| {
                left(old, cluster.group(id)).map(move |resource| (id, resource))
            });
            ResourceIndex::new(removed)
        });
        let all = group.resources.iter().flat_map(|resource| holders.of(resource));
        all.filter(|other| **other != group.id)
            .find_map(|other| Some((other, record.owner(other)?)))
            .or_else(|| record.awaited_handover(&group.id))
    }
}
