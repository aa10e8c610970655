//! The executor runs a service with `kind: everywhere` like a group of one resource. This file
//! turns the state and the events of that group into those of a service.

use super::Want;
use super::group::GroupState;
use crate::data::checks::Health;
use crate::data::packet::GroupPhase;
use crate::data::status::event::{Event, EventData};
use crate::data::status::{NeedReport, NeedState, ResourcePhase};
use crate::types::id::{GroupId, ServiceId};

impl GroupState {
    /// The health of the service here. `before` is the last report of this daemon instance.
    pub(super) fn health(&self, before: Option<&NeedReport>, maintenance: bool) -> NeedReport {
        let (phase, check) = (self.phase(), self.check_health());
        let all_are = |wanted| self.resources.iter().all(|resource| resource.phase == wanted);
        let works = phase == GroupPhase::Running && all_are(ResourcePhase::Running);
        // A start after a failure is a repair, and the service counts as failed until that ends.
        // Any other start is a first one.
        let is_first = self.takes_edit()
            || before.is_none_or(|before| {
                before.state == NeedState::Pending || before.phase == Some(GroupPhase::Stopped)
            });
        let is_coming_up = match phase {
            GroupPhase::Unknown => true,
            GroupPhase::Stopped | GroupPhase::Starting => {
                self.goal() != Want::Stop
                    && !maintenance
                    && self.external_fault().is_none()
                    && self.resources.iter().all(|resource| resource.reason.is_none())
            }
            _ => false,
        };
        let (state, reason) = match check {
            _ if !works && is_first && is_coming_up => {
                (NeedState::Pending, self.why(phase, before))
            }
            _ if !works => (NeedState::Failed, self.why(phase, before)),
            Health::Pending if is_first => (NeedState::Pending, format!("its check {check}")),
            Health::Failing(_) => (NeedState::Failed, format!("its check {check}")),
            Health::Unknown { .. } => (NeedState::Unknown, format!("its check {check}")),
            _ => (NeedState::Healthy, String::new()),
        };
        let wavering = works
            && self.resources.iter().any(|it| it.check.wavering || it.unclear.silence().is_some());
        NeedReport {
            state,
            reason,
            wavering,
            phase: Some(phase),
            refused_restart: self.validation.refusal.clone(),
            restarts: self.crashes,
        }
    }

    fn why(&self, phase: GroupPhase, before: Option<&NeedReport>) -> String {
        let own = self.gave_up.clone().or_else(|| self.external_fault().map(str::to_owned));
        let own = own.or_else(|| self.resources.iter().find_map(|it| it.reason.clone()));
        let check = || self.resources.iter().find_map(|it| it.remark());
        // During a restart, the failure is more informative than the current step.
        let failure = before.filter(|before| {
            phase == GroupPhase::Starting
                && matches!(before.phase, Some(GroupPhase::Starting | GroupPhase::Failed))
                && before.state == NeedState::Failed
        });
        own.or_else(|| failure.map(|before| before.reason.clone())).or_else(check).unwrap_or_else(
            || {
                let text = match phase {
                    GroupPhase::Unknown => "it has not been checked yet",
                    GroupPhase::Starting => "it is starting",
                    GroupPhase::Stopping => "it is stopping",
                    _ => "it is stopped",
                };
                text.to_owned()
            },
        )
    }
}

/// Translates an event of the group into an event of the service. Otherwise readers of the history
/// would count the event as an outage of a group.
pub(super) fn service_event(id: &GroupId, event: Event) -> Option<Event> {
    let service = ServiceId::new(id.as_str());
    let data = match event.data {
        EventData::GroupRunning { .. } => EventData::ServiceRunning { service, adopted: false },
        EventData::GroupAdopted { .. } => EventData::ServiceRunning { service, adopted: true },
        EventData::GroupStopped { .. } => EventData::ServiceStopped { service },
        EventData::GroupStarting { .. }
        | EventData::GroupStopping { .. }
        | EventData::GroupRestarting { .. }
        | EventData::RetryingHere { .. } => return None,
        EventData::ResourceRestarting { restart, .. } => {
            EventData::ServiceRestarting { service, restart }
        }
        EventData::ResourceFailed { reason, .. }
        | EventData::StartFailed { reason, .. }
        | EventData::GroupFailed { reason, .. }
        | EventData::CannotRunNow { reason, .. } => EventData::ServiceDown { service, reason },
        EventData::StopFailed { .. } | EventData::GroupBlocked { .. } => {
            EventData::ServiceDown { service, reason: event.text }
        }
        _ => return Some(Event { group: None, ..event }),
    };
    Some(data.into())
}
