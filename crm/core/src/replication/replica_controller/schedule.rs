//! When the controller checks the server next, and when it repeats a call that did not help.

use crate::data::operation::{Action, OpResult};
use crate::data::silence::Silence;
use crate::model::Service;
use crate::types::hashing::hash_by;
use crate::types::time::{Span, Time};

/// The first pause between two status checks after a change. It doubles up to the service's
/// interval.
const EAGER: Span = Span::millis(100);
/// Between two tries of a call that fails, at first and at most.
const RETRY_FIRST: Span = Span::millis(500);
const RETRY_MOST: Span = Span::secs(30);

/// The schedule of status checks, and those in a row that have failed.
#[derive(Clone, Debug)]
pub(super) struct Checks {
    /// Something has happened since the last check, so the next one is due at once.
    pub(super) is_stale: bool,
    pub(super) due: Time,
    pub(super) pause: Span,
    pub(super) failures: u32,
    pub(super) silence: Option<Silence>,
    /// The controller's own check has found the primary silent, and the executor is about to ask.
    pub(super) unreported: Option<OpResult>,
}

hash_by!(Checks: is_stale due; without pause failures silence unreported);

impl Checks {
    pub(super) fn new(due: Time) -> Checks {
        Checks { is_stale: true, due, pause: EAGER, failures: 0, silence: None, unreported: None }
    }

    /// The record asks for something else.
    pub(super) fn hurry(&mut self, now: Time) {
        (self.pause, self.due) = (EAGER, self.due.min(now + EAGER));
    }

    /// Another call than `status` has ended.
    pub(super) fn start_over(&mut self) {
        (self.is_stale, self.pause, self.silence) = (true, EAGER, None);
    }

    /// A check has ended.
    pub(super) fn plan_next(&mut self, now: Time, has_changed: bool, interval: Span) {
        self.pause = if has_changed { EAGER } else { (self.pause * 2).min(interval).max(EAGER) };
        self.due = now + self.pause;
    }

    /// Checks that get no answer count only when the `silence` has lasted too long.
    pub(super) fn count_failure(&mut self, now: Time, service: &Service) {
        let one_more = self.failures.saturating_add(1);
        self.failures = match self.silence {
            Some(_) if service.fixed_fall => one_more,
            Some(silence) if silence.is_too_long(now) => one_more.max(service.fall),
            Some(_) => self.failures,
            None => one_more,
        };
    }
}

/// The back-off of the calls that the controller begins by itself.
#[derive(Clone, Debug)]
pub(super) struct Retries {
    /// The consecutive calls that did not help.
    pub(super) tries: u32,
    /// Starts of the standby in quick succession, even if it streamed in between.
    pub(super) starts: u32,
    /// The earliest time for the next call.
    pub(super) due: Time,
    /// The last call, if it has failed, and why.
    pub(super) failure: Option<(Action, String)>,
}

hash_by!(Retries: tries due; without starts failure);

impl Retries {
    pub(super) fn new(due: Time) -> Retries {
        Retries { tries: 0, starts: 0, due, failure: None }
    }

    /// The next call may begin at once.
    pub(super) fn reset(&mut self, now: Time) {
        (self.tries, self.due) = (0, now);
    }

    /// A call has not helped, or not yet.
    pub(super) fn back_off(&mut self, now: Time, has_started: bool) {
        if now > self.due + RETRY_MOST {
            self.starts = 0;
        }
        self.due = now + RETRY_FIRST.doubled(self.tries.max(self.starts), RETRY_MOST);
        self.starts = self.starts.saturating_add(has_started.into());
        self.tries = self.tries.saturating_add(1);
    }
}
