//! Takes the store's answers, and counts the witness's vote from the value that they show.

use super::client::{Content, Expected, OpenRequest, RequestKind};
use super::requests::PROBE_INTERVAL;
use super::{Demand, StoreAnswer, StoreFailure, StoreFault, StoreValue};
use crate::model::WITNESS;
use crate::node::Node;
use crate::protocol::packet::Message;
use crate::rules::{Rule, Rules};
use crate::status::event::EventData;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use std::sync::Arc;

/// The store counts as lost after this many failures in a row. Each try may go to another member of it.
const TRIES: u32 = 3;
/// More conflicts in a row count as a failure.
const CONFLICTS_MAX: u32 = 4;
/// The pause between two challenges doubles this often, from half a lease on.
const CHALLENGE_DOUBLINGS: u32 = 2;

impl<R: Rules> Node<R> {
    pub(crate) fn on_store_answer(&mut self, id: u64, answer: StoreAnswer) {
        let client = &mut self.witness_store;
        if id != client.requests {
            return;
        }
        let Some(open) = client.open.take() else { return };
        let before = client.identity();
        match (&open.kind, answer) {
            (RequestKind::Verify, StoreAnswer::Verified) => {
                (client.verified_at, client.unfinished) = (Some(self.now), true);
                return;
            }
            (RequestKind::Read, StoreAnswer::Absent) => {
                (client.content, client.expected) = (Content::Absent, Expected::Nothing);
            }
            (RequestKind::Read, StoreAnswer::Unreadable { version }) => {
                (client.content, client.expected) =
                    (Content::Unreadable, Expected::Version(version));
            }
            (RequestKind::Read, StoreAnswer::Found { version, value, reseal }) => {
                (client.expected, client.reseal) = (Expected::Version(version), reseal);
                client.note_value(Arc::from(value));
            }
            (RequestKind::Write(value), StoreAnswer::Written { version }) => {
                (client.expected, client.reseal) = (Expected::Version(version), false);
                client.note_value(value.clone());
            }
            (RequestKind::Write(_), StoreAnswer::Conflict) if client.conflicts < CONFLICTS_MAX => {
                client.conflicts += 1;
                (client.expected, client.unfinished) = (Expected::Unknown, true);
                return;
            }
            (_, StoreAnswer::Failed(failure)) => return self.on_store_failure(&open, failure),
            (_, answer) => {
                let detail = match answer {
                    StoreAnswer::Conflict => "it refuses every write as a conflict",
                    _ => "the answer does not fit the request",
                };
                let failure = StoreFailure { kind: StoreFault::Protocol, detail: detail.into() };
                return self.on_store_failure(&open, failure);
            }
        }
        client.refuses_writes &= !open.tests_writing();
        if client.identity() != before {
            self.forget_store_confirmation();
        }
        self.use_store_content(open.sent);
    }

    /// The store had this content at some moment after `sent`.
    fn use_store_content(&mut self, sent: Time) {
        let value = self.witness_store.value().cloned();
        if let Some(value) = &value {
            self.witness_store.answered = Some((self.now, self.now.since(sent)));
            self.standing.hear_of(value.stored.epoch);
            self.follow_challenge(value, sent);
        }
        let demand = self.demand().0;
        if let Some(value) = &value {
            let step = self.step(value, demand);
            if step.diverged && !matches!(demand, Some(Demand::Lease(_))) {
                self.witness_store.distrust(value.stored.store);
            } else if self.voting_identity().is_none_or(|voter| voter == value.stored.store) {
                self.confirm_epoch(value, sent);
                step.replies.into_iter().for_each(|reply| self.on_witness_reply(reply, demand));
            }
        }
        self.notice_lost_identity();
        self.coordinator_dirty();
        let demand = self.demand().0;
        self.witness_store.unfinished = self.value_to_write(demand).is_some();
        if !self.witness_store.unfinished && !self.witness_store.refuses_writes {
            let client = &mut self.witness_store;
            (client.failures, client.conflicts) = (0, 0);
            if let Some((_, store)) = client.failure.take().zip(client.store.as_ref()) {
                let location = store.location();
                self.event(EventData::WitnessStoreBack { location });
            }
        }
    }

    /// R13: the witness had voted in no later epoch when the request was sent.
    fn confirm_epoch(&mut self, value: &StoreValue, sent: Time) {
        let checks = R::holds(Rule::StoreConfirmsEpoch);
        if let Some(coordinator) = self.coordinating_mut()
            && (coordinator.epoch == value.stored.epoch || !checks)
        {
            let newest = coordinator.acknowledged.entry(NodeId::new(WITNESS)).or_insert(sent);
            *newest = sent.max(*newest);
        }
    }

    pub(super) fn forget_store_confirmation(&mut self) {
        if let Some(coordinator) = self.coordinating_mut() {
            coordinator.acknowledged.remove(&NodeId::new(WITNESS));
        }
    }

    fn on_witness_reply(&mut self, reply: Message, demand: Option<Demand>) {
        let from = &NodeId::new(WITNESS);
        match reply {
            Message::PreVoteReply { epoch, granted, .. } => {
                self.on_pre_vote_reply(from, epoch, granted);
            }
            Message::Vote { epoch, store, record } => self.on_vote(from, epoch, store, record),
            Message::Accepted { epoch, stamp, store } => {
                self.on_accepted(from, epoch, stamp, store)
            }
            Message::Behind { .. } if !R::holds(Rule::StoreConfirmsEpoch) => {}
            Message::Behind { .. } => match demand {
                Some(Demand::PreVote(_) | Demand::Vote(_)) => self.ask_anew(),
                Some(Demand::Lease(_)) => {
                    self.step_down("the witness has voted in a newer election");
                    self.standing.stand_at = Some(self.now);
                }
                // H26: the nodes still follow this coordinator, so that election has failed.
                _ if self.coordinating().is_some_and(|it| it.committed.is_some()) => {
                    self.stand(self.next_epoch());
                }
                _ => {}
            },
            _ => {}
        }
    }

    /// R1: notes whether a challenge is new, answered, or has stayed unanswered for long enough.
    fn follow_challenge(&mut self, value: &StoreValue, sent: Time) {
        let (now, pause, wait) =
            (self.now, Span(self.timing.lease.0 / 2), self.challenge_wait(value));
        let client = &mut self.witness_store;
        let (challenge, writes) = (&mut client.challenge, value.stored.writes);
        let Some(wait) = wait else {
            *challenge = Default::default();
            return;
        };
        match challenge.value {
            Some((known, since)) if known == writes => {
                challenge.unanswered = sent >= since + wait;
                challenge.quiet_until = (!challenge.unanswered).then_some(since + wait);
                client.has_won_a_challenge |= challenge.unanswered;
            }
            _ if value.challenged => {
                (challenge.value, challenge.unanswered) = (Some((writes, now)), false);
                challenge.quiet_until = Some(now + wait);
            }
            Some(_) => {
                (challenge.value, challenge.unanswered) = (None, false);
                challenge.quiet_until = Some(now + pause * (1 << challenge.answered));
                challenge.answered = (challenge.answered + 1).min(CHALLENGE_DOUBLINGS);
            }
            None => {}
        }
    }

    /// R18, H20: notes that the voter which the record named when the request was sent is gone.
    fn notice_lost_identity(&mut self) {
        let client = &mut self.witness_store;
        let Some(voter) = client.probed_voter else { return };
        if client.identity() == Some(voter) {
            (client.gone, client.predecessor) = (None, None);
            return;
        }
        let is_news =
            client.gone.replace(voter) != Some(voter) && client.predecessor != Some(voter);
        let restored = client.content == Content::Restored;
        if let Some(store) = client.store.as_ref().filter(|_| is_news) {
            let location = store.location();
            self.event(EventData::WitnessStoreReset { location, restored });
        }
    }

    pub(super) fn on_store_failure(&mut self, open: &OpenRequest, failure: StoreFailure) {
        let (now, lease) = (self.now, self.timing.lease);
        let client = &mut self.witness_store;
        if matches!(open.kind, RequestKind::Write(_)) || failure.kind.is_refusal() {
            client.expected = Expected::Unknown;
        }
        client.refuses_writes |= open.tests_writing()
            && matches!(failure.kind, StoreFault::Denied | StoreFault::Throttled);
        (client.failures, client.conflicts) = (client.failures.saturating_add(1), 0);
        let is_lost = client.failures >= TRIES || failure.kind.is_refusal();
        let slowly = is_lost || failure.kind == StoreFault::Throttled;
        client.paused_until = now + Span(lease.0 / if slowly { 10 } else { 100 });
        if failure.kind == StoreFault::NoCompareAndSwap {
            (client.verified_at, client.paused_until) = (None, now + PROBE_INTERVAL);
        }
        client.unfinished = !is_lost;
        if !is_lost {
            return;
        }
        let refused = failure.kind.is_refusal();
        let before = client.failure.replace(failure.clone());
        let is_news = before.is_none_or(|before| before.kind.is_refusal() != refused);
        if let Some(store) = client.store.as_ref().filter(|_| is_news) {
            let (location, fault, detail) = (store.location(), failure.kind, failure.detail);
            self.event(match refused {
                true => EventData::WitnessStoreRefused { location, fault, detail },
                false => EventData::WitnessStoreLost { location, fault, detail },
            });
            self.coordinator_dirty();
        }
    }
}
