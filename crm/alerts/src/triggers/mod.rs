//! Decides what to send now: an alert for each condition that has lasted, a resolution for each one
//! that is over, and the notices.
//!
//! Pure: it sends nothing. All times are microseconds of the history's clock, which no wall clock
//! can step back.

mod followers;
mod lost_nodes;
mod next_steps;
mod planned_moves;
mod resolutions;

use crate::alert::{Alert, State};
use crate::conditions::{self, ALONE, QUORUM};
use crate::duty::Duty;
use crate::maintenance::Silences;
use crate::marks::{self, COVERED, Marks, NEXT, Open};
use crate::notices::{Notice, Notices};
use crate::truth::{self, Truth};
use crm_api::formatting::names;
use crm_api::{Interruption, RecordedState, Snapshot, StampedEvent, is_served, runs};
use crm_collections::SortedMap;
use crm_config::AlertKind;
use crm_core::data::status::Status;
use crm_core::model::Cluster;
use crm_core::types::id::GroupId;
use next_steps::NextSteps;
use std::time::Duration;

const SECOND: u64 = 1_000_000;
/// A shorter outage raises no `down` alert.
const OUTAGE_MIN: Duration = Duration::from_millis(1500);
/// The same after a fault. Clients feel a fault such as a lost carrier up to a second longer.
const FAULT_MIN: Duration = Duration::from_secs(1);
/// How long any other problem must last.
const RISK_HOLD: u64 = 5 * SECOND;
/// Whatever has waited for longer waits for an event, and not for time to pass.
const HOLD_MAX: u64 = 40 * SECOND;
/// How long each further node waits before it reports a risk that the sender does not see.
const NEXT_NODE_HOLD: u64 = 10 * SECOND;
/// How long a condition must be absent before it is resolved. Notices wait as long, to be merged.
const SETTLES: u64 = 2 * SECOND;
/// A notice waits at most this long for later ones.
const GATHERS_MAX: u64 = 10 * SECOND;
/// After the sender has changed, the marks of the previous one need this long to arrive.
const HANDOVER: u64 = SECOND;
/// An entry that arrives later than this shows that the history is still being fetched.
const LATE: u64 = 5 * SECOND;
/// Older events raise no alert.
const OLD: u64 = 600 * SECOND;
/// A group gets at most one `repaired` notice in this time.
const REPAIRED_PAUSE: u64 = 60 * SECOND;
/// Up to this many alerts of one kind are sent separately.
const SINGLE_MAX: usize = 5;

/// The alert of each condition that this node sees.
type Present = SortedMap<String, Alert>;

/// A note for the history, and the alert that is sent once it is written.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) message: String,
    pub(crate) marks: Vec<String>,
    pub(crate) alert: Option<Alert>,
}

impl Step {
    fn sending(alert: Alert, marks: Vec<String>) -> Step {
        Step { message: alert.text.clone(), marks, alert: Some(alert) }
    }
}

#[derive(Debug)]
pub(crate) struct Watch {
    pub(crate) marks: Marks,
    notices: Notices,
    silences: Silences,
    next_steps: NextSteps,
    present: Present,
    /// Since when each condition has been present without an alert, or absent without a resolution.
    changed: SortedMap<String, u64>,
    duty: Duty,
    calm_since: u64,
    /// When a further node was last heard.
    regained: u64,
    /// The time of the last check.
    now: u64,
    /// No recipients were configured before this time.
    configured_since: u64,
    /// Notices that were left out, to be marked with the next alert.
    skipped: Vec<String>,
    repaired: SortedMap<GroupId, u64>,
}

impl Watch {
    pub(crate) fn new(configured_since: u64) -> Watch {
        Watch {
            marks: Marks::default(),
            notices: Notices::new(),
            silences: Silences::default(),
            next_steps: NextSteps::default(),
            present: Present::new(),
            changed: SortedMap::new(),
            duty: Duty::default(),
            calm_since: 0,
            regained: 0,
            now: 0,
            configured_since,
            skipped: Vec::new(),
            repaired: SortedMap::new(),
        }
    }

    /// Before the history is read from its start again.
    pub(crate) fn rewind(&mut self) {
        self.notices = Notices::new();
    }

    pub(crate) fn is_disordered(&self) -> bool {
        self.notices.outages.is_disordered()
    }

    /// Whether something waits for time to pass.
    pub(crate) fn is_waiting(&self) -> bool {
        let is_young = |since: u64| self.now.saturating_sub(since) < HOLD_MAX;
        self.changed.values().any(|since| is_young(*since))
            || self.next_steps.since().any(is_young)
            || self.notices.pending.iter().any(|notice| is_young(notice.number))
            || self.now.saturating_sub(self.calm_since) < HANDOVER
    }

    /// The next entry of the stored history.
    pub(crate) fn replay(&mut self, entry: &StampedEvent) {
        self.marks.tell(entry);
        self.notices.tell(entry);
    }

    /// An entry that has just arrived.
    pub(crate) fn tell(&mut self, entry: &StampedEvent) {
        if self.now.saturating_sub(entry.number) > LATE {
            self.duty = Duty::default();
        }
        self.replay(entry);
    }

    /// The open alerts that this node is to resolve.
    pub(crate) fn own_open_alerts(&self) -> Vec<Alert> {
        let own = self.marks.all_open().filter(|(name, open)| self.resolves(name, open));
        let by_key: SortedMap<_, _> = own.map(|(_, open)| (&open.alert.key, &open.alert)).collect();
        by_key.into_values().cloned().collect()
    }

    /// As of the last check, and with the marks since then.
    pub(crate) fn truth(&self) -> Truth {
        let mut open = SortedMap::new();
        for (name, first) in self.marks.all_open() {
            let present = self.present.get(name);
            let present = present.map(|it| next_steps::present_form(name, first, it, self.now));
            let unseen = || truth::Open { key: first.alert.key.clone(), present: None };
            let known = &mut open.entry(marks::labels(&first.alert)).or_insert_with(unseen).present;
            match (known.as_mut(), present) {
                (Some(merged), Some(further)) => merged.groups.extend(further.groups),
                (None, present) => *known = present,
                (Some(_), None) => {}
            }
        }
        Truth { open, has_quorum: self.duty.quorum }
    }

    /// The caller writes each step's note, and passes it to [`Watch::marks`].
    pub(crate) fn check(
        &mut self,
        snapshot: &Snapshot,
        cluster: Option<&Cluster>,
        now: u64,
    ) -> Vec<Step> {
        self.now = now;
        let duty = Duty::of(snapshot);
        if duty.heard > self.duty.heard {
            self.regained = now;
        }
        if duty != self.duty {
            (self.duty, self.calm_since) = (duty, now);
        }
        for group in snapshot.status.groups.iter().filter(|it| runs(it, &snapshot.status)) {
            group
                .owner
                .iter()
                .for_each(|owner| self.notices.outages.assume_served(&group.id, owner));
        }
        self.silences.update(&snapshot.status, now);
        let (marks, horizon) = (&self.marks, self.horizon());
        self.notices.pending.retain(|it| it.number > horizon && !marks.has_notice(&it.alert.key));
        let mut steps = Vec::from_iter(self.silenced(&snapshot.status));
        self.present = self.conditions(snapshot, cluster);
        self.note_changes(&snapshot.status);
        self.next_steps.update(&self.present, &self.marks, now);
        if now.saturating_sub(self.calm_since) < HANDOVER {
            return steps;
        }
        steps.extend(self.openings());
        let is_own = |name: &str, open: &Open| {
            self.resolves(name, open) && !self.silences.cover(open.alert.group.as_ref(), now)
        };
        steps.extend(self.next_steps.repetitions(&self.present, &self.marks, is_own, now));
        steps.extend(self.resolutions(snapshot));
        if self.duty.is_sender() && !self.duty.is_blind {
            steps.extend(self.past_outages(snapshot));
        }
        // Notices depend on the marks of `down` alerts, so they wait for the next check.
        if steps.is_empty() && self.duty.is_sender() {
            steps = self.due_notices();
        }
        if let Some(first) = steps.first_mut() {
            first.marks.append(&mut self.skipped);
        }
        steps
    }

    fn horizon(&self) -> u64 {
        self.now.saturating_sub(OLD).max(self.configured_since)
    }

    /// Drops the notices of what is in maintenance. The sender marks them and the finished outages
    /// as handled, because a restarted service would not know of that maintenance.
    fn silenced(&mut self, status: &Status) -> Option<Step> {
        let is_silent = |it: &mut Notice| self.silences.cover(it.alert.group.as_ref(), it.number);
        let notices = self.notices.pending.extract_if(.., is_silent);
        let mut marks: Vec<String> = notices.map(|it| it.alert.key).collect();
        for group in &status.groups {
            let name = conditions::down(&group.id);
            let is_silent = self.unmarked(&group.id).any(|past| self.is_silenced(past));
            if is_silent && self.marks.open(&name).is_none() {
                marks.push(marks::ended(&name));
            }
        }

        marks.truncate(SKIPPED_MAX);
        let message = "none, because of a maintenance".to_owned();
        (self.duty.is_sender() && !marks.is_empty()).then_some(Step { message, marks, alert: None })
    }

    fn is_silenced(&self, outage: &Interruption) -> bool {
        self.silences.cover(Some(&outage.group), outage.ended_number.unwrap_or_default())
    }

    fn unreported(&self, group: &GroupId) -> impl Iterator<Item = &Interruption> {
        self.unmarked(group).filter(|past| !self.is_silenced(past))
    }

    /// Finished outages that were long enough for an alert, and that no resolution has covered.
    fn unmarked(&self, group: &GroupId) -> impl Iterator<Item = &Interruption> {
        let after = self.marks.ended(&conditions::down(group)).max(self.horizon());
        self.notices.outages.of(group).filter(move |past| {
            past.ended_number.is_some_and(|end| end > after && self.deserves_alert(past, end))
                && !past.stopped
        })
    }

    fn deserves_alert(&self, outage: &Interruption, until: u64) -> bool {
        let limit = match outage.fault {
            true => FAULT_MIN,
            false => OUTAGE_MIN + planned_moves::allowance(outage, &self.notices.outages),
        };
        outage.age(until) >= limit
    }

    fn conditions(&self, snapshot: &Snapshot, cluster: Option<&Cluster>) -> Present {
        let (expected, mut problems): (Vec<_>, Vec<_>) =
            snapshot.problems().into_iter().partition(|problem| problem.in_maintenance);
        self.explain(&mut problems, snapshot);
        // A maintenance raises no alert, and resolves none either.
        let mut present = conditions::present(snapshot, &expected);
        present.retain(|name, _| self.marks.open(name).is_some());
        present.extend(conditions::present(snapshot, &problems));
        let down: Vec<GroupId> = present.keys().filter_map(|it| conditions::group_of(it)).collect();

        let states = self.notices.outages.states();
        for group in &down {
            let Some(alert) = present.get_mut(&conditions::down(group)) else { continue };
            // The problem itself says why a group that keeps running is not served.
            let has_stopped = states.get(group) != Some(&RecordedState::Impaired);
            if let Some(outage) = self.going_on(group).filter(|_| has_stopped) {
                if alert.lost_node.is_none() {
                    alert.text += &format!(". How it began: {}", outage.cause);
                }
                alert.cause = match outage.cause.contains(&alert.cause) {
                    true => outage.cause.clone(),
                    false => format!("{}; {}", outage.cause, alert.cause),
                };
                alert.node = alert.node.take().or(outage.from.clone());
            }
            if alert.next.is_empty() {
                alert.next = format!("`crm why {group}`");
            }
        }

        if let Some(quorum) = present.get_mut(QUORUM).filter(|_| !down.is_empty()) {
            quorum.text += &format!(". Not known to be served: {}", names(&down, 8));
        }
        match self.duty.is_blind {
            // That is all that this node knows.
            true => present.retain(|name, _| name == QUORUM),
            false => {
                self.cover(&mut present, snapshot, cluster);
                self.cover_followers(&mut present, &snapshot.status);
            }
        }
        // The node that has just been heard may bring the quorum.
        if self.now.saturating_sub(self.regained) < RISK_HOLD && self.marks.open(QUORUM).is_some() {
            present.remove(QUORUM);
        }
        for alert in present.values_mut().filter(|alert| !alert.next.is_empty()) {
            alert.text.extend([NEXT, alert.next.as_str()]);
        }
        present
    }

    fn going_on(&self, group: &GroupId) -> Option<&Interruption> {
        self.notices.outages.of(group).last().filter(|last| last.ended.is_none() && !last.stopped)
    }

    /// The status may still show an outage whose end the history already has.
    fn has_just_recovered(&self, group: &GroupId) -> bool {
        let ended = self.notices.outages.of(group).last().and_then(|last| last.ended_number);
        ended.is_some_and(|end| Duration::from_micros(self.now.saturating_sub(end)) < OUTAGE_MIN)
    }

    /// Whether no open alert is as grave as this one, and reaches the same recipients.
    fn is_news(&self, name: &str, alert: &Alert) -> bool {
        self.marks.open(name).is_none_or(|open| {
            let is_graver = name == QUORUM && alert.gravity() < open.alert.gravity();
            is_graver || open.alert.is_covered && !alert.is_covered
        })
    }

    fn note_changes(&mut self, status: &Status) {
        let new = self.present.iter().filter(|(name, alert)| self.is_news(name, alert));
        let new = new.map(|(name, _)| marks::began(name));
        let over = self.marks.all_open().filter(|(name, open)| {
            !self.present.contains_key(*name) && self.is_over(name, open, status)
        });
        let changes = new.chain(over.map(|(name, _)| marks::ended(name)));
        let since = |change: &String| self.changed.get(change).copied().unwrap_or(self.now);
        self.changed = changes.map(|change| (change.clone(), since(&change))).collect();
    }

    /// A problem also leaves the list when a worse one hides it, or when too little is known.
    fn is_over(&self, name: &str, open: &Open, status: &Status) -> bool {
        let is_well = |id: &GroupId| {
            let group = status.groups.iter().find(|group| group.id == *id);
            group.is_none_or(|group| {
                is_served(group, status) || group.stopped_by_operator || status.cluster_stopped
            })
        };
        if let Some(group) = conditions::group_of(name) {
            let is_known = status.quorum || status.groups.iter().any(|it| it.id == group);
            return is_known && is_well(&group) && !self.notices.is_on_trial(&group, self.now);
        }
        match name {
            QUORUM => status.quorum,
            _ if !status.quorum || !status.complete => false,
            ALONE => status.groups.iter().all(|group| is_well(&group.id)),
            _ => open.alert.group.as_ref().is_none_or(is_well),
        }
    }

    fn has_lasted(&self, change: &str, time: u64) -> bool {
        self.changed.get(change).is_some_and(|since| self.now.saturating_sub(*since) >= time)
    }

    /// Whether all nodes see this condition alike, so that only the sender handles it.
    fn is_shared(name: &str) -> bool {
        [QUORUM, ALONE].contains(&name) || conditions::group_of(name).is_some()
    }

    fn is_due(&self, name: &str, alert: &Alert) -> bool {
        let (change, duty) = (marks::began(name), &self.duty);
        let Some(rank) = duty.rank() else { return false };
        let takes_part =
            if Watch::is_shared(name) { self.duty.is_sender() } else { rank == 0 || duty.quorum };
        let hold = match conditions::group_of(name) {
            // If the node returns before its alert is due, nothing covers this one.
            _ if alert.is_covered && self.covers(alert.lost_node.as_ref(), self.now).is_none() => {
                return false;
            }
            Some(group) => match self.going_on(&group) {
                None if self.has_just_recovered(&group) => return false,
                _ if self.unreported(&group).next().is_some() => 0,
                Some(outage) if self.deserves_alert(outage, self.now) => 0,
                Some(outage) if planned_moves::is_planned(outage) => return false,
                _ => OUTAGE_MIN.as_micros() as u64,
            },
            None => RISK_HOLD + NEXT_NODE_HOLD * rank as u64,
        };
        takes_part && self.has_lasted(&change, hold)
    }

    /// A risk that one node sees, such as a device that it cannot reach, is resolved by that node.
    fn resolves(&self, name: &str, open: &Open) -> bool {
        match open.by.as_ref().filter(|by| self.duty.able.contains(by)) {
            _ if Watch::is_shared(name) => self.duty.is_sender(),
            Some(by) => Some(by) == self.duty.me.as_ref(),
            None => self.duty.is_sender(),
        }
    }

    fn openings(&self) -> Vec<Step> {
        let present = &self.present;
        let audible =
            present.iter().filter(|(_, it)| !self.silences.cover(it.group.as_ref(), self.now));
        let (mut due, early): (Vec<_>, Vec<_>) =
            audible.partition(|(name, it)| self.is_due(name, it));
        // Faults that begin together become due a moment apart.
        let is_fault = |(name, alert): &&(&String, &Alert)| {
            let outage = conditions::group_of(name).and_then(|group| self.going_on(&group));
            outage.is_some_and(|it| it.fault) && !alert.is_covered && self.is_news(name, alert)
        };
        let (count, early) =
            (due.iter().filter(is_fault).count(), Vec::from_iter(early.iter().filter(is_fault)));
        if count > 0 && count + early.len() > SINGLE_MAX {
            due.extend(early);
        }
        // An alert that was covered until now keeps its labels.
        let node = |name: &str, alert: &Alert| {
            self.marks.open(name).map_or(alert, |it| &it.alert).node.clone()
        };
        let due =
            due.into_iter().map(|(name, alert)| Alert { node: node(name, alert), ..alert.clone() });
        let steps = together(due.collect()).into_iter();
        let step = |(mut alert, names): (Alert, Vec<String>)| {
            let since = self.changed.get(&marks::began(&alert.key));
            alert.lasted =
                since.map(|since| Duration::from_micros(self.now.saturating_sub(*since)));
            if names.len() > 1 {
                alert.key = format!("{}+{}@{}", alert.key, names.len() - 1, self.now / SECOND);
            }
            let began = names.iter().flat_map(|name| {
                let next = present.get(name).map_or("", Alert::gist);
                [marks::began(name), marks::next(name, next)]
            });
            let covered = alert.is_covered.then(|| COVERED.to_owned());
            let marks =
                covered.into_iter().chain([marks::description(&alert)]).chain(began).collect();
            Step::sending(alert, marks)
        };
        steps.map(step).collect()
    }

    fn due_notices(&mut self) -> Vec<Step> {
        let is_return =
            |it: &Notice| matches!(it.alert.kind, AlertKind::Moved | AlertKind::Repaired);
        let down =
            |it: &Notice| it.alert.group.as_ref().filter(|_| is_return(it)).map(conditions::down);
        // A group's return is reported with the resolution of its `down` alert.
        let is_covered = |it: &Notice| self.covers(it.alert.lost_node.as_ref(), it.number);
        let is_held = |it: &Notice| {
            down(it).is_some_and(|name| self.marks.open(&name).is_some())
                || is_covered(it).is_none()
        };
        let free = || self.notices.pending.iter().filter(|it| !is_held(it));
        let age = |it: &Notice| self.now.saturating_sub(it.number);
        if free().any(|it| age(it) < SETTLES) && free().all(|it| age(it) < GATHERS_MAX) {
            return Vec::new();
        }
        let cover = |notice: &Notice| {
            let alert =
                Alert { is_covered: is_covered(notice) == Some(true), ..notice.alert.clone() };
            Notice { alert, ..*notice }
        };
        let due: Vec<Notice> = free().map(cover).collect();
        let mut alerts = Vec::new();
        for notice in &due {
            let mut alert = notice.alert.clone();
            let is_resolved =
                down(notice).is_some_and(|name| self.marks.ended(&name) > notice.number);
            let is_outdated = is_resolved
                && due.iter().any(|later| {
                    later.number > notice.number
                        && (later.alert.kind, &later.alert.group) == (alert.kind, &alert.group)
                });
            let mut is_repetition = notice.is_repetition || is_outdated;
            if let (AlertKind::Repaired, Some(group), false) =
                (alert.kind, &alert.group, is_repetition)
            {
                alert.state = State::Notice { has_resolution: is_resolved };
                let last = self.repaired.get(group).filter(|_| !is_resolved);
                is_repetition =
                    last.is_some_and(|last| notice.number.saturating_sub(*last) < REPAIRED_PAUSE);
                if !is_repetition {
                    self.repaired.insert(group.clone(), notice.number);
                }
            }
            if is_repetition {
                self.marks.mark_notice(&alert.key);
                self.skipped.push(alert.key);
            } else {
                alerts.push(alert);
            }
        }
        self.skipped.drain(..self.skipped.len().saturating_sub(SKIPPED_MAX));
        together(alerts).into_iter().map(|(alert, keys)| Step::sending(alert, keys)).collect()
    }
}

/// The most left-out notices that wait for their mark.
const SKIPPED_MAX: usize = 200;

/// Merges many alerts of one kind into one. Each result comes with the keys that it covers.
fn together(alerts: Vec<Alert>) -> Vec<(Alert, Vec<String>)> {
    let mut all: Vec<(Alert, Vec<String>)> = Vec::new();
    let alike = |a: &Alert, b: &Alert| {
        (a.kind, a.state.word(), a.gravity(), a.is_covered)
            == (b.kind, b.state.word(), b.gravity(), b.is_covered)
            && (a.kind == AlertKind::Down || a.code == b.code)
    };
    for alert in &alerts {
        let many = alerts.iter().filter(|other| alike(alert, other)).count() > SINGLE_MAX;
        match all.iter_mut().find(|(first, _)| many && alike(first, alert)) {
            Some((first, keys)) => {
                keys.push(alert.key.clone());
                first.groups.extend(alert.group.clone());
            }
            None => all.push((alert.clone(), vec![alert.key.clone()])),
        }
    }
    for (alert, keys) in all.iter_mut().filter(|(_, keys)| keys.len() > 1) {
        alert.text = format!(
            "{} alerts `{}` at once; the first one: {}",
            keys.len(),
            alert.kind,
            alert.text
        );
        alert.group = None;
    }
    all
}

#[cfg(test)]
mod tests;
