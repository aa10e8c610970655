//! `same_files`: each node sends its digests to the others, and compares its own with the owner's.
//! So a node still knows of a difference when the owner and the coordinator have died.

use super::Effect;
use super::schedule::ReadinessChecks;
use crate::consensus::View;
use crate::data::packet::Message;
use crate::data::readiness::{
    FileDigests, FileState, ReadinessFault, compared_files, is_on_volume,
};
use crate::env::Env;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// How many files of one directory are named. Reports must stay small.
const NAMED_MAX: usize = 3;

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
                (Some(_), Some((owner, _))) => {
                    let sides = own.zip(theirs.map(|(_, digests)| digests));
                    let found = sides.into_iter().flat_map(|(own, theirs)| {
                        differences_below(path, [(&env.id, own), (owner, theirs)])
                    });
                    let found = found.filter(|(file, _)| !is_on_volume(cluster, group, file));
                    faults.extend(found.map(|(_, fault)| fault).take(NAMED_MAX));
                    is_complete &= is_recent;
                }
                (Some(_), None) => is_complete &= owner.is_none(),
                (None, _) => is_complete = false,
            }
        }
        (is_complete || !faults.is_empty()).then_some(faults)
    }
}

/// The files in a directory that differ between this node and the owner, who come in that order.
fn differences_below<'a>(
    directory: &str,
    sides: [(&'a NodeId, &'a FileDigests); 2],
) -> impl Iterator<Item = (&'a String, ReadinessFault)> {
    let [(_, own), (owner, theirs)] = sides;
    let prefix = format!("{directory}/");
    let files = theirs.keys().chain(own.keys().filter(|file| !theirs.contains_key(*file)));
    let differing =
        files.filter(move |it| it.starts_with(&prefix) && own.get(*it) != theirs.get(*it));
    differing.map(move |file| {
        let unreadable = sides.into_iter().find_map(|(node, digests)| match digests.get(file) {
            Some(FileState::Content(_)) => None,
            Some(FileState::Unreadable(reason)) => Some((node.clone(), reason.clone())),
            None => Some((node.clone(), "it does not exist".to_owned())),
        });
        let path = file.clone();
        let fault = match unreadable {
            Some((node, reason)) => ReadinessFault::FileUnreadable { path, node, reason },
            None => ReadinessFault::FileDiffers { path, owner: owner.clone() },
        };
        (file, fault)
    })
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::id::Digest;

    #[test]
    fn each_file_that_differs_in_a_directory_is_named_with_the_node_that_lacks_it() {
        let digests = |files: [(&str, u128); 4]| {
            FileDigests::from_iter(
                files.map(|(it, sum)| (it.into(), FileState::Content(Digest(sum)))),
            )
        };
        let own =
            digests([("/etc/a/edited", 1), ("/etc/a/own", 1), ("/etc/a/same", 1), ("/etc/ab", 1)]);
        let theirs =
            digests([("/etc/a/edited", 2), ("/etc/a/new", 1), ("/etc/a/same", 1), ("/etc/ab", 2)]);
        let (beta, alpha) = (NodeId::new("beta"), NodeId::new("alpha"));

        let found = differences_below("/etc/a", [(&beta, &own), (&alpha, &theirs)]);
        assert_eq!(
            Vec::from_iter(found.map(|(_, fault)| fault.to_string())),
            [
                "/etc/a/edited differs from the file on alpha",
                "/etc/a/new cannot be read on beta: it does not exist",
                "/etc/a/own cannot be read on alpha: it does not exist",
            ]
        );
    }
}
