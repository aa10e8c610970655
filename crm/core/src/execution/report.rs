//! Turns a group's state into a report for the coordinator and the operator.

use super::Want;
use super::group::GroupState;
use super::resource::{OpenCall, ResourceState};
use crate::data::operation::Action;
use crate::data::packet::{
    DeferredChange, Eligibility, GroupPhase, GroupReport, RestartValidation,
};
use crate::data::status::event::EventData;
use crate::data::status::{ResourcePhase, ResourceStatus};
use crate::model::OnDiskError;
use crate::rules::Rule;
use crate::types::time::{Span, Time};

/// The attribute by which an agent names the users of its resource that would make a stop fail.
const IN_USE: &str = "in_use";

impl GroupState {
    /// `Stopped` and `Failed` only if every resource is proved stopped and nothing that could
    /// start one is under way (H15).
    pub(super) fn phase(&self) -> GroupPhase {
        if self.is_stuck() {
            return GroupPhase::StopFailed;
        }
        let goal = self.goal();
        if self.resources.is_empty() && goal == Want::Run {
            return GroupPhase::Running;
        }
        // The group keeps its place here while an external fault lasts.
        let waits = goal == Want::Run && self.external_fault().is_some();
        if self.resources.iter().all(|resource| self.is_down(resource)) {
            if self.is_rechecking() {
                return GroupPhase::Unknown;
            }
            let failed = self.gave_up.is_some();
            return match (failed, waits) {
                (true, _) => GroupPhase::Failed,
                (false, true) => GroupPhase::Starting,
                (false, false) => GroupPhase::Stopped,
            };
        }
        let unknown = self.resources.iter().any(|r| r.phase == ResourcePhase::Unknown);
        let changing = self.resources.iter().any(ResourceState::is_changing);
        if unknown && !changing && !(self.all_checked && goal == Want::Run) {
            return GroupPhase::Unknown;
        }
        let up = self.resources.iter().all(ResourceState::is_up) && self.external_fault().is_none();
        let stopping = self.resources.iter().any(|r| r.phase == ResourcePhase::Stopping);
        let restarts = self.restarts_from().is_some() && !self.maintenance;
        match goal {
            _ if self.order.waits() => GroupPhase::Stopping,
            Want::Run | Want::Hold if up && !restarts => GroupPhase::Running,
            Want::Stop => GroupPhase::Stopping,
            Want::Hold if stopping && self.restarts_from().is_none() => GroupPhase::Stopping,
            Want::Run | Want::Hold => GroupPhase::Starting,
        }
    }

    fn is_down(&self, resource: &ResourceState) -> bool {
        if !Rule::OpenOperationRuns.holds() && self.goal() == Want::Stop {
            let starting = resource.open.as_ref().is_some_and(|open| open.action == Action::Start);
            return starting || resource.is_stopped();
        }
        resource.is_stopped() && !resource.is_changing()
    }

    pub(super) fn report(&self) -> GroupReport {
        let phase = self.phase();
        let extended_from = self.edit.extended_from().filter(|_| self.is_only_extended(phase));
        GroupReport {
            phase,
            reason: self.reason(phase),
            restarts_done: self.restarts.done(),
            redefining: self.edit.incoming().is_some() || self.awaits_fallback(),
            in_use: self.attribute(IN_USE),
            awaits_disk: self.awaits_disk(),
            check_fault: match self.want {
                Want::Stop if phase.is_stopped() => self.fatal_check.clone(),
                _ => self.check_fault(),
            },
            frozen: self.frozen_reason(),
            data: None,
            validation: self
                .edit
                .withdrawal()
                .cloned()
                .map(RestartValidation::Failed)
                .or(self.validation.report()),
            data_owners: self.resources.iter().filter_map(ResourceState::data_owners).collect(),
            extended_from: extended_from.and_then(|count| count.try_into().ok()),
            withheld: self.withheld(),
            is_unprepared: self.is_unprepared(phase),
            connections_cut: self.planned.connections_cut,
            address_unusable: self.resources.iter().any(ResourceState::is_unusable_address),
            deferred: self.deferred_change(phase).map(Box::new),
            can_resume: self.can_resume(),
            move_fault: self
                .attribute(crm_metadata::MOVE_FAULT)
                .filter(|_| self.planned.calls_agents),
        }
    }

    fn deferred_change(&self, phase: GroupPhase) -> Option<DeferredChange> {
        let (present, edit) = (self.present(), self.edit.incoming());
        let waits = match edit {
            Some(_) => self.maintenance || self.goal() == Want::Hold || self.holds_edit(),
            None => self.maintenance && present.first_down.is_some(),
        };
        if !waits || phase.is_stopped() || phase == GroupPhase::Unknown {
            return None;
        }

        let kept = edit.map_or(self.resources.len(), |it| it.from);
        Some(DeferredChange {
            kept: kept.try_into().ok()?,
            outgoing: self.resources.iter().skip(kept).map(|it| it.spec.id.clone()).collect(),
            first_down: present.first_down.and_then(|it| it.try_into().ok()),
            stopped_from: present.stopped_from.try_into().ok()?,
        })
    }

    /// The attribute of the first running resource that has it.
    fn attribute(&self, name: &str) -> Option<String> {
        let running = self.resources.iter().filter(|one| one.phase == ResourcePhase::Running);
        running.filter_map(|resource| resource.attributes.get(name).cloned()).next()
    }

    /// Which resource keeps the group from simply running or being stopped, and why.
    fn reason(&self, phase: GroupPhase) -> Option<String> {
        let first = |phase: ResourcePhase| self.resources.iter().find(|r| r.phase == phase);
        let first_remark = || self.resources.iter().find_map(ResourceState::remark);
        match phase {
            GroupPhase::Running => {
                let failed = first(ResourcePhase::Failed).and_then(|r| r.reason.clone());
                failed.or_else(|| first(ResourcePhase::Running)?.reason.clone())
            }
            GroupPhase::Stopped => first_remark().or_else(|| self.order.reason()),
            GroupPhase::Failed => self.gave_up.clone(),
            GroupPhase::StopFailed => {
                // The cluster decides the consequences.
                first(ResourcePhase::StopFailed)?.reason.clone()
            }
            GroupPhase::Unknown => {
                let unknown = first(ResourcePhase::Unknown)?;
                let unchecked = || format!("{} has not been checked yet", unknown.spec.id);
                Some(unknown.reason.clone().unwrap_or_else(unchecked))
            }
            _ if self.planned.is_draining() => Some("its connections are being drained".to_owned()),
            GroupPhase::Starting | GroupPhase::Stopping => {
                let own = self.gave_up.clone().or_else(first_remark);
                own.or_else(|| self.order.reason()).or_else(|| self.under_way())
            }
        }
    }

    fn under_way(&self) -> Option<String> {
        if self.restarts.is_under_way() {
            return Some("an operator asked for a restart".into());
        }
        if self.takes_edit() {
            return Some("the configuration changed what runs".into());
        }
        let busy = self.resources.iter().find(|resource| resource.is_changing())?;
        let action = busy.open.as_ref()?.action.as_str();
        Some(format!("{action} of {} is under way", busy.spec.id))
    }

    /// Whether this node could run the group, according to its agents. `None` if no agent answers.
    /// The least favourable answer counts. For a resource with data, a missing answer counts as
    /// unknown.
    pub(super) fn eligibility(&self) -> Option<Eligibility> {
        if let Some(why) = self.external_fault() {
            return Some(Eligibility { eligible: Some(false), reason: why.to_owned() });
        }
        let observed = self.resources.iter().filter(|r| r.spec.observe_everywhere);
        let answers = observed.filter_map(|resource| {
            let known = resource.eligible.clone();
            if !resource.spec.has_copies() {
                return known.filter(|answer| answer.eligible.is_some());
            }
            Some(known.unwrap_or_else(|| Eligibility {
                eligible: None,
                reason: format!("{} has not been checked yet", resource.spec.id),
            }))
        });
        let least = answers.min_by_key(|answer| match answer.eligible {
            Some(false) => 0,
            None => 1,
            Some(true) => 2,
        });
        // `on_disk_error: stay` also applies while a part of the group restarts.
        let stays = self.on_disk_error == OnDiskError::Stay
            && self.goal() == Want::Run
            && self.phase() == GroupPhase::Starting;
        least.map(|answer| Eligibility {
            eligible: answer.eligible.filter(|yes| *yes || !stays),
            ..answer
        })
    }

    pub(super) fn statuses(&self) -> Vec<ResourceStatus> {
        let statuses = self.resources.iter().map(|resource| ResourceStatus {
            id: resource.spec.id.clone(),
            agent: resource.spec.agent.to_string(),
            phase: if resource.awaits_check() { ResourcePhase::Starting } else { resource.phase },
            reason: resource.remark(),
            restarts: resource.restarts,
            attributes: resource.attributes.clone(),
        });
        statuses.collect()
    }

    /// Whether only the resources that an edit has appended are not running yet. That is no outage.
    pub(super) fn is_only_extended(&self, phase: GroupPhase) -> bool {
        matches!(phase, GroupPhase::Starting | GroupPhase::Unknown)
            && self.goal() != Want::Stop
            && self.edit.extended_from().is_some_and(|count| {
                self.restarts_from().is_none_or(|from| from >= count)
                    && self.resources.iter().take(count).all(ResourceState::is_up)
            })
    }

    /// The event for a change of phase. `None` if another event has reported it.
    pub(super) fn announce(&mut self, now: Time) -> Option<EventData> {
        let phase = self.phase();
        if self.is_only_extended(phase) {
            return None;
        }
        if !self.holds_edit() {
            self.edit.end_extension();
        }
        // Each new record pauses a start for a moment, which must not be logged as a new start.
        if (self.announced, phase) == (GroupPhase::Starting, GroupPhase::Unknown) {
            return None;
        }
        // A maintenance stops nothing, and a group that is found running may yet be adopted.
        if self.maintenance
            && (self.announced, phase) == (GroupPhase::Unknown, GroupPhase::Stopping)
        {
            return None;
        }

        let before = std::mem::replace(&mut self.announced, phase);
        if before == phase {
            return None;
        }
        let lasted = Span::millis(now.since(self.since).as_millis());
        self.since = now;
        let group = self.id.clone();
        Some(match (before, phase) {
            (GroupPhase::Unknown, GroupPhase::Running) => EventData::GroupAdopted { group },
            (_, GroupPhase::Running) => EventData::GroupRunning { group, lasted },
            (GroupPhase::Running, GroupPhase::Starting) if self.takes_edit() => {
                EventData::GroupRestarting { group, by_operator: false }
            }
            // The restart was logged when it was decided.
            (GroupPhase::Running, GroupPhase::Starting) => return None,
            (_, GroupPhase::Starting) => EventData::GroupStarting { group },
            (_, GroupPhase::Stopping) => EventData::GroupStopping { group },
            (GroupPhase::Unknown, GroupPhase::Stopped) => return None,
            (
                GroupPhase::Stopped | GroupPhase::Failed,
                GroupPhase::Stopped | GroupPhase::Failed,
            ) => return None,
            (_, GroupPhase::Stopped | GroupPhase::Failed) => {
                EventData::GroupStopped { group, lasted }
            }
            (_, GroupPhase::StopFailed | GroupPhase::Unknown) => return None,
        })
    }

    /// Reports each overdue operation once. It still counts as open.
    pub(super) fn overdue(&mut self, now: Time) -> Vec<EventData> {
        let group = self.id.clone();
        let late = |resource: &mut ResourceState| {
            let open: &mut OpenCall = resource.open.as_mut()?;
            open.overdue_at().filter(|at| *at <= now)?;
            open.overdue = true;
            let (id, action) = (&resource.spec.id, open.action.as_str());

            resource.eligible = resource.eligible.take().map(|last| Eligibility {
                eligible: None,
                reason: format!("{action} of {id} does not end; before: {}", last.reason),
            });
            let (group, resource, action) = (group.clone(), id.clone(), action.to_owned());
            Some(EventData::OperationOverdue { group, resource, action, timeout: open.timeout })
        };
        self.resources.iter_mut().filter_map(late).collect()
    }
}
