//! How the status shows a witness that is a store.

use super::client::{Content, StoreClient};
use crate::consensus::View;
use crate::data::status::{LinkStatus, NodeState, NodeStatus, Warning};
use crate::data::witness_store::{StoreFault, StoreValue};
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use crate::watchdog::Watchdog;

impl StoreClient {
    /// See [`crate::Node::witness_store_value`].
    pub(crate) fn witness_store_value(&self) -> Option<&StoreValue> {
        self.seen.as_deref()
    }

    /// The store appears like a witness process with one link. `status` is its entry as a peer.
    pub(crate) fn status(
        &self,
        view: View<'_>,
        status: NodeStatus,
        now: Time,
    ) -> Option<NodeStatus> {
        let address = self.store.as_ref()?.location();

        let state = match (&self.failure, self.content) {
            (_, Content::Unknown) => NodeState::Unseen,
            (Some(_), _) => NodeState::Lost,
            (None, _) if view.reachable_store().is_some() => NodeState::Online,
            (None, _) => NodeState::Joining,
        };
        let round_trip = self.answered.map(|(_, took)| took);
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
        let answered = self.answered.filter(|_| state == NodeState::Lost);

        Some(NodeStatus {
            state,
            voter: status.voter && !self.has_lost_its_voter(view),
            silent_for: answered.map(|(at, _)| now.since(at)),
            links: vec![link],
            ..status
        })
    }

    fn awaits_the_vote(&self, view: View<'_>, watchdog: &Watchdog, value: &StoreValue) -> bool {
        view.coordinator().is_none()
            && !view.nodes_are_a_quorum()
            && self.challenge_wait(view, watchdog, value).is_some()
    }

    fn has_lost_its_voter(&self, view: View<'_>) -> bool {
        view.voting_identity().is_some_and(|voter| self.store_has_lost(voter))
    }

    /// Why this node, or another one, could not count on the store's vote. That stops nothing while
    /// the nodes are a quorum.
    pub(crate) fn warnings(
        &self,
        view: View<'_>,
        watchdog: &Watchdog,
        witness: Option<&NodeStatus>,
    ) -> Vec<Warning> {
        let Some((store, witness)) = self.store.as_ref().zip(witness) else { return Vec::new() };
        let (node, location, spare_votes) =
            (view.env.id.clone(), store.location(), view.spare_votes());
        let own = if let Some(failure) = &self.failure {
            let (fault, detail) = (failure.kind, failure.detail.clone());
            match fault.is_refusal() {
                true => Warning::WitnessStoreRefused { node, location, fault, detail, spare_votes },
                false => Warning::WitnessStoreLost { node, location, fault, detail, spare_votes },
            }
        } else if let Some(peer) = self.peer_with_another_copy(view) {
            let (fault, detail) =
                (StoreFault::TwoCopies, format!("it lacks what {peer} has written"));
            Warning::WitnessStoreRefused { node, location, fault, detail, spare_votes }
        } else if self.has_lost_its_voter(view) && self.gone != self.predecessor {
            Warning::WitnessStoreReset { location, spare_votes }
        } else if !witness.voter && witness.state != NodeState::Unseen {
            Warning::WitnessNotVoting { address: location, spare_votes }
        } else if let Some(value) =
            self.value().filter(|value| self.awaits_the_vote(view, watchdog, value))
        {
            Warning::WitnessStoreAwaited { holder: value.holder.clone().filter(|it| *it != node) }
        } else if witness.state != NodeState::Online {
            Warning::WitnessStoreNotReached { node, location }
        } else {
            // Only a voter can be elected with the store's vote.
            let voters = view.record().into_iter().flat_map(|record| record.voters.keys());
            let cut_off = voters.filter(|voter| {
                let peer = view.peers().get(*voter).filter(|peer| peer.alive);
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
