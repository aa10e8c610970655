//! Tracks the protocol version of each node, and the version that all nodes understand.
//!
//! A node sends each packet in the highest version that both sides speak. All nodes share the
//! record. So the coordinator sets a newer field only after every node has shown that it
//! understands the field: call [`Node::all_understand`] first. Until then, every node can be
//! downgraded to the former program. A record with newer content names the version that it requires
//! (`needs`). A node that is too old for the record is refused, with the reason.

use crate::consensus::record::Record;
use crate::model::{META_DATA_MINOR, WITNESS, split_committed};
use crate::node::Node;
use crate::protocol::encoding;
use crate::protocol::packet::{MINOR_HIGHEST, MINOR_LOWEST};
use crate::rules::Rules;
use crate::types::id::{Incarnation, NodeId};
use std::collections::{BTreeMap, BTreeSet};

impl<R: Rules> Node<R> {
    /// The highest version that each other node has shown. A shell keeps it over restarts, for nodes that are down then.
    #[must_use]
    pub fn versions(&self) -> &BTreeMap<NodeId, u8> {
        &self.versions
    }

    /// Restores the versions that an earlier daemon instance saw. Versions seen by this one replace
    /// them.
    pub fn recall_versions(&mut self, shown: BTreeMap<NodeId, u8>) {
        for (node, minor) in shown {
            self.versions.entry(node).or_insert(minor);
        }
    }

    /// The versions that the nodes of this cluster have shown, this one included.
    pub(crate) fn versions_of_members(&self) -> BTreeMap<NodeId, u8> {
        let members = self.concerned().into_iter();
        let known = members.filter_map(|node| {
            let shown = self.versions.get(&node).copied();
            let minor = if node == self.id { Some(MINOR_HIGHEST) } else { shown };
            minor.map(|minor| (node, minor))
        });
        known.collect()
    }

    /// Whether every node of the cluster, with its witness, understands that version: a newer field of the record is
    /// left at its default until then. It stays so while the record holds anything of that version.
    #[must_use]
    pub fn all_understand(&self, minor: u8) -> bool {
        self.too_old_for(minor).is_none()
    }

    /// The first node that does not understand that version or has not shown it yet, with the
    /// version that it has shown.
    #[must_use]
    pub fn too_old_for(&self, minor: u8) -> Option<(NodeId, Option<u8>)> {
        if self.record().is_some_and(|record| record.needs >= minor) {
            return None;
        }
        let mut shown = self.concerned().into_iter().map(|node| {
            // A node knows its own version, unless its shell has overridden it.
            let own = (node == self.id).then_some(MINOR_HIGHEST);
            let shown = self.versions.get(&node).copied().or(own);
            (node, shown)
        });
        shown.find(|(_, shown)| shown.is_none_or(|shown| shown < minor))
    }

    /// The nodes that must understand the record: the configured ones, and those that still vote or
    /// own a group.
    fn concerned(&self) -> BTreeSet<NodeId> {
        let mut nodes = BTreeSet::new();
        if let Some(cluster) = &self.config {
            nodes.extend(cluster.nodes.iter().map(|node| node.id.clone()));
            nodes.extend(cluster.witness.is_some().then(|| NodeId::new(WITNESS)));
        }
        if let Some(record) = self.record() {
            nodes.extend(record.voters.keys().chain(record.old_voters.keys()).cloned());
            nodes.extend(record.grants.values().map(|grant| grant.owner.clone()));
        }
        // A store runs no program of ours.
        nodes.retain(|node| !self.is_witness_store(node));
        nodes
    }

    /// The lowest version that a member of this cluster has to speak now.
    pub(crate) fn minor_lowest(&self) -> u8 {
        self.record().map_or(MINOR_LOWEST, |record| record.needs.max(MINOR_LOWEST))
    }

    /// The version for a packet to that instance of a peer: the lowest, if it is not live yet.
    pub(crate) fn minor_to(&self, to: &NodeId, run: Option<Incarnation>) -> u8 {
        let live = self.peers.get(to).and_then(|peer| peer.session.live());
        let shown = self.versions.get(to).filter(|_| run.is_some() && live == run);
        shown.map_or(MINOR_LOWEST, |shown| common(*shown))
    }

    /// Notes the highest version that a peer's live instance speaks.
    pub(crate) fn show_version(&mut self, of: &NodeId, highest: u8) {
        if self.versions.get(of) != Some(&highest) {
            self.versions.insert(of.clone(), highest);
        }
    }
}

impl Record {
    /// Notes which version it takes to understand this record.
    pub(crate) fn note_needs(&mut self) {
        self.needs = 0;
        // Every part of a record can be written.
        let needs = encoding::needs(self).unwrap_or(MINOR_HIGHEST);
        let has_meta_data = !split_committed(&self.config.text).1.is_empty();
        let needs = if has_meta_data { needs.max(META_DATA_MINOR) } else { needs };
        self.needs = if needs > MINOR_LOWEST { needs } else { 0 };
    }
}

/// The highest version that this program and one that speaks up to `highest` have in common.
pub(crate) fn common(highest: u8) -> u8 {
    highest.clamp(MINOR_LOWEST, MINOR_HIGHEST)
}
