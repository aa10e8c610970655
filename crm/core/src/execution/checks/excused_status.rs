//! Excuses the results of `status` that are not the resource's fault: another program is restarting
//! the resource, the machine is short of memory or the like, or an earlier resource has yet to
//! create a network interface.

use crate::data::operation::{Action, BUSY, MISSING_INTERFACE, OpOutcome, OpResult, SHORTAGE};
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::Want;
use crate::execution::failures::external_fault::ELIGIBLE;
use crate::execution::failures::recovery::describe;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, INVOCATION, ResourceState};
use crate::types::time::{Span, Time};

const ASK_AGAIN_AFTER: Span = Span::secs(1);
/// A shortage that lasts longer is a fault of the node.
const SHORTAGE_MAX: Span = Span::secs(300);

impl GroupState {
    /// Returns true if the result has been handled here, and must not count as a failure.
    pub(crate) fn excuse_status(
        &mut self,
        now: Time,
        i: usize,
        result: &OpResult,
        outputs: &mut Outputs,
    ) -> bool {
        let goal = self.goal();
        let resource = &mut self.resources[i];
        let is_busy = result.attributes.contains_key(BUSY);
        let was_busy = resource.attributes.contains_key(BUSY);
        let since = resource.unclear.end_excuse();
        let is_running = resource.phase == ResourcePhase::Running;
        if goal == Want::Stop || !(is_running || resource.phase == ResourcePhase::Unknown) {
            return false;
        }
        let invocation = result.attributes.get(INVOCATION);
        let was_restarted =
            invocation.zip(resource.invocation.as_ref()).is_some_and(|(a, b)| a != b);
        let has_waited = was_busy && since.is_some();
        if is_busy || was_restarted || has_waited {
            // Probes that failed during the other program's work do not count, nor do those of the
            // resources that depend on this one.
            self.resources[i..]
                .iter_mut()
                .for_each(|it| it.restart_health_check(now, has_waited, outputs));
        }
        let resource = &mut self.resources[i];

        let limit = match result.outcome {
            OpOutcome::Failed { .. } if is_busy => {
                resource.timeout(Action::Stop) + resource.timeout(Action::Start)
            }
            OpOutcome::Failed { .. } if result.attributes.contains_key(SHORTAGE) => SHORTAGE_MAX,
            // A package's scripts stop a disabled unit, and do not start it again.
            OpOutcome::NotRunning if has_waited && is_running => {
                let reason = "another program has left it stopped".to_owned();
                resource.set(ResourcePhase::Failed, Some(reason.clone()));
                resource.response = FailureResponse::Recover;
                let (group, resource, agent) = self.event_subject(i);
                outputs.event(EventData::TakenAway { group, resource, agent, reason });
                return true;
            }
            _ => return false,
        };
        if resource.unclear.excuse(now, since) >= limit {
            return false;
        }
        resource.take_attributes(result);
        resource.reason = Some(describe(resource, Action::Status, result));
        resource.next_check = now + ASK_AGAIN_AFTER;
        true
    }

    /// The result without the attribute `eligible`, if the resource only lacks an interface that an
    /// earlier resource may create. The excuse ends once a start has failed for lack of that
    /// interface.
    pub(crate) fn excuse_interface(&self, i: usize, result: &OpResult) -> Option<OpResult> {
        let name = result.attributes.get(MISSING_INTERFACE)?;
        let may_create = |earlier: &ResourceState| earlier.spec.may_create_interface(name);
        let resource = &self.resources[i];
        let is_untried = matches!(resource.phase, ResourcePhase::Stopped | ResourcePhase::Unknown)
            && (resource.external_fault().is_none() || self.goal() == Want::Stop);
        (is_untried && self.resources[..i].iter().any(may_create)).then(|| {
            let mut result = result.clone();
            result.attributes.remove(ELIGIBLE);
            result
        })
    }
}

impl ResourceState {
    /// Whether systemd may be restarting the resource. An open status check may be waiting for such
    /// a job.
    pub(crate) fn may_be_busy(&self) -> bool {
        (self.unclear.is_excused() && self.attributes.contains_key(BUSY))
            || (self.spec.may_be_unit() && !self.is_idle())
    }
}
