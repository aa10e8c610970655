//! The timer for the waits that no report or commit ends.
//!
//! The coordinator plans only when an input changes. So each step that compares a time, or that
//! reads what a later step left behind in the previous plan, has to set this timer.

use crate::types::time::Time;

/// The next moment at which time alone may change the plan.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct WakeUp(Option<Time>);

impl WakeUp {
    /// Asks for another plan at this time. The earliest request counts.
    pub(crate) fn at(&mut self, time: Option<Time>) {
        self.0 = self.0.into_iter().chain(time).min();
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.0
    }

    pub(crate) fn take_if_due(&mut self, now: Time) -> bool {
        self.0.take_if(|at| *at <= now).is_some()
    }
}
