//! Decides when this node feeds its watchdog (R13, R21, H15, H16, H17).
//!
//! A node with an armed watchdog runs groups only while it has a lease. When the lease lapses, the
//! node stops them. If a group has not stopped within the stop margin S, the watchdog resets the
//! machine. `planning/voters/watchdog_proof.rs` has the conclusions that the other nodes draw.

use crate::consensus::View;
use crate::data::output::{Output, WatchdogDuty};
use crate::data::packet::{GroupPhase, Report};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::model::{LeaseTimes, Resource};
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::GroupId;
use crate::types::time::{Span, Time};
use std::hash::Hash;

#[derive(Clone, Debug, Hash, Default)]
pub(crate) struct Watchdog {
    /// This daemon instance has opened the device, and the kernel's timer is running.
    armed: bool,
    /// An earlier daemon instance left it armed.
    inherited: bool,
    /// The watchdog timeout W at the first feeding. The kernel keeps it until the device is
    /// reopened.
    margin: Option<Span>,
    fed: Option<Time>,
    /// When this instance's last lease ended; `None` while one holds.
    lease_ended: Option<Time>,
    /// It has been reported that the watchdog is no longer fed.
    fault_reported: bool,
}

impl Watchdog {
    pub(crate) fn new(inherited: bool) -> Watchdog {
        Watchdog { inherited, ..Watchdog::default() }
    }

    /// A watchdog that an earlier instance armed keeps running, even if this one cannot open it.
    pub(crate) fn on_armed(&mut self, armed: bool) {
        self.armed = armed;
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.inherited
    }

    pub(crate) fn lease_ended(&mut self, at: Time) {
        self.lease_ended.get_or_insert(at);
    }

    fn feeding(&self, env: &Env) -> Span {
        env.timing.feeding_interval(self.margin.unwrap_or(env.timing.watchdog))
    }

    /// Feeds or disarms the watchdog, or lets it expire, depending on the lease and the local
    /// groups. `active` are the resources that may still run here.
    pub(crate) fn update<'a>(
        &mut self,
        view: View<'_>,
        nothing_runs: bool,
        is_frozen_for_good: bool,
        own_report: &Report,
        active: impl Iterator<Item = (&'a GroupId, &'a Resource)>,
        out: &mut Outbox,
    ) {
        let has = has_watchdog(view.env);

        let leased = view.lease_lasts();
        if leased {
            self.lease_ended = None;
        }
        if self.may_disarm(view, nothing_runs, has, leased) {
            *self = Watchdog { armed: self.armed, ..Watchdog::default() };
            out.output(Output::Watchdog(WatchdogDuty::Disarm));
            return;
        }

        let needs_reset = self.is_to_be_reset(view, is_frozen_for_good, own_report, active);
        let may = self.may_feed(view, nothing_runs, needs_reset, has, leased);
        self.report_unfed_watchdog(view, needs_reset, may, out);
        if may && self.fed.is_none_or(|at| view.env.now >= at + self.feeding(view.env)) {
            let margin = *self.margin.get_or_insert(view.env.timing.watchdog);
            self.fed = Some(view.env.now);
            out.output(Output::Watchdog(WatchdogDuty::Feed { margin }));
        }
    }

    /// Whether the others may count this node as dead once its lease has ended. If so, it runs
    /// nothing without a lease. With fewer than three voters a lease decides nothing (H4), and a
    /// peer's death must not stop running groups (H18). It stays true while the applied record
    /// lists the node as armed. During maintenance no node is listed, so that no machine is reset.
    pub(crate) fn lease_protects(&self, view: View<'_>) -> bool {
        if !self.armed {
            return false;
        }
        let Some(applied) = view.applied() else { return false };
        let three = [Some(applied.record.as_ref()), view.record()]
            .into_iter()
            .flatten()
            .any(|record| record.voters.len().max(record.old_voters.len()) >= 3);
        applied.record.armed.contains_key(&view.env.id)
            || (three && applied.record.intents.maintenance.is_none())
    }

    /// The times that this instance uses while `lease_protects`: the longer of those in the applied
    /// record and in the newest one, with the watchdog timeout that was set in the kernel.
    pub(crate) fn armed_times(&self, view: View<'_>) -> Option<LeaseTimes> {
        let margin = self.margin.filter(|_| self.lease_protects(view))?;
        let applied = view.applied().map(|o| o.cluster.timing).unwrap_or(view.env.timing);
        let times = applied.lease_times().longest(view.env.timing.lease_times());
        Some(LeaseTimes { watchdog: margin, ..times })
    }

    fn may_feed(
        &self,
        view: View<'_>,
        nothing_runs: bool,
        needs_reset: bool,
        has: bool,
        leased: bool,
    ) -> bool {
        if !Rule::FeedNeedsLease.holds() {
            return true;
        }

        if leased {
            // A watchdog that an earlier instance left armed keeps running even if it is no longer
            // configured.
            let ticks = has || self.armed || self.inherited;
            // R21: without a fencing device, the watchdog ends a group that cannot be stopped.
            return ticks && !needs_reset;
        }

        // H16: an instance that never had a lease does not feed a watchdog on which the others may
        // rely. Any other one it keeps feeding, as the earlier instance did without a lease.
        if !self.armed {
            return self.inherited && view.record().is_some() && !self.watchdog_may_count(view);
        }
        if nothing_runs || !self.lease_protects(view) {
            return true;
        }

        // H17: feed until S after the lease has ended, even if the stops are not finished.
        let margin = stop_margin(view);
        let in_time = self.lease_ended.is_some_and(|at| view.env.now < at + margin);
        in_time || !Rule::FeedEnds.holds()
    }

    /// A watchdog that an earlier instance left armed, or that is no longer configured, may be
    /// disarmed if nothing runs here and no node relies on a reset.
    fn may_disarm(&self, view: View<'_>, nothing_runs: bool, has: bool, leased: bool) -> bool {
        if self.inherited && !self.armed && !leased {
            return nothing_runs;
        }
        let counted = view.applied().is_none_or(|o| o.record.armed.contains_key(&view.env.id));
        !has && (self.armed || self.inherited) && !counted && leased && nothing_runs
    }

    /// R21: a stop failed here, and the watchdog must reset this node. Either the node owns the
    /// group and has no fencing device, or another node owns the group by now because this instance
    /// was counted as dead and kept running (AS2, AS4). After an early takeover the stop is likely to
    /// hang, even if the new owner gives up, so its timeout is not awaited (R46). Nor is that of a
    /// group that is frozen for good (R50).
    fn is_to_be_reset<'a>(
        &self,
        view: View<'_>,
        is_frozen_for_good: bool,
        own_report: &Report,
        mut active: impl Iterator<Item = (&'a GroupId, &'a Resource)>,
    ) -> bool {
        let (Some(cluster), Some(record)) = (&view.env.config, view.record()) else { return false };
        let by_device = cluster.has_device(&view.env.id);
        let failed = own_report.groups.iter().any(|(group, state)| {
            let has_failed = state.phase == GroupPhase::StopFailed
                && record.owner(group).is_some_and(|owner| {
                    *owner != view.env.id || !(by_device || record.intents.in_maintenance(group))
                });
            has_failed || (state.phase.is_active() && record.is_displaced(group, &view.env.id))
        });

        // A maintenance puts the reset off, unless two nodes could answer for an address meanwhile.
        let may_keep_address = |(id, resource): (&GroupId, &Resource)| {
            resource.attracts_clients() && record.is_displaced(id, &view.env.id)
        };
        (failed || (is_frozen_for_good && !by_device))
            && self.armed
            && (record.intents.maintenance.is_none() || active.any(may_keep_address))
    }

    fn report_unfed_watchdog(
        &mut self,
        view: View<'_>,
        needs_reset: bool,
        may: bool,
        out: &mut Outbox,
    ) {
        if may || !self.armed {
            self.fault_reported = false;
            return;
        }
        if std::mem::replace(&mut self.fault_reported, true) {
            return;
        }
        let timeout = self.margin.unwrap_or(view.env.timing.watchdog);
        out.event(EventData::WatchdogExpiring { stop_failed: needs_reset, timeout });
    }

    pub(crate) fn deadline(&self, env: &Env) -> Option<Time> {
        let next = self.fed.map(|at| at + self.feeding(env)).filter(|at| *at > env.now);
        if self.armed || has_watchdog(env) { next } else { None }
    }

    /// R14: a daemon that exits disarms the watchdog only if nothing runs.
    pub(crate) fn disarm_at_the_end(&self, view: View<'_>, nothing_runs: bool, out: &mut Outbox) {
        // During maintenance no node is listed as armed, so none relies on a reset.
        let unlisted = view.applied().is_some_and(|applied| {
            applied.record.intents.maintenance.is_some()
                && !applied.record.armed.contains_key(&view.env.id)
        });
        if (self.armed || self.inherited) && (unlisted || nothing_runs) {
            out.output(Output::Watchdog(WatchdogDuty::Disarm));
        }
    }

    /// Whether the other nodes may take this node's silence for a reset by its watchdog (R13).
    pub(crate) fn watchdog_may_count(&self, view: View<'_>) -> bool {
        let (id, has_one) = (&view.env.id, self.is_in_use(view.env));
        let applied = view.applied().map(|applied| &*applied.record);
        applied.into_iter().chain(view.record()).any(|record| {
            record.armed.contains_key(id) || (has_one && record.may_rely_on_watchdog(id))
        })
    }

    pub(crate) fn is_in_use(&self, env: &Env) -> bool {
        self.armed || self.inherited || has_watchdog(env)
    }
}

fn has_watchdog(env: &Env) -> bool {
    let node = env.config.as_ref().and_then(|cluster| cluster.node(&env.id));
    node.is_some_and(|node| node.watchdog.is_some())
}

/// The stop margin S in force. A longer one counts once its record is applied.
fn stop_margin(view: View<'_>) -> Span {
    let applied = view.applied().map(|o| o.cluster.timing.stop_margin);
    applied.map_or(view.env.timing.stop_margin, |margin| margin.min(view.env.timing.stop_margin))
}
