//! How the status shows a witness that is a store.

use super::StoreValue;
use super::client::Content;
use crate::model::{NodeSpec, WITNESS};
use crate::node::Node;
use crate::rules::Rules;
use crate::status::{LinkStatus, NodeState, NodeStatus, Warning};
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};

impl<R: Rules> Node<R> {
    /// The newest value that this node has seen in the store.
    #[must_use]
    pub fn witness_store_value(&self) -> Option<&StoreValue> {
        self.witness_store.seen.as_deref()
    }

    /// The store appears like a witness process with one link.
    pub(crate) fn witness_store_status(&self, now: Time) -> Option<NodeStatus> {
        let client = &self.witness_store;
        let address = client.store.as_ref()?.location();
        let spec =
            NodeSpec { id: NodeId::new(WITNESS), links: vec![], voter: true, watchdog: None };
        let state = match (&client.failure, client.content) {
            (_, Content::Unknown) => NodeState::Unseen,
            (Some(_), _) => NodeState::Lost,
            (None, _) if self.reachable_store().is_some() => NodeState::Online,
            (None, _) => NodeState::Joining,
        };
        let round_trip = client.answered.map(|(_, took)| took);
        let link = LinkStatus {
            link: 0,
            address,
            up: matches!(state, NodeState::Online | NodeState::Joining),
            loss_per_mille: 0,
            round_trip,
            round_trip_worst: None,
            longest_gap: Span::ZERO,
            supported_deadtime: Span::ZERO,
            received: 0,
            missed: 0,
        };
        let answered = client.answered.filter(|_| state == NodeState::Lost);
        let status = self.node_status(&spec, now);
        Some(NodeStatus {
            state,
            voter: status.voter && !self.has_lost_its_voter(),
            silent_for: answered.map(|(at, _)| now.since(at)),
            links: vec![link],
            ..status
        })
    }

    fn awaits_the_vote(&self, value: &StoreValue) -> bool {
        self.coordinator().is_none()
            && !self.nodes_are_a_quorum()
            && self.challenge_wait(value).is_some()
    }

    fn has_lost_its_voter(&self) -> bool {
        self.voting_identity().is_some_and(|voter| self.store_has_lost(voter))
    }

    /// Why this node, or another one, could not count on the store's vote. That stops nothing while the
    /// nodes are a quorum.
    pub(crate) fn witness_store_warnings(&self, witness: Option<&NodeStatus>) -> Vec<Warning> {
        let client = &self.witness_store;
        let Some((store, witness)) = client.store.as_ref().zip(witness) else { return Vec::new() };
        let (node, location, spare_votes) = (self.id.clone(), store.location(), self.spare_votes());
        let own = if let Some(failure) = &client.failure {
            let (fault, detail) = (failure.kind, failure.detail.clone());
            match fault.is_refusal() {
                true => Warning::WitnessStoreRefused { node, location, fault, detail, spare_votes },
                false => Warning::WitnessStoreLost { node, location, fault, detail, spare_votes },
            }
        } else if self.has_lost_its_voter() && client.gone != client.predecessor {
            Warning::WitnessStoreReset { location, spare_votes }
        } else if !witness.voter && witness.state != NodeState::Unseen {
            Warning::WitnessNotVoting { address: location, spare_votes }
        } else if let Some(value) = client.value().filter(|value| self.awaits_the_vote(value)) {
            Warning::WitnessStoreAwaited { holder: value.holder.clone().filter(|it| *it != node) }
        } else if witness.state != NodeState::Online {
            Warning::WitnessStoreNotReached { node, location }
        } else {
            // Only a voter can be elected with the store's vote.
            let voters = self.record().into_iter().flat_map(|record| record.voters.keys());
            let cut_off = voters.filter(|voter| {
                let peer = self.peers.get(*voter).filter(|peer| peer.alive);
                let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
                beat.is_some_and(|beat| !beat.hears.contains(&witness.id))
            });
            let warn = |node: &NodeId| Warning::WitnessStoreNotReached {
                node: node.clone(),
                location: location.clone(),
            };
            return cut_off.map(warn).collect();
        };
        vec![own]
    }
}
