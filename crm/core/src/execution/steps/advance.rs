//! Carries out the steps of one group, and opens the calls of its agents.

use super::next_step::{self, Step};
use crate::data::operation::{Action, DataFacts, Operation};
use crate::data::planned_move::MoveStage;
use crate::data::readiness::ResourceOrder;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::edits::progress::Clearance;
use crate::execution::edits::validation::{EditRules, Restart};
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{OpenCall, Purpose};
use crate::execution::{ExecuteOutput, Want};
use crate::rules::invariant;
use crate::types::id::{GroupId, OpId};
use crate::types::time::Time;
use crm_collections::SortedMap;

impl GroupState {
    /// Takes all steps that are possible now.
    pub(crate) fn advance(
        &mut self,
        now: Time,
        counters: Option<&SortedMap<GroupId, u64>>,
        rules: &EditRules,
        outputs: &mut Outputs,
    ) {
        self.review_validation(now, counters, rules);
        self.count_restarts(counters, outputs);
        self.try_again(now, self.maintenance, outputs);
        self.review_planned_stop(now, rules, outputs);
        self.update_checks(now, self.maintenance, outputs);

        self.review_disks(now);
        // Each step starts, cancels or decides one thing, so the bound is never reached.
        for _ in 0..16 + 8 * self.resources.len() {
            self.review_fallback(now, outputs);
            let may_start = (!self.awaits_other_stops || self.can_keep_old_definition())
                && !self.awaits_fallback();
            let step = next_step::act(self).filter(|step| may_start || !step.is_for_start());
            let allowed = self.filter_by_order(now, step);
            let allowed = allowed.filter(|step| !self.drains_before(now, *step, rules, outputs));
            let Some(step) = allowed.or_else(|| next_step::check(self, now)) else { break };
            self.take_step(now, step, outputs);
        }
        self.update_checks(now, self.maintenance, outputs);

        // Validation begins last, so that a start or a stop of the resource goes first.
        self.review_validation(now, counters, rules);
        self.review_planned_stop(now, rules, outputs);
        self.begin_validation(now, rules, outputs);
        self.all_checked |= self.resources.iter().all(|it| it.phase != ResourcePhase::Unknown);
        for event in self.overdue(now) {
            outputs.event(event);
        }
        if let Some(event) = self.announce(now) {
            outputs.event(event);
        }
    }

    /// Takes up a restart that the record asks for. Where the group is not wanted there is
    /// nothing to restart.
    fn count_restarts(
        &mut self,
        counters: Option<&SortedMap<GroupId, u64>>,
        outputs: &mut Outputs,
    ) {
        let Some(counters) = counters else { return };
        let asked = counters.get(&self.id).copied().unwrap_or(0);
        let known = self.restarts.known();
        if asked == known || self.want == Want::Hold {
            return;
        }
        if asked < known || self.want == Want::Stop || self.retiring {
            self.restarts.skip_to(asked);
            return;
        }
        if !self.restarts.is_under_way() && !self.validation.has_passed(Restart::Counter(asked)) {
            if self.validation.refusal.is_some() {
                self.restarts.skip_to(asked);
            }
            return;
        }
        self.edit.decide(Clearance::Given);
        self.restarts.begin(asked);
        self.gave_up = None;
        self.restarted.clear();
        self.crashes = 0;
        outputs.event(EventData::GroupRestarting { group: self.id.clone(), by_operator: true });
    }

    fn take_step(&mut self, now: Time, step: Step, outputs: &mut Outputs) {
        match step {
            Step::Start(i) => {
                self.resources[i].set(ResourcePhase::Starting, None);
                self.open(now, i, Action::Start, outputs);
            }
            Step::Repeat(i) => {
                self.resources[i].repeat_due = false;
                self.open(now, i, Action::Start, outputs);
            }
            Step::Stop(i) => {
                self.resources[i].phase = ResourcePhase::Stopping;
                self.open(now, i, Action::Stop, outputs);
            }
            Step::Check(i) => self.open(now, i, Action::Status, outputs),
            Step::Cancel(i) | Step::CancelForStart(i) => {
                if let Some(open) = &mut self.resources[i].open {
                    open.cancelled = true;
                    outputs.queue.push_back(ExecuteOutput::Cancel { op: open.op });
                }
            }
            Step::HandleFailure(i) => self.handle_failure(now, i, outputs),
            Step::FinishRestart => self.finish_restart(now, outputs),
        }
    }

    fn open(&mut self, now: Time, i: usize, action: Action, outputs: &mut Outputs) {
        self.call(now, i, action, Vec::new(), outputs);
    }

    /// Opens an operation on a resource. See [`Operation::validates`].
    pub(crate) fn call(
        &mut self,
        now: Time,
        i: usize,
        action: Action,
        validates: Vec<ResourceOrder>,
        outputs: &mut Outputs,
    ) -> OpId {
        let op = outputs.next_op();
        let resource = &mut self.resources[i];
        let spec = resource.spec.clone();
        // Each resource has up to two checks, and a failed one is repeated.
        let checks = validates.iter().map(|it| it.spec.timeouts.status * 4);
        let usual = resource.timeout(action);
        let silence = resource.unclear.counted_silence().filter(|_| action == Action::Status);
        let own = silence.map_or(usual, |it| it.next_timeout(now, usual));
        let timeout = checks.fold(own, |sum, it| sum + it);
        let probe = resource.is_probed_by(action);
        resource.may_have_run |= action == Action::Start || action == Action::Promote;
        let purpose = match action {
            Action::Start if resource.phase == ResourcePhase::Running => Purpose::RepeatedStart,
            Action::Status if !validates.is_empty() => Purpose::Validation,
            _ => Purpose::Ordinary,
        };

        invariant!(resource.is_idle(), "a resource has two open calls");
        resource.open = Some(OpenCall {
            op,
            action,
            since: now,
            timeout,
            purpose,
            cancelled: false,
            needs_another_check: false,
            overdue: false,
            answers: self.data_request,
        });

        let group = self.id.clone();
        let resource = spec.id.clone();
        let stage =
            (action == Action::Stop && self.is_stop_planned()).then_some(MoveStage::Stopping);
        let facts = DataFacts { stage, ..self.data_facts.clone() };
        let operation =
            Operation { op, group, resource, action, timeout, spec, word: facts, probe, validates };
        outputs.queue.push_back(ExecuteOutput::Run(Box::new(operation)));
        op
    }
}
