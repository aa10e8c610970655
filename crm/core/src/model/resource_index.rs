//! Finds the groups that have a resource, by any name. To compare every resource with every other
//! one would keep the coordinator from its heartbeats when hundreds of groups change.

use super::{AgentRef, Group, Resource};
use crate::types::id::GroupId;
use crm_collections::{SortedMap, SortedSet};
use crm_metadata::ClaimKind;

/// Two resources have one of these in common exactly if [`Resource::clashes_with`] holds.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Definition(SortedMap<String, String>, AgentRef, Vec<String>),
    Claim(Option<ClaimKind>, String),
}

#[derive(Debug)]
pub(crate) struct ResourceIndex(SortedMap<Key, Vec<GroupId>>);

impl ResourceIndex {
    pub(crate) fn new<'a>(all: impl Iterator<Item = (&'a GroupId, &'a Resource)>) -> ResourceIndex {
        let mut groups: SortedMap<Key, Vec<GroupId>> = SortedMap::new();
        for (group, resource) in all {
            keys(resource).for_each(|key| groups.entry(key).or_default().push(group.clone()));
        }
        ResourceIndex(groups)
    }

    pub(crate) fn among<'a>(groups: impl IntoIterator<Item = &'a Group>) -> ResourceIndex {
        let resources = |group: &'a Group| group.resources.iter().map(|one| (&group.id, one));
        ResourceIndex::new(groups.into_iter().flat_map(resources))
    }

    /// The groups with a resource that clashes with this one. A group may come twice.
    pub(crate) fn of(&self, resource: &Resource) -> impl Iterator<Item = &GroupId> {
        keys(resource).filter_map(|key| self.0.get(&key)).flatten()
    }

    /// Those of them that had no such resource `before`.
    pub(crate) fn new_since(
        &self,
        before: &ResourceIndex,
        resource: &Resource,
    ) -> SortedSet<&GroupId> {
        let mut groups: SortedSet<&GroupId> = self.of(resource).collect();
        if !groups.is_empty() {
            before.of(resource).for_each(|group| _ = groups.remove(group));
        }
        groups
    }
}

fn keys(resource: &Resource) -> impl Iterator<Item = Key> {
    let whole =
        Key::Definition(resource.params.clone(), resource.agent.clone(), resource.args.clone());
    resource.claims().into_iter().map(|claim| Key::Claim(claim.kind, claim.value)).chain([whole])
}
