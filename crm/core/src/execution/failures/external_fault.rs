//! Handles failures whose cause lies outside the resource: a cable without carrier, a remote server
//! that is down, or an address that another host has taken.
//!
//! An agent reports such an *external fault* with `attribute outside TEXT` beside its exit code. A
//! restart cannot remove the cause, so the executor counts no failure and keeps the group:
//!
//! | the agent reports | the executor |
//! | --- | --- |
//! | `start` has failed | stops the resource, and starts it again after a pause |
//! | a running resource does not work | leaves the group running, and repeats `status` |
//! | a running address is gone | starts the address in place, as soon as it can work |
//! | another running resource is gone | restarts the group from that resource on |
//!
//! If the fault lasts for the dead time, the coordinator moves the group.

use super::fault_limits::{PAUSE_MAX, RestorationLimit, RetryBackoff};
use crate::data::operation::{OpOutcome, OpResult};
use crate::data::packet::GroupPhase;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::Want;
use crate::execution::checks::status_schedule::WATCHED_INTERVALS;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState, truncate_line};
use crate::model::OnFail;
use crate::types::time::Time;

/// The attribute by which an agent reports an external fault.
const OUTSIDE: &str = "outside";
/// The attribute by which an agent reports whether its resource could run on this node.
pub(crate) const ELIGIBLE: &str = "eligible";

/// The current external fault of one resource, and what is remembered of earlier ones.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ExternalFaults {
    /// While this is set, the resource is not started.
    current: Option<ExternalFault>,
    backoff: RetryBackoff,
    /// The resource has disappeared, and gets one `start` while the rest of its group runs on.
    restores_in_place: bool,
    restoration_limit: RestorationLimit,
    /// The reason in the last event about a fault.
    last_logged: Option<String>,
}

#[derive(Clone, Debug, Hash)]
struct ExternalFault {
    reason: String,
    end: FaultEnd,
    retry_at: Time,
}

/// How the executor learns that an external fault is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum FaultEnd {
    /// `status` reports the fault, so the first check without that report ends it.
    SeenByStatus,
    /// `status` does not show the fault. Only another `start` can find out, after the pause.
    SeenByRetry,
}

impl ExternalFaults {
    pub(crate) fn restores_in_place(&self) -> bool {
        self.restores_in_place
    }

    /// A restoration in place gets one attempt: it ends with any phase but that of its start.
    pub(crate) fn note_phase(&mut self, phase: ResourcePhase) {
        self.restores_in_place &= phase == ResourcePhase::Starting;
    }

    /// Counts one more report of a fault, and returns when to check or to retry.
    pub(crate) fn next_retry(&mut self, now: Time) -> Time {
        self.backoff.next_retry(now)
    }
}

/// The external fault that an agent gives as the reason for its failure. An explicit failure policy
/// (`on_fail: ignore` or `block`) applies whatever the cause, so it yields `None`.
pub(crate) fn reported_fault(resource: &ResourceState, result: &OpResult) -> Option<String> {
    let has_failed = matches!(result.outcome, OpOutcome::Failed { .. } | OpOutcome::NotRunning);
    let recovers = matches!(resource.spec.on_fail, OnFail::Restart | OnFail::Move);
    let attribute = result.attributes.get(OUTSIDE).filter(|_| has_failed && recovers)?;

    let reasons = [Some(attribute.as_str()), result.reason.as_deref()].into_iter().flatten();
    let reason = reasons.map(str::trim).find(|text| !text.is_empty());
    Some(truncate_line(reason.unwrap_or("its agent does not say why")))
}

/// Whether the agent reports that the resource could not run here now.
pub(crate) fn is_ineligible(result: &OpResult) -> bool {
    result.attributes.get(ELIGIBLE).is_some_and(|it| it.split_whitespace().next() == Some("no"))
}

impl ResourceState {
    /// The reason of the current external fault.
    pub(crate) fn external_fault(&self) -> Option<&str> {
        self.external_faults.current.as_ref().map(|fault| fault.reason.as_str())
    }

    /// Why the resource could not run on this node, if its last status check reported that.
    fn ineligibility(&self) -> Option<&str> {
        let answer = self.eligible.as_ref().filter(|it| it.eligible == Some(false))?;
        Some(&answer.reason)
    }

    /// Whether the resource is an address that cannot work on this node, according to `status`.
    pub(crate) fn is_unusable_address(&self) -> bool {
        let fault = self.external_faults.current.as_ref();
        let has_fault = fault.is_some_and(|it| it.end == FaultEnd::SeenByStatus);
        self.spec.is_like_an_address() && (self.ineligibility().is_some() || has_fault)
    }

    /// Counts one more report of a fault that holds up the group, and returns when to check again.
    ///
    /// The coordinator moves a group whose fault lasts for the dead time, so the end of the fault
    /// must be noticed soon. That takes frequent checks, unless a watch reports the change.
    fn next_urgent_check(&mut self, now: Time) -> Time {
        let is_watched = self.is_watched();
        let backoff = &mut self.external_faults.backoff;
        if is_watched { backoff.next_retry(now) } else { backoff.next_quick_check(now) }
    }

    /// Ends or extends the current fault, after a status check that
    /// [`GroupState::handle_external_fault`] has not handled.
    pub(crate) fn review_external_fault(&mut self, now: Time, result: &OpResult, goal: Want) {
        let fault = self.external_faults.current.take();
        if self.phase != ResourcePhase::Stopped {
            return;
        }
        let Some(mut fault) = fault else { return self.schedule_check_of_stopped_address(now) };

        // A stopped resource is expected not to run. Only "could not run here" is a fault.
        let reported = match result.outcome {
            OpOutcome::NotRunning => self.ineligibility().map(str::to_owned),
            _ => reported_fault(self, result),
        };
        if let Some(reason) = reported {
            self.reason = Some(reason.clone());
            let retry_at = match goal {
                Want::Run => self.next_urgent_check(now),
                Want::Hold | Want::Stop => self.external_faults.next_retry(now),
            };
            fault = ExternalFault { reason, end: FaultEnd::SeenByStatus, retry_at };
        } else if fault.end == FaultEnd::SeenByStatus || now >= fault.retry_at {
            return;
        }
        self.next_check = fault.retry_at;
        self.external_faults.current = Some(fault);
    }

    /// The check of a stopped address only shows whether the address could run here. No data depend
    /// on that, and the agent's watches report a change, so rare checks are enough while it could.
    fn schedule_check_of_stopped_address(&mut self, now: Time) {
        if self.spec.is_like_an_address() {
            let is_eligible = self.ineligibility().is_none();
            let pause = if is_eligible { self.interval() * WATCHED_INTERVALS } else { PAUSE_MAX };
            self.next_check = now + pause;
        }
    }
}

impl GroupState {
    /// The reason of the first external fault in the group.
    pub(crate) fn external_fault(&self) -> Option<&str> {
        self.resources.iter().find_map(ResourceState::external_fault)
    }

    /// Handles a result that blames an external fault, for a resource that should be running.
    /// Returns false if the result needs the ordinary handling.
    pub(crate) fn handle_external_fault(
        &mut self,
        now: Time,
        i: usize,
        result: &OpResult,
        outputs: &mut Outputs,
    ) -> bool {
        let goal = self.goal();
        let resource = &mut self.resources[i];
        let Some(reason) = reported_fault(resource, result) else { return false };
        let cannot_start_yet = match goal {
            Want::Run => is_ineligible(result),
            Want::Hold => resource.external_fault().is_some(),
            Want::Stop => return false,
        };

        match (result.outcome, resource.phase) {
            // An address that cannot be restored yet is treated like one without a carrier: it
            // counts as running, so the resources after it keep running.
            (OpOutcome::NotRunning, ResourcePhase::Running)
                if cannot_start_yet && resource.spec.is_like_an_address() =>
            {
                let obstacle = resource.eligible.as_ref().map(|it| it.reason.clone());
                let obstacle = obstacle.filter(|it| is_ineligible(result) && !it.is_empty());
                let reason = obstacle.unwrap_or(reason);
                self.begin_external_fault(now, i, reason, FaultEnd::SeenByStatus, outputs);
            }
            (OpOutcome::NotRunning, ResourcePhase::Running) if goal == Want::Run => {
                self.restore_removed(now, i, reason, outputs);
            }
            // The resource still exists, and may work again at any moment.
            (OpOutcome::Failed { .. }, ResourcePhase::Running | ResourcePhase::Unknown) => {
                resource.set(ResourcePhase::Running, None);
                self.begin_external_fault(now, i, reason, FaultEnd::SeenByStatus, outputs);
            }
            _ => return false,
        }
        true
    }

    /// Makes a resource wait for the end of an external fault, or wait longer.
    pub(crate) fn begin_external_fault(
        &mut self,
        now: Time,
        i: usize,
        reason: String,
        end: FaultEnd,
        outputs: &mut Outputs,
    ) {
        let resource = &mut self.resources[i];
        let retry_at = match end {
            FaultEnd::SeenByStatus => resource.next_urgent_check(now),
            FaultEnd::SeenByRetry => resource.external_faults.next_retry(now),
        };
        if resource.external_fault().is_none() {
            resource.false_alarms = 0;
        }
        resource.unclear.note_clear_answer();
        resource.reason = Some(reason.clone());
        resource.next_check = retry_at;
        resource.external_faults.current =
            Some(ExternalFault { reason: reason.clone(), end, retry_at });

        if self.admit_fault_event(i, &reason) {
            let (group, resource, agent) = self.event_subject(i);
            outputs.event(EventData::CannotRunNow { group, resource, agent, reason });
        }
    }

    /// Arranges a new start of a running resource that another program has removed.
    fn restore_removed(&mut self, now: Time, i: usize, reason: String, outputs: &mut Outputs) {
        let resource = &mut self.resources[i];
        let retry_at = resource.external_faults.next_retry(now);
        resource.set(ResourcePhase::Failed, Some(reason.clone()));
        resource.response = FailureResponse::Recover;
        resource.next_check = retry_at;
        resource.false_alarms = 0;

        // An address has no data, and the resources after it work again as soon as it is back. So
        // those resources need no restart.
        let fits_in_place =
            resource.spec.is_like_an_address() && resource.ineligibility().is_none();
        let faults = &mut resource.external_faults;
        faults.restores_in_place = fits_in_place && faults.restoration_limit.admit(now);

        // The first loss is repaired at once. If another program keeps removing the resource,
        // restarting it without a pause would make the two fight.
        let must_back_off = faults.backoff.is_recurring() && !faults.restores_in_place;
        faults.current = must_back_off.then(|| ExternalFault {
            reason: reason.clone(),
            end: FaultEnd::SeenByRetry,
            retry_at,
        });

        if self.admit_fault_event(i, &reason) {
            let (group, resource, agent) = self.event_subject(i);
            outputs.event(EventData::TakenAway { group, resource, agent, reason });
        }
    }

    /// Whether to log a fault. A recurring fault is logged once, until the group runs again.
    fn admit_fault_event(&mut self, i: usize, reason: &str) -> bool {
        let faults = &mut self.resources[i].external_faults;
        let previous = faults.last_logged.replace(reason.to_owned());
        let is_repeated = faults.backoff.is_recurring() && previous.as_deref() == Some(reason);
        !is_repeated || self.announced == GroupPhase::Running
    }
}
