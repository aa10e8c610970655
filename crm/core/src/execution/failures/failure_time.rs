//! Estimates when a resource began to fail, which is where its outage starts.

use crate::types::time::{Span, Time};

/// The time between the last sign that a resource worked and the first sign that it did not.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct FailureTime {
    worked_until: Option<Time>,
    /// How long the last good check took.
    check_took: Span,
    failed_by: Option<Time>,
}

impl FailureTime {
    pub(crate) fn worked(&mut self, at: Time) {
        self.check_passed(at, at);
    }

    /// Only its beginning counts: a server can fail after it has given the decisive answer.
    pub(crate) fn check_passed(&mut self, began: Time, ended: Time) {
        let check_took = ended.since(began);
        *self = FailureTime { worked_until: Some(began), check_took, failed_by: None };
    }

    /// An event has reported a change. If that was a failure, its time is known.
    pub(crate) fn changed(&mut self, at: Time) {
        self.worked(at);
        self.failed_by = Some(at);
    }

    pub(crate) fn check_failed(&mut self, began: Time) {
        self.failed_by.get_or_insert(began);
    }

    /// The middle of that time, because the failure can have begun anywhere in it.
    pub(crate) fn estimate(&self) -> Option<Time> {
        let worked_until = self.worked_until?;
        let unknown = self.failed_by.map_or(Span::ZERO, |at| at.since(worked_until));
        Some(worked_until + Span(unknown.0 / 2))
    }

    /// The same for a hang. One that begins during a check can let it pass, but only slowly. So the
    /// whole time of the last good check counts as part of the hang. `None` if a check before the
    /// first unanswered one has failed in another way, because the resource did not hang then.
    pub(crate) fn estimate_hang(&self, unanswered_since: Time) -> Option<Time> {
        let worked_until = self.worked_until?;
        let failed_by = self.failed_by.filter(|at| *at >= unanswered_since)?;
        let pause = failed_by.since(worked_until + self.check_took);
        Some(worked_until + Span(pause.0 / 2))
    }
}
