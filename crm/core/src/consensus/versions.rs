//! Tracks the protocol version of each node, and the version that all nodes understand.
//!
//! A node sends each packet in the highest version that both sides speak. All nodes share the
//! record. So the coordinator sets a newer field only after every node has shown that it
//! understands the field: call [`View::all_understand`] first. Until then, every node can be
//! downgraded to the former program. A record with newer content names the version that it requires
//! (`needs`). A node that is too old for the record is refused, with the reason.

use super::View;
use crate::data::packet::MINOR_HIGHEST;
use crate::model::{Cluster, WITNESS};
use crate::types::id::NodeId;
use crm_collections::{SortedMap, SortedSet};

impl View<'_> {
    /// The versions that the nodes of this cluster have shown, this one included.
    pub(crate) fn versions_of_members(self) -> SortedMap<NodeId, u8> {
        let members = self.concerned().into_iter();
        let known = members.filter_map(|node| {
            let shown = self.members.versions().get(&node).copied();
            let minor = if node == self.env.id { Some(MINOR_HIGHEST) } else { shown };
            minor.map(|minor| (node, minor))
        });
        known.collect()
    }

    /// See [`crate::Node::all_understand`].
    pub(crate) fn all_understand(self, minor: u8) -> bool {
        self.too_old_for(minor).is_none()
    }

    /// See [`crate::Node::too_old_for`].
    pub(crate) fn too_old_for(self, minor: u8) -> Option<(NodeId, Option<u8>)> {
        self.first_too_old(minor, self.concerned())
    }

    /// Like [`Self::too_old_for`], for a new configuration. Settings that are already in force
    /// block nothing. Nor does a node that never joined and is being removed.
    pub(crate) fn too_old_for_edit(self, new: &Cluster) -> Option<(NodeId, Option<u8>)> {
        let minor_of = |cluster: &Cluster| cluster.newer.as_ref().map(|it| it.minor);
        let in_force = self.env.config.as_deref().and_then(minor_of);
        let minor = minor_of(new).filter(|minor| Some(*minor) > in_force)?;

        let mut nodes = self.concerned();
        nodes.retain(|node| {
            new.node(node).is_some()
                || (node.as_str() == WITNESS && new.witness.is_some())
                || self.members.versions().contains_key(node)
                || self.record().is_some_and(|record| record.voters.contains_key(node))
        });
        self.first_too_old(minor, nodes)
    }

    fn first_too_old(self, minor: u8, nodes: SortedSet<NodeId>) -> Option<(NodeId, Option<u8>)> {
        if self.record().is_some_and(|record| record.needs >= minor) {
            return None;
        }
        let mut shown = nodes.into_iter().map(|node| {
            // A node knows its own version, unless its shell has overridden it.
            let own = (node == self.env.id).then_some(MINOR_HIGHEST);
            let shown = self.members.versions().get(&node).copied().or(own);
            (node, shown)
        });
        shown.find(|(_, shown)| shown.is_none_or(|shown| shown < minor))
    }

    /// The nodes that must understand the record: the configured ones, and those that still vote or
    /// own a group.
    fn concerned(self) -> SortedSet<NodeId> {
        let mut nodes = SortedSet::new();
        if let Some(cluster) = &self.env.config {
            nodes.extend(cluster.nodes.iter().map(|node| node.id.clone()));
            nodes.extend(cluster.witness.is_some().then(|| NodeId::new(WITNESS)));
        }
        if let Some(record) = self.record() {
            nodes.extend(record.voters.keys().chain(record.old_voters.keys()).cloned());
            nodes.extend(record.grants.values().map(|grant| grant.owner.clone()));
        }
        // A store runs no program of ours.
        nodes.retain(|node| !self.env.is_witness_store(node));
        nodes
    }
}
