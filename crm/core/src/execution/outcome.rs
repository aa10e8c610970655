//! Derives a resource's state from the result of an operation.

use super::Want;
use super::failures::external_fault::{ELIGIBLE, FaultEnd, is_ineligible, reported_fault};
use super::failures::recovery::{describe, lacks_something};
use super::group::GroupState;
use super::outputs::Outputs;
use super::resource::{FailureResponse, OpenCall, Purpose, ResourceState, truncate_line};
use crate::data::operation::{Action, BUSY, OpOutcome, OpResult, SHORTAGE};
use crate::data::packet::{Eligibility, FailureKind};
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::model::{AgentClass, OnFail};
use crate::types::id::{GroupId, ResourceId};
use crate::types::time::Time;

/// The meaning of an answer of `status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Running,
    NotRunning,
    /// The agent or one of its prerequisites is missing here, so it cannot have started anything.
    Missing,
    /// Neither running nor stopped. This never counts as stopped.
    Unclear,
}

impl GroupState {
    /// Applies the result of a call. No process of that call is left.
    pub(super) fn call_ended(
        &mut self,
        now: Time,
        i: usize,
        open: OpenCall,
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        self.excuse_silence(now);
        if open.purpose == Purpose::Validation {
            if open.needs_another_check {
                self.resources[i].check_soon(now);
            }
            return self.validation_ended(now, (i, &open), result, outputs);
        }
        let is_status = open.action == Action::Status && !open.cancelled;
        let is_good =
            |it: &OpResult| matches!(it.outcome, OpOutcome::Done | OpOutcome::RunningPromoted);
        if is_status && !is_good(result) {
            self.resources[i].failure_time.check_failed(open.since);
        }
        if is_status && self.excuse_status(now, i, result, outputs) {
            return;
        }
        let excused = self.excuse_interface(i, result);
        let result = excused.as_ref().unwrap_or(result);

        match open.action {
            _ if open.purpose == Purpose::RepeatedStart => {
                self.repeat_ended(now, i, &open, result, outputs)
            }
            Action::Start | Action::Promote => self.start_ended(now, i, &open, result, outputs),
            Action::Stop | Action::Demote => self.stop_ended(now, i, result, outputs),
            Action::Status | Action::Sync => self.status_ended(now, i, &open, result, outputs),
        }
        let was_frozen = self.frozen.is_some();
        self.update_frozen(now, i, outputs);

        let resource = &mut self.resources[i];
        // A check that waited for the end of a freeze was slow because of the freeze. Its duration
        // must not count towards a later outage.
        if is_good(result) && is_status && !was_frozen {
            resource.failure_time.check_passed(open.since, now);
        } else if is_good(result) {
            resource.failure_time.worked(now);
        }
        resource.read_peers(&open, result);
        resource.check_when_asked(now, result);
        let started = open.action == Action::Start && resource.phase == ResourcePhase::Running;
        match (open.needs_another_check, started) {
            (true, true) => resource.note_event_during_start(now),
            (true, false) => resource.check_soon(now),
            (false, _) => {}
        }
        if open.action == Action::Stop {
            resource.delay_check_if_stopped(now);
        }
    }

    fn start_ended(
        &mut self,
        now: Time,
        i: usize,
        open: &OpenCall,
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        let resource = &mut self.resources[i];
        resource.take_attributes(result);
        let reason = describe(resource, Action::Start, result);
        let in_place = resource.external_faults.restores_in_place();
        match result.outcome {
            OpOutcome::Done | OpOutcome::RunningPromoted => {
                resource.set(ResourcePhase::Running, None);
                resource.spread_checks(now, &self.id);
                if in_place {
                    self.repeat_hooks();
                } else {
                    resource.await_check(now);
                }
                return;
            }
            // The address has lost its network since the `status`, as during a restart of the
            // network.
            _ if in_place
                && reported_fault(resource, result).is_some()
                && is_ineligible(result) =>
            {
                resource.set(ResourcePhase::Running, None);
                self.handle_external_fault(now, i, result, outputs);
                return;
            }
            // The unit's timeout was raised since the last status check, and its job goes on.
            _ if result.attributes.contains_key(BUSY)
                && resource.timeout(Action::Start) > open.timeout =>
            {
                resource.set(ResourcePhase::Unknown, None);
                resource.next_check = now;
                return;
            }
            // Without an agent nothing was started, and no stop is possible.
            OpOutcome::Missing => resource.set(ResourcePhase::Stopped, Some(reason.clone())),
            // The resource may be half started, so a stop follows.
            _ => {
                resource.set(ResourcePhase::Failed, Some(reason.clone()));
                resource.response = FailureResponse::Recover;
            }
        }
        resource.next_check = now + resource.interval();
        if open.cancelled {
            return;
        }
        // `on_fail: ignore` does not apply to storage, because the later resources must not run
        // without it. Nor does it apply to a group's only resource.
        let is_ignored = resource.spec.on_fail == OnFail::Ignore && !resource.spec.is_storage();
        match reported_fault(resource, result) {
            _ if is_ignored && self.resources.len() > 1 => {
                self.resources[i].phase = ResourcePhase::Failed;
                self.resources[i].response = FailureResponse::Ignore;
                let (group, resource, _) = self.event_subject(i);
                outputs.event(EventData::ResourceFailed { group, resource, reason });
            }
            Some(_) if self.withdraw(now, i, &reason, outputs) => {}
            Some(why) => self.begin_external_fault(now, i, why, FaultEnd::SeenByRetry, outputs),
            None => self.give_up(now, i, FailureKind::Start, reason, outputs),
        }
    }

    fn stop_ended(&mut self, now: Time, i: usize, result: &OpResult, outputs: &mut Outputs) {
        let resource = &mut self.resources[i];
        resource.take_attributes(result);
        let id = resource.spec.id.clone();
        if matches!(result.outcome, OpOutcome::Done | OpOutcome::NotRunning) {
            self.mark_stopped(now, i, outputs);
            return;
        }
        let reason = describe(resource, Action::Stop, result);
        // systemd has given the unit more time. The agent sets a limit to that.
        if result.attributes.contains_key(BUSY) && resource.spec.agent.class == AgentClass::Systemd
        {
            resource.set(ResourcePhase::Failed, Some(reason));
            resource.response = FailureResponse::Recover;
            return;
        }
        if self.never_ran(&self.resources[i]) {
            // There is no evidence that it was running. A status check decides.
            let resource = &mut self.resources[i];
            resource.set(ResourcePhase::Unknown, Some(reason));
            resource.unstoppable = true;
            resource.next_check = now;
            return;
        }
        let resource = &mut self.resources[i];
        resource.set(ResourcePhase::StopFailed, Some(reason.clone()));
        resource.repeats_stop = result.attributes.contains_key(SHORTAGE);
        resource.next_check = now + resource.interval();
        outputs.failure(&self.id, &id, FailureKind::Stop, &reason);
        outputs.event(EventData::StopFailed { group: self.id.clone(), resource: id, reason });
    }

    /// A resource is proved stopped.
    fn mark_stopped(&mut self, now: Time, i: usize, outputs: &mut Outputs) {
        let group = &self.id;
        let resource = &mut self.resources[i];
        // Keep the reason why the group was given up or is waiting.
        let stays = self.gave_up.is_some() || resource.external_fault().is_some();
        let reason = resource.reason.take().filter(|_| stays);
        resource.set(ResourcePhase::Stopped, reason);
        if resource.spec.observe_everywhere {
            resource.next_check = now;
        } else {
            outputs.unwatch(group, &resource.spec.id);
        }
    }

    fn status_ended(
        &mut self,
        now: Time,
        i: usize,
        open: &OpenCall,
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        let goal = self.goal();
        let never_ran = self.never_ran(&self.resources[i]);
        let resource = &mut self.resources[i];
        // The answer may predate a stop.
        if open.cancelled {
            resource.next_check = now;
            return;
        }
        let before = resource.phase;
        let reason = describe(resource, Action::Status, result);
        resource.last_status_at = Some(now);
        resource.unclear.end_recheck();
        resource.next_check = now + resource.interval();
        resource.take_attributes(result);
        resource.read_eligibility(result, &reason);
        resource.read_findings(result);
        // A resource that ran here a moment ago was started somehow, even if its agent is missing
        // now.
        let unseen = before == ResourcePhase::Unknown && !resource.may_have_run;
        let lacks = unseen && lacks_something(&resource.spec, Action::Status, result.outcome);
        let answer = answer(result.outcome, lacks);
        if self.waits_for_answer(now, i, open, result)
            || self.handle_external_fault(now, i, result, outputs)
        {
            return;
        }
        let resource = &mut self.resources[i];
        match (answer, before) {
            (Answer::Running, ResourcePhase::Unknown) => {
                resource.set(ResourcePhase::Running, None);
                resource.spread_checks(now, &self.id);
            }
            (Answer::Running, ResourcePhase::Running) => {
                resource.unclear.note_clear_answer();
                resource.reason = None;
                resource.skip_polling_if_watched(now);
            }
            (Answer::Running, ResourcePhase::Stopped) => {
                resource.set(ResourcePhase::Running, None);
                let (group, resource, agent) = self.event_subject(i);
                outputs.event(EventData::FoundRunning { group, resource, agent });
            }
            (Answer::Running, ResourcePhase::Failed)
                if resource.response != FailureResponse::Recover
                    && !resource.is_held_down_by_check() =>
            {
                resource.set(ResourcePhase::Running, None);
                let (group, resource, agent) = self.event_subject(i);
                outputs.event(EventData::ResourceRecovered { group, resource, agent });
            }
            (Answer::NotRunning, ResourcePhase::Unknown) => {
                resource.set(ResourcePhase::Stopped, None);
            }
            (Answer::NotRunning, ResourcePhase::StopFailed) => {
                self.mark_stopped(now, i, outputs);
                let (group, resource, agent) = self.event_subject(i);
                outputs.event(EventData::FoundStopped { group, resource, agent });
            }
            (Answer::NotRunning | Answer::Missing, ResourcePhase::Running) => {
                self.fail(now, i, result, outputs);
            }
            (Answer::NotRunning, ResourcePhase::Failed) if resource.is_tolerated() => {
                self.fail(now, i, result, outputs);
            }
            (_, ResourcePhase::StopFailed)
                if resource.repeats_stop && !result.attributes.contains_key(SHORTAGE) =>
            {
                resource.set(ResourcePhase::Failed, resource.reason.clone());
                resource.response = FailureResponse::Recover;
            }
            (Answer::Missing, ResourcePhase::Unknown) if !resource.may_have_run => {
                resource.set(ResourcePhase::Stopped, Some(reason));
            }
            (Answer::Unclear | Answer::Missing, ResourcePhase::Unknown)
                if never_ran && resource.unstoppable =>
            {
                resource.set(ResourcePhase::Stopped, Some(reason));
                let (group, resource, agent) = self.event_subject(i);
                outputs.event(EventData::StatusUnclear { group, resource, agent });
            }
            (Answer::Unclear | Answer::Missing, ResourcePhase::Unknown) => {
                resource.unclear.count_unclear_answer();
                resource.reason = Some(reason);
                if (goal == Want::Run || never_ran) && resource.unclear.unclear_answers() == 1 {
                    resource.next_check = now;
                }
            }
            (Answer::Unclear, ResourcePhase::Running)
                if resource.unclear.unclear_answers() == 0 =>
            {
                // One failed check is not yet a failure, so check once more.
                resource.unclear.count_unclear_answer();
                resource.reason = Some(reason);
                resource.next_check = now;
            }
            (Answer::Unclear, ResourcePhase::Running) => self.fail(now, i, result, outputs),
            _ => {}
        }
        let resource = &mut self.resources[i];
        resource.review_external_fault(now, result, goal);
        if resource.phase != before {
            resource.false_alarms = 0;
        }
        if answer == Answer::Running && resource.phase == ResourcePhase::Running {
            self.note_repair(i, result, outputs);
        }
    }

    /// The group, the resource and its agent.
    pub(super) fn event_subject(&self, i: usize) -> (GroupId, ResourceId, String) {
        let spec = &self.resources[i].spec;
        (self.id.clone(), spec.id.clone(), spec.agent.to_string())
    }
}

fn answer(outcome: OpOutcome, lacks_something: bool) -> Answer {
    match outcome {
        OpOutcome::Done | OpOutcome::RunningPromoted => Answer::Running,
        OpOutcome::NotRunning => Answer::NotRunning,
        OpOutcome::Missing => Answer::Missing,
        _ if lacks_something => Answer::Missing,
        _ => Answer::Unclear,
    }
}

impl ResourceState {
    /// Reads the attribute `eligible`, which tells whether this node could serve the data. Its
    /// first word is `yes` or `no`; any other means unknown. The reason is the rest of the
    /// attribute, or else the reason of the call.
    fn read_eligibility(&mut self, result: &OpResult, failure: &str) {
        if !self.spec.observe_everywhere {
            self.eligible = None;
            return;
        }
        let answered = matches!(
            result.outcome,
            OpOutcome::Done | OpOutcome::RunningPromoted | OpOutcome::NotRunning
        );
        let attribute = result.attributes.get(ELIGIBLE).map_or("", String::as_str).trim();
        let (value, why) = attribute.split_once(char::is_whitespace).unwrap_or((attribute, ""));
        let eligible = match value {
            "yes" if answered => Some(true),
            "no" if answered => Some(false),
            _ => None,
        };
        let reasons = [why, result.reason.as_deref().unwrap_or_default()];
        let reason = match reasons.into_iter().find(|text| !text.is_empty()) {
            _ if !answered => failure.to_owned(),
            Some(text) => truncate_line(text),
            None if eligible.is_some() => String::new(),
            None => format!("{} does not say whether it is eligible", self.spec.agent),
        };
        self.eligible = Some(Eligibility { eligible, reason });
    }
}
