//! The reasons to doubt a resource's phase, while `status` has not given a clear answer.
//!
//! One bad check must not stop a working server, so the phase stays as it is for a while. Three
//! kinds of result get that benefit:
//!
//! | result of `status` | tolerated for | handled in |
//! | --- | --- | --- |
//! | an error | one more check | `outcome.rs` |
//! | no answer | the limit of the [`Silence`] | `silence.rs` |
//! | busy, or a shortage | the limit of the excuse | `excused_status.rs` |
//!
//! The phase can also be outdated without any result: see [`Recheck`].

use crate::data::operation::OpResult;
use crate::data::silence::Silence;
use crate::model::Resource;
use crate::rules::invariant;
use crate::types::time::{Span, Time};

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct UnclearStatus {
    /// The number of consecutive checks that reported neither "running" nor "stopped".
    unclear_answers: u32,
    recheck: Recheck,
    /// The start of a series of checks that failed through no fault of the resource.
    excused_since: Option<Time>,
    /// The series of unanswered checks, while the resource still has time to recover.
    silence: Option<Silence>,
    /// Any silence before this time had another cause, such as a hanging disk.
    silence_counts_from: Time,
    /// The start of a replica controller's failed check. Its result answers the next `status`.
    controller_check_began: Option<Time>,
}

/// Why the last status check may be outdated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Recheck {
    #[default]
    NotNeeded,
    /// The resource counts as running, but a repeated start has failed, or an edit has stopped a
    /// resource that may be the same object.
    MayHaveStopped,
    /// The resource counts as stopped, but may have been started by hand, as during a maintenance.
    MayHaveStarted,
}

impl UnclearStatus {
    /// Forgets all doubts, because the resource's phase has been set anew.
    pub(crate) fn reset(&mut self) {
        let silence_counts_from = self.silence_counts_from;
        *self = UnclearStatus { silence_counts_from, ..UnclearStatus::default() };
    }

    pub(crate) fn unclear_answers(&self) -> u32 {
        self.unclear_answers
    }

    pub(crate) fn count_unclear_answer(&mut self) {
        self.unclear_answers = self.unclear_answers.saturating_add(1);
    }

    /// Ends the series of unclear answers: the resource runs, or its agent has named a cause.
    pub(crate) fn note_clear_answer(&mut self) {
        self.unclear_answers = 0;
    }

    pub(crate) fn suspect_stop(&mut self) {
        invariant!(self.recheck != Recheck::MayHaveStarted, "a stopped resource counts as running");
        self.recheck = Recheck::MayHaveStopped;
    }

    pub(crate) fn suspect_start(&mut self) {
        invariant!(self.recheck != Recheck::MayHaveStopped, "a running resource counts as stopped");
        self.recheck = Recheck::MayHaveStarted;
    }

    /// Any result of `status` ends a suspicion, even an unclear one.
    pub(crate) fn end_recheck(&mut self) {
        self.recheck = Recheck::NotNeeded;
    }

    /// Whether a resource that counts as running may not be running.
    pub(crate) fn may_have_stopped(&self) -> bool {
        self.unclear_answers > 0 || self.recheck == Recheck::MayHaveStopped
    }

    /// Whether a resource that counts as stopped may be running.
    pub(crate) fn may_have_started(&self) -> bool {
        self.recheck == Recheck::MayHaveStarted
    }

    pub(crate) fn is_excused(&self) -> bool {
        self.excused_since.is_some()
    }

    /// Ends the series of excused checks, and returns when it began.
    pub(crate) fn end_excuse(&mut self) -> Option<Time> {
        self.excused_since.take()
    }

    /// Begins or resumes a series of excused checks. Returns how long the series has lasted.
    pub(crate) fn excuse(&mut self, now: Time, since: Option<Time>) -> Span {
        now.since(*self.excused_since.insert(since.unwrap_or(now)))
    }

    pub(crate) fn silence(&self) -> Option<Silence> {
        self.silence
    }

    /// The part of the silence that counts towards its limit.
    pub(crate) fn counted_silence(&self) -> Option<Silence> {
        self.silence.map(|it| it.counted_from(self.silence_counts_from))
    }

    /// Leaves the time until `now` out of any silence, because the resource was not to blame.
    pub(crate) fn excuse_silence_until(&mut self, now: Time) {
        self.silence_counts_from = now;
    }

    pub(crate) fn note_failed_controller_check(&mut self, began: Time) {
        self.controller_check_began = Some(began);
    }

    /// Begins, extends or ends the silence after a status check. Returns the silence if the check
    /// got no answer, the caller `may_wait`, and the resource still has time.
    pub(crate) fn update_silence(
        &mut self,
        now: Time,
        spec: &Resource,
        began: Time,
        result: &OpResult,
        may_wait: bool,
    ) -> Option<Silence> {
        let began = self.controller_check_began.take().map_or(began, |it| it.min(began));
        let silence = Silence::after(self.silence.take(), spec, began, result);
        let silence = silence.filter(|_| may_wait)?;

        // A silence counts as the first of two failed checks, so an error after it is final.
        self.unclear_answers = self.unclear_answers.max(1);
        let has_time = !silence.counted_from(self.silence_counts_from).is_too_long(now);
        self.silence = has_time.then_some(silence);
        self.silence
    }
}
