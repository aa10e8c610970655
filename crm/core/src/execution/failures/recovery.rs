//! Handles a failure: the executor restarts in place up to a limit, then gives the group up on this
//! node.

use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::packet::{FailureKind, GroupPhase};
use crate::data::status::ResourcePhase;
use crate::data::status::event::{Event, EventData, RestartCount};
use crate::execution::edits::progress::Clearance;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState, truncate_line};
use crate::execution::{Alternative, Want};
use crate::model::{AgentClass, OnFail, Resource};
use crate::types::time::{Span, Time};

/// The most restarts that are remembered, whatever the configuration says.
const RESTARTS_MAX: usize = 1000;

impl GroupState {
    /// `status` proved that a resource does not run though it should.
    pub(crate) fn fail(&mut self, now: Time, i: usize, result: &OpResult, outputs: &mut Outputs) {
        let goal = self.goal();
        let resource = &mut self.resources[i];
        let reason = describe(resource, Action::Status, result);
        resource.check.caused_failure = false;
        resource.set(ResourcePhase::Failed, Some(reason.clone()));
        if goal == Want::Stop {
            // It is to be stopped anyway.
            resource.response = FailureResponse::Recover;
            return;
        }
        if self.maintenance && result.outcome == OpOutcome::NotRunning {
            let (group, resource, agent) = self.event_subject(i);
            return outputs.event(EventData::StoppedInMaintenance { group, resource, agent });
        }

        let Resource { id, agent, .. } = &*resource.spec;
        let reason = match result.outcome {
            OpOutcome::NotRunning => {
                with_agent_reason(format!("{id} ({agent}) stopped unexpectedly"), result)
            }
            _ => reason,
        };
        let lasted =
            resource.failure_time.estimate().map(|at| Span::millis(now.since(at).as_millis()));
        let (group, resource) = (self.id.clone(), id.clone());
        outputs.event(Event {
            lasted,
            ..EventData::ResourceFailed { group, resource, reason }.into()
        });
    }

    /// Decides how to handle a failed resource of a group that is wanted here.
    pub(crate) fn handle_failure(&mut self, now: Time, i: usize, outputs: &mut Outputs) {
        if self.never_ran(&self.resources[i]) {
            // Nothing has failed here yet. A stop is harmless where nothing runs, and settles the
            // state that `status` left unknown.
            let resource = &mut self.resources[i];
            resource.set(ResourcePhase::Failed, resource.reason.clone());
            resource.response = FailureResponse::Recover;
            return;
        }
        self.crashes = self.crashes.saturating_add(1);
        let may_restart = self.may_restart(now);
        let limit = self.restart;
        let made = self.restarted.len() + 1;
        let resource = &mut self.resources[i];
        let id = resource.spec.id.clone();
        let reason = resource.reason.clone().unwrap_or_else(|| format!("{id} gives no answer"));
        let on_fail = match (resource.spec.on_fail, resource.phase) {
            // The resource was never seen running, or a later stop may have hit it. If the failure
            // were ignored, it might never start.
            (OnFail::Ignore, ResourcePhase::Unknown) => OnFail::Restart,
            (on_fail, _) => on_fail,
        };
        resource.set(ResourcePhase::Failed, Some(reason.clone()));
        // If no other node could run the group, one more restart costs less than a stop. If the
        // health check still fails afterwards, the resource is left running.
        let must_stay = self.alternative != Alternative::Available
            && std::mem::take(&mut resource.check.caused_failure);
        match on_fail {
            OnFail::Restart | OnFail::Move
                if must_stay || (may_restart && on_fail == OnFail::Restart) =>
            {
                resource.response = FailureResponse::Recover;
                resource.restarts = resource.restarts.saturating_add(1);
                self.restarted.push_back(now);
                let restart =
                    RestartCount { number: made, allowed: limit.count, window: limit.window };
                let (group, resource) = (self.id.clone(), id);
                outputs.event(EventData::ResourceRestarting { group, resource, reason, restart });
            }
            OnFail::Restart if limit.count > 0 => {
                resource.response = FailureResponse::Recover;
                let text = format!(
                    "{reason}; {} restarts within {} are used up",
                    limit.count, limit.window
                );
                self.give_up(now, i, FailureKind::Run, text, outputs);
            }
            OnFail::Restart | OnFail::Move => {
                resource.response = FailureResponse::Recover;
                self.give_up(now, i, FailureKind::Run, reason, outputs);
            }
            OnFail::Ignore => resource.response = FailureResponse::Ignore,
            OnFail::Block => {
                resource.response = FailureResponse::Block;
                // Report the failure, so that the record has an entry for `crm clear` to remove.
                outputs.failure(&self.id, &id, FailureKind::Block, &reason);
                outputs.event(EventData::GroupBlocked {
                    group: self.id.clone(),
                    resource: id,
                    reason,
                });
            }
        }
    }

    /// Names the resources that a group lacks although it was just reported as running. To a
    /// reader of the history, that report has ended all earlier failures.
    pub(crate) fn report_ignored_failures(&self, outputs: &mut Outputs) {
        let failed = self.resources.iter().filter(|it| it.phase == ResourcePhase::Failed);
        for failed in failed.filter(|it| it.response == FailureResponse::Ignore) {
            let (group, resource) = (self.id.clone(), failed.spec.id.clone());
            let reason = format!("{group} runs without {resource}, which has `on_fail: ignore`");
            outputs.event(EventData::ResourceFailed { group, resource, reason });
        }
    }

    fn may_restart(&mut self, now: Time) -> bool {
        let window = self.restart.window;
        while self.restarted.front().is_some_and(|first| now.since(*first) >= window) {
            self.restarted.pop_front();
        }
        self.restarted.len() < RESTARTS_MAX.min(self.restart.count as usize)
    }

    /// The group cannot run here. Stops all of it and reports that to the coordinator.
    pub(crate) fn give_up(
        &mut self,
        now: Time,
        i: usize,
        kind: FailureKind,
        reason: String,
        outputs: &mut Outputs,
    ) {
        if self.gave_up.is_some() || self.withdraw(now, i, &reason, outputs) {
            return;
        }
        let (group, resource) = (self.id.clone(), self.resources[i].spec.id.clone());
        if self.yield_to_edit(i) {
            return outputs.event(EventData::StartFailed { group, resource, reason });
        }
        outputs.failure(&group, &resource, kind, &reason);
        self.gave_up = Some(reason.clone());
        self.fatal_check =
            self.check_fault().filter(|it| it.resource == resource && it.health.is_failing());
        outputs.event(match kind {
            FailureKind::Start => EventData::StartFailed { group, resource, reason },
            _ => EventData::GroupFailed { group, resource, reason },
        });
    }

    /// Retries a group that was given up. A coordinator would move it within moments, but without
    /// one no other node will try.
    pub(crate) fn try_again(&mut self, now: Time, maintenance: bool, outputs: &mut Outputs) {
        if self.gave_up.is_none() || self.want != Want::Run || maintenance {
            self.retry.rests();
            if self.announced == GroupPhase::Running {
                self.retry.works(now);
            }
        } else if self.all_stopped_from(0) && self.retry.is_due(now) {
            let crashes = self.crashes;
            self.clear(now);
            self.crashes = crashes;
            outputs.event(EventData::RetryingHere {
                group: self.id.clone(),
                next_in: self.retry.pause(),
            });
        }
    }

    /// Forgets failures, so that everything is tried again (`crm clear`).
    pub(crate) fn clear(&mut self, now: Time) {
        (self.gave_up, self.fatal_check) = (None, None);
        if self.edit.clearance() == Some(Clearance::Withdrawn) {
            self.edit.decide(Clearance::Undecided);
        }
        self.restarted.clear();
        self.crashes = 0;
        for resource in &mut self.resources {
            resource.clear(now);
        }
    }
}

impl ResourceState {
    fn clear(&mut self, now: Time) {
        self.restarts = 0;
        self.external_faults = Default::default();
        self.disk_suspicion = Default::default();
        match self.phase {
            ResourcePhase::StopFailed => {
                self.phase = ResourcePhase::Failed;
                self.response = FailureResponse::Recover;
            }
            // This function also runs when a failure expires, which must not restart a tolerated
            // resource.
            ResourcePhase::Failed if self.is_tolerated() => {}
            // The failure was blocked or ignored so far, and the operator wants another try.
            ResourcePhase::Failed => self.response = FailureResponse::Recover,
            ResourcePhase::Unknown => self.next_check = now,
            _ => {}
        }
    }
}

/// Whether an installed agent reports a missing prerequisite. The exit codes of an administrator's
/// `check` command have no such meaning.
pub(crate) fn lacks_something(spec: &Resource, action: Action, outcome: OpOutcome) -> bool {
    const NOT_INSTALLED: i32 = 5;
    const CHECK: &str = "check";
    let by_number = matches!(spec.agent.class, AgentClass::Lsb | AgentClass::Heartbeat)
        && action == Action::Status
        && spec.params.contains_key(CHECK);
    outcome == OpOutcome::Failed { code: NOT_INSTALLED } && !by_number
}

/// Describes an operation's result for people. The agent's own message comes last.
pub(crate) fn describe(resource: &ResourceState, asked: Action, result: &OpResult) -> String {
    let spec = &resource.spec;
    let (id, agent, action) = (&spec.id, &spec.agent, asked.as_str());
    let text = match result.outcome {
        OpOutcome::Done | OpOutcome::RunningPromoted => format!("{action} of {id} succeeded"),
        OpOutcome::NotRunning => format!("{id} ({agent}) is not running"),
        outcome if lacks_something(spec, asked, outcome) => {
            format!(
                "{action} of {id} ({agent}) reports that something it needs is not installed on \
                 this node"
            )
        }
        // The agent reported success, but its own `status` contradicts that.
        OpOutcome::Failed { code: 0 } => format!("{action} of {id} ({agent}) failed"),
        OpOutcome::Failed { code } => {
            format!("{action} of {id} ({agent}) failed with exit code {code}")
        }
        OpOutcome::Signalled { signal } => {
            format!("{action} of {id} ({agent}) was killed by signal {signal}")
        }
        OpOutcome::TimedOut => {
            let timeout = resource.timeout(asked);
            format!("{action} of {id} ({agent}) did not end within {timeout} and was killed")
        }
        OpOutcome::Cancelled => format!("{action} of {id} ({agent}) was cut off"),
        OpOutcome::Missing => {
            format!("there is no agent `{agent}` on this node, which {id} needs for {action}")
        }
    };
    with_agent_reason(text, result)
}

fn with_agent_reason(text: String, result: &OpResult) -> String {
    match result.reason.as_deref().map(str::trim).filter(|reason| !reason.is_empty()) {
        Some(reason) => truncate_line(&format!("{text}: {reason}")),
        None => text,
    }
}
