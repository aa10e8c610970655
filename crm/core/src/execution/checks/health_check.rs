//! The `check` of a resource. It runs while the resource does, and its failure is a failure of the
//! resource.
//!
//! A start is complete when the check has passed once. Until then nothing that follows the resource
//! starts, and failures are expected. A check that cannot be run holds nothing up and fails
//! nothing. Nor does a start wait for an expired certificate, because time does not cure that.
//!
//! If the check fails after a fresh start and no other node is left to try, the cause is probably
//! elsewhere, as in a back end. The resource is then *tolerated*: reported, and left running.

use crate::data::checks::{
    CheckFailure, CheckFault, CheckOrder, CheckRun, CheckSubject, Health, LastProbe,
};
use crate::data::packet::FailureKind;
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::ExecuteOutput;
use crate::execution::Want;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState, truncate_line};
use crate::model::{Check, OnFail};
use crate::types::hashing::hash_by;
use crate::types::time::{Span, Time};
use std::sync::Arc;

/// A tolerated server that does not even answer may hang, so it is restarted this often.
const RESTART_SILENT_AFTER: Span = Span::secs(300);

/// Whether another node could run a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Alternative {
    Available,
    /// No other node can run the group at present, and none has tried.
    NotNow,
    /// A move has not helped, or the group stands for a service, which cannot move.
    Exhausted,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct HealthCheck {
    /// The check that the shell runs.
    running: Option<(CheckRun, Arc<Check>)>,
    health: Health,
    /// The check still passes, but its last probe failed.
    pub(crate) wavering: bool,
    /// Since when the probes of a wavering check have got no answer.
    silent_since: Option<Time>,
    /// The resource was started, and its check must pass by this time.
    first_pass_by: Option<Time>,
    /// The check has not passed since the start, but the addresses after the resource may start.
    releases_addresses: bool,
    /// Another program has restarted this resource or an earlier one. The check must pass again by
    /// this time.
    grace_until: Option<Time>,
    /// The resource counts as failed because of this check, and not because of its agent.
    pub(crate) caused_failure: bool,
    /// An edit has changed the check while the resource ran, and the check has not passed since. A
    /// failure is then more likely a mistake in the check than a fault of the resource.
    pub(crate) is_unproven: bool,
    /// Since when the resource is tolerated, and why.
    tolerated: Option<(Time, Alternative)>,
}

hash_by!(HealthCheck: health wavering first_pass_by releases_addresses grace_until caused_failure
    tolerated is_unproven silent_since;
    without running);

impl HealthCheck {
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.running.as_ref().and(self.first_pass_by.or(self.grace_until))
    }

    /// Whether the check fails without any answer from the server.
    fn is_silent(&self) -> bool {
        matches!(
            self.health,
            Health::Failing(CheckFailure::TimedOut { .. } | CheckFailure::Connection { .. })
        )
    }
}

impl ResourceState {
    /// Begins the wait for the first pass, after the agent's `start` has succeeded.
    pub(crate) fn await_check(&mut self, now: Time) {
        let by = now + self.spec.timeouts.start;
        self.check.is_unproven = false;
        self.check.first_pass_by = self.spec.check.as_ref().map(|_| by);
        (self.check.releases_addresses, self.check.grace_until) = (false, None);
    }

    /// Discards the probes so far, and gives the server as long to come up as after a start.
    ///
    /// A grace period that has already begun is renewed only with `extends`, which is set after a
    /// wait for a busy unit. Otherwise a series of quick restarts would postpone the verdict for
    /// ever.
    pub(crate) fn restart_health_check(&mut self, now: Time, extends: bool, outputs: &mut Outputs) {
        if self.phase == ResourcePhase::Running && self.spec.check.is_some() {
            self.check.stop(outputs);
            self.check.grace_until.take_if(|_| extends);
            self.check.grace_until.get_or_insert(now + self.spec.timeouts.start);
        }
    }

    /// Whether the start still waits for the check's first pass. With `on_fail: ignore` it does not
    /// wait.
    pub(crate) fn awaits_check(&self) -> bool {
        self.phase == ResourcePhase::Running
            && self.check.first_pass_by.is_some()
            && !self.check.releases_addresses
            && self.spec.on_fail != OnFail::Ignore
    }

    pub(crate) fn is_tolerated(&self) -> bool {
        self.phase == ResourcePhase::Failed && self.response == FailureResponse::Tolerate
    }

    /// Reopens a tolerated failure if a restart or a move may help now. No deadline is needed,
    /// because status checks continue.
    fn review_tolerance(&mut self, now: Time, alternative: Alternative) {
        let Some((since, before)) = self.check.tolerated.filter(|_| self.is_tolerated()) else {
            return;
        };
        if !self.check.health.is_failing() {
            return;
        }
        if (before, alternative) == (Alternative::NotNow, Alternative::Available)
            || (self.check.is_silent() && now.since(since) >= RESTART_SILENT_AFTER)
        {
            self.response = FailureResponse::Undecided;
        }
    }

    /// Whether the health check keeps a failed resource from counting as recovered.
    pub(crate) fn is_held_down_by_check(&self) -> bool {
        self.check.running.is_some() && !self.check.health.is_passing()
    }

    /// Since when the probes of a check that has not failed yet have got no answer, and a text.
    pub(crate) fn unanswered_probe(&self) -> Option<(Time, String)> {
        let (since, (_, check)) = self.check.silent_since.zip(self.check.running.as_ref())?;
        Some((since, format!("{} does not answer its check ({})", self.spec.id, check.probe)))
    }

    /// Why the resource is neither simply running nor simply stopped.
    pub(crate) fn remark(&self) -> Option<String> {
        self.reason.clone().or_else(|| self.check_remark())
    }

    /// Describes the state of the health check, unless the check passes or has only just begun.
    fn check_remark(&self) -> Option<String> {
        let (_, check) = self.check.running.as_ref()?;
        let (id, probe, health) = (&self.spec.id, &check.probe, &self.check.health);
        Some(truncate_line(&match health {
            Health::Passing => return None,
            _ if self.awaits_check() => {
                format!("{id} has started, and its check ({probe}) still {health}")
            }
            Health::Pending => return None,
            _ => format!("the check of {id} ({probe}) {health}"),
        }))
    }
}

impl GroupState {
    /// Whether the health check of a resource should run now. The check pauses while something
    /// other than the resource could make it fail.
    fn is_checked(&self, i: usize, maintenance: bool) -> bool {
        let resource = &self.resources[i];
        let stays = resource.phase == ResourcePhase::Running
            || (resource.phase == ResourcePhase::Failed
                && resource.response != FailureResponse::Recover);
        let goes_down =
            self.goal() == Want::Stop || self.restarts_from().is_some_and(|from| from <= i);
        let waits_for_other = self.resources[..i].iter().any(ResourceState::is_stalled)
            || resource.has_stalled_disk();
        stays
            && (!waits_for_other || resource.check.first_pass_by.is_some())
            && (maintenance || !goes_down)
            && self.external_fault().is_none()
            && self.resources[..i].iter().all(ResourceState::is_up)
    }

    /// Starts and stops checks as the resources need them, and acts on their verdicts.
    pub(crate) fn update_checks(&mut self, now: Time, maintenance: bool, outputs: &mut Outputs) {
        for i in 0..self.resources.len() {
            if self.resources[i].spec.check.is_some() || self.resources[i].check.is_in_use() {
                self.run_check(now, i, maintenance, outputs);
                self.apply_check_result(now, i, maintenance, outputs);
            }
        }
    }

    fn run_check(&mut self, now: Time, i: usize, maintenance: bool, outputs: &mut Outputs) {
        let is_checked = self.is_checked(i, maintenance);
        let resource = &mut self.resources[i];
        if resource.phase != ResourcePhase::Running || resource.spec.check.is_none() {
            (resource.check.first_pass_by, resource.check.grace_until) = (None, None);
        }
        let wanted = resource.spec.check.clone().filter(|_| is_checked);
        if wanted.as_ref() == resource.check.running.as_ref().map(|(_, check)| check) {
            return;
        }
        resource.check.stop(outputs);
        let Some(check) = wanted else { return };
        let starting = resource.check.first_pass_by.is_some();
        if starting {
            // Time without a running check does not count against the start.
            resource.await_check(now);
        }
        let run = outputs.next_check();
        resource.check.running = Some((run, check.clone()));
        let (group, resource) = (self.id.clone(), resource.spec.id.clone());
        let subject = CheckSubject::Resource { group, resource };
        let order = CheckOrder { run, subject, check, starting };
        outputs.queue.push_back(ExecuteOutput::StartCheck(Box::new(order)));
    }

    fn apply_check_result(
        &mut self,
        now: Time,
        i: usize,
        maintenance: bool,
        outputs: &mut Outputs,
    ) {
        let may_act = self.goal() == Want::Run && !maintenance;
        let may_be_busy = self.resources[..=i].iter().any(ResourceState::may_be_busy);
        let may_release = self.may_release_addresses(i);
        let resource = &mut self.resources[i];
        resource.review_tolerance(now, self.alternative);
        let Some((_, check)) = &resource.check.running else { return };
        resource.check.releases_addresses |= may_release;
        let has_expired =
            resource.check.health == Health::Failing(CheckFailure::CertificateExpired);
        if resource.check.deadline().is_some_and(|by| now < by) && !has_expired {
            return;
        }
        resource.check.grace_until = None;
        let was_starting = resource.check.first_pass_by.take().is_some();
        let Health::Failing(failure) = &resource.check.health else { return };
        if resource.phase != ResourcePhase::Running || (!was_starting && may_be_busy) {
            return;
        }
        let (id, probe, limit) = (resource.spec.id.clone(), &check.probe, resource.spec.timeouts);
        let reason = truncate_line(&match was_starting && !has_expired {
            true => format!(
                "the check of {id} ({probe}) did not pass within {} of the start: {failure}",
                limit.start
            ),
            false => format!("the check of {id} ({probe}) fails: {failure}"),
        });
        resource.set(ResourcePhase::Failed, Some(reason.clone()));
        let moves = matches!(resource.spec.on_fail, OnFail::Restart | OnFail::Move);
        resource.check.caused_failure = true;
        // A managed service would pass its primary from node to node until the renewal.
        let stays = resource.check.is_unproven || (has_expired && resource.spec.options.is_managed);
        if moves && stays {
            resource.response = FailureResponse::Tolerate;
        } else if was_starting && moves && self.alternative != Alternative::Available {
            resource.response = FailureResponse::Tolerate;
            resource.check.tolerated = Some((now, self.alternative));
        } else if was_starting && moves && may_act {
            resource.response = FailureResponse::Recover;
            return self.give_up(now, i, FailureKind::Start, reason, outputs);
        }
        outputs.event(EventData::ResourceFailed { group: self.id.clone(), resource: id, reason });
    }

    /// Whether the addresses after a resource may start although its check fails. A server that
    /// still answers with an error after a restart or a move may serve everything but its health
    /// page. Its clients should not lose the address for the whole start timeout as well.
    fn may_release_addresses(&self, i: usize) -> bool {
        let (resource, later) = (&self.resources[i], &self.resources[i + 1..]);
        resource.check.health.is_failing()
            && !resource.check.is_silent()
            && (resource.restarts > 0 || self.alternative == Alternative::Exhausted)
            && later.first().is_some_and(|it| it.spec.is_like_an_address())
            && later.iter().all(|it| it.spec.is_like_an_address() || it.spec.is_hook())
    }

    /// Notes how the last probe of a check has ended, if it is a check of this group.
    pub(crate) fn probed(
        &mut self,
        now: Time,
        run: CheckRun,
        last: LastProbe,
        outputs: &mut Outputs,
    ) {
        let is_it = |it: &ResourceState| it.check.running.as_ref().is_some_and(|it| it.0 == run);
        let Some(i) = self.resources.iter().position(is_it) else { return };
        self.excuse_silence(now);
        let check = &mut self.resources[i].check;
        let began = check.running.as_ref().map(|(_, it)| now - it.timeout);
        let was_silent = check.silent_since.take();
        check.wavering = last != LastProbe::Settled;
        check.silent_since = was_silent.or(began).filter(|_| last == LastProbe::TimedOut);
        if was_silent != check.silent_since {
            self.update_frozen(now, i, outputs);
        }
    }

    /// Takes a new verdict, if it is about a check of this group.
    pub(crate) fn checked(
        &mut self,
        now: Time,
        run: CheckRun,
        health: &Health,
        outputs: &mut Outputs,
    ) {
        for resource in &mut self.resources {
            let Some((_, check)) = resource.check.running.as_ref().filter(|it| it.0 == run) else {
                continue;
            };
            let name = || {
                format!("the check of {} in group {} ({})", resource.spec.id, self.id, check.probe)
            };
            match (&resource.check.health, health) {
                (_, Health::Unknown { reason }) => {
                    outputs.event(EventData::CheckUnknown {
                        check: name(),
                        reason: truncate_line(reason),
                    });
                }
                (Health::Unknown { .. }, Health::Passing) => {
                    outputs.event(EventData::CheckPassed { check: name() });
                }
                _ => {}
            }
            if matches!(health, Health::Passing | Health::Unknown { .. }) {
                (resource.check.first_pass_by, resource.check.grace_until) = (None, None);
            }
            if health.is_passing() && resource.phase == ResourcePhase::Failed {
                // Its agent must agree that it has recovered.
                resource.note_event(now);
            }
            resource.check.is_unproven &= !health.is_passing();
            resource.check.health = health.clone();
        }
    }

    pub(crate) fn check_fault(&self) -> Option<CheckFault> {
        let first =
            |is_it: fn(&Health) -> bool| self.resources.iter().find(|it| is_it(&it.check.health));
        let found = first(Health::is_failing)
            .or_else(|| first(|it| matches!(it, Health::Unknown { .. })))?;
        Some(CheckFault {
            resource: found.spec.id.clone(),
            health: found.check.health.for_report(),
        })
    }

    /// The least favourable verdict of the group's checks. A group without checks passes.
    pub(crate) fn check_health(&self) -> Health {
        let checked = self.resources.iter().filter(|resource| resource.spec.check.is_some());
        let worst =
            checked.map(|resource| &resource.check.health).min_by_key(|health| match health {
                Health::Failing(_) => 0,
                Health::Unknown { .. } => 1,
                Health::Pending => 2,
                Health::Passing => 3,
            });
        worst.cloned().unwrap_or(Health::Passing)
    }
}

impl HealthCheck {
    fn is_in_use(&self) -> bool {
        self.running.is_some() || self.first_pass_by.is_some()
    }

    pub(crate) fn stop(&mut self, outputs: &mut Outputs) {
        (self.health, self.wavering, self.silent_since) = (Health::Pending, false, None);
        (self.caused_failure, self.tolerated) = (false, None);
        if let Some((run, _)) = self.running.take() {
            outputs.queue.push_back(ExecuteOutput::StopCheck { run });
        }
    }
}
