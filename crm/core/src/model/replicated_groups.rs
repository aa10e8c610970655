//! The groups whose data are replicated without a check that would show a rollback, as with DRBD.

use super::{Cluster, Group, Resource};
use crate::types::id::NodeId;

impl Resource {
    /// LINBIT's agent reports nothing about its copies, but DRBD's handlers mark them.
    pub(crate) fn is_mirrored(&self) -> bool {
        self.has_copies() || self.params.contains_key("drbd_resource")
    }
}

impl Cluster {
    /// A managed database counts only if it ranks by score. PostgreSQL's own log shows what each
    /// copy has (R30).
    pub(crate) fn is_replicated(&self, group: &Group) -> bool {
        match self.managed_by(&group.id) {
            Some(service) => service.ranks_by_score,
            None => group.resources.iter().any(Resource::is_mirrored),
        }
    }

    /// Whether the group's data have a copy on each node. This includes PostgreSQL.
    pub(crate) fn has_data_copies(&self, group: &Group) -> bool {
        self.managed_by(&group.id).is_some() || self.is_replicated(group)
    }

    pub(crate) fn replicated_groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(|group| self.is_replicated(group))
    }

    /// The nodes with a copy of a replicated group's data. In a pair, both nodes have one even
    /// while the group is confined to one of them.
    pub(crate) fn copy_holders(&self, group: &Group) -> impl Iterator<Item = &NodeId> {
        let nodes = self.nodes.iter().map(|node| &node.id);
        nodes.filter(move |node| self.nodes.len() == 2 || group.may_run_on(node))
    }
}
