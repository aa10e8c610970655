//! The only voter has an older state from a backup (R4).
//!
//! After a restore, each node's record may name only the other as a voter, so neither would stand.
//! The node with the older record then asks for the other's vote, which carries the newer record.
//! It is elected only if it is a voter there (R5).

use super::is_after_a_confirmation;
use crate::consensus::View;
use crate::data::packet::Heartbeat;
use crate::data::record::Record;
use crate::membership::peer::Peer;

impl<'a> View<'a> {
    /// The record's only voter, if that is another node which should have been elected by now,
    /// because all nodes have been reachable for long enough.
    fn idle_voter(self, record: &Record) -> Option<&'a Heartbeat> {
        let timing = &self.env.timing;
        let wait = timing.initdead.max(timing.deadtime) + timing.election * 4;
        let is_idle = |peer: &Peer| {
            let beat = peer.heartbeat.as_ref().filter(|_| peer.alive);
            beat.is_some_and(|it| it.coordinator.is_none() && it.leading.is_none())
                && self.env.now.since(peer.alive_since.max(peer.run_since)) >= wait
        };
        if !self.peers().values().all(is_idle) {
            return None;
        }

        let voter = self.only_other_voter(record)?;
        self.peers().get(&voter)?.heartbeat.as_ref()
    }

    pub(super) fn may_vote_in_newer_record(self, record: &Record) -> bool {
        self.idle_voter(record).is_some_and(|beat| {
            beat.stamp > record.stamp && !is_after_a_confirmation(beat.stamp, record.stamp)
        })
    }

    /// H35: a node without a vote of its own takes one only from a record of its own history.
    pub(super) fn would_vote_in_another_history(self, newest: &Record) -> bool {
        self.record().is_some_and(|own| !own.voters.contains_key(&self.env.id))
            && !self.is_continued_by(newest)
    }
}
