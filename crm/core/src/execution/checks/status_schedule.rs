//! Schedules `status`: at once if the state is unknown or an event has arrived, and otherwise once
//! in each interval.

use crate::data::operation::{OpResult, WATCHED};
use crate::data::status::ResourcePhase;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::resource::{FailureResponse, ResourceState};
use crate::types::id::{GroupId, ResourceId};
use crate::types::time::{Span, Time};

/// No polling faster than this, whatever the configuration says.
const INTERVAL_MIN: Span = Span::millis(100);
/// The number of intervals between two polls of a resource whose watches report every change.
pub(crate) const WATCHED_INTERVALS: u64 = 6;
/// The pause between the checks after events that changed nothing. It doubles up to
/// `EVENT_GAP_MAX`, so that a `status` which triggers its own watch cannot loop (I10).
const EVENT_GAP_FIRST: Span = Span::millis(10);
const EVENT_GAP_MAX: Span = Span::secs(1);
/// After this long without an event the next one is followed up at once again.
const EVENT_GAP_RESET_AFTER: Span = Span::secs(2);

/// An event during a start is usually caused by that start. Its check waits this long, to leave the
/// processors to the next resource that starts.
const START_SETTLES: Span = Span::millis(500);
/// The same after a stop: the next stop, or the record of the move, comes before the check.
const STOP_SETTLES: Span = Span::millis(20);

impl GroupState {
    /// When `status` of a resource is due. `None` while it is not needed or an operation is open.
    pub(crate) fn next_check_at(&self, i: usize, maintenance: bool) -> Option<Time> {
        let resource = &self.resources[i];
        // A resource that is about to be stopped or recovered is no longer checked.
        let working = !maintenance && !self.is_stuck();
        let wanted = match resource.phase {
            ResourcePhase::Unknown | ResourcePhase::StopFailed => true,
            // A copy can also fall behind while the later resources stop.
            ResourcePhase::Running => {
                !(working && self.goal() == Want::Stop)
                    || resource.data.reports_peers()
                    || self.planned.is_draining()
            }
            ResourcePhase::Failed => {
                let recovering =
                    resource.response == FailureResponse::Recover && self.goal() == Want::Run;
                !(working && (recovering || self.goal() == Want::Stop))
            }
            // The resources of a departing group may belong to another group by now, so they are
            // not checked again.
            ResourcePhase::Stopped => {
                (resource.spec.observe_everywhere
                    || resource.external_fault().is_some()
                    || (resource.unclear.may_have_started() && self.is_rechecking()))
                    && !(self.retiring && self.all_stopped_from(0))
                    && !self.is_about_to_restart(i)
            }
            ResourcePhase::Starting | ResourcePhase::Stopping => false,
        };
        (wanted && self.busy(i).is_none()).then_some(resource.next_check)
    }

    /// Whether the resource has stopped for a restart. The restart continues only when no check is
    /// open, so two resources that began new checks in turn would delay it for ever.
    fn is_about_to_restart(&self, i: usize) -> bool {
        self.restarts_from().is_some_and(|from| i >= from && self.all_stopped_from(from))
    }

    /// Checks whether a group that belongs elsewhere was started here, as during a maintenance.
    pub(crate) fn recheck_if_unwanted(
        &mut self,
        now: Time,
        is_meant: impl Fn(&ResourceId) -> bool,
    ) {
        if self.want != Want::Stop {
            return;
        }
        for resource in self.resources.iter_mut().filter(|r| r.is_stopped() && is_meant(&r.spec.id))
        {
            resource.unclear.suspect_start();
            resource.next_check = now;
        }
    }

    /// Whether the checks of [`Self::recheck_if_unwanted`] are under way. Nothing is stopped before
    /// all have ended, so that the stops are in order (I2).
    pub(crate) fn is_rechecking(&self) -> bool {
        let is_idle = self.want == Want::Stop && !self.retiring && self.restarts_from().is_none();
        is_idle && self.resources.iter().any(|resource| resource.unclear.may_have_started())
    }
}

impl ResourceState {
    pub(crate) fn interval(&self) -> Span {
        self.spec.interval.max(INTERVAL_MIN)
    }

    /// Whether the agent has set up watches that report every change.
    pub(crate) fn is_watched(&self) -> bool {
        self.attributes.get(WATCHED).is_some_and(|value| value == "yes")
    }

    /// Postpones the next poll of a healthy resource if its watches report every failure. That poll
    /// is then only a safety net.
    pub(crate) fn skip_polling_if_watched(&mut self, now: Time) {
        if self.is_watched() && self.spec.may_rest {
            self.next_check = now + self.interval() * WATCHED_INTERVALS;
        }
    }

    /// An agent may ask for an earlier check, for a change that no watch would report.
    pub(crate) fn check_when_asked(&mut self, now: Time, result: &OpResult) {
        if let Some(millis) =
            result.attributes.get("recheck_ms").and_then(|it| it.parse::<u32>().ok())
        {
            self.next_check =
                self.next_check.min(now + Span::millis(millis.into()).max(INTERVAL_MIN));
        }
    }

    /// After a clean stop no decision waits for the check, unless the resource has replicated data.
    pub(crate) fn delay_check_if_stopped(&mut self, now: Time) {
        let is_clean = self.phase == ResourcePhase::Stopped && self.external_fault().is_none();
        if is_clean && self.spec.observe_everywhere && !self.spec.has_copies() {
            self.next_check = self.next_check.max(now + STOP_SETTLES);
        }
    }

    /// The first poll after a start comes at a deterministic point in the second half of the
    /// interval, so that resources that start together are not always polled together.
    pub(crate) fn spread_checks(&mut self, now: Time, group: &GroupId) {
        let names = group.as_str().bytes().chain([0]).chain(self.spec.id.as_str().bytes());
        let mixed = names.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let interval = self.interval();
        let part = (mixed >> 32) % 500 + 500;
        self.next_check = now + Span(interval.0 / 1000 * part);
    }

    /// Schedules a check for an event that arrived during a successful start.
    pub(crate) fn note_event_during_start(&mut self, now: Time) {
        self.next_check = self.next_check.min(now + START_SETTLES);
    }

    /// Handles an event that reports a change of the resource, by checking it soon.
    pub(crate) fn note_event(&mut self, now: Time) {
        if self.unclear.unclear_answers() == 0 {
            // A check that is still open may have been hanging.
            self.failure_time.changed(self.open.as_ref().map_or(now, |open| open.since));
        }
        self.check_soon(now);
    }

    /// Checks at once, or when the open call has ended. After false alarms, it waits a little.
    pub(crate) fn check_soon(&mut self, now: Time) {
        if let Some(open) = &mut self.open {
            open.needs_another_check = true;
            return;
        }

        let last_status_at = self.last_status_at.unwrap_or_default();
        if now.since(last_status_at) >= EVENT_GAP_RESET_AFTER {
            self.false_alarms = 0;
        }
        let gap = match self.false_alarms {
            0 => Span::ZERO,
            alarms => Span(EVENT_GAP_FIRST.0 << alarms.min(10)).min(EVENT_GAP_MAX),
        };
        let at = (last_status_at + gap).max(now);
        if at < self.next_check {
            self.next_check = at;
            self.false_alarms = self.false_alarms.saturating_add(1);
        }
    }
}
