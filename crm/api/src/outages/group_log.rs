//! Follows one group through the events, and decides when an outage begins and ends.

use super::intervention::Intervention;
use super::moment::Moment;
use super::{Interruption, Pace, RecordedState, Totals};
use crate::availability::{Downtime, Stretch};
use crm_collections::SortedSet;
use crm_core::data::status::event::{
    Event, EventCode, EventData, GrantChange, MoveMotive, OperatorAction, SilenceFinding,
};
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::Duration;

/// A failure or a decision explains what follows within this time.
const EXPLAINS: Duration = Duration::from_secs(60);
/// A resource that is put back faster after an external fault counts as a repair only.
const NOTICEABLE: Duration = Duration::from_secs(1);
/// A move that the cluster begins this soon after an impairment belongs to the same fault.
const AFTERMATH: Duration = Duration::from_secs(15);
/// Lines of evidence kept for one interruption.
const EVIDENCE_MAX: usize = 8;

/// A time in which no daemon may have watched the group. It was an outage if the group must be
/// started afterwards.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Gap {
    /// The last sign of life of the daemon that started again, or else its start.
    began: Moment,
    has_sign_of_life: bool,
    /// That daemon is on the group's node.
    own_node: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GroupLog {
    pub(super) on: Option<NodeId>,
    pub(super) open: Option<Interruption>,
    /// The nodes that reported the silence of its node.
    silent_to: SortedSet<NodeId>,
    /// Its machine has answered a ping during that silence.
    answered_ping: bool,
    gap: Option<Gap>,
    /// The last outage was counted from this sign of life of another node, which the group's own
    /// node can correct.
    guessed_begin: Option<u64>,
    intervention: Intervention,
    /// When a group that an operator had stopped began to start again.
    wanted_again: Option<u64>,
    pub(super) past: VecDeque<Interruption>,
    /// The last failure and the last decision, which may explain a stop.
    pub(super) failure: Option<(Moment, String)>,
    decision: Option<(Moment, MoveMotive, String)>,
    /// A fault after which the group runs again without an event that begins an interruption.
    #[serde(rename = "hindrance")]
    external_fault: Option<String>,
    /// An external fault has begun the open interruption, and nothing else has happened since.
    #[serde(rename = "only_hindered")]
    only_external_fault: bool,
    /// The open interruption began while the group ran, and nothing has been stopped since.
    #[serde(rename = "only_frozen")]
    only_impaired: bool,
    /// When a fencing device was last asked to power its node off.
    fencing: Option<Moment>,
    /// When the daemon of its node was last asked to leave.
    leaving: Option<Moment>,
    pub(super) pace: Pace,
    pub(super) totals: Totals,
    pub(super) downtime: Downtime,
    /// The highest number of an entry that concerned it.
    newest: u64,
}

impl GroupLog {
    pub(super) fn is_late(&mut self, at: Moment) -> bool {
        self.newest = self.newest.max(at.number);
        at.number < self.newest
    }

    pub(super) fn state(&self) -> Option<RecordedState> {
        self.on.as_ref().map(|_| match self.open {
            None => RecordedState::Served,
            Some(_) if self.only_impaired => RecordedState::Impaired,
            Some(_) => RecordedState::Interrupted,
        })
    }

    /// The silence of its node is the only evidence for the open interruption.
    fn only_silent(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.unconfirmed)
    }

    /// An event about a node affects the groups that it served. Returns whether it concerns this
    /// one.
    pub(super) fn tell_of_node(
        &mut self,
        group: &GroupId,
        event: &Event,
        on: &NodeId,
        at: Moment,
        keep: usize,
    ) -> bool {
        let Some(node) = self.on.clone() else { return false };
        let (by_its_node, about_its_node) = (*on == node, event.node.as_ref() == Some(&node));
        if self.open.is_some() && (about_its_node || event.node.is_none()) {
            self.intervention.tell(&event.data, at);
        }
        match event.code() {
            EventCode::DaemonStarted => {
                let (began, has_sign_of_life) = (at.before(event.lasted), event.lasted.is_some());
                if has_sign_of_life {
                    self.correct_guess(on, began);
                }
                let is_better = |old: Gap| by_its_node && !old.own_node;
                if self.gap.is_none_or(is_better) {
                    self.gap = Some(Gap { began, has_sign_of_life, own_node: by_its_node });
                }
                return by_its_node;
            }
            EventCode::PeerLost | EventCode::PeerCutOff if about_its_node => {
                let began = at.before(event.lasted);
                if self.open.as_ref().is_some_and(|open| open.age(began.number) > at.since(began))
                    && self.silent_to.contains(on)
                {
                    // The node was reachable again after an earlier silence.
                    self.forget_silence();
                }
                let is_new = self.open.is_none();
                self.silent_to.insert(on.clone());
                let cause = format!("node {node}, which ran it, fell silent");
                let open = self.begin(group, began, cause.clone(), true);
                open.unconfirmed |= is_new;
                // A paused machine stops the group when it resumes, by a clock that is behind.
                let owns = matches!(event.data, EventData::PeerLost { owns_groups: true, .. });
                if owns && !open.fault && !open.stopped {
                    (open.fault, open.by_operator, open.cause) = (true, false, cause);
                }
            }
            EventCode::PeerJoined | EventCode::PeerBack if about_its_node => {
                // After a restart of its daemon, what that daemon finds decides.
                if self.gap.is_none_or(|gap| !gap.own_node) {
                    self.gap = None;
                    self.forget_silence();
                }
            }
            // Only the daemon was starved.
            EventCode::Stalled if by_its_node && self.answered_ping => self.forget_silence(),
            // The machine stood still, and has the group still.
            EventCode::Stalled if by_its_node && self.only_silent() => {
                self.confirm(at);
                self.end(on, at, keep);
            }
            EventCode::Fenced if about_its_node => {
                self.confirm(at);
                // The power went off at some time between the request and its confirmation.
                let asked = self.fencing.take().filter(|then| at.since(*then) < EXPLAINS);
                if self.gap.is_some() {
                    self.begin_in_gap(group, format!("node {node}, which ran it, was off"), at);
                }
                if self.open.is_none() {
                    let cause = format!("node {node}, which ran it, was fenced");
                    let open = self.begin(group, asked.unwrap_or(at), cause, true);
                    open.unsure = open.age(at.number);
                }
                self.note(&event.text);
            }
            // The node that missed the heartbeats was the one that was cut off.
            EventCode::Fenced if self.only_silent() => {
                self.silent_to.retain(|reporter| Some(reporter) != event.node.as_ref());
                if self.silent_to.is_empty() {
                    self.forget_silence();
                }
            }
            EventCode::Fencing | EventCode::FenceFailed | EventCode::FenceLevelFailed
                if about_its_node =>
            {
                match &event.data {
                    // Leave out the advice to confirm the death, which must not appear without its
                    // warning.
                    EventData::FenceFailed { reason, .. } => {
                        self.note(&format!("fencing node {node} failed: {reason}"));
                    }
                    _ => self.note(&event.text),
                }
                self.fencing = (event.code() == EventCode::Fencing).then_some(at);
            }
            EventCode::SilenceProbed if about_its_node => {
                if let EventData::SilenceProbed { finding, .. } = &event.data {
                    self.answered_ping = *finding == SilenceFinding::AnswersPing;
                }
                self.note(&event.text);
            }
            _ => {
                match &event.data {
                    EventData::DaemonEnding { leaves: true, .. } if by_its_node => {
                        self.leaving = Some(at);
                    }
                    EventData::Operator { action: Some(OperatorAction::Stop(id)), .. }
                        if id == group =>
                    {
                        self.give_up(group, at, keep);
                    }
                    EventData::Operator { action: Some(OperatorAction::StopCluster), .. } => {
                        self.give_up(group, at, keep);
                    }
                    _ => {}
                }
                if by_its_node {
                    self.forget_old_silence(at);
                }
                return false;
            }
        }
        true
    }

    /// An operator stops a group that is down. That ends its outage.
    fn give_up(&mut self, group: &GroupId, at: Moment, keep: usize) {
        if self.open.as_ref().is_some_and(|open| !open.stopped) && !self.only_silent() {
            self.close(None, at, keep);
            let open = self.begin(group, at, "an operator asked to stop it".to_owned(), false);
            (open.by_operator, open.stopped) = (true, true);
        }
    }

    /// The node has served the group all the time.
    fn forget_silence(&mut self) {
        if self.only_silent() {
            (self.open, self.intervention) = Default::default();
        }
        self.silent_to.clear();
        self.answered_ping = false;
    }

    /// The group's node shows that it is alive. The history may lack the end of a silence.
    fn forget_old_silence(&mut self, at: Moment) {
        let is_old = self.open.as_ref().is_some_and(|open| open.age(at.number) > EXPLAINS);
        if is_old && self.gap.is_none_or(|gap| !gap.own_node) {
            self.forget_silence();
        }
    }

    /// From now on it is certain that the silent node does not serve the group.
    fn confirm(&mut self, at: Moment) {
        if let Some(open) = self.open.as_mut().filter(|open| open.unconfirmed) {
            (open.unconfirmed, open.unsure) = (false, open.age(at.number));
        }
    }

    /// A start shows that the group did not survive a gap or a silence.
    fn start(&mut self, group: &GroupId, on: &NodeId, at: Moment) {
        let serves = self.on.as_ref() == Some(on);
        self.confirm(at);
        self.only_impaired = false;
        if self.open.as_ref().is_some_and(|open| open.stopped) {
            self.wanted_again.get_or_insert(at.number);
        }
        let cause = match &self.on {
            _ if serves => format!("node {on}, which ran it, rebooted or crashed"),
            Some(node) if self.gap.is_some() => {
                format!("node {node}, which ran it, did not come back")
            }
            _ => return,
        };
        self.begin_in_gap(group, cause, at);
    }

    /// The group has not survived the time in which no daemon watched it.
    fn begin_in_gap(&mut self, group: &GroupId, cause: String, at: Moment) {
        let (gap, None) = (self.gap.take(), &self.open) else { return };
        let open = self.begin(group, gap.map_or(at, |gap| gap.began), cause, true);
        match gap {
            Some(Gap { has_sign_of_life: false, .. }) => open.began_earlier = true,
            Some(Gap { own_node: false, began, .. }) => {
                open.unsure = open.age(at.number);
                self.guessed_begin = Some(began.number);
            }
            _ => {}
        }
    }

    /// A daemon has started on `node`, whose previous one lived until `alive`.
    fn correct_guess(&mut self, node: &NodeId, alive: Moment) {
        let is_guessed = |it: &&mut Interruption| {
            Some(it.began_number) == self.guessed_begin && it.from.as_ref() == Some(node)
        };
        let Some(outage) = self.past.iter_mut().chain(&mut self.open).find(is_guessed) else {
            return;
        };
        let excess = outage.age(alive.number).min(outage.unsure);
        if outage.ended.is_some() {
            self.downtime.shorten(Duration::from_micros(outage.began_number), excess);
            self.totals.down = self.totals.down.saturating_sub(excess);
        }
        outage.began += excess;
        outage.began_number += u64::try_from(excess.as_micros()).unwrap_or_default();
        (outage.unsure, self.guessed_begin) = (Duration::ZERO, None);
    }

    pub(super) fn stretch(&self, interruption: &Interruption, until: u64) -> Stretch {
        let length = interruption.age(until);
        let stopped = match interruption.stopped {
            true => interruption.age(self.wanted_again.unwrap_or(until)).min(length),
            false => Duration::ZERO,
        };
        // A prompt start after an operator's stop is no outage.
        let stopped =
            if interruption.stopped && length - stopped < NOTICEABLE { length } else { stopped };
        let began = Duration::from_micros(interruption.began_number);
        let outages = u32::from(stopped < length);
        Stretch { began, ended: began + length, down: length - stopped, stopped, outages }
    }

    pub(super) fn tell(
        &mut self,
        group: &GroupId,
        event: &Event,
        on: &NodeId,
        at: Moment,
        keep: usize,
    ) {
        let (code, serves) = (event.code(), self.on.as_ref() == Some(on));
        let is_recent = |then: Moment| at.since(then) < EXPLAINS;
        if serves && code == EventCode::GroupAdopted {
            // Only the daemon was down. The group kept running.
            self.forget_silence();
        } else if serves
            || matches!(
                event.data,
                EventData::Decided { change: GrantChange::StopOrdered { .. }, .. }
            )
        {
            self.forget_old_silence(at);
        }
        self.note_pace(event);
        self.intervention.tell(&event.data, at);
        match &event.data {
            // It has not been found running since the daemons started.
            EventData::GroupUnserved { .. } if self.open.is_none() && self.gap.is_some() => {
                self.begin_in_gap(group, "its node rebooted or lost power".to_owned(), at);
                self.only_impaired = true;
            }
            EventData::GroupUnserved { reason, .. } if self.open.is_none() => {
                // Another interruption may have ended since the status first showed this one.
                let ended = self.past.back().and_then(|past| past.ended_number).unwrap_or(0);
                let at_most = Span::micros(at.number.saturating_sub(ended));
                let began = at.before(event.lasted.map(|lasted| lasted.min(at_most)));
                self.begin(group, began, reason.clone(), true);
                self.only_impaired = true;
            }
            EventData::GroupServed { node, .. } if self.only_impaired => {
                self.end_impairment(node, at, keep);
            }
            EventData::Decided { change, motive, reason, .. } => {
                self.decision = Some((at, *motive, reason.clone()));
                // The reason for a stop is already given as the cause.
                if matches!(change, GrantChange::Assigned { .. }) {
                    self.note(&event.text);
                }
            }
            // The owner has held the group throughout, so stopping the other copy does not begin an
            // outage.
            EventData::GivenBackEarly { to, .. } => {
                self.open.take_if(|open| open.from.as_ref() == Some(to));
                self.forget_silence();
                self.end(to, at, keep);
            }
            EventData::ResourceFailed { reason, .. } => {
                self.failure = Some((at.before(event.lasted), reason.clone()));
            }
            EventData::StoppedInMaintenance { .. } => self.failure = Some((at, event.text.clone())),
            // It was started after an operator's stop, and does not come up.
            EventData::StartFailed { .. } | EventData::CannotRunNow { .. }
                if self.wanted_again.is_some() =>
            {
                self.close(None, at, keep);
                self.begin(group, at, event.text.clone(), true);
                return;
            }
            _ => {}
        }
        match code {
            EventCode::GroupRunning | EventCode::GroupAdopted => {
                self.confirm(at);
                if self.only_external_fault {
                    self.open.take_if(|open| open.age(at.number) < NOTICEABLE);
                }
                // No event marks the beginning of a restart after an external fault.
                let began = at.before(event.lasted);
                let cause =
                    self.external_fault.take().or(self.failure.take().map(|(_, cause)| cause));
                if let Some(cause) = cause.filter(|_| at.since(began) >= NOTICEABLE) {
                    self.begin(group, began, cause, true);
                }
                self.end(on, at, keep);
            }
            EventCode::GroupFrozen if serves => {
                // The node is alive, even if other nodes have lost contact with it.
                self.forget_silence();
                self.only_impaired |= self.open.is_none();
                self.begin(group, at.before(event.lasted), event.text.clone(), true);
            }
            EventCode::GroupThawed if serves && self.only_impaired => {
                self.end_impairment(on, at, keep);
            }
            EventCode::TakenAway | EventCode::CannotRunNow if serves => {
                self.external_fault = Some(event.text.clone());
                self.only_impaired = false;
                if let (EventData::CannotRunNow { resource, reason, .. }, None) =
                    (&event.data, &self.open)
                {
                    self.begin(
                        group,
                        at,
                        format!("{resource} could not work on {on}: {reason}"),
                        true,
                    );
                    self.only_external_fault = true;
                }
            }
            EventCode::ResourceRestarting
            | EventCode::StartFailed
            | EventCode::GroupFailed
            | EventCode::GroupBlocked
            | EventCode::StopFailed
            | EventCode::GroupRestarting => {
                if serves {
                    self.confirm(at);
                }
                (self.only_external_fault, self.only_impaired) = (false, false);
                // A planned move becomes a fault when a step of it fails.
                if let EventData::StartFailed { reason, .. } | EventData::StopFailed { reason, .. } =
                    &event.data
                    && let Some(open) = self.open.as_mut().filter(|it| !it.fault && !it.stopped)
                {
                    (open.fault, open.failure) = (true, Some(format!("on {on} {reason}")));
                }
                if let (EventData::StartFailed { reason, .. }, Some(open)) =
                    (&event.data, &mut self.open)
                {
                    (open.failed_start, open.restart) = (Some(format!("on {on} {reason}")), None);
                }
                if !serves || self.open.is_some() {
                    return self.note(&event.text);
                }
                // A maintenance may lie between a failure and its handling. Before any other event,
                // an old failure is that of a resource with `on_fail: ignore`.
                let handles = matches!(
                    code,
                    EventCode::ResourceRestarting
                        | EventCode::GroupFailed
                        | EventCode::GroupBlocked
                );
                let (failed_at, failure) =
                    self.failure.take().filter(|(then, _)| handles || is_recent(*then)).unzip();
                // An operator or a new configuration asks for the restart of a whole group.
                let fault = code != EventCode::GroupRestarting;
                let open = self.begin(group, failed_at.unwrap_or(at), event.text.clone(), fault);
                open.failure = failure;
                if let EventData::ResourceRestarting { restart, .. } = event.data {
                    open.restart = Some(restart);
                }
            }
            EventCode::GroupStopping if serves => {
                let decision = self.decision.take().filter(|(then, ..)| is_recent(*then));
                let predicted = decision.is_some().then(|| self.pace.predicted());
                let stopped = matches!(decision, Some((_, MoveMotive::OperatorStop, _)));
                let (cause, by_operator) = match decision {
                    None => (format!("it was stopped on {on}"), false),
                    Some((_, MoveMotive::OperatorStop, _)) => {
                        (format!("an operator asked to stop it on {on}"), true)
                    }
                    Some((_, MoveMotive::OperatorMove, _)) => {
                        (format!("an operator moved it away from {on}"), true)
                    }
                    Some(_) if self.leaving.is_some_and(is_recent) => {
                        (format!("crmd on {on} was stopped, and handed it over"), false)
                    }
                    Some((_, MoveMotive::Placement, reason)) => {
                        (format!("it was stopped on {on}: {reason}"), false)
                    }
                };
                let is_aftermath = |past: &&Interruption| {
                    let ended = past.ended_number.unwrap_or_default();
                    let since = Duration::from_micros(at.number.saturating_sub(ended));
                    past.kept_running && since < AFTERMATH && !by_operator
                };
                let fault = self.past.back().filter(is_aftermath).is_some();
                // The group has run on that node until now.
                self.forget_silence();
                (self.only_external_fault, self.only_impaired) = (false, false);
                if self.open.is_none() {
                    let open = self.begin(group, at, cause, fault);
                    (open.by_operator, open.stopped) = (by_operator, stopped);
                    open.predicted = predicted;
                }
            }
            EventCode::GroupStarting => self.start(group, on, at),
            EventCode::ResourceRecovered if serves => {
                self.external_fault = self.failure.take().map(|(_, cause)| cause);
            }
            EventCode::TakenUnfenced | EventCode::Retrying | EventCode::RetryingHere => {
                self.note(&event.text)
            }
            _ => {}
        }
    }

    /// A group's first stop has no prediction, so it counts with the time that it takes.
    fn note_pace(&mut self, event: &Event) {
        let was_unmeasured = self.pace.stop.is_none();
        self.pace.tell(event);
        if let Some(predicted) = self.open.as_mut().and_then(|open| open.predicted.as_mut())
            && was_unmeasured
            && self.pace.stop.is_some()
        {
            *predicted = self.pace.predicted();
        }
    }

    fn end_impairment(&mut self, on: &NodeId, at: Moment, keep: usize) {
        self.open.iter_mut().for_each(|open| open.kept_running = true);
        self.end(on, at, keep);
    }

    /// Returns the open interruption, which is begun if there is none.
    fn begin(
        &mut self,
        group: &GroupId,
        began: Moment,
        cause: String,
        fault: bool,
    ) -> &mut Interruption {
        let (group, from) = (group.clone(), self.on.clone());
        self.open.get_or_insert(Interruption {
            group,
            from,
            began: began.wall,
            began_number: began.number,
            cause,
            fault,
            ..Interruption::default()
        })
    }

    fn note(&mut self, text: &str) {
        if let Some(open) = &mut self.open
            && open.evidence.len() < EVIDENCE_MAX
            && open.evidence.last().is_none_or(|last| last != text)
        {
            open.evidence.push(text.to_owned());
        }
    }

    fn end(&mut self, on: &NodeId, at: Moment, keep: usize) {
        (self.on, self.failure, self.gap, self.leaving) = (Some(on.clone()), None, None, None);
        self.silent_to.clear();
        self.answered_ping = false;
        self.downtime.known_since.get_or_insert(Duration::from_micros(at.number));
        self.close(Some(on), at, keep);
    }

    /// Ends the open interruption. `to` serves the group from now on.
    fn close(&mut self, to: Option<&NodeId>, at: Moment, keep: usize) {
        (self.only_external_fault, self.only_impaired) = (false, false);
        let command = self.intervention.finish(at);
        let Some(mut open) = self.open.take() else { return };
        (open.command, open.unconfirmed) = (command.filter(|_| open.fault), false);
        self.downtime.add(self.stretch(&open, at.number));
        self.wanted_again = None;
        let length = open.age(at.number);
        // If a wall clock was wrong at one of the two ends, the earlier time does less harm.
        open.began = open.began.min(at.wall.saturating_sub(length));
        (open.to, open.ended) = (to.cloned(), Some(open.began + length));
        open.ended_number = Some(at.number);
        self.totals.down += length;
        let has_moved = open.from.as_ref().zip(to).is_some_and(|(from, to)| from != to);
        self.totals.moves += u64::from(has_moved);
        self.totals.takeovers += u64::from(has_moved && open.fault);
        self.past.push_back(open);
        while self.past.len() > keep {
            self.past.pop_front();
        }
    }
}
