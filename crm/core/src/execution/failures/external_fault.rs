//! External causes of failure, such as a cable without carrier, a remote server that is down, or an
//! address that another host took.
//!
//! An agent reports such a cause with `attribute external_faults TEXT` beside its exit code. The executor
//! then counts no failure and does not give up the group. It leaves running resources alone. It
//! retries a resource that cannot start, with short pauses at first.

use super::disk_fault::DiskSuspicion;
use crate::data::operation::{OpOutcome, OpResult, WATCHED};
use crate::data::packet::GroupPhase;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::Want;
use crate::execution::checks::status_schedule::WATCHED_INTERVALS;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState, truncate_line};
use crate::model::OnFail;
use crate::types::time::{Span, Time};

/// The attribute by which an agent reports an external fault.
const OUTSIDE: &str = "outside";
pub(crate) const ELIGIBLE: &str = "eligible";
/// The pause before the first retry. It doubles with each retry, up to `PAUSE_MAX`.
const PAUSE_FIRST: Span = Span::millis(250);
const PAUSE_MAX: Span = Span::secs(3);
/// The coordinator moves a group whose fault lasts for the dead time, so it must soon learn that
/// the fault is over. Unless events report that, the pause does not grow for this many checks in a
/// row.
const QUICK_CHECKS: u32 = 160;
/// After this long without a fault, the pauses start again at `PAUSE_FIRST`.
const FORGOTTEN_AFTER: Span = Span::secs(30);
/// How often within that time a resource is restored without a pause.
const PUT_BACK_MAX: u32 = 16;

/// Why a resource that is wanted cannot work here now.
#[derive(Clone, Debug, Hash)]
pub(crate) struct ExternalFault {
    pub(crate) why: String,
    /// `status` detects the fault too, so it will detect its end. Otherwise only a new start can.
    seen: bool,
    again_at: Time,
}

/// The known external causes for one resource.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ExternalFaults {
    /// The current fault.
    pub(crate) fault: Option<ExternalFault>,
    /// The number of consecutive fault reports, and the time of the last one.
    words: u32,
    last: Option<Time>,
    /// The fault that was last reported to the operator.
    last_reported: Option<String>,
    /// It was taken away, and gets one `start` before anything else is touched.
    pub(crate) in_place: bool,
    /// When the count of such restorations began, and the count.
    put_back: (Time, u32),
    pub(crate) disk: DiskSuspicion,
}

/// The external fault that an agent gives as the reason for its failure. An explicit failure policy
/// (`on_fail: ignore` or `block`) applies whatever the cause.
pub(crate) fn cause(resource: &ResourceState, result: &OpResult) -> Option<String> {
    let judged = matches!(result.outcome, OpOutcome::Failed { .. } | OpOutcome::NotRunning);
    let moves = matches!(resource.spec.on_fail, OnFail::Restart | OnFail::Move);
    let said = result.attributes.get(OUTSIDE).filter(|_| judged && moves)?.trim();
    let words = [Some(said), result.reason.as_deref()].into_iter().flatten();
    let text = words.map(str::trim).find(|text| !text.is_empty());
    Some(truncate_line(text.unwrap_or("its agent does not say why")))
}

/// Whether the agent says that the resource could not run here now.
pub(crate) fn is_ineligible(result: &OpResult) -> bool {
    result.attributes.get(ELIGIBLE).is_some_and(|said| said.split_whitespace().next() == Some("no"))
}

impl ResourceState {
    /// Why it cannot work here now.
    pub(crate) fn external_fault(&self) -> Option<&str> {
        self.external_faults.fault.as_ref().map(|fault| fault.why.as_str())
    }

    /// Whether it is an address whose agent says that it cannot work on this node.
    pub(crate) fn is_unusable_address(&self) -> bool {
        let is_refused = self.eligible.as_ref().is_some_and(|it| it.eligible == Some(false));
        let has_fault = self.external_faults.fault.as_ref().is_some_and(|fault| fault.seen);
        self.spec.is_like_an_address() && (is_refused || has_fault)
    }

    /// Counts one more report of an external fault. Returns when to check or to retry.
    pub(crate) fn pause(&mut self, now: Time) -> Time {
        let external_faults = &mut self.external_faults;
        if external_faults.last.is_none_or(|last| now.since(last) >= FORGOTTEN_AFTER) {
            external_faults.words = 0;
        }
        external_faults.last = Some(now);
        external_faults.words = external_faults.words.saturating_add(1);
        now + PAUSE_FIRST.doubled(external_faults.words - 1, PAUSE_MAX)
    }

    /// The same for a cause that `status` sees, in a group that waits for it.
    fn pause_while_waiting(&mut self, now: Time) -> Time {
        let usual = self.pause(now);
        let is_watched = self.attributes.get(WATCHED).is_some_and(|said| said == "yes");
        if is_watched || self.external_faults.words > QUICK_CHECKS {
            usual
        } else {
            now + PAUSE_FIRST
        }
    }

    /// Whether a resource that was taken away is simply put back. That fits an address: it has no
    /// data, and the resources that depend on it work again as soon as it is there.
    fn is_put_back(&mut self, now: Time) -> bool {
        if !self.spec.is_like_an_address() {
            return false;
        }
        let (since, count) = &mut self.external_faults.put_back;
        if now.since(*since) >= FORGOTTEN_AFTER {
            (*since, *count) = (now, 0);
        }
        *count = count.saturating_add(1);
        *count <= PUT_BACK_MAX
    }

    /// Decides after a status check whether the fault is over.
    pub(crate) fn assess_external_fault(&mut self, now: Time, result: &OpResult, goal: Want) {
        let fault = self.external_faults.fault.take();
        if self.phase != ResourcePhase::Stopped {
            return;
        }
        let Some(mut fault) = fault else {
            // The agent reports only where the resource could run, and no data is involved. Its own
            // events announce a change.
            if self.spec.is_like_an_address() {
                let could = self.eligible.as_ref().and_then(|word| word.eligible) != Some(false);
                self.next_check =
                    now + if could { self.interval() * WATCHED_INTERVALS } else { PAUSE_MAX };
            }
            return;
        };
        // "Not running" is no external fault, but "could not run here" is one.
        let not_here = self.eligible.as_ref().filter(|word| word.eligible == Some(false));
        let said = match result.outcome {
            OpOutcome::NotRunning => not_here.map(|word| word.reason.clone()),
            _ => cause(self, result),
        };
        if let Some(why) = said {
            self.reason = Some(why.clone());
            let again_at =
                if goal == Want::Run { self.pause_while_waiting(now) } else { self.pause(now) };
            fault = ExternalFault { why, seen: true, again_at };
        } else if fault.seen || now >= fault.again_at {
            return;
        }
        self.next_check = fault.again_at;
        self.external_faults.fault = Some(fault);
    }
}

impl GroupState {
    /// Handles an external cause that `status` found for a resource that should run. Returns false
    /// if it found none.
    pub(crate) fn found_cause(
        &mut self,
        now: Time,
        i: usize,
        result: &OpResult,
        outputs: &mut Outputs,
    ) -> bool {
        let goal = self.goal();
        let resource = &mut self.resources[i];
        let Some(why) = cause(resource, result) else { return false };
        let waits = match goal {
            Want::Run => is_ineligible(result),
            Want::Hold | Want::Stop => resource.external_fault().is_some(),
        };
        match (result.outcome, resource.phase) {
            _ if goal == Want::Stop => return false,
            // An address that cannot be put back yet is like one without a carrier: what follows it
            // keeps running.
            (OpOutcome::NotRunning, ResourcePhase::Running)
                if waits && resource.spec.is_like_an_address() =>
            {
                let said = resource.eligible.as_ref().map(|word| word.reason.clone());
                let why =
                    said.filter(|said| is_ineligible(result) && !said.is_empty()).unwrap_or(why);
                self.begin_external_fault(now, i, why, true, outputs);
            }
            (OpOutcome::NotRunning, ResourcePhase::Running) if goal == Want::Run => {
                resource.set(ResourcePhase::Failed, None);
                resource.response = FailureResponse::Recover;
                self.taken_away(now, i, why, outputs);
            }
            // It is still there, and may work again at any moment.
            (OpOutcome::Failed { .. }, ResourcePhase::Running | ResourcePhase::Unknown) => {
                resource.set(ResourcePhase::Running, None);
                self.begin_external_fault(now, i, why, true, outputs);
            }
            _ => return false,
        }
        true
    }

    /// Notes an external fault of a resource. `seen` is true if its `status` reported it.
    pub(crate) fn begin_external_fault(
        &mut self,
        now: Time,
        i: usize,
        why: String,
        seen: bool,
        outputs: &mut Outputs,
    ) {
        let resource = &mut self.resources[i];
        let again_at = if seen { resource.pause_while_waiting(now) } else { resource.pause(now) };
        if resource.external_faults.fault.is_none() {
            resource.false_alarms = 0;
        }
        resource.doubts = 0;
        resource.reason = Some(why.clone());
        resource.next_check = again_at;
        resource.external_faults.fault = Some(ExternalFault { why, seen, again_at });
        self.report_cause(i, false, outputs);
    }

    /// Something outside the cluster removed a running resource. The executor starts it again, with
    /// pauses if that keeps happening.
    pub(crate) fn taken_away(&mut self, now: Time, i: usize, why: String, outputs: &mut Outputs) {
        let resource = &mut self.resources[i];
        let again_at = resource.pause(now);
        resource.reason = Some(why.clone());
        resource.next_check = again_at;
        let could = resource.eligible.as_ref().and_then(|word| word.eligible) != Some(false);
        resource.external_faults.in_place = could && resource.is_put_back(now);
        resource.false_alarms = 0;
        let often = resource.external_faults.words > 1 && !resource.external_faults.in_place;
        resource.external_faults.fault =
            often.then(|| ExternalFault { why: why.clone(), seen: false, again_at });
        self.report_cause(i, true, outputs);
    }

    /// Reports each fault once, however often it occurs before the group runs again.
    fn report_cause(&mut self, i: usize, taken_away: bool, outputs: &mut Outputs) {
        let resource = &mut self.resources[i];
        let why = resource.reason.clone().unwrap_or_default();
        let is_known = resource.external_faults.words > 1
            && resource.external_faults.last_reported.as_ref() == Some(&why);
        if is_known && self.announced != GroupPhase::Running {
            return;
        }
        resource.external_faults.last_reported = Some(why.clone());
        let (group, resource, agent) = self.event_subject(i);
        outputs.event(match taken_away {
            true => EventData::TakenAway { group, resource, agent, reason: why },
            false => EventData::CannotRunNow { group, resource, agent, reason: why },
        });
    }

    /// The first resource that cannot work here now, as its agent describes it.
    pub(crate) fn external_fault(&self) -> Option<&str> {
        self.resources.iter().find_map(ResourceState::external_fault)
    }
}
