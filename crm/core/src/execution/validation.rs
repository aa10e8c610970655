//! Runs `validate` commands before a planned restart, so that a broken configuration does not stop a
//! working server.
//!
//! The commands are those of the definition that would be started. If one fails, a restart that an
//! operator has asked for is dropped. A restart for an edit waits, and the commands are repeated.

use super::Want;
use super::edit::Clearance;
use super::group::GroupState;
use super::outputs::Outputs;
use super::resource::{Open, ResourceState, cut};
use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::packet::RestartValidation;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::model::Resource;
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

/// A restart, and the resources whose commands must pass first.
pub(crate) type Planned = (Restart, Vec<Resource>);

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Validation {
    planned: Option<Planned>,
    /// How many commands of this round have not passed yet.
    left: usize,
    /// The call that was made for this restart. The result of an earlier one may be outdated.
    call: Option<OpId>,
    pub(super) refusal: Option<String>,
    pub(super) repeat_at: Option<Time>,
}

impl Validation {
    pub(super) fn report(&self) -> Option<RestartValidation> {
        let running = (self.left > 0).then_some(RestartValidation::Running);
        self.refusal.clone().map(RestartValidation::Failed).or(running)
    }

    pub(super) fn has_passed(&self, restart: Restart) -> bool {
        self.restart() == Some(restart) && self.left == 0 && self.refusal.is_none()
    }

    fn restart(&self) -> Option<Restart> {
        self.planned.as_ref().map(|(restart, _)| *restart)
    }

    fn next(&self) -> Option<&Resource> {
        let (_, resources) = self.planned.as_ref()?;
        resources.get(resources.len().checked_sub(self.left)?)
    }

    fn begin(&mut self, planned: Option<Planned>) {
        let left = planned.as_ref().map_or(0, |(_, resources)| resources.len());
        let keeps_refusal = match (self.restart(), planned.as_ref().map(|it| it.0)) {
            // It stays in the report until the next restart, so that the operator sees it.
            (Some(Restart::Counter(_) | Restart::Step(_)), None) => true,
            // The edit still waits for the same reason.
            (Some(Restart::Counter(_)), Some(Restart::Edit))
            | (Some(Restart::Step(_)), Some(Restart::Rollout)) => left > 0,
            _ => false,
        };
        let refusal = self.refusal.take().filter(|_| keeps_refusal);
        *self = Validation { planned, left, refusal, ..Validation::default() };
    }
}

impl GroupState {
    /// Works out which restart is planned, and lets an edit go ahead once its commands have passed.
    pub(super) fn review_validation(
        &mut self,
        now: Time,
        counters: Option<&SortedMap<GroupId, u64>>,
    ) {
        if self.validation.has_passed(Restart::Edit) {
            self.edit.decide(Clearance::Given);
        }
        self.examine_edit();

        let asked = counters.and_then(|counters| counters.get(&self.id)).copied();
        let asked =
            asked.filter(|asked| *asked > self.restarts.done() && !self.restarts.is_under_way());
        let planned = match (asked, self.edit.incoming()) {
            (Some(asked), _) => Some((Restart::Counter(asked), self.testable(0))),
            (None, Some(edit)) if edit.clearance == Clearance::Awaited => {
                Some((Restart::Edit, self.testable(edit.from)))
            }
            _ => self.restarts.of_service().cloned(),
        };

        let validation = &mut self.validation;
        if validation.planned != planned {
            validation.begin(planned);
        } else if validation.repeat_at.take_if(|at| *at <= now).is_some() {
            validation.left = planned.map_or(0, |(_, resources)| resources.len());
        }
    }

    /// An edit waits only for a group that works. Otherwise there is nothing to lose, and the edit may
    /// be the repair.
    fn examine_edit(&mut self) {
        let is_known = |resource: &ResourceState| resource.phase != ResourcePhase::Unknown;
        if self.resources.iter().all(is_known) {
            self.resume_edit();
        }

        let Some(edit) = self.edit.incoming().filter(|it| it.clearance != Clearance::Given) else {
            return;
        };
        let has_command = edit.resources.iter().any(|it| it.options.validate.is_some());
        let works = !self.resources.is_empty() && self.resources.iter().all(ResourceState::is_up);
        let clearance = match edit.clearance {
            _ if self.goal() == Want::Stop || !has_command => Clearance::Given,
            Clearance::Undecided if !self.resources.iter().all(is_known) => return,
            Clearance::Undecided if !works => Clearance::Given,
            _ if self.testable(edit.from).is_empty() => Clearance::Given,
            _ => Clearance::Awaited,
        };
        self.edit.decide(clearance);
    }

    /// The resources of the newest definition, from this position on, whose commands can be run now. A
    /// new resource may need an earlier one that does not run yet.
    fn testable(&self, from: usize) -> Vec<Resource> {
        let is_awaited = self.holds_edit();
        let mut has_base = true;
        let testable = self.definition().skip(from).filter(|new| {
            let present =
                self.resources.iter().find(|it| it.spec.id == new.id || it.spec.acts_alike(new));
            let can_run = present.map_or(has_base, |it| it.is_up() || is_awaited);
            has_base &= present.is_some_and(|it| it.spec.acts_alike(new));
            can_run && new.options.validate.is_some() && self.goal() != Want::Stop
        });
        testable.cloned().collect()
    }

    /// Calls the next command, in the place of a status check of its resource.
    pub(super) fn call_validate_command(&mut self, now: Time, duties: &mut Outputs) {
        // A result must be fresh when the restart begins. A service's standby has no goal here.
        let may_restart = self.goal() == Want::Run || self.restarts.of_service().is_some();
        if self.maintenance || !may_restart || self.validation.call.is_some() {
            return;
        }
        let Some(command) = self.validation.next().and_then(Resource::validator) else { return };

        let own = self.resources.iter().position(|it| it.spec.id == command.id);
        let place = own.or(self.resources.len().checked_sub(1));
        if let Some(i) = place.filter(|i| self.busy(*i).is_none()) {
            self.call(now, i, Action::Status, Arc::new(command), duties);
            self.validation.call = self.resources[i].open.as_ref().map(|open| open.op);
        }
    }

    pub(super) fn validation_ended(
        &mut self,
        now: Time,
        open: &Open,
        result: &OpResult,
        duties: &mut Outputs,
    ) {
        let validation = &mut self.validation;
        if validation.call.take_if(|call| *call == open.op).is_none() || open.cancelled {
            return;
        }
        let Some(resource) = validation.next().map(|it| it.id.clone()) else { return };
        if result.outcome == OpOutcome::Done {
            validation.left -= 1;
            validation.refusal.take_if(|_| validation.left == 0);
            return;
        }

        let why = result.reason.as_deref().unwrap_or("its `validate` command gave no result");
        let reason = cut(&format!("{resource}: {why}"));
        validation.left = 0;
        if matches!(validation.restart(), Some(Restart::Edit | Restart::Rollout)) {
            validation.repeat_at = Some(now + REPEAT_AFTER);
        }
        if validation.refusal.replace(reason.clone()).is_none() {
            duties.event(EventData::RestartRefused { group: self.id.clone(), resource, reason });
        }
    }
}
