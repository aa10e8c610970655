//! How long a proof of a peer's death counts (R12, H5).

use super::peer::{Proof, ProofBy};
use super::{Effect, Membership};
use crate::data::status::event::EventData;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Incarnation, NodeId};

impl Membership {
    pub(crate) fn prove(
        &mut self,
        target: &NodeId,
        incarnation: Option<Incarnation>,
        by: ProofBy,
        out: &mut Outbox<Effect>,
    ) {
        let Some(peer) = self.peers.get_mut(target) else { return };
        peer.proof = Some(Proof { incarnation, mark: self.next_number, by });
        out.push(Effect::ReviewGroups);
        out.push(Effect::Replan);
    }

    /// R12: called for every message that gives authority to a node's live instance.
    pub(crate) fn spend_proof(&mut self, to: &NodeId) {
        let Some(peer) = self.peers.get_mut(to) else { return };
        let Some(live) = peer.session.live() else { return };
        peer.authority_to = Some(live);
        if Rule::ProofIsSpent.holds()
            && peer.proof.as_ref().is_some_and(|proof| proof.incarnation != Some(live))
        {
            peer.proof = None;
        }
    }

    /// A packet that an instance sent after it was proved dead shows that the proof was false. This
    /// is reported even after the proof's epoch, because a node that returns from a partition
    /// brings a higher epoch.
    pub(crate) fn doubt_proof(
        &mut self,
        from: &NodeId,
        incarnation: Incarnation,
        seen: u64,
        out: &mut Outbox<Effect>,
    ) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let mut refuted =
            |proof: &mut Proof| proof.incarnation == Some(incarnation) && seen >= proof.mark;
        let past = peer.past_proof.take_if(&mut refuted);
        let Some(lie) = peer.proof.take_if(&mut refuted).or(past) else { return };
        let by_operator = lie.by == ProofBy::Operator;
        out.event(EventData::ProofRefuted { node: from.clone(), by_operator });
    }

    /// R20: an operator has confirmed that the node's last known instance is dead.
    pub(crate) fn prove_by_operator(&mut self, name: &NodeId, out: &mut Outbox<Effect>) {
        let incarnation = self.peers.get(name).and_then(|peer| peer.session.live());
        self.prove(name, incarnation, ProofBy::Operator, out);
    }

    /// H5: proofs and authority end with their epoch.
    pub(crate) fn expire_proofs(&mut self) {
        for peer in self.peers.values_mut() {
            if Rule::ProofDiesWithEpoch.holds() {
                peer.past_proof = peer.proof.take().or(peer.past_proof.take());
            }
            peer.authority_to = None;
        }
    }
}
