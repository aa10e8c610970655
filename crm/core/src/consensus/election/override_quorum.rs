//! R37: an operator lets a minority go on, by confirming the death of every silent node.
//!
//! The candidate still needs the vote of every reachable node, so that it finds the newest record
//! among the survivors, and no second survivor is elected beside it.

use super::confirm_dead::Confirmation;
use super::sole_voter::CONFIRMATION_STEP;
use crate::consensus::{Consensus, Effect, View};
use crate::data::packet::Heartbeat;
use crate::data::record::Record;
use crate::env::Env;
use crate::membership::Membership;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{NodeId, Stamp};
use crate::types::time::Span;
use crm_collections::SortedSet;

/// How long the operator has for confirming the other silent nodes.
pub(crate) const OVERRIDE_HOLDS: Span = Span::secs(300);

impl Consensus {
    pub(crate) fn override_quorum(
        &mut self,
        env: &Env,
        members: &Membership,
        node: NodeId,
        out: &mut Outbox<Effect>,
    ) {
        let until = env.now + OVERRIDE_HOLDS;
        self.confirmations.insert(node, Confirmation { until, overrides_quorum: true });
        self.step_aside(env, members, "an operator overrides the quorum", Span::ZERO, out);
    }
}

impl View<'_> {
    fn is_overridden(self, node: &NodeId) -> bool {
        let confirmation = self.consensus.confirmations.get(node);
        confirmation.is_some_and(|it| it.overrides_quorum && self.env.now < it.until)
    }

    /// The silent nodes, if the operator has overridden the vote of each.
    pub(super) fn overridden(self, record: &Record) -> Option<SortedSet<NodeId>> {
        if self.consensus.confirmations.is_empty() {
            return None;
        }
        let silent = self.silent_among(self.other_nodes(record));
        let is_complete = silent.iter().all(|node| self.is_overridden(node));
        (is_complete && self.operator_confirmed_dead(&silent)).then_some(silent)
    }

    /// Whether an operator lets this node go on although no other node is reachable.
    pub(crate) fn is_sole_survivor(self) -> bool {
        self.record().is_some_and(|it| self.overridden(it) == Some(self.other_nodes(it)))
    }

    /// The silent nodes that an override still lacks.
    pub(crate) fn not_yet_overridden(self) -> Vec<NodeId> {
        let others = self.record().map(|record| self.other_nodes(record)).unwrap_or_default();
        self.silent_among(others).into_iter().filter(|node| !self.is_overridden(node)).collect()
    }

    /// Whether a reachable node has gone on by an operator's confirmation that this record does not
    /// know of. The nodes that return can be a majority of the old voters, but must not outvote it.
    pub(in crate::consensus) fn has_missed_a_confirmation(self, record: &Record) -> bool {
        let reachable = self.peers().values().filter(|peer| peer.alive && !peer.forked);
        let mut beats = reachable.filter_map(|peer| peer.heartbeat.as_ref());
        // If this side has also continued by a confirmation, it yields only to a side that is
        // working. Otherwise both sides would wait.
        let may_yield = |beat: &Heartbeat| {
            beat.coordinator.is_some()
                || !beat.serving.is_empty()
                || !self.consensus.authority.joined
        };
        beats.any(|beat| is_after_a_confirmation(beat.stamp, record.stamp) && may_yield(beat))
            && Rule::SurvivorIsNotOutvoted.holds()
    }
}

/// Whether the epoch has jumped between two records, as it does for an operator's confirmation.
pub(in crate::consensus) fn is_after_a_confirmation(later: Stamp, earlier: Stamp) -> bool {
    later.epoch.0 > earlier.epoch.0 + CONFIRMATION_STEP / 2
}
