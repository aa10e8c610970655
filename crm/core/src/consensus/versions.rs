//! The one gate for whatever the previous release does not understand.
//!
//! A node sends each packet in the highest version that both sides speak. All nodes share the
//! record, so the coordinator sets a newer field only if [`View::all_upgraded`]. Until then, every
//! node can be downgraded. A record with newer content names the version that it requires
//! (`needs`). A node that is too old for the record is refused, with the reason.

use super::View;
use crate::data::encoding::MINOR_HIGHEST;
use crate::model::WITNESS;
use crate::types::id::NodeId;
use crm_collections::{SortedMap, SortedSet};

impl View<'_> {
    /// The versions that the nodes of this cluster have shown, this one included.
    pub(crate) fn versions_of_members(self) -> SortedMap<NodeId, u8> {
        let mut nodes = self.nodes_in_record();
        if let Some(cluster) = &self.env.config {
            nodes.extend(cluster.nodes.iter().map(|node| node.id.clone()));
            nodes.extend(cluster.witness.is_some().then(|| NodeId::new(WITNESS)));
        }
        let shown = |node: NodeId| {
            let own = (node == self.env.id).then_some(MINOR_HIGHEST);
            Some((self.members.versions().get(&node).copied().or(own)?, node))
        };
        let programs = nodes.into_iter().filter(|node| !self.env.is_witness_store(node));
        programs.filter_map(shown).map(|(minor, node)| (node, minor)).collect()
    }

    /// Whether every node and the witness speak this program's version. It stays true while the
    /// record holds anything of that version.
    ///
    /// A node that has never started counts as upgraded. One that the record names has started, so
    /// it must show its version.
    pub(crate) fn all_upgraded(self) -> bool {
        if self.record().is_some_and(|record| record.needs >= MINOR_HIGHEST) {
            return true;
        }
        let shown = self.versions_of_members();
        let is_known = |node| shown.contains_key(node) || self.env.is_witness_store(node);
        shown.values().all(|minor| *minor >= MINOR_HIGHEST)
            && self.nodes_in_record().iter().all(is_known)
    }

    /// The nodes that vote or own a group.
    fn nodes_in_record(self) -> SortedSet<NodeId> {
        let Some(record) = self.record() else { return SortedSet::new() };
        let owners = record.grants.values().map(|grant| &grant.owner);
        record.voters.keys().chain(record.old_voters.keys()).chain(owners).cloned().collect()
    }
}
