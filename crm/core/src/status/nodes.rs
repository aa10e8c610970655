//! The status of each node, and of the witness.

use super::Snapshot;
use crate::data::status::sentences;
use crate::data::status::{NodeState, NodeStatus};
use crate::model::{NodeSpec, WITNESS};
use crate::types::id::NodeId;
use crate::types::time::Time;
use crm_collections::SortedSet;

impl Snapshot<'_> {
    pub(super) fn node_statuses(&self, now: Time) -> Vec<NodeStatus> {
        let Some(cluster) = &self.view.env.config else { return Vec::new() };
        let record = self.view.record();
        let mut nodes: Vec<NodeStatus> = Vec::new();
        // An owner that is no longer configured is still shown.
        let owners = record.iter().flat_map(|record| record.grants.values());
        let removed: SortedSet<&NodeId> = owners
            .map(|grant| &grant.owner)
            .filter(|owner| cluster.node(owner).is_none())
            .collect();
        let removed: Vec<NodeSpec> = removed
            .into_iter()
            .map(|id| NodeSpec { id: id.clone(), links: vec![], voter: false, watchdog: None })
            .collect();
        for spec in cluster.nodes.iter().chain(&removed) {
            nodes.push(self.node_status(spec, now));
        }
        nodes
    }

    /// The witness, where there is one: a voter like any other, with one link of all its paths.
    pub(super) fn witness_status(&self, now: Time) -> Option<NodeStatus> {
        let address = self.view.env.config.as_ref()?.witness.as_ref()?.address.clone();
        let id = NodeId::new(WITNESS);
        let spec = NodeSpec { id, links: vec![address], voter: true, watchdog: None };
        Some(self.node_status(&spec, now))
    }

    fn node_status(&self, spec: &NodeSpec, now: Time) -> NodeStatus {
        let record = self.view.record();
        let intents = record.map(|r| &r.intents);
        let peer = self.view.peers().get(&spec.id);

        let state = if spec.id == self.view.env.id {
            let works = self.view.applied().is_some() || self.maintains_any_group();
            if works { NodeState::Online } else { NodeState::Joining }
        } else {
            match peer {
                Some(peer) if peer.is_proved_dead() => NodeState::Dead,
                Some(peer) if peer.alive => {
                    let has_applied = peer
                        .heartbeat
                        .as_ref()
                        .is_some_and(|beat| beat.applied != Default::default());
                    if has_applied { NodeState::Online } else { NodeState::Joining }
                }
                Some(_) if intents.is_some_and(|i| i.leaving.contains(&spec.id)) => NodeState::Left,
                Some(peer) if peer.heard.is_some() => NodeState::Lost,
                _ => NodeState::Unseen,
            }
        };

        let links = peer.map_or_else(Vec::new, |peer| {
            peer.links
                .iter()
                .zip(&spec.links)
                .enumerate()
                .map(|(number, (link, address))| {
                    let number = u8::try_from(number).unwrap_or(u8::MAX);
                    link.status(
                        now,
                        number,
                        address,
                        self.view.env.timing.deadtime,
                        self.view.env.timing.keepalive,
                    )
                })
                .collect()
        });

        NodeStatus {
            id: spec.id.clone(),
            state,
            // From the committed record, because a proposed one may still be lost. A new vote
            // counts fully only when the old voters have it too (H10).
            voter: self
                .view
                .applied()
                .map(|applied| applied.record.as_ref())
                .or(record)
                .is_some_and(|r| match r.voters.get(&spec.id) {
                    Some(store) if r.old_voters.get(&spec.id) != Some(store) => false,
                    // With another disk it is another voter (R18).
                    Some(store) => {
                        spec.id != self.view.env.id || *store == self.view.stored().store
                    }
                    None => false,
                }),
            never_votes: !spec.voter,
            armed: spec
                .watchdog
                .is_some()
                .then(|| record.is_some_and(|r| r.armed.contains_key(&spec.id))),
            standby: intents.is_some_and(|i| i.standby.contains(&spec.id)),
            leaving: intents.is_some_and(|i| i.leaving.contains(&spec.id)),
            silent_for: peer.filter(|p| !p.alive).and_then(|p| p.silent_for(now)),
            incarnation: if spec.id == self.view.env.id {
                Some(self.view.env.incarnation)
            } else {
                peer.and_then(|p| p.session.live())
            },
            applied: if spec.id == self.view.env.id {
                self.view.applied().map(|o| o.record.stamp)
            } else {
                peer.and_then(|p| p.heartbeat.as_ref()).map(|beat| beat.applied)
            },
            fencing: self.fences.last_result(&spec.id).map(sentences::fencing_text),
            fencing_result: self.fences.last_result(&spec.id).cloned(),
            links,
            switched_off_in: match state {
                NodeState::Lost => self.fences.switches_off_in(self.view, &spec.id, now),
                NodeState::Unseen | NodeState::Left
                    if self.view.leads() && self.view.may_be_booting(&spec.id) =>
                {
                    self.fences.switches_off_in(self.view, &spec.id, now)
                }
                _ => None,
            },
        }
    }

    /// A daemon that has not joined a coordinator still counts as working if it maintains a group.
    fn maintains_any_group(&self) -> bool {
        let mut groups = self.view.env.config.iter().flat_map(|cluster| &cluster.groups);
        groups.any(|group| {
            self.local.runs_on_silence(self.view, group)
                || self.local.repairs_alone(self.view, group)
        })
    }

    pub(super) fn store_status(&self, now: Time) -> Option<NodeStatus> {
        let spec =
            NodeSpec { id: NodeId::new(WITNESS), links: vec![], voter: true, watchdog: None };
        self.witness_store.status(self.view, self.node_status(&spec, now), now)
    }
}
