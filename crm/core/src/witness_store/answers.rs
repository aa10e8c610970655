//! Takes the store's answers, and counts the witness's vote from the value that they show.

use super::Effect;
use super::client::{Content, Expected, OpenRequest, RequestKind, StoreClient};
use super::requests::PROBE_INTERVAL;
use crate::consensus::View;
use crate::consensus::store_vote::Demand;
use crate::data::status::event::EventData;
use crate::data::witness_store::{StoreAnswer, StoreFailure, StoreFault, StoreValue};
use crate::env::Env;
use crate::outbox::Outbox;
use crate::types::time::{Span, Time};
use crate::watchdog::Watchdog;
use std::sync::Arc;

/// The store counts as lost after this many failures in a row. Each try may go to another member of
/// it.
const TRIES: u32 = 3;
/// More conflicts in a row count as a failure.
const CONFLICTS_MAX: u32 = 4;
/// The pause between two challenges begins at half a lease, and doubles this many times.
const CHALLENGE_DOUBLINGS: u32 = 2;

impl StoreClient {
    /// If the answer shows the store's content, returns when its request was sent. The caller then
    /// goes on with [`Self::use_store_content`] and [`Self::finish_answer`].
    pub(crate) fn on_store_answer(
        &mut self,
        env: &Env,
        id: u64,
        answer: StoreAnswer,
        out: &mut Outbox<Effect>,
    ) -> Option<Time> {
        if id != self.requests {
            return None;
        }
        let open = self.open.take()?;
        let before = self.identity();

        match (&open.kind, answer) {
            (RequestKind::Verify, StoreAnswer::Verified) => {
                (self.verified_at, self.unfinished) = (Some(env.now), true);
                self.cross_check.write_at = env.now + PROBE_INTERVAL;
                return None;
            }
            (RequestKind::Read, StoreAnswer::Absent) => {
                (self.content, self.expected) = (Content::Absent, Expected::Nothing);
            }
            (RequestKind::Read, StoreAnswer::Unreadable { version }) => {
                (self.content, self.expected) = (Content::Unreadable, Expected::Version(version));
            }
            (RequestKind::Read, StoreAnswer::Found { version, value, reseal }) => {
                (self.expected, self.reseal) = (Expected::Version(version), reseal);
                self.note_value(Arc::from(value));
            }
            (RequestKind::Write(value), StoreAnswer::Written { version }) => {
                (self.expected, self.reseal) = (Expected::Version(version), false);
                self.note_value(value.clone());
                self.cross_check.written = Some((value.stored.store, value.stored.writes));
                self.cross_check.write_at = open.sent + PROBE_INTERVAL;
            }
            (RequestKind::Write(_), StoreAnswer::Conflict) if self.conflicts < CONFLICTS_MAX => {
                self.conflicts += 1;
                (self.expected, self.unfinished) = (Expected::Unknown, true);
                return None;
            }
            (_, StoreAnswer::Failed(failure)) => {
                self.on_store_failure(env, &open, failure, out);
                return None;
            }
            (_, answer) => {
                let detail = match answer {
                    StoreAnswer::Conflict => "it refuses every write as a conflict",
                    _ => "the answer does not fit the request",
                };
                let failure = StoreFailure { kind: StoreFault::Protocol, detail: detail.into() };
                self.on_store_failure(env, &open, failure, out);
                return None;
            }
        }

        self.finish_cross_check();
        self.refuses_writes &= !open.tests_writing();
        if self.identity() != before {
            out.push(Effect::NewVoter);
        }
        Some(open.sent)
    }

    /// The store had this content at some moment after `sent`.
    pub(crate) fn use_store_content(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        sent: Time,
        out: &mut Outbox<Effect>,
    ) {
        let value = self.value().cloned();
        if let Some(value) = &value {
            self.answered = Some((view.env.now, view.env.now.since(sent)));
            out.push(Effect::EpochSeen(value.stored.epoch));
            self.follow_challenge(view, watchdog, value, sent);
        }
        let demand = self.demand(view).0;
        if let Some(value) = &value {
            let step = self.step(view, watchdog, value, demand);
            if step.diverged && !matches!(demand, Some(Demand::Lease(_))) {
                self.distrust(value.stored.store);
            } else if view.voting_identity().is_none_or(|voter| voter == value.stored.store) {
                out.push(Effect::EpochConfirmed { epoch: value.stored.epoch, sent });
                for reply in step.replies {
                    out.push(Effect::Reply(Box::new(reply), demand));
                }
            }
        }
    }

    /// Notes what is left to do, now that the witness's replies have been counted.
    pub(crate) fn finish_answer(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        out: &mut Outbox<Effect>,
    ) {
        self.notice_lost_identity(out);
        out.push(Effect::Replan);
        let demand = self.demand(view).0;
        self.unfinished = self.value_to_write(view, watchdog, demand).is_some();
        if !self.unfinished && !self.refuses_writes {
            (self.failures, self.conflicts) = (0, 0);
            if let Some((_, store)) = self.failure.take().zip(self.store.as_ref()) {
                let location = store.location();
                out.event(EventData::WitnessStoreBack { location });
            }
        }
    }

    /// R1: notes whether a challenge is new, answered, or has stayed unanswered for long enough.
    fn follow_challenge(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        value: &StoreValue,
        sent: Time,
    ) {
        let (now, pause, wait) = (
            view.env.now,
            Span(view.env.timing.lease.0 / 2),
            self.challenge_wait(view, watchdog, value),
        );
        let (challenge, writes) = (&mut self.challenge, value.stored.writes);
        let Some(wait) = wait else {
            *challenge = Default::default();
            return;
        };

        match challenge.value {
            Some((known, since)) if known == writes => {
                challenge.unanswered = sent >= since + wait;
                challenge.quiet_until = (!challenge.unanswered).then_some(since + wait);
                self.has_won_a_challenge |= challenge.unanswered;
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
    fn notice_lost_identity(&mut self, out: &mut Outbox<Effect>) {
        let Some(voter) = self.probed_voter else { return };
        if self.identity() == Some(voter) {
            (self.gone, self.predecessor) = (None, None);
            return;
        }
        let is_news = self.gone.replace(voter) != Some(voter) && self.predecessor != Some(voter);
        let restored = self.content == Content::Restored;
        if let Some(store) = self.store.as_ref().filter(|_| is_news) {
            let location = store.location();
            out.event(EventData::WitnessStoreReset { location, restored });
        }
    }

    pub(super) fn on_store_failure(
        &mut self,
        env: &Env,
        open: &OpenRequest,
        failure: StoreFailure,
        out: &mut Outbox<Effect>,
    ) {
        let (now, lease) = (env.now, env.timing.lease);
        if matches!(open.kind, RequestKind::Write(_)) || failure.kind.is_refusal() {
            self.expected = Expected::Unknown;
        }
        self.refuses_writes |= open.tests_writing()
            && matches!(failure.kind, StoreFault::Denied | StoreFault::Throttled);

        (self.failures, self.conflicts) = (self.failures.saturating_add(1), 0);
        let is_lost = self.failures >= TRIES || failure.kind.is_refusal();
        let slowly = is_lost || failure.kind == StoreFault::Throttled;
        self.paused_until = now + Span(lease.0 / if slowly { 10 } else { 100 });
        self.unfinished = !is_lost;
        if is_lost {
            self.report_failure(failure, out);
        }
    }

    pub(super) fn report_failure(&mut self, failure: StoreFailure, out: &mut Outbox<Effect>) {
        let refused = failure.kind.is_refusal();
        let before = self.failure.replace(failure.clone());
        let is_news = before.is_none_or(|before| before.kind.is_refusal() != refused);
        if let Some(store) = self.store.as_ref().filter(|_| is_news) {
            let (location, fault, detail) = (store.location(), failure.kind, failure.detail);
            out.event(match refused {
                true => EventData::WitnessStoreRefused { location, fault, detail },
                false => EventData::WitnessStoreLost { location, fault, detail },
            });
            out.push(Effect::Replan);
        }
    }
}
