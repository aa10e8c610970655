//! How long a new definition has to work before a change goes on.

use crate::data::record::Record;
use crate::types::time::Span;

/// How long a new definition must work without a break, to pass a probation or the first node of a
/// rollout.
pub(crate) const TRIAL: Span = Span::secs(10);
/// The same where less depends on it. A program with a wrong option often exits within this time.
pub(crate) const SHORT_TRIAL: Span = Span::secs(2);
/// How long the new definition must work once a copy with it has had to be restarted.
pub(super) const TRIAL_AFTER_A_CRASH: Span = Span::secs(60);

/// A probation with a short limit shortens the trial, so that the edit can pass in time.
pub(crate) fn trial(record: &Record) -> Span {
    record.probation.as_ref().map_or(TRIAL, |probation| TRIAL.min(Span(probation.limit.0 / 3)))
}
