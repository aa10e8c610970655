//! Tells a server that does not answer from one that answers with an error. The daemon gives the
//! first one time to recover.

use std::time::Duration;

use super::deadline::Deadline;
use super::{Context, Exit, Failure};

/// A timer may end this much before the deadline from which it was set.
const TOLERANCE: Duration = Duration::from_millis(20);

/// The part that did not answer, as the value of the attribute `silent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Silent {
    Server,
    Disk,
}

impl Silent {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Silent::Server => "server",
            Silent::Disk => "disk",
        }
    }
}

impl Failure {
    /// Marks this as the lack of an answer, as opposed to an error.
    pub(crate) fn silent(self, what: Silent) -> Failure {
        Failure { silent: Some(what), ..self }
    }

    /// The same if the probe that has just failed has used up its time.
    pub(crate) fn silent_after(self, deadline: Deadline) -> Failure {
        let is_late = self.exit == Exit::Generic && deadline.remaining() <= TOLERANCE;
        Failure { silent: self.silent.or(is_late.then_some(Silent::Server)), ..self }
    }
}

impl Context {
    /// For one query to a server or a disk. It is short, so that a stall is reported soon, unless
    /// the last status check has shown that answers take longer.
    pub(crate) fn probe_deadline(&self) -> Deadline {
        if self.was_slow { self.deadline } else { self.deadline.for_probe() }
    }
}
