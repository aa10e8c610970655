//! Every configuration of a run, so that the invariants follow the operator's edits.

use crate::layouts;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::record::{ConfigText, Record};
use crm_core::model::{Cluster, Group};
use crm_core::types::id::{Digest, GroupId};

#[derive(Clone, Debug, Default)]
pub(crate) struct Definitions {
    configs: SortedMap<Digest, Cluster>,
    /// The last definition of each group. A removed group may still run.
    groups: SortedMap<GroupId, Group>,
    services: SortedSet<GroupId>,
    /// The groups that have gained, lost or reordered resources.
    reshaped: SortedSet<GroupId>,
}

impl Definitions {
    pub(crate) fn add(&mut self, record: &Record) {
        let Ok(cluster) = layouts::parse(&record.config.text) else { return };
        let names = |group: &Group| Vec::from_iter(group.resources.iter().map(|it| it.id.clone()));
        for group in &cluster.groups {
            let old = self.groups.insert(group.id.clone(), group.clone());
            if old.is_some_and(|old| names(&old) != names(group)) {
                self.reshaped.insert(group.id.clone());
            }
        }
        self.services.extend(cluster.everywhere.iter().map(|it| it.id.clone()));
        self.configs.insert(record.config.digest, cluster);
    }

    pub(crate) fn config_of(&self, record: &Record) -> Option<&Cluster> {
        self.config(&record.config)
    }

    pub(crate) fn config(&self, text: &ConfigText) -> Option<&Cluster> {
        self.configs.get(&text.digest)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.values()
    }

    pub(crate) fn group(&self, id: &GroupId) -> Option<&Group> {
        self.groups.get(id)
    }

    /// Whether this is a service that runs on every node, and so needs no grant.
    pub(crate) fn is_service(&self, id: &GroupId) -> bool {
        self.services.contains(id)
    }

    pub(crate) fn was_reshaped(&self, id: &GroupId) -> bool {
        self.reshaped.contains(id)
    }

    /// The number of resources in the largest configuration.
    pub(crate) fn most_resources(&self) -> usize {
        let count = |it: &Cluster| it.all_groups().map(|group| group.resources.len()).sum();
        self.configs.values().map(count).max().unwrap_or(0)
    }
}
