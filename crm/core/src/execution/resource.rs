//! The state of one resource on this node.

use super::checks::frozen::FROZEN;
use super::checks::health_check::HealthCheck;
use super::checks::unclear_status::UnclearStatus;
use super::failures::disk_fault::DiskSuspicion;
use super::failures::external_fault::ExternalFaults;
use super::failures::failure_time::FailureTime;
use super::replicated_data::{DataState, SAME_SETTINGS};
use crate::data::data_report::CheckRequest;
use crate::data::operation::{Action, OpOutcome, OpResult};
use crate::data::packet::Eligibility;
use crate::data::status::ResourcePhase;
use crate::model::Resource;
use crate::types::id::{OpId, ResourceId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::sync::Arc;

/// Limits on the attributes of one resource and on the bytes of one agent text. The rest is cut
/// off.
const ATTRIBUTES_MAX: usize = 64;
pub(super) const TEXT_BYTES_MAX: usize = 512;

/// The attributes with a unit's own timeouts.
const UNIT_TIMEOUTS: [&str; 2] = ["start_timeout_ms", "stop_timeout_ms"];

/// The attribute that changes whenever systemd starts a unit.
pub(super) const INVOCATION: &str = "unit_started_at";

/// An operation that has not ended this long after its timeout is reported to the operator. It
/// still counts as open (H15).
const OVERDUE_AFTER: Span = Span::secs(30);

#[derive(Clone, Debug, Hash)]
pub(super) struct ResourceState {
    /// The definition by which the resource was started. Its stop must use the same one.
    pub(super) spec: Arc<Resource>,
    pub(super) phase: ResourcePhase,
    /// Why the resource is neither simply running nor simply stopped.
    pub(super) reason: Option<String>,
    pub(super) attributes: SortedMap<String, String>,
    /// Whether the resource could run here, by its last `status`. Set only with
    /// `observe_everywhere`.
    pub(super) eligible: Option<Eligibility>,
    pub(super) data: DataState,
    /// At most one operation at a time.
    pub(super) open: Option<OpenCall>,
    /// When `status` is due.
    pub(super) next_check: Time,
    /// When the last status ended.
    pub(super) last_status_at: Option<Time>,
    pub(super) failure_time: FailureTime,
    /// The number of consecutive events whose status check found nothing new.
    pub(super) false_alarms: u32,
    pub(super) unclear: UnclearStatus,
    /// This daemon instance has tried to start the resource, or has seen it running.
    pub(super) may_have_run: bool,
    /// The status was unclear, and the stop that should have settled the matter has failed too.
    pub(super) unstoppable: bool,
    /// With phase `Failed`: how the failure is handled.
    pub(super) response: FailureResponse,
    /// Restarts in place since the last clear.
    pub(super) restarts: u32,
    pub(super) external_faults: ExternalFaults,
    pub(super) disk_suspicion: DiskSuspicion,
    pub(super) check: HealthCheck,
    /// The resource runs, and needs another `start`: see `steps/repeat_start.rs`.
    pub(super) repeat_due: bool,
    /// The stop failed because the machine was short of memory or the like. It is repeated when the
    /// shortage is over.
    pub(super) repeats_stop: bool,
    /// systemd's own timeouts for the start and the stop of the unit. Zero if unknown.
    pub(super) unit_timeouts: [Span; 2],
    /// The value of [`INVOCATION`] in the last result.
    pub(super) invocation: Option<String>,
    /// An edit has added the resource to a working group. A failure before this time withdraws the
    /// edit.
    pub(super) new_until: Option<Time>,
}

/// An operation under way.
#[derive(Clone, Debug, Hash)]
pub(super) struct OpenCall {
    pub(super) op: OpId,
    pub(super) action: Action,
    pub(super) since: Time,
    pub(super) timeout: Span,
    pub(super) purpose: Purpose,
    pub(super) cancelled: bool,
    /// An event arrived during the call, so the result may be outdated.
    pub(super) needs_another_check: bool,
    /// The call has been reported as overdue.
    pub(super) overdue: bool,
    /// The coordinator's last request for a check of the data, as known when the call began.
    pub(super) answers: Option<CheckRequest>,
}

/// What an open call is for, which decides how its result is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// The result sets the phase of the resource.
    Ordinary,
    /// A `start` of a running resource, as for announcing an address. Its failure is not final.
    RepeatedStart,
    /// The readiness checks before a restart, which take the place of a `status`.
    Validation,
}

/// How the executor handles a failed resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum FailureResponse {
    /// Not decided yet.
    Undecided,
    /// The resource is stopped, and started again if the group is wanted.
    Recover,
    /// The failure is only reported. The later resources stay as they are.
    Ignore,
    /// Only the health check fails, and neither a restart nor a move helps. The resource is left
    /// running.
    Tolerate,
    /// The resource is left as it is until `crm clear`. Nothing more is started.
    Block,
}

impl ResourceState {
    /// A resource that has not been checked yet.
    pub(super) fn unknown(now: Time, spec: Arc<Resource>) -> ResourceState {
        ResourceState {
            spec,
            phase: ResourcePhase::Unknown,
            reason: None,
            attributes: SortedMap::new(),
            eligible: None,
            data: DataState::default(),
            open: None,
            next_check: now,
            last_status_at: None,
            failure_time: FailureTime::default(),
            false_alarms: 0,
            unclear: UnclearStatus::default(),
            may_have_run: false,
            unstoppable: false,
            response: FailureResponse::Undecided,
            restarts: 0,
            external_faults: ExternalFaults::default(),
            disk_suspicion: DiskSuspicion::None,
            check: HealthCheck::default(),
            repeat_due: false,
            repeats_stop: false,
            unit_timeouts: [Span::ZERO; 2],
            invocation: None,
            new_until: None,
        }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.phase == ResourcePhase::Stopped
    }

    /// Whether later resources may start: this one runs, or its failure needs no recovery.
    pub(super) fn is_up(&self) -> bool {
        match self.phase {
            ResourcePhase::Running => !self.awaits_check(),
            ResourcePhase::Failed => {
                matches!(
                    self.response,
                    FailureResponse::Ignore | FailureResponse::Tolerate | FailureResponse::Block
                )
            }
            _ => false,
        }
    }

    /// Whether the resource counts as running, but needs a `status` before later resources start.
    pub(super) fn needs_confirmation(&self) -> bool {
        self.phase == ResourcePhase::Running && self.unclear.may_have_stopped()
    }

    /// Whether an operation is open that could start something (H15). A `status` cannot.
    pub(super) fn is_changing(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.action != Action::Status)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_none()
    }

    pub(super) fn set(&mut self, phase: ResourcePhase, reason: Option<String>) {
        self.phase = phase;
        self.reason = reason;
        self.unclear.reset();
        self.external_faults.note_phase(phase);
        self.repeat_due &= phase == ResourcePhase::Running;
        self.repeats_stop = false;
        self.may_have_run |= phase == ResourcePhase::Running;
        self.response = FailureResponse::Undecided;
    }

    /// Whether this action is a probe: the resource has not been seen running here.
    pub(super) fn is_probed_by(&self, action: Action) -> bool {
        match action {
            Action::Status => !matches!(self.phase, ResourcePhase::Running | ResourcePhase::Failed),
            Action::Stop => !self.may_have_run,
            Action::Start | Action::Promote | Action::Demote | Action::Sync => false,
        }
    }

    pub(super) fn timeout(&self, action: Action) -> Span {
        let Resource { timeouts, options, .. } = &*self.spec;
        let [start, stop] = self.unit_timeouts;
        match action {
            Action::Start if !options.fixed_start_timeout => timeouts.start.max(start),
            Action::Stop if !options.fixed_stop_timeout => timeouts.stop.max(stop),
            Action::Start | Action::Promote => timeouts.start,
            Action::Stop | Action::Demote => timeouts.stop,
            Action::Status | Action::Sync => timeouts.status,
        }
    }

    /// The users who own the data on this volume.
    pub(super) fn data_owners(&self) -> Option<(ResourceId, String)> {
        let owners = self.attributes.get("data_owners")?;
        Some((self.spec.id.clone(), owners.clone()))
    }

    /// Keeps the agent's attributes, cut to size.
    pub(super) fn take_attributes(&mut self, result: &OpResult) {
        for (name, timeout) in UNIT_TIMEOUTS.into_iter().zip(&mut self.unit_timeouts) {
            let millis = result.attributes.get(name).and_then(|it| it.parse::<u32>().ok());
            *timeout = millis.map_or(*timeout, |millis| Span::millis(millis.into()));
        }
        self.invocation = result.attributes.get(INVOCATION).map(|it| truncate_line(it));
        // A volume whose agent hangs is probably still frozen, so that attribute is kept.
        let hangs = result.outcome == OpOutcome::TimedOut && self.spec.is_storage();
        let frozen = self.attributes.remove(FROZEN).filter(|_| hangs);
        self.attributes = result
            .attributes
            .iter()
            .filter(|(name, _)| ![SAME_SETTINGS, INVOCATION].contains(&name.as_str()))
            .filter(|(name, _)| !UNIT_TIMEOUTS.contains(&name.as_str()))
            .take(ATTRIBUTES_MAX)
            .map(|(name, value)| (truncate_line(name), truncate_line(value)))
            .collect();
        self.attributes.extend(frozen.map(|why| (FROZEN.to_owned(), why)));
    }

    /// Whether a failure awaits its [`FailureResponse`]. Two unclear answers in a row count as a
    /// failure too.
    pub(super) fn has_unhandled_failure(&self) -> bool {
        match self.phase {
            ResourcePhase::Failed => self.response == FailureResponse::Undecided,
            ResourcePhase::Unknown => self.unclear.unclear_answers() >= 2 && self.is_idle(),
            _ => false,
        }
    }
}

impl OpenCall {
    /// When the call will be reported as overdue.
    pub(super) fn overdue_at(&self) -> Option<Time> {
        (!self.overdue).then(|| self.since + self.timeout + OVERDUE_AFTER)
    }
}

/// Limits a text to [`TEXT_BYTES_MAX`] bytes, and replaces its control characters with spaces.
pub(super) fn truncate_line(text: &str) -> String {
    let mut end = text.len().min(TEXT_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].chars().map(|c| if c.is_control() { ' ' } else { c }).collect::<String>()
}
