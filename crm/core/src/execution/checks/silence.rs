//! Handles status checks that get no answer. The resource is reported as frozen at once, but fails
//! only when its silence has lasted too long. The time does not count while an earlier resource is
//! the likely cause.

use super::frozen::FROZEN;
use crate::data::operation::{Action, OpResult};
use crate::data::status::ResourcePhase;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::resource::{OpenCall, Purpose, ResourceState, truncate_line};
use crate::model::OnFail;
use crate::types::time::{Span, Time};

/// The least time from one check to the next. An agent whose earlier probe still hangs returns at
/// once.
const ASK_EVERY: Span = Span::secs(1);

impl GroupState {
    /// Restarts the count of silence for each resource that is frozen, or that comes after a
    /// stalled resource or an external fault. Call this before a result changes those conditions.
    pub(crate) fn excuse_silence(&mut self, now: Time) {
        let mut is_excused = false;
        for resource in &mut self.resources {
            if is_excused || resource.is_frozen() {
                resource.unclear.excuse_silence_until(now);
            }
            is_excused |= resource.is_stalled() || resource.external_fault().is_some();
        }
    }

    /// Returns true if a status check got no answer, and the resource still has time.
    pub(crate) fn waits_for_answer(
        &mut self,
        now: Time,
        i: usize,
        open: &OpenCall,
        result: &OpResult,
    ) -> bool {
        let resource = &self.resources[i];
        let may_run = match resource.phase {
            ResourcePhase::Running => true,
            ResourcePhase::Unknown => !self.never_ran(resource),
            _ => false,
        };
        let may_wait = may_run
            && self.goal() != Want::Stop
            && resource.spec.on_fail != OnFail::Ignore
            && resource.external_fault().is_none();

        let resource = &mut self.resources[i];
        let silence =
            resource.unclear.update_silence(now, &resource.spec, open.since, result, may_wait);
        let Some(silence) = silence else { return false };
        let (id, limit) = (&resource.spec.id, silence.limit);
        let why = result.reason.as_deref().unwrap_or("its status check timed out");
        resource.reason =
            Some(truncate_line(&format!("{id} is silent, and gets {limit} to recover: {why}")));
        resource.next_check = now.max(open.since + ASK_EVERY);

        // The storage below may hang, and not have noticed that yet.
        let earlier = self.resources[..i].iter_mut();
        earlier.filter(|it| it.spec.is_storage()).for_each(|storage| storage.next_check = now);
        true
    }
}

impl ResourceState {
    fn is_frozen(&self) -> bool {
        self.phase == ResourcePhase::Running && self.attributes.contains_key(FROZEN)
    }

    /// Since when the resource has left its agent or its health check unanswered, and a text for
    /// the operator.
    pub(crate) fn unanswered(&self) -> Option<(Time, String)> {
        let by_agent = || Some((self.unclear.silence()?.since, self.reason.clone()?));
        let counts = self.phase == ResourcePhase::Running && self.spec.on_fail != OnFail::Ignore;
        counts.then(|| by_agent().or_else(|| self.unanswered_probe())).flatten()
    }

    /// Whether later resources may be waiting for this one.
    pub(crate) fn is_stalled(&self) -> bool {
        self.is_frozen() || self.unclear.silence().is_some() || self.unanswered().is_some()
    }

    /// Whether the stop of a later resource would probably hang.
    pub(crate) fn has_stalled_disk(&self) -> bool {
        self.unclear.silence().is_some_and(|it| it.of_disk)
            || (self.is_frozen() && self.spec.is_storage())
    }

    /// Whether an event, such as the exit of the server, waits behind a status check that probably
    /// hangs. That check is then cancelled.
    pub(crate) fn has_outdated_check(&self, now: Time) -> bool {
        let is_outdated = |it: &OpenCall| {
            it.action == Action::Status
                && it.needs_another_check
                && !it.cancelled
                && it.purpose != Purpose::Validation
        };
        self.unclear.counted_silence().is_some_and(|it| !it.is_too_long(now))
            && self.open.as_ref().is_some_and(is_outdated)
    }
}
