//! `same_files`: each node sends its digests to the others, and compares its own with the owner's.
//! So a node still knows of a difference when the owner and the coordinator have died.

use super::Effect;
use super::schedule::ReadinessChecks;
use crate::consensus::View;
use crate::data::packet::Message;
use crate::data::readiness::{FileDigests, FileState, ReadinessFault, compared_files};
use crate::env::Env;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// What this node knows of the others' files.
#[derive(Clone, Debug, Default)]
pub(super) struct OtherFiles {
    received: SortedMap<NodeId, (Time, FileDigests)>,
    /// The owner of each group with `same_files`. While it has none, the last one.
    owners: SortedMap<GroupId, NodeId>,
}

impl ReadinessChecks {
    pub(crate) fn on_digests(&mut self, env: &Env, from: &NodeId, digests: FileDigests) {
        self.other_files.received.insert(from.clone(), (env.now, digests));
    }

    pub(super) fn note_file_owners(&mut self, view: View<'_>, cluster: &Cluster) {
        let record = view.record();
        let OtherFiles { received, owners } = &mut self.other_files;
        received.retain(|node, _| cluster.node(node).is_some());
        let owner_of = |group: &GroupId| {
            let owner = record.and_then(|record| record.owner(group)).or(owners.get(group))?;
            Some((group.clone(), owner.clone()))
        };
        *owners = cluster.readiness.same_files.keys().filter_map(owner_of).collect();
    }

    /// The faults of a group's files, which are `own` here. `None` if none is known but a digest is
    /// missing or too old.
    pub(super) fn compare_files(
        &self,
        env: &Env,
        cluster: &Cluster,
        group: &Group,
        own: Option<&FileDigests>,
    ) -> Option<Vec<ReadinessFault>> {
        let OtherFiles { received, owners } = &self.other_files;
        let owner = owners.get(&group.id).filter(|owner| **owner != env.id);
        let theirs = owner.and_then(|owner| received.get(owner));
        let is_recent = theirs.is_some_and(|it| env.now.since(it.0) < cluster.readiness.interval);
        let (mut faults, mut is_complete) = (Vec::new(), true);
        for path in compared_files(cluster, group) {
            let unreadable = |node: &NodeId, reason: &String| ReadinessFault::FileUnreadable {
                path: path.clone(),
                node: node.clone(),
                reason: reason.clone(),
            };
            let original = theirs.and_then(|(_, digests)| digests.get(path));
            match (own.and_then(|own| own.get(path)), owner.zip(original)) {
                (Some(FileState::Unreadable(reason)), _) => {
                    faults.push(unreadable(&env.id, reason))
                }
                (_, Some((owner, FileState::Unreadable(why)))) => {
                    faults.push(unreadable(owner, why))
                }
                (Some(own), Some((owner, original))) if own != original => {
                    let (path, owner) = (path.clone(), owner.clone());
                    faults.push(ReadinessFault::FileDiffers { path, owner });
                }
                (Some(_), Some(_)) => is_complete &= is_recent,
                (Some(_), None) => is_complete &= owner.is_none(),
                (None, _) => is_complete = false,
            }
        }
        (is_complete || !faults.is_empty()).then_some(faults)
    }
}

pub(super) fn send_digests(
    view: View<'_>,
    cluster: &Cluster,
    digests: &FileDigests,
    out: &mut Outbox<Effect>,
) {
    for node in cluster.nodes.iter().map(|node| &node.id) {
        if view.peers().get(node).is_some_and(|peer| peer.alive) {
            out.send(node, Message::FileDigests(digests.clone()));
        }
    }
}
