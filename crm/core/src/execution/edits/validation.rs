//! Runs readiness checks before a planned restart, so that a broken configuration does not stop a
//! working server.
//!
//! The checks are those of the definition that would be started: its `validate` commands, and for
//! an edit also the agents' `validate`. If one fails, a restart that an operator has asked for is
//! dropped. A restart for an edit waits, and the checks are repeated.

use super::progress::Clearance;
use crate::data::operation::{Action, INVALID, OpOutcome, OpResult};
use crate::data::packet::RestartValidation;
use crate::data::readiness::{ResourceOrder, resource_orders};
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{OpenCall, ResourceState, truncate_line};
use crate::model::{Cluster, Resource};
use crate::types::id::{GroupId, OpId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::sync::Arc;

const REPEAT_AFTER: Span = Span::secs(5);

/// Identifies a planned restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Restart {
    /// `crm restart` of a group.
    Counter(u64),
    /// A group has a new definition.
    Edit,
    /// A step in the restart of a service, named by the version of the record that began it.
    Step(Stamp),
    /// A service has a new definition, and it is not this node's turn yet.
    Rollout,
}

/// What decides how all groups of this node take an edit.
#[derive(Clone, Debug, Default)]
pub(crate) struct EditRules {
    pub(crate) cluster: Option<Arc<Cluster>>,
    /// The shell makes readiness checks.
    pub(crate) asks_agents: bool,
    pub(crate) is_forced: bool,
}

impl EditRules {
    /// Whether an edit of this group must pass the agents' readiness checks. A service is protected
    /// by its rollout instead (R35).
    pub(crate) fn protects(&self, id: &GroupId) -> bool {
        self.asks_agents
            && !self.is_forced
            && self.cluster.as_ref().is_some_and(|it| it.service_group(id).is_none())
    }
}

/// A restart, and the resources whose commands must pass first.
pub(crate) type Planned = (Restart, Vec<Resource>);

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Validation {
    planned: Option<Planned>,
    stage: Stage,
    /// Why the last checks have failed.
    pub(crate) refusal: Option<String>,
}

/// The progress of the checks for the planned restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Stage {
    /// The checks have ended, or there are none.
    #[default]
    Idle,
    /// The checks begin as soon as a resource is free for the call.
    Due,
    /// Only the result of this call counts. An earlier call may have checked another definition.
    Running(OpId),
    /// The checks of an edit have failed, and are due again at this time.
    RepeatAt(Time),
}

impl Validation {
    pub(crate) fn report(&self) -> Option<RestartValidation> {
        let running = self.awaits_result().then_some(RestartValidation::Running);
        self.refusal.clone().map(RestartValidation::Failed).or(running)
    }

    pub(crate) fn has_passed(&self, restart: Restart) -> bool {
        self.restart() == Some(restart) && !self.awaits_result() && self.refusal.is_none()
    }

    pub(crate) fn repeat_at(&self) -> Option<Time> {
        match self.stage {
            Stage::RepeatAt(at) => Some(at),
            Stage::Idle | Stage::Due | Stage::Running(_) => None,
        }
    }

    fn awaits_result(&self) -> bool {
        matches!(self.stage, Stage::Due | Stage::Running(_))
    }

    fn restart(&self) -> Option<Restart> {
        self.planned.as_ref().map(|(restart, _)| *restart)
    }

    fn begin(&mut self, planned: Option<Planned>) {
        let is_due = planned.as_ref().is_some_and(|(_, resources)| !resources.is_empty());
        let keeps_refusal = match (self.restart(), planned.as_ref().map(|it| it.0)) {
            // The refusal stays in the report until the next restart, so that the operator sees it.
            (Some(Restart::Counter(_) | Restart::Step(_)), None) => true,
            // The edit still waits for the same reason.
            (Some(Restart::Counter(_)), Some(Restart::Edit))
            | (Some(Restart::Step(_)), Some(Restart::Rollout)) => is_due,
            _ => false,
        };
        let refusal = self.refusal.take().filter(|_| keeps_refusal);
        let stage = if is_due { Stage::Due } else { Stage::Idle };
        *self = Validation { planned, stage, refusal };
    }
}

impl GroupState {
    /// Works out which restart is planned, and lets an edit go ahead once its checks have passed.
    pub(crate) fn review_validation(
        &mut self,
        now: Time,
        counters: Option<&SortedMap<GroupId, u64>>,
        rules: &EditRules,
    ) {
        if self.validation.has_passed(Restart::Edit) && !self.awaits_handover {
            self.edit.decide(Clearance::Given);
        }
        self.examine_edit(rules);
        if self.validation.repeat_at().is_some_and(|at| at <= now) {
            self.validation.stage = Stage::Due;
        }

        let asked = counters.and_then(|counters| counters.get(&self.id)).copied();
        let asked =
            asked.filter(|asked| *asked > self.restarts.done() && !self.restarts.is_under_way());
        let planned = match (asked, self.edit.incoming()) {
            (Some(asked), _) => Some((Restart::Counter(asked), self.testable(0, rules))),
            (None, Some(edit)) if edit.clearance == Clearance::Awaited => {
                if self.validation.restart() == Some(Restart::Edit) {
                    return;
                }
                Some((Restart::Edit, self.testable(edit.from, rules)))
            }
            _ => self.restarts.of_service().cloned(),
        };
        if self.validation.planned != planned {
            self.validation.begin(planned);
        }
    }

    /// Decides whether the incoming edit must wait for its checks. Only a working group is worth
    /// protecting: otherwise nothing can be lost, and the edit may be the repair.
    fn examine_edit(&mut self, rules: &EditRules) {
        let is_known = |resource: &ResourceState| resource.phase != ResourcePhase::Unknown;
        if self.resources.iter().all(is_known) {
            self.resume_edit(rules);
        }
        let Some(edit) = self.edit.incoming().filter(|it| it.clearance != Clearance::Given) else {
            return;
        };

        let is_protected = rules.protects(&self.id);
        let has_check =
            edit.resources.iter().any(|it| is_protected || it.options.validate.is_some());
        let works = !self.resources.is_empty() && self.resources.iter().all(ResourceState::is_up);
        let clearance = match edit.clearance {
            _ if self.goal() == Want::Stop || rules.is_forced || !has_check => Clearance::Given,
            Clearance::Undecided if !self.resources.iter().all(is_known) => return,
            Clearance::Undecided if !works => Clearance::Given,
            Clearance::Undecided => Clearance::Awaited,
            _ => return,
        };
        self.edit.decide(clearance);
        self.edit.allow_withdrawal(is_protected && clearance == Clearance::Awaited);
    }

    /// The resources of the newest definition, from this position on, that have something to check.
    fn testable(&self, from: usize, rules: &EditRules) -> Vec<Resource> {
        let is_awaited = self.holds_edit();
        let testable = self.definition().skip(from).filter(|new| {
            let is_up = self.resources.iter().any(|it| it.spec.id == new.id && it.is_up());
            match new.options.validate {
                _ if self.goal() == Want::Stop => false,
                Some(_) => is_awaited || is_up,
                None => is_awaited && rules.protects(&self.id),
            }
        });
        testable.cloned().collect()
    }

    /// Makes the checks that are due, in the place of a status check of one resource.
    pub(crate) fn begin_validation(&mut self, now: Time, rules: &EditRules, outputs: &mut Outputs) {
        // A result must be fresh when the restart begins. A service's standby has no goal here.
        // Others may be waiting for the edit of a group that cannot start before them (R34).
        let is_blocking = self.goal() == Want::Hold
            && (self.awaits_handover || (self.holds_edit() && self.all_stopped_from(0)));
        let may_restart =
            self.goal() == Want::Run || self.restarts.of_service().is_some() || is_blocking;
        let Validation { planned: Some((_, tested)), stage: Stage::Due, .. } = &self.validation
        else {
            return;
        };
        let is_early = self.awaits_handover && !self.may_stop_together;
        if self.maintenance || !may_restart || is_early || self.fallback.is_starting() {
            return;
        }

        let is_tested = |it: &ResourceState| tested.iter().any(|new| new.id == it.spec.id);
        let place =
            self.resources.iter().position(is_tested).or(self.resources.len().checked_sub(1));
        if let Some(i) = place.filter(|i| self.busy(*i).is_none()) {
            let orders = self.validation_orders(tested, rules);
            self.validation.stage =
                Stage::Running(self.call(now, i, Action::Status, orders, outputs));
        }
    }

    fn validation_orders(&self, tested: &[Resource], rules: &EditRules) -> Vec<ResourceOrder> {
        let mut of_edit = Vec::new();
        if let Some(cluster) =
            rules.cluster.as_ref().filter(|_| self.holds_edit() && rules.protects(&self.id))
            && let Some(group) = cluster.group(&self.id)
        {
            let running = Vec::from_iter(self.resources.iter().map(|it| it.spec.as_ref()));
            of_edit = resource_orders(cluster, group, &running);
        }

        let order = |resource: &Resource| match of_edit.iter().find(|it| it.spec.id == resource.id)
        {
            Some(order) => order.clone(),
            None => ResourceOrder { validate: false, runs: true, ..ResourceOrder::new(resource) },
        };
        tested.iter().map(order).collect()
    }

    pub(crate) fn validation_ended(
        &mut self,
        now: Time,
        (i, open): (usize, &OpenCall),
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        let validation = &mut self.validation;
        if validation.stage != Stage::Running(open.op) {
            return;
        }
        if open.cancelled || result.outcome == OpOutcome::Cancelled {
            validation.stage = Stage::Due;
            return;
        }
        validation.stage = Stage::Idle;
        if result.outcome == OpOutcome::Done {
            validation.refusal = None;
            return;
        }

        let named = result.attributes.get(INVALID).map(|name| name.as_str().into());
        let resource = named.unwrap_or_else(|| self.resources[i].spec.id.clone());
        let reason = truncate_line(result.reason.as_deref().unwrap_or("its checks gave no result"));
        if matches!(validation.restart(), Some(Restart::Edit | Restart::Rollout)) {
            validation.stage = Stage::RepeatAt(now + REPEAT_AFTER);
        }
        if validation.refusal.replace(reason.clone()).is_none() {
            outputs.event(EventData::RestartRefused { group: self.id.clone(), resource, reason });
        }
    }
}
