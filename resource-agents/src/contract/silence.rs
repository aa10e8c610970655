//! Tells a server that does not answer from one that answers with an error. The daemon gives the
//! first one time to recover.

use std::time::{Duration, Instant};

use super::deadline::Deadline;
use super::{Action, Call, Context, Exit, Failure, Outcome};
use crate::shared::state_files;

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

/// Runs an action, and remembers for the next status check whether this one was slow.
pub(crate) fn run(call: &mut Call, action: fn(&Call) -> Outcome) -> Outcome {
    let marker = call.context.state_dir.join(format!("{}.slow", call.context.instance));
    match call.action {
        Action::Status => {}
        Action::Start | Action::Stop => return action(call).inspect(|()| forget(&marker)),
        Action::Validate | Action::MetaData => return action(call),
    }

    // A failover does not wait for a slow standby.
    call.context.was_slow = marker.exists() && !call.context.roles.urgent;
    let (began, usual) = (Instant::now(), call.context.deadline.for_probe().remaining());
    let outcome = action(call).map_err(|it| it.silent_after(call.context.deadline));
    if outcome.as_ref().map_or_else(|it| it.silent.is_some(), |()| began.elapsed() >= usual) {
        let _ = state_files::path(&call.context, "slow").and_then(std::fs::File::create);
    } else {
        forget(&marker);
    }
    outcome
}

fn forget(marker: &std::path::Path) {
    // A marker that stays only delays the report of a stall.
    let _ = state_files::remove(marker);
}
