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

    /// Notes a good check. Only its beginning counts, because a server can fail right after its
    /// answer.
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

    /// The midpoint between the last good sign and the first bad one.
    pub(crate) fn estimate(&self) -> Option<Time> {
        let worked_until = self.worked_until?;
        let unknown = self.failed_by.map_or(Span::ZERO, |at| at.since(worked_until));
        Some(worked_until + Span(unknown.0 / 2))
    }

    /// Like [`Self::estimate`], for a hang. A hang that begins during a check may only slow that
    /// check down, so the whole last good check counts as part of the hang. `None` if another kind
    /// of failure came before the first unanswered check, because the resource did not hang then.
    pub(crate) fn estimate_hang(&self, unanswered_since: Time) -> Option<Time> {
        let worked_until = self.worked_until?;
        let failed_by = self.failed_by.filter(|at| *at >= unanswered_since)?;
        let pause = failed_by.since(worked_until + self.check_took);
        Some(worked_until + Span(pause.0 / 2))
    }
}
