//! H35: two sides have continued apart, and meet again. The side with the newer record keeps
//! serving. The nodes of the other side *give way*: they stop everything, and stand in no election.
//!
//! A node gives way only to a record that is newer than its own, so the side that was elected last
//! never gives way as a whole. If some of its nodes have done so before that election, they still
//! vote for it, and its next record takes them back.
//!
//! Neither a restart nor the silence of the other side ends that. Only an operator does, who
//! empties the state of the other side's nodes or confirms that they are dead.

use super::election::is_after_a_confirmation;
use super::{Consensus, Effect, View};
use crate::data::packet::Heartbeat;
use crate::data::record::{Fork, Record, Voters};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::membership::Membership;
use crate::model::{Fencing, WITNESS};
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{Epoch, GroupId, NodeId, Stamp};

impl Consensus {
    /// Whether this node must refuse a record that is newer than its own. If the record is of
    /// another history, the node gives way. If the record continues the node's own history, the
    /// node stops giving way.
    pub(super) fn refuses_history(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        record: &Record,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let (fork, epoch) = (self.authority.fork(), record.stamp.epoch);
        let has_refused = fork.is_some_and(|it| it.refused);
        if fork.is_some_and(|it| epoch < it.winner || (has_refused && epoch == it.winner)) {
            return true;
        }

        // Once a divergence is known, a history that is too short to show it proves nothing.
        let is_shown = self.store.newest.committed.is_none_or(|it| record.history.contains(&it));
        let continues =
            (is_shown || !has_refused) && self.view(env, members).is_continued_by(record);
        if continues || !Rule::HistoriesStayApart.holds() {
            if self.authority.reunite() {
                out.push(Effect::Reunited);
            }
            return false;
        }

        let reason = format!(
            "this node and node {from} have parted histories: each may have changes that the \
             other lacks, so this node stops everything. Compare `crm config` on both, and decide \
             whose changes to keep. On the side that you give up, usually this one, empty the \
             state directories and join again"
        );
        let fork = Fork { reason, node: from.clone(), winner: epoch, refused: true };
        self.give_way_to(env, members, record.stamp, fork, out);
        true
    }

    /// Gives way if a peer with a newer record serves a group that this node serves too. Without a
    /// coordinator on the peer's side, no record would arrive to show that.
    pub(crate) fn compare_served(
        &mut self,
        env: &Env,
        members: &Membership,
        from: &NodeId,
        beat: &Heartbeat,
        served_here: &[GroupId],
        out: &mut Outbox<Effect>,
    ) {
        let (Some(record), Some(cluster)) = (self.record(), &env.config) else { return };
        if self.authority.fork().is_some() || beat.stamp.epoch <= record.stamp.epoch {
            return;
        }

        // A group that moves on silence also runs twice after an ordinary split (H36). But no
        // quorum can have taken such a group from the only voter.
        let moved_on_silence = |id: &GroupId| {
            cluster.fencing == Fencing::None
                && !self.votes_alone(env)
                && cluster.group(id).is_none_or(|group| record.moves_on_silence(group))
                && !is_after_a_confirmation(beat.stamp, record.stamp)
        };
        let mut twice = beat.serving.iter().filter(|id| served_here.contains(id));
        let Some(group) = twice.find(|id| !moved_on_silence(id)) else { return };

        let reason = format!(
            "node {from} has continued without this node and runs group {group} too, so this node \
             stops everything. `crm status` on {from} shows what runs"
        );
        let fork = Fork { reason, node: from.clone(), winner: beat.stamp.epoch, refused: false };
        self.give_way_to(env, members, beat.stamp, fork, out);
    }

    fn give_way_to(
        &mut self,
        env: &Env,
        members: &Membership,
        theirs: Stamp,
        fork: Fork,
        out: &mut Outbox<Effect>,
    ) {
        out.push(Effect::Diverged(fork.node.clone()));
        if self.authority.fork().is_none_or(|known| !known.refused) {
            let (reason, mine) = (&fork.reason, self.stamp());
            let message = format!("{reason} (cluster state version {mine} here, {theirs} there)");
            out.event(EventData::Fork { node: fork.node.clone(), message });
        }
        self.authority.part(fork);
        self.step_down(env, members, "the histories have parted", out);
    }

    /// Stops giving way once no node of the other side is left.
    pub(crate) fn review_divergence(
        &mut self,
        env: &Env,
        members: &Membership,
        out: &mut Outbox<Effect>,
    ) {
        let Some(fork) = self.authority.fork() else { return };
        let view = self.view(env, members);
        let mut nodes = members.peers().iter().filter(|(name, _)| name.as_str() != WITNESS);
        let is_over = nodes.all(|(name, peer)| {
            match peer.heartbeat.as_ref().filter(|_| peer.alive) {
                // A daemon that has just started names no record until its first write is done.
                Some(beat) if beat.writes == 0 => false,
                // A heartbeat with an older record may have been overtaken by the newer record.
                Some(beat) if *name == fork.node => beat.stamp == Stamp::default(),
                Some(beat) => beat.stamp.epoch < fork.winner,
                None => view.operator_confirmed_dead(&[name.clone()].into()),
            }
        });

        if is_over && self.authority.reunite() {
            out.push(Effect::Reunited);
            out.push(Effect::ReviewGroups);
        }
    }

    /// A node that has given way votes only for the side that has won. That side's only voter needs
    /// this vote after a restart (R16).
    pub(super) fn denies_vote(
        &self,
        env: &Env,
        members: &Membership,
        nothing_runs: bool,
        candidate: &NodeId,
    ) -> bool {
        let Some(fork) = self.authority.fork() else {
            return self.keeps_its_vote(env, nothing_runs);
        };
        let beat = members.peers().get(candidate).and_then(|peer| peer.heartbeat.as_ref());
        beat.is_none_or(|beat| beat.stamp.epoch < fork.winner)
    }
}

impl View<'_> {
    /// Whether a newer record contains every change of this node that may have been committed.
    pub(super) fn is_continued_by(self, newer: &Record) -> bool {
        let Some(committed) = self.stored().committed else { return true };
        let lacks_only_shutdown =
            self.stored().before_shutdown.is_some_and(|it| newer.history.contains(&it));
        lacks_only_shutdown
            || (newer.descends_from(committed) && !self.may_lack_changes(newer, committed.0))
    }

    /// Whether `newer` may lack a committed change of this node. The history of `newer` may be too
    /// short to show this node's last change, or may omit it. That change may have been committed
    /// without this node's knowledge. Then only the voters can show that nothing is lost.
    fn may_lack_changes(self, newer: &Record, committed: Stamp) -> bool {
        // Every record of the witness is also held by a node, and that node reports it. So the
        // witness joins without a proof, and its vote in `newer` proves nothing to other nodes.
        let Some(own) = self.record().filter(|_| !self.env.is_witness()) else { return false };
        let stamps = || newer.history.iter().map(|(stamp, _)| *stamp).chain([newer.stamp]);
        if stamps().any(|it| it == own.stamp) {
            return false;
        }
        let change = own.last_change_for(&self.env.id).max(committed);
        let Some(next) = stamps().find(|it| *it >= change).filter(|it| *it != change) else {
            return false;
        };

        let remaining = |voters: &Voters| {
            let nodes = voters.iter().filter(|(node, _)| node.as_str() != WITNESS);
            nodes.filter(|(node, store)| newer.voters.get(*node) == Some(store)).count()
        };
        if is_after_a_confirmation(next, committed) {
            // Any half of the voters includes a voter that has accepted each committed change. That
            // voter took part in the election, or has passed this check since.
            [&own.voters, &own.old_voters].into_iter().any(|it| 2 * remaining(it) < it.len())
        } else {
            // If each side has confirmed the other dead, their epochs are close together.
            let is_too_short = stamps().all(|it| it > committed);
            is_too_short && own.voters.contains_key(&self.env.id) && remaining(&own.voters) == 0
        }
    }

    /// The epoch whose records this node refuses, because they are of another history.
    pub(crate) fn refused_epoch(self) -> Option<Epoch> {
        self.consensus.authority.fork().filter(|it| it.refused).map(|it| it.winner)
    }

    /// Whether that node is reachable, and will apply none of this coordinator's records.
    pub(crate) fn is_refused_by(self, node: &NodeId) -> bool {
        let peer = self.peers().get(node).filter(|peer| peer.alive);
        let refused = peer.and_then(|peer| peer.report.as_ref()?.refuses);
        self.coordinating().is_some_and(|term| refused == Some(term.epoch))
    }

    /// Whether that node has given way to this coordinator, and has stopped all its groups.
    pub(crate) fn has_given_way(self, node: &NodeId) -> bool {
        let report = self.peers().get(node).and_then(|peer| peer.report.as_ref());
        self.is_refused_by(node)
            && report.is_some_and(|it| it.groups.values().all(|group| group.phase.is_stopped()))
    }

    /// Whether that peer may be on another side, with no coordinator that receives the reports of
    /// both nodes.
    pub(crate) fn may_be_apart_from(self, node: &NodeId) -> bool {
        let Some(own) = self.coordinator() else { return true };
        let beat = self.peers().get(node).and_then(|peer| peer.heartbeat.as_ref());
        beat.is_some_and(|beat| {
            let follows_another = beat.coordinator.as_ref().is_some_and(|it| *it != own);
            follows_another && beat.stamp.epoch != self.stamp().epoch
        })
    }
}
