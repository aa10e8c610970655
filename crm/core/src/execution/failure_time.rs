//! Estimates when a resource began to fail, which is where its outage starts.

use crate::types::time::{Span, Time};

/// The time between the last sign that a resource worked and the first sign that it did not.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct FailureTime {
    worked_until: Option<Time>,
    failed_by: Option<Time>,
}

impl FailureTime {
    /// For a check, this is when it began: a server can hang after it has given the decisive answer.
    pub(super) fn worked(&mut self, at: Time) {
        *self = FailureTime { worked_until: Some(at), failed_by: None };
    }

    /// An event has reported a change. If that was a failure, its time is known.
    pub(super) fn changed(&mut self, at: Time) {
        *self = FailureTime { worked_until: Some(at), failed_by: Some(at) };
    }

    pub(super) fn check_failed(&mut self, began: Time) {
        self.failed_by.get_or_insert(began);
    }

    /// The middle of that time, because the failure can have begun anywhere in it.
    pub(super) fn estimate(&self) -> Option<Time> {
        let worked_until = self.worked_until?;
        let unknown = self.failed_by.map_or(Span::ZERO, |at| at.since(worked_until));
        Some(worked_until + Span(unknown.0 / 2))
    }
}
