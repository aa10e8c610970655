//! Fencing requests and proofs (R6, R12, R21, R25, R26, H5, H7, H27, H30).

mod attempt;
pub(crate) mod fence_slots;
pub(crate) mod lease;
mod miswired_devices;
mod power_checks;
mod power_readings;
mod tiebreak;
pub(crate) mod unfenced_takeover;
pub(crate) mod watchdog;

use crate::Order;
use crate::commands::Origin;
use crate::commands::operator::Outcome;
use crate::consensus::quorum::{Weight, weigh};
use crate::fencing::fence_slots::Turn;
use crate::membership::peer::{Proof, ProofBy};
use crate::model::{Fencing, WITNESS};
use crate::node::Node;
use crate::protocol::packet::{GroupPhase, Report};
use crate::rules::{Rule, Rules};
use crate::status::FencingResult;
use crate::status::event::{EventData, FenceCause};
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, Incarnation, NodeId, Stamp};
use crate::types::time::{Span, Time};
use attempt::Attempt;
use std::collections::{BTreeMap, BTreeSet};

/// The first and the longest delay between two attempts to fence the same node.
const RETRY_FIRST: Span = Span::secs(1);
const RETRY_MOST: Span = Span::secs(30);
/// A coordinator that stepped down to be fenced, and was not, tries again after this.
const GIVES_WAY_AGAIN: Span = Span::secs(60);
/// How long a machine, and the BMC in it, may seem to be on after a device has cut the power.
const LAG: Span = Span::secs(3);

/// Why a node is to be fenced.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Why {
    /// To win a tie, or to stay decisive in one.
    Tie,
    /// It may have continued after a `crm confirm-dead` while this node, the only voter, was down
    /// (R16).
    PossibleSuccessors,
    /// It is lost and owns something.
    Lost,
    /// A stop failed there (R21).
    StopFailed,
    Operator(Origin),
}

/// The attempts in progress, and the delays between them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fences {
    open: BTreeMap<NodeId, Attempt>,
    next: u64,
    /// When each failed target may be tried again, and how long the last wait was. Kept while a
    /// try is open, so that the next wait is longer.
    waiting: BTreeMap<NodeId, (Time, Span)>,
    /// The result of the last attempt for each node, for the status.
    pub(crate) last: BTreeMap<NodeId, FencingResult>,
    /// The failure that was last logged for each node since it came back or was proved dead.
    logged: BTreeMap<NodeId, String>,
    /// When this node last stepped down in order to be fenced.
    gave_way: Option<Time>,
    /// The power queries to the devices of silent nodes during the other side's turn.
    looks: BTreeMap<NodeId, power_checks::PowerCheck>,
    /// What the devices of each node have reported since its last heartbeat.
    readings: BTreeMap<NodeId, power_readings::Readings>,
    pub(crate) wiring: miswired_devices::Wiring,
    /// The level to try next for each node in a tie. The earlier levels have failed.
    next_level: BTreeMap<NodeId, u32>,
    /// When this coordinator last pinged the `tiebreak` address, and whether it has answered.
    pinged: Option<(Time, bool)>,
}

hash_by!(Fences: open waiting gave_way looks readings wiring next_level pinged);

impl Fences {
    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        let open = self.open.values().map(Attempt::deadline);
        let waits = self.waiting.values().map(|(at, _)| *at);
        let looks = self.looks.values().map(|look| look.again);
        open.chain(waits).chain(looks).filter(|at| *at > now).min()
    }
}

impl<R: Rules> Node<R> {
    /// When a device is to be asked to switch this silent node off: after the pause in a tie, or after a failed try.
    pub(crate) fn switches_off_in(&self, target: &NodeId, now: Time) -> Option<Span> {
        self.config.as_ref().filter(|cluster| cluster.has_device(target))?;
        let again = self.fences.waiting.get(target).map(|(at, _)| *at);
        let at = again.or(self.standing.role.may_fence_at()).filter(|at| *at > now)?;
        (!self.fences.open.contains_key(target)).then(|| at.since(now))
    }

    /// Asks a device to prove `target` dead, unless that is under way or done.
    pub(crate) fn want_fence(&mut self, target: &NodeId, why: Why) {
        if let (Some(open), Why::Operator(_)) = (self.fences.open.get_mut(target), &why) {
            // An attempt is already in progress. The operator gets its result.
            let before = std::mem::replace(&mut open.why, why.clone());
            if let Why::Operator(origin) = before {
                let reason = format!("another operator asked for the fencing of node {target} too");
                self.answer(&origin, Outcome::Unknown { reason });
            }
            return;
        }
        if self.fences.open.contains_key(target)
            || self.peers.get(target).is_none_or(|peer| peer.is_proved_dead())
        {
            return;
        }
        let at_once = match why {
            Why::Operator(_) => true,
            Why::Tie => self.reports_off(target),
            _ => false,
        };
        if self.fences.waiting.get(target).is_some_and(|(at, _)| *at > self.now) && !at_once {
            return;
        }
        if !self.config.as_ref().is_some_and(|cluster| cluster.has_device(target)) {
            return;
        }
        let (level, order) = match &why {
            Why::Tie => match self.order_in_tie(target) {
                Some(order) => order,
                None => return,
            },
            _ => (self.first_level(target), Order::Cut { until: None }),
        };
        self.begin_attempt(target, why, level, order);
    }

    /// The first level without a miswired device. If there is none, the first one, whose attempt then fails with the reason.
    fn first_level(&self, target: &NodeId) -> u32 {
        let mut levels = self.config.iter().flat_map(|cluster| cluster.fencing.levels(target));
        let usable = levels.find(|level| !level.iter().any(|it| self.is_miswired(target, it)));
        usable.and_then(<[_]>::first).map_or(1, |device| device.level)
    }

    /// Logged at the first try; the log repeats neither the tries nor the failures (I10).
    fn announce(&mut self, target: &NodeId, attempt: &Attempt) {
        let tried =
            attempt.level > self.first_level(target) || self.fences.waiting.contains_key(target);
        let first = !tried && attempt.order != Order::Confirm;
        if !first && !matches!(attempt.why, Why::Operator(_)) {
            return;
        }
        let cause = match attempt.why {
            Why::Tie => FenceCause::Tie,
            Why::PossibleSuccessors => FenceCause::PossibleSuccessor,
            Why::Lost => FenceCause::Lost,
            Why::StopFailed => FenceCause::StopFailed,
            Why::Operator(_) => FenceCause::Operator,
        };
        let agents = attempt.level().iter().map(|device| device.agent.clone()).collect();
        self.event(EventData::Fencing { node: target.clone(), agents, cause });
    }

    fn attempt_succeeded(&mut self, target: &NodeId, attempt: Attempt) {
        // R12: void if a newer incarnation was given authority since the request.
        let authority = self.peers.get(target).and_then(|peer| peer.authority_to);
        let void = R::holds(Rule::ProofIsSpent)
            && authority != attempt.authority
            && authority.is_some_and(|to| Some(to) != attempt.incarnation);
        if attempt.epoch != self.store.newest.epoch || void {
            let reason =
                "the result concerns an earlier daemon instance, and a newer one has joined since";
            return self.fence_failed(target, attempt, reason);
        }
        self.record_fencing_time(target, &attempt);
        self.fences.waiting.remove(target);
        self.fences.next_level.remove(target);
        self.fences.readings.remove(target);
        self.fences.logged.remove(target);
        self.fences.last.insert(target.clone(), FencingResult::ProvedDead);
        self.event(EventData::Fenced { node: target.clone(), was_off: !attempt.switched });
        self.prove(target, attempt.incarnation, ProofBy::Device);
        if let Why::Operator(origin) = attempt.why {
            let committed = self.coordinating().and_then(|c| c.committed);
            let stamp = committed.unwrap_or_default();
            let message = format!("node {target} is off");
            self.answer(&origin, Outcome::Done { stamp, message });
        }
    }

    fn attempt_failed(&mut self, target: &NodeId, mut attempt: Attempt, reason: &str) {
        self.cancel_calls(&mut attempt);
        match attempt.order {
            Order::Confirm => self.is_on_after_all(target),
            _ => self.fence_failed(target, attempt, reason),
        }
    }

    fn fence_failed(&mut self, target: &NodeId, request: Attempt, reason: &str) {
        self.fences
            .last
            .insert(target.clone(), FencingResult::Failed { reason: reason.to_owned() });
        if let Some(next) = request.next_level() {
            self.event(EventData::FenceLevelFailed {
                node: target.clone(),
                reason: reason.to_owned(),
            });
            if request.why == Why::Tie {
                // The next level, too, may be ordered only in this side's turn.
                self.fences.next_level.insert(target.clone(), next);
                self.coordinator_dirty();
                return;
            }
            self.begin_attempt(target, request.why, next, request.order);
            return;
        }
        self.fences.next_level.remove(target);
        if self.peers.get(target).is_some_and(|peer| peer.alive) {
            self.fences.readings.remove(target);
        }
        if let Why::Operator(origin) = &request.why {
            let reason = format!("fencing node {target} failed: {reason}");
            let hint = "see the device's own log; if the machine is certainly off, say so with `crm confirm-dead`".to_owned();
            self.answer(origin, Outcome::Refused { reason, hint });
            return;
        }
        let wait = self
            .fences
            .waiting
            .get(target)
            .map_or(RETRY_FIRST, |(_, wait)| (*wait * 2).min(RETRY_MOST));
        self.fences.waiting.insert(target.clone(), (self.now + wait, wait));
        self.plan_again_at(None);
        // Each reason is logged once, although the attempts continue.
        let logged = self.fences.logged.insert(target.clone(), reason.to_owned());
        if logged.is_none_or(|before| before != reason) {
            self.event(EventData::FenceFailed { node: target.clone(), reason: reason.to_owned() });
        }
    }

    pub(crate) fn prove(&mut self, target: &NodeId, incarnation: Option<Incarnation>, by: ProofBy) {
        let Some(peer) = self.peers.get_mut(target) else { return };
        peer.proof = Some(Proof { incarnation, mark: self.next_number, by });
        self.local.reconsider();
        self.coordinator_dirty();
    }

    /// A packet that an instance sent after it was proved dead shows that the proof was false. This
    /// is reported even after the proof's epoch, because a node that returns from a partition
    /// brings a higher epoch.
    pub(crate) fn doubt_proof(&mut self, from: &NodeId, incarnation: Incarnation, seen: u64) {
        self.judge_readings(from, incarnation, seen);
        let Some(peer) = self.peers.get_mut(from) else { return };
        let mut refuted =
            |proof: &mut Proof| proof.incarnation == Some(incarnation) && seen >= proof.mark;
        let past = peer.past_proof.take_if(&mut refuted);
        let Some(lie) = peer.proof.take_if(&mut refuted).or(past) else { return };
        let by_operator = lie.by == ProofBy::Operator;
        self.event(EventData::ProofRefuted { node: from.clone(), by_operator });
    }

    /// H30: a coordinator whose first record is committed and whose lease holds fences lost nodes
    /// that own something, nodes whose death it needs for a decision, and nodes where a stop
    /// failed.
    pub(crate) fn fence_nodes_that_need_it(&mut self) {
        let (Some(record), Some(cluster)) = (self.record(), self.config.clone()) else { return };
        if matches!(cluster.fencing, Fencing::None) || record.intents.maintenance.is_some() {
            return;
        }
        let mut present: BTreeSet<NodeId> =
            self.peers.iter().filter(|(_, p)| p.alive).map(|(name, _)| name.clone()).collect();
        present.insert(self.id.clone());
        present.extend(self.reachable_store());
        // A node that is cut off loses all the others at nearly the same moment, while its lease
        // still holds. It may conclude that others are lost only if it has recent heartbeats from a
        // quorum (H30).
        let lately: BTreeSet<NodeId> = self
            .peers
            .iter()
            .filter(|(_, p)| p.heard.is_some_and(|at| self.now.since(at) <= self.timing.warntime))
            .map(|(name, _)| name.clone())
            .chain([self.id.clone()])
            .chain(self.store_confirmed_within(self.timing.warntime))
            .collect();
        let alone_too = !R::holds(Rule::FenceNeedsCompany);
        let company = weigh::<R>(record, &lately, &self.proved(), self.tie_authority());
        let surrounded = company == Weight::Decisive || alone_too;
        // In a tie, recent heartbeats from half of the voters are enough.
        let half = matches!(company, Weight::Tie(_)) || surrounded;
        let tied = match weigh::<R>(record, &present, &self.proved(), self.tie_authority()) {
            Weight::Tie(missing) if self.tie_authority() && !record.intents.cluster_stopped => {
                missing
            }
            _ => BTreeSet::new(),
        };
        let unseen_for = self.coordinating().map(|c| self.now.since(c.elected)).unwrap_or_default();
        let turn = self.turn(&tied);
        let mut wanted: Vec<(NodeId, Why)> = Vec::new();
        let mut look_again: Option<Time> = None;
        for (name, peer) in &self.peers {
            if !cluster.has_device(name) || peer.is_proved_dead() {
                continue;
            }
            // A dropped group waits for no node, so its failed stop is left to the operator. A node
            // is fenced for a failed stop only while it reports one. A later instance probes and
            // stops by itself, and a silent node is handled as lost.
            let stop_failed = record.failures.iter().any(|(group, nodes)| {
                cluster.group(group).is_some()
                    && nodes.get(name).is_some_and(|failures| failures.stop_failed)
                    && record.owner(group) == Some(name)
                    && peer.report.as_ref().is_some_and(|report| is_stuck(report, group))
            });
            if stop_failed && peer.alive {
                if peer.instances.has_successor(self.now, self.timing.deadtime) {
                    let soon = self.now + self.timing.keepalive;
                    look_again = Some(look_again.map_or(soon, |other| other.min(soon)));
                } else {
                    wanted.push((name.clone(), Why::StopFailed));
                }
                continue;
            }
            let owns = record.grants.values().any(|grant| grant.owner == *name);
            if peer.alive || !(tied.contains(name) || (owns && !self.is_only_lost_to_me(name))) {
                continue;
            }
            // A peer that this instance has never reached gets `initdead` to come up.
            let lost_at = match peer.heard {
                Some(heard) => heard + self.timing.deadtime,
                None => self.now - unseen_for + self.timing.initdead.max(self.timing.deadtime),
            };
            let at = match turn {
                Turn::Later { at } if tied.contains(name) && !self.reports_off(name) => at,
                _ => lost_at,
            };
            let decides = surrounded || (half && tied.contains(name));
            if !decides {
                let soon = self.now + self.timing.keepalive;
                look_again = Some(look_again.map_or(soon, |other| other.min(soon)));
            } else if self.now < at {
                look_again = Some(look_again.map_or(at, |other| other.min(at)));
            } else if tied.contains(name) {
                wanted.push((name.clone(), Why::Tie));
            } else {
                wanted.push((name.clone(), Why::Lost));
            }
        }
        for (name, why) in wanted {
            if why == Why::Tie && !self.reports_off(&name) && !self.reaches_tiebreak() {
                self.plan_again_at(Some(self.now + self.timing.keepalive));
                continue;
            }
            self.want_fence(&name, why);
        }
        self.plan_again_at(look_again);
    }

    /// R21 on the coordinator itself: a stop failed here and a device could power this machine off,
    /// but no node fences itself. It steps down so that another voter can lead and fence it.
    pub(crate) fn gives_way(&mut self) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), self.config.as_ref()) else {
            return false;
        };
        // No node would fence it for a group that the configuration has dropped.
        let failed = record.failures.iter().any(|(group, nodes)| {
            cluster.group(group).is_some()
                && nodes.get(&self.id).is_some_and(|failures| failures.stop_failed)
                && record.owner(group) == Some(&self.id)
                && is_stuck(&self.local.report, group)
        });
        let again = self.fences.gave_way.is_none_or(|at| self.now.since(at) >= GIVES_WAY_AGAIN);
        if !failed
            || !again
            || !cluster.has_device(&self.id)
            || record.intents.maintenance.is_some()
        {
            return false;
        }
        if !self.another_can_lead(self.stamp()) {
            return false;
        }
        self.fences.gave_way = Some(self.now);
        self.step_down("a stop failed here, and another node must lead to fence this one");
        self.standing.stand_at =
            Some(self.now + self.timing.deadtime * 3 + self.timing.election * 4);
        true
    }

    /// Whether a reachable voter has this record as its newest.
    pub(crate) fn another_can_lead(&self, stamp: Stamp) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), self.config.as_ref()) else {
            return false;
        };
        record.voters.keys().any(|voter| {
            cluster.is_voter(voter)
                && voter.as_str() != WITNESS
                && self.peers.get(voter).is_some_and(|peer| {
                    peer.alive
                        && !peer.forked
                        && peer.heartbeat.as_ref().is_some_and(|beat| beat.stamp == stamp)
                })
        })
    }

    pub(crate) fn plan_again_at(&mut self, at: Option<Time>) {
        let now = self.now;
        let waiting = self.fences.waiting.values().map(|(at, _)| *at).filter(|at| *at > now).min();
        let Some(coordinator) = self.coordinating_mut() else { return };
        for at in [at, waiting].into_iter().flatten() {
            coordinator.plan_at = Some(coordinator.plan_at.map_or(at, |other| other.min(at)));
        }
    }

    /// H27: a target that is reachable again is not fenced for its silence.
    pub(crate) fn cancel_fences_of_reachable(&mut self, name: &NodeId) {
        let silence = self
            .fences
            .open
            .get(name)
            .is_some_and(|r| matches!(r.why, Why::Tie | Why::PossibleSuccessors | Why::Lost));
        if silence && let Some(mut attempt) = self.fences.open.remove(name) {
            self.cancel_calls(&mut attempt);
        }
        self.fences.waiting.remove(name);
        self.fences.next_level.remove(name);
        self.fences.readings.remove(name);
        self.fences.logged.remove(name);
        self.end_power_checks(name);
        self.fences.looks.remove(name);
        // Its devices can be compared with a running node now, and it may have been recabled while it was away.
        self.check_devices(name);
    }

    /// The target has a new daemon instance, so the requests about the old one are cancelled.
    pub(crate) fn cancel_fences_of_earlier_instance(&mut self, name: &NodeId) {
        self.cancel_fences_of_reachable(name);
    }

    pub(crate) fn cancel_all_fences(&mut self) {
        let open = std::mem::take(&mut self.fences.open);
        self.fences.waiting.clear();
        for mut attempt in open.into_values() {
            self.cancel_calls(&mut attempt);
            if let Why::Operator(origin) = attempt.why {
                let reason = "the coordinator changed while the device was asked".to_owned();
                self.answer(&origin, Outcome::Unknown { reason });
            }
        }
    }
}

/// Whether a node reports an unresolved failed stop of this group.
fn is_stuck(report: &Report, group: &GroupId) -> bool {
    report.groups.get(group).is_some_and(|state| state.phase == GroupPhase::StopFailed)
}
