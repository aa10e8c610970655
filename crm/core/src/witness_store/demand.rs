//! Decides whether this node needs the witness's vote now, and how that changes the value.

use super::client::StoreClient;
use super::requests::PROBE_INTERVAL;
use super::voter::react;
use crate::consensus::View;
use crate::consensus::store_vote::Demand;
use crate::data::packet::Message;
use crate::data::record::Record;
use crate::data::witness_store::StoreValue;
use crate::model::WITNESS;
use crate::rules::Rule;
use crate::types::id::{NodeId, StoreId};
use crate::types::time::{Span, Time};
use crate::watchdog::Watchdog;

/// The result of applying a demand to a value.
#[derive(Default)]
pub(super) struct Step {
    /// The value to write first. There are no replies then.
    pub(super) write: Option<StoreValue>,
    pub(super) replies: Vec<Message>,
    pub(super) diverged: bool,
}

impl StoreClient {
    /// What this node needs the store for now, and when time alone may change that.
    pub(super) fn demand(&mut self, view: View<'_>) -> (Option<Demand>, Option<Time>) {
        let (now, timing, stamp) = (view.env.now, view.env.timing, view.durable().stamp);
        let asked = match view.coordinating() {
            Some(coordinator) => coordinator.proposal.as_ref().map(|it| Demand::Accept(it.stamp)),
            None => view.election_demand(),
        };
        let known = self.waiting.filter(|(demand, _)| Some(*demand) == asked);
        let since = known.map_or(now, |(_, since)| since);
        self.waiting = asked.map(|demand| (demand, since));

        if view.coordinating().is_none() {
            if asked.is_none() {
                return (None, None);
            }
            let nodes_answer =
                if view.nodes_are_a_quorum() { since + timing.keepalive } else { since };
            // After a dead time, a coordinator that cannot reach this node has written its name
            // into the value. If the value holds this node's own name, this node was alone, and
            // must renew its lease before its watchdog fires.
            let holds = self.value().is_some_and(|it| it.holder.as_ref() == Some(&view.env.id));
            let listened = view.env.started + if holds { Span::ZERO } else { timing.deadtime };
            let quiet = self.challenge.quiet_until.unwrap_or(now);
            let from = nodes_answer.max(listened).max(quiet);
            return if now >= from { (asked, None) } else { (None, Some(from)) };
        }

        // One lost heartbeat is no reason to use the store, but the wait must end before the
        // followers stand.
        let patience = (timing.warntime + timing.keepalive).min(timing.deadtime);
        let votes = view.voting_identity().is_some();
        let lease_from = votes.then(|| view.followed_by_nodes_at().map_or(now, |at| at + patience));
        let commit_from = (votes && asked.is_some()).then_some(since + patience);

        if lease_from.is_some_and(|from| now >= from) {
            return (Some(Demand::Lease(stamp)), None);
        }
        let accept = commit_from.is_some_and(|from| now >= from)
            || (voters_await_the_store(view) && !self.is_unsafe(view));
        let next = [lease_from, commit_from].into_iter().flatten().filter(|at| *at > now).min();
        (accept.then_some(Demand::Accept(stamp)), next)
    }

    /// Whether the store has confirmed this node's epoch in an answer that arrived within `span`.
    pub(crate) fn store_confirmed_within(&self, view: View<'_>, span: Span) -> Option<NodeId> {
        let (at, _) = self.answered?;
        view.confirming_store().filter(|_| view.env.now.since(at) <= span)
    }

    /// R18: the identity that the coordinator may add to the voters of `next`.
    pub(crate) fn store_to_admit(&self, view: View<'_>, next: &Record) -> Option<StoreId> {
        let ready =
            may_admit_a_store(next) && view.confirming_store().is_some() && !self.is_unsafe(view);
        self.identity().filter(|_| ready)
    }

    /// R18, H20: whether the store no longer holds the voter with this identity.
    pub(crate) fn store_has_lost(&self, identity: StoreId) -> bool {
        self.gone == Some(identity)
    }

    /// R1: how long this node's challenge of the value must stay unanswered before it takes the
    /// vote. `None` if it needs no challenge.
    pub(super) fn challenge_wait(
        &self,
        view: View<'_>,
        watchdog: &Watchdog,
        value: &StoreValue,
    ) -> Option<Span> {
        // R27: an instance that no quorum has admitted since the boot may run on a clone. Only an
        // instance with a lease arms the watchdog.
        let may_be_a_clone = view.applied().is_none()
            && !watchdog.is_inherited()
            && !self.has_won_a_challenge
            && view.voting_identity().is_some();
        match &value.holder {
            // A holder needs time for one read and one write.
            Some(holder) if *holder != view.env.id || may_be_a_clone => {
                Some(Span(view.env.timing.lease.0 / 2))
            }
            // Any other coordinator answers at one of its next two probes.
            None if may_be_a_clone => Some(Span(PROBE_INTERVAL.0 * 5 / 2)),
            _ => None,
        }
    }

    /// Applies this node's demand to the value. A coordinator without a demand brings the record up
    /// to date, and removes the holder.
    pub(super) fn step(
        &self,
        view: View<'_>,
        watchdog: &Watchdog,
        value: &StoreValue,
        demand: Option<Demand>,
    ) -> Step {
        let (mut next, mut step) = (value.clone(), Step::default());
        let is_free =
            self.challenge_wait(view, watchdog, value).is_none() || self.challenge.unanswered;
        let message = match demand {
            Some(Demand::PreVote(_) | Demand::Vote(_)) if !is_free => {
                next.challenged = true;
                None
            }
            Some(Demand::PreVote(epoch)) => Some(Message::PreVote { epoch }),
            Some(Demand::Vote(epoch)) => Some(Message::VoteRequest { epoch }),
            _ => durable_proposal(view),
        };

        if let Some(message) = message {
            let reaction = react(&value.stored, &view.env.id, message);
            (next.stored, step.replies) = (reaction.stored, reaction.replies);
            step.diverged = reaction.diverged;
        }
        if next.stored.stamp() != value.stored.stamp() {
            next.stored.committed = view.stored().committed;
        }

        let leads = view.coordinating().is_some_and(|it| it.epoch == next.stored.epoch);
        // Only this node writes records of its epoch. Another one is left from an earlier cluster.
        let is_foreign = |(stored, own): (&Record, &Record)| {
            stored.stamp > own.stamp
                || (stored.stamp == own.stamp && stored.fingerprint() != own.fingerprint())
        };
        step.diverged |=
            leads && value.stored.record.as_ref().zip(view.record()).is_some_and(is_foreign);
        if leads || !next.is_same_vote(value) {
            let holds = matches!(demand, Some(Demand::Vote(_) | Demand::Lease(_)));
            (next.holder, next.challenged) = (holds.then(|| view.env.id.clone()), false);
        }

        let same = next.is_same_vote(value)
            && (&next.holder, next.challenged) == (&value.holder, value.challenged);
        if !same || self.reseal {
            next.stored.writes += 1;
            step.write = Some(next);
            if !same && Rule::StoreWriteIsConfirmed.holds() {
                step.replies.clear();
            }
        }
        step
    }
}

/// A change of the voters may make the lease depend on the witness at once. So the witness has to
/// confirm the epoch before it is admitted, and before a node loses its vote.
fn voters_await_the_store(view: View<'_>) -> bool {
    let (Some(record), Some(cluster)) = (view.record(), &view.env.config) else { return false };
    let drops = record.voters.keys().any(|voter| !cluster.is_voter(voter));
    (drops || may_admit_a_store(record))
        && view.reachable_store().is_some()
        && view.confirming_store().is_none()
}

/// R8: the coordinator's newest record, once it is on its own disk.
fn durable_proposal(view: View<'_>) -> Option<Message> {
    let epoch = view.coordinating()?.epoch;
    let record = view.record().filter(|record| record.stamp == view.durable().stamp)?;
    Some(Message::Propose { epoch, record: Box::new(record.clone()) })
}

/// Whether the record has enough nodes for a store to join. Beside a single node, every decision
/// would need the store, and its loss would stop the cluster.
fn may_admit_a_store(record: &Record) -> bool {
    record.voters.len() >= 2 && !record.voters.contains_key(&NodeId::new(WITNESS))
}
