//! Fencing requests and proofs (R6, R12, R21, R25, R26, H5, H7, H27, H30).

mod attempt;
mod failed_stops;
mod miswired_devices;
mod power_checks;
mod power_on;
mod power_readings;
mod targets;
#[cfg(test)]
mod tests;

pub(crate) use failed_stops::{is_frozen_for_good, others_could_take_over};
pub(crate) use miswired_devices::compare_verdicts;
pub(crate) use targets::report_wait;

use crate::consensus::View;
use crate::data::command::{Origin, Outcome};
use crate::data::output::Order;
use crate::data::status::FencingResult;
use crate::data::status::event::{EventData, FenceCause};
use crate::env::Env;
use crate::membership::peer::ReportedOff;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{Digest, Incarnation, NodeId};
use crate::types::time::{Span, Time};
use attempt::{Attempt, cancel_calls};
use crm_collections::SortedMap;
use miswired_devices::check_devices;
use power_checks::record_fencing_time;
use std::hash::Hash;

/// The first and the longest delay between two attempts to fence the same node.
const RETRY_FIRST: Span = Span::secs(1);
const RETRY_MOST: Span = Span::secs(30);

/// How long a machine, and the BMC in it, may seem to be on after a device has cut the power.
const LAG: Span = Span::secs(3);

/// Why a node is to be fenced.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Why {
    /// To win a tie, or to stay decisive in one.
    Tie,
    /// The node may have continued after a `crm confirm-dead` while this node, the only voter, was
    /// down (R16).
    PossibleSuccessors,
    /// The node is lost, and owns a group.
    Lost,
    /// A stop failed there (R21).
    StopFailed,
    /// The node's writes are suspended, and it has lost its clients (R41) or stays so (R50).
    CannotServe,
    Operator(Origin),
}

impl Why {
    /// An operator switches a node off while there is no coordinator (R37). That fencing belongs
    /// to no term, so it neither uses nor leaves a proof.
    fn is_for_override(&self, view: View<'_>) -> bool {
        matches!(self, Why::Operator(_)) && view.coordinating().is_none()
    }
}

/// The attempts in progress, and the delays between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fences {
    open: SortedMap<NodeId, Attempt>,
    next: u64,
    /// When each failed target may be tried again, and how long the last wait was. Kept while a
    /// try is open, so that the next wait is longer.
    waiting: SortedMap<NodeId, (Time, Span)>,
    /// The result of the last attempt for each node, for the status.
    last: SortedMap<NodeId, FencingResult>,
    /// The failure that was last logged for each node since it came back or was proved dead.
    logged: SortedMap<NodeId, String>,
    /// When this node last stepped down in order to be fenced.
    gave_way: Option<Time>,
    /// The power queries to the devices of silent nodes during the other side's turn.
    power_checks: SortedMap<NodeId, power_checks::PowerCheck>,
    /// What the devices of each node have reported since its last heartbeat.
    readings: SortedMap<NodeId, power_readings::Readings>,
    wiring: miswired_devices::Wiring,
    /// The level to try next for each node in a tie. The earlier levels have failed.
    next_level: SortedMap<NodeId, u32>,
    /// When this coordinator last pinged the `tiebreak` address, and whether it has answered.
    pinged: Option<(Time, bool)>,
    power_on: power_on::PowerOn,
}

hash_by!(Fences: open waiting gave_way power_checks readings wiring next_level pinged power_on;
    without next last logged);

/// The effects of fencing on the other components.
#[derive(Debug)]
pub(crate) enum Effect {
    Replan,
    PlanAt(Time),
    Answer(Origin, Outcome),
    /// A device has proved that instance dead.
    Proved(NodeId, Option<Incarnation>),
    /// A device reports "off" for that silent node, or no longer does.
    PowerReported(NodeId, Option<ReportedOff>),
    /// This candidate must repeat its pre-vote before it fences.
    RestartElection,
}

impl Fences {
    pub(crate) fn last_result(&self, node: &NodeId) -> Option<&FencingResult> {
        self.last.get(node)
    }

    /// The nodes for which an attempt is in progress.
    pub(crate) fn targets(&self) -> Vec<NodeId> {
        self.open.keys().cloned().collect()
    }

    /// This node's own verdicts on miswired devices.
    pub(crate) fn miswired(&self) -> Vec<(NodeId, Digest)> {
        self.wiring.miswired()
    }

    /// When the next failed attempt may be repeated.
    pub(crate) fn next_retry(&self, now: Time) -> Option<Time> {
        self.waiting.values().map(|(at, _)| *at).filter(|at| *at > now).min()
    }

    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        let open = self.open.values().map(Attempt::deadline);
        let waits = self.waiting.values().map(|(at, _)| *at);
        let power_checks = self.power_checks.values().map(|check| check.again);
        open.chain(waits).chain(power_checks).filter(|at| *at > now).min()
    }

    /// When a device is to be asked to switch this silent node off: after the pause in a tie, or
    /// after a failed try.
    pub(crate) fn switches_off_in(
        &self,
        view: View<'_>,
        target: &NodeId,
        now: Time,
    ) -> Option<Span> {
        view.env.config.as_ref().filter(|cluster| cluster.has_device(target))?;
        let again = self.waiting.get(target).map(|(at, _)| *at);
        let at = again
            .or(view.may_fence_at())
            .or(targets::due_at(view, target))
            .filter(|at| *at > now)?;
        (!self.open.contains_key(target)).then(|| at.since(now))
    }

    /// Asks a device to prove `target` dead, unless that is under way or done.
    pub(crate) fn want_fence(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        why: Why,
        out: &mut Outbox<Effect>,
    ) {
        if let (Some(open), Why::Operator(_)) = (self.open.get_mut(target), &why) {
            // An attempt is already in progress. The operator gets its result.
            let before = std::mem::replace(&mut open.why, why.clone());
            if let Why::Operator(origin) = before {
                let reason = format!("another operator asked for the fencing of node {target} too");
                out.push(Effect::Answer(origin, Outcome::Unknown { reason }));
            }
            return;
        }

        if self.open.contains_key(target)
            || view
                .peers()
                .get(target)
                .is_none_or(|peer| peer.is_proved_dead() && !why.is_for_override(view))
        {
            return;
        }
        let at_once = match why {
            Why::Operator(_) => true,
            Why::Tie => self.reports_off(target),
            _ => false,
        };
        if self.waiting.get(target).is_some_and(|(at, _)| *at > view.env.now) && !at_once {
            return;
        }
        if !view.env.config.as_ref().is_some_and(|cluster| cluster.has_device(target)) {
            return;
        }

        let (level, order) = match &why {
            Why::Tie => match self.order_in_tie(view, target) {
                Some(order) => order,
                None => return,
            },
            _ => {
                // A node that may be booting can be switched on at any moment, and must then stay
                // on.
                let is_awaited = view.may_be_booting(target) && !matches!(why, Why::Operator(_));
                let cut = (self.first_level(view, target), Order::Cut { until: None });
                self.confirmation(target).filter(|_| is_awaited).unwrap_or(cut)
            }
        };
        self.begin_attempt(view, target, why, level, order, out);
    }

    /// The first level without a miswired device. If there is none, the first one, whose attempt
    /// then fails with the reason.
    fn first_level(&self, view: View<'_>, target: &NodeId) -> u32 {
        let mut levels = view.env.config.iter().flat_map(|cluster| cluster.fencing.levels(target));
        let usable =
            levels.find(|level| !level.iter().any(|it| self.is_miswired(view, target, it)));
        usable.and_then(<[_]>::first).map_or(1, |device| device.level)
    }

    /// Logged at the first try; the log repeats neither the tries nor the failures (I10).
    fn announce(
        &self,
        view: View<'_>,
        target: &NodeId,
        attempt: &Attempt,
        out: &mut Outbox<Effect>,
    ) {
        let tried =
            attempt.level > self.first_level(view, target) || self.waiting.contains_key(target);
        let first = !tried && attempt.order != Order::Confirm;
        if !first && !matches!(attempt.why, Why::Operator(_)) {
            return;
        }
        let cause = match attempt.why {
            Why::Tie => FenceCause::Tie,
            Why::PossibleSuccessors => FenceCause::PossibleSuccessor,
            Why::Lost => FenceCause::Lost,
            Why::StopFailed => FenceCause::StopFailed,
            Why::CannotServe => FenceCause::CannotServe,
            Why::Operator(_) => FenceCause::Operator,
        };
        let agents = attempt.level().iter().map(|device| device.agent.clone()).collect();
        out.event(EventData::Fencing { node: target.clone(), agents, cause });
    }

    fn attempt_succeeded(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        attempt: Attempt,
        out: &mut Outbox<Effect>,
    ) {
        // R12: void if a newer incarnation was given authority since the request.
        let authority = view.peers().get(target).and_then(|peer| peer.authority_to);
        let void = Rule::ProofIsSpent.holds()
            && authority != attempt.authority
            && authority.is_some_and(|to| Some(to) != attempt.incarnation);
        if attempt.epoch != view.stored().epoch || void {
            let reason =
                "the result concerns an earlier daemon instance, and a newer one has joined since";
            return self.fence_failed(view, target, attempt, reason, out);
        }

        record_fencing_time(view, target, &attempt, out);
        self.power_on.note(view.env, target, &attempt);
        self.waiting.remove(target);
        self.next_level.remove(target);
        self.readings.remove(target);
        self.logged.remove(target);
        self.last.insert(target.clone(), FencingResult::ProvedDead);

        out.event(EventData::Fenced { node: target.clone(), was_off: !attempt.switched });
        if !attempt.why.is_for_override(view) {
            out.push(Effect::Proved(target.clone(), attempt.incarnation));
        }
        if let Why::Operator(origin) = attempt.why {
            let committed = view.coordinating().and_then(|c| c.committed);
            let stamp = committed.unwrap_or_default();
            let message = format!("node {target} is off");
            out.push(Effect::Answer(origin, Outcome::Done { stamp, message }));
        }
    }

    fn attempt_failed(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        mut attempt: Attempt,
        reason: &str,
        out: &mut Outbox<Effect>,
    ) {
        cancel_calls(&mut attempt, out);
        match attempt.order {
            Order::Confirm => self.is_on_after_all(view, target, out),
            _ => self.fence_failed(view, target, attempt, reason, out),
        }
    }

    fn fence_failed(
        &mut self,
        view: View<'_>,
        target: &NodeId,
        request: Attempt,
        reason: &str,
        out: &mut Outbox<Effect>,
    ) {
        self.last.insert(target.clone(), FencingResult::Failed { reason: reason.to_owned() });
        // Maintenance may have begun while this level was at work.
        let is_suspended = matches!(request.why, Why::Lost | Why::StopFailed | Why::CannotServe)
            && view.record().is_some_and(|record| record.intents.maintenance.is_some());
        if let Some(next) = request.next_level().filter(|_| !is_suspended) {
            out.event(EventData::FenceLevelFailed {
                node: target.clone(),
                reason: reason.to_owned(),
            });
            if request.why == Why::Tie {
                // The next level, too, may be ordered only in this side's turn.
                self.next_level.insert(target.clone(), next);
                out.push(Effect::Replan);
                return;
            }
            self.begin_attempt(view, target, request.why, next, request.order, out);
            return;
        }

        self.next_level.remove(target);
        if view.peers().get(target).is_some_and(|peer| peer.alive) {
            self.readings.remove(target);
        }
        if let Why::Operator(origin) = &request.why {
            let reason = format!("fencing node {target} failed: {reason}");
            let hint = "see the device's own log; if the machine is certainly off, say so with \
                        `crm confirm-dead`"
                .to_owned();
            out.push(Effect::Answer(origin.clone(), Outcome::Refused { reason, hint }));
            return;
        }

        let wait =
            self.waiting.get(target).map_or(RETRY_FIRST, |(_, wait)| (*wait * 2).min(RETRY_MOST));
        self.waiting.insert(target.clone(), (view.env.now + wait, wait));
        self.wake_planner_at(view.env, None, out);

        // Each reason is logged once, although the attempts continue.
        let logged = self.logged.insert(target.clone(), reason.to_owned());
        if logged.is_none_or(|before| before != reason) {
            out.event(EventData::FenceFailed { node: target.clone(), reason: reason.to_owned() });
        }
    }

    /// H27: a target that is reachable again is not fenced for its silence.
    pub(crate) fn cancel_fences_of_reachable(
        &mut self,
        env: &Env,
        name: &NodeId,
        out: &mut Outbox<Effect>,
    ) {
        let silence = self
            .open
            .get(name)
            .is_some_and(|r| matches!(r.why, Why::Tie | Why::PossibleSuccessors | Why::Lost));
        if silence && let Some(mut attempt) = self.open.remove(name) {
            cancel_calls(&mut attempt, out);
        }
        self.waiting.remove(name);
        self.next_level.remove(name);
        self.readings.remove(name);
        self.logged.remove(name);
        // A failure says nothing about the node's next outage.
        if matches!(self.last.get(name), Some(FencingResult::Failed { .. })) {
            self.last.remove(name);
        }
        self.end_power_checks(env, name, out);
        self.power_checks.remove(name);
        // Check the node's devices now that it runs, because it may have been recabled while it was
        // away.
        check_devices(env, name, out);
    }

    pub(crate) fn cancel_all(&mut self, out: &mut Outbox<Effect>) {
        let open = std::mem::take(&mut self.open);
        self.waiting.clear();
        for mut attempt in open.into_values() {
            cancel_calls(&mut attempt, out);
            if let Why::Operator(origin) = attempt.why {
                let reason = "the coordinator changed while the device was asked".to_owned();
                out.push(Effect::Answer(origin, Outcome::Unknown { reason }));
            }
        }
    }

    /// Asks for a new plan at that time, and for the next retry.
    fn wake_planner_at(&self, env: &Env, at: Option<Time>, out: &mut Outbox<Effect>) {
        if let Some(at) = at.into_iter().chain(self.next_retry(env.now)).min() {
            out.push(Effect::PlanAt(at));
        }
    }
}
