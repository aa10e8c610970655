//! Makes the requests to the store: one at a time, at once when the vote is needed, and otherwise
//! as a health probe.

use super::Effect;
use super::client::{Challenge, Content, Expected, OpenRequest, RequestKind, StoreClient};
use crate::consensus::View;
use crate::consensus::store_vote::Demand;
use crate::data::output::Output;
use crate::data::witness_store::{StoreAction, StoreFailure, StoreFault, StoreRequest, StoreValue};
use crate::env::Env;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::digest::digest;
use crate::types::id::{Epoch, StoreId};
use crate::types::time::{Span, Time};
use crate::watchdog::Watchdog;
use std::sync::Arc;

/// Time between two health probes.
pub(super) const PROBE_INTERVAL: Span = Span::secs(10);
/// Time between two tests of compare-and-swap. They also show that this node may still write.
const VERIFY_INTERVAL: Span = Span::secs(600);

impl StoreClient {
    /// Takes the store from the newest configuration.
    pub(crate) fn configure(
        &mut self,
        view: View<'_>,
        cluster: &Cluster,
        is_first: bool,
        out: &mut Outbox<Effect>,
    ) {
        let store = cluster.witness_store.as_ref().filter(|_| !view.env.is_witness());
        if store == self.store.as_ref() {
            return;
        }
        *self = self.reconfigured(store.cloned());
        self.predecessor = view.voting_identity().filter(|_| !is_first);
        out.push(Effect::Replaced);
    }

    /// Brings the next health probe forward.
    pub(crate) fn probe_now(&mut self, env: &Env) {
        self.expected = Expected::Unknown;
        self.probe_at = env.now;
    }

    /// Makes the request that is due. Probes have no deadline of their own, because a pass runs at
    /// every heartbeat.
    pub(crate) fn request_if_due(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        out: &mut Outbox<Effect>,
    ) {
        if self.store.is_none() {
            return;
        }

        self.adopt_disqualification(view, out);
        if self.is_disqualified() {
            (self.open, self.wake_at) = (None, None);
            return;
        }

        let now = view.env.now;
        let (demand, changes_at) = self.demand(view);
        if let Some(open) = self.open.take_if(|open| now >= open.until) {
            let detail = format!("no answer within {}", open.until.since(open.sent));
            self.on_store_failure(
                view.env,
                &open,
                StoreFailure { kind: StoreFault::TimedOut, detail },
                out,
            );
        }

        if view.coordinator().is_some() {
            self.challenge = Challenge::default();
        }
        if demand.is_none() {
            self.served = None;
        } else if self.verified_at.is_some() {
            self.open.take_if(|open| open.is_probe);
        }
        if self.open.is_none() && self.store_request_at(view, demand).is_some_and(|at| now >= at) {
            self.make_request(view, watchdog, demand, out);
        }

        let next = match &self.open {
            Some(open) => Some(open.until),
            None => self.store_request_at(view, demand).filter(|_| demand.is_some()),
        };
        // An election waits for a store that works, but not for longer than a lease.
        if let (Some(open), Some((_, since))) = (&self.open, self.waiting)
            && demand.is_some()
            && self.failure.is_none()
        {
            out.push(Effect::ExtendElection(open.until.min(since + view.env.timing.lease)));
        }
        self.wake_at = [next, changes_at].into_iter().flatten().min();
    }

    /// When the next request is due.
    fn store_request_at(&self, view: View<'_>, demand: Option<Demand>) -> Option<Time> {
        self.store.as_ref()?;
        // A record that is still being written here is sent when that is done.
        let is_writing = view.stamp() != view.durable().stamp;
        let due = match demand {
            Some(_) if self.unfinished || (demand != self.served && !is_writing) => view.env.now,
            Some(_) => self.poll_at,
            None if self.failure.is_some() && !self.unfinished => self.probe_at,
            None if self.unfinished || self.has_news_for_the_store(view) => view.env.now,
            None if self.is_cross_check_due(view) => view.env.now,
            None => self.probe_at,
        };
        Some(due.max(self.paused_until))
    }

    /// Whether a probe is due early: this node has just been elected, the record names a voter that
    /// the store has not been checked for, or this node can remove a holder that would delay the
    /// next election.
    fn has_news_for_the_store(&self, view: View<'_>) -> bool {
        let voter = view.voting_identity();
        let is_held = view.coordinating().zip(self.value()).is_some_and(|(coordinator, value)| {
            value.holder.is_some()
                && value.stored.epoch <= coordinator.epoch
                && coordinator.committed == Some(view.stamp())
        });
        let is_elected = epoch_in_office(view).is_some_and(|it| Some(it) != self.probed_epoch);
        is_elected
            || is_held
            || (voter.is_some() && voter != self.probed_voter && voter != self.identity())
    }

    /// The value that is to replace the one that this node last saw.
    pub(super) fn value_to_write(
        &self,
        view: View<'_>,
        watchdog: &Watchdog,
        demand: Option<Demand>,
    ) -> Option<StoreValue> {
        let is_new = match self.content {
            Content::Valid => {
                return self.step(view, watchdog, self.value()?, demand).write.or_else(|| {
                    let mut same =
                        self.value_to_rewrite(view).filter(|_| demand.is_none())?.clone();
                    same.stored.writes += 1;
                    Some(same)
                });
            }
            Content::Unknown => false,
            Content::Absent => view.coordinating().is_some(),
            // The vote is given up only if the nodes can admit the new one.
            Content::Unreadable => view.coordinating().is_some() && demand.is_none(),
            // This shows the restore to the nodes that could not recognise it.
            Content::Restored => true,
        };
        is_new.then(|| {
            let unique = format!("{} {}", view.env.incarnation.0, self.requests);
            StoreValue::new(StoreId(digest(unique.as_bytes()).0))
        })
    }

    fn make_request(
        &mut self,
        view: View<'_>,
        watchdog: &Watchdog,
        demand: Option<Demand>,
        out: &mut Outbox<Effect>,
    ) {
        let Some(store) = self.store.clone() else { return };
        let (now, lease) = (view.env.now, view.env.timing.lease);

        let verify = Rule::StoreComparesAndSwaps.holds()
            && self
                .verified_at
                .is_none_or(|verified| demand.is_none() && now.since(verified) >= VERIFY_INTERVAL);
        let expected = match &self.expected {
            Expected::Unknown => None,
            Expected::Nothing => Some(None),
            Expected::Version(version) => Some(Some(version.clone())),
        };
        let write = expected
            .and_then(|expected| Some((expected, self.value_to_write(view, watchdog, demand)?)));
        let (kind, action) = match write {
            _ if verify => (RequestKind::Verify, StoreAction::Verify),
            Some((expected, value)) => {
                let kind = RequestKind::Write(Arc::new(value.clone()));
                (kind, StoreAction::Write { expected, value: Box::new(value) })
            }
            None => (RequestKind::Read, StoreAction::Read),
        };

        // The test takes several round trips.
        let timeout = if verify { PROBE_INTERVAL } else { Span(lease.0 / 4) };
        let (voter, epoch) = (view.voting_identity(), epoch_in_office(view));

        self.begin_cross_check(view);
        self.requests += 1;
        self.probed_epoch = epoch;
        let is_probe = demand.is_none();
        self.open = Some(OpenRequest { kind, sent: now, until: now + timeout, is_probe });
        (self.served, self.probed_voter, self.unfinished) = (demand, voter, false);
        (self.poll_at, self.probe_at) = (now + Span(lease.0 / 10), now + PROBE_INTERVAL);

        let request = StoreRequest { id: self.requests, store, timeout, action, is_probe };
        out.output(Output::WitnessStore(Box::new(request)));
    }
}

/// The epoch that this node leads, once its first record is committed.
fn epoch_in_office(view: View<'_>) -> Option<Epoch> {
    view.coordinating().and_then(|it| it.committed).map(|stamp| stamp.epoch)
}
