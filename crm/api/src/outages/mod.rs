//! Derives each group's outages from the history: when and why it was down, what was done, and
//! which node has served it since.
//!
//! Lengths are differences of the entries' numbers, so a step of a wall clock does not change them.

mod group_log;
mod interruption;
mod intervention;
mod moment;
mod pace;

pub use interruption::Interruption;
pub use pace::Pace;

use crate::StampedEvent;
use crate::availability::Availability;
use crm_collections::SortedMap;
use crm_core::types::id::{GroupId, NodeId};
use group_log::GroupLog;
use moment::Moment;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The totals of one group, as far as the history goes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Moves to another node.
    pub moves: u64,
    /// Those of the moves that followed a fault.
    #[serde(default)]
    pub takeovers: u64,
    /// The total length of the finished interruptions.
    pub down: Duration,
}

/// What the history says about a group now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordedState {
    Served,
    /// It is not served, although no stop is recorded. So no start may follow either.
    Impaired,
    /// It is not served until its next start, or until its silent node returns.
    Interrupted,
}

/// Reads events in the order of their numbers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OutageLog {
    /// Finished interruptions that are kept of each group.
    keep: usize,
    groups: SortedMap<GroupId, GroupLog>,
    #[serde(skip)]
    disordered: bool,
}

impl OutageLog {
    /// Keeps `keep` finished interruptions of each group.
    #[must_use]
    pub fn new(keep: usize) -> OutageLog {
        OutageLog { keep, ..OutageLog::default() }
    }

    /// Whether an entry came after a later one about the same group, as the entries of a node that
    /// was cut off do. The history should then be read again.
    #[must_use]
    pub fn is_disordered(&self) -> bool {
        self.disordered
    }

    /// For a group whose start is older than the history.
    pub fn assume_served(&mut self, group: &GroupId, node: &NodeId) {
        self.groups.entry(group.clone()).or_default().on.get_or_insert_with(|| node.clone());
    }

    /// Of each group that has ever run. `number` is the present time on the history's clock.
    #[must_use]
    pub fn availability(&self, number: u64) -> SortedMap<GroupId, Availability> {
        let of = |(id, log): (&GroupId, &GroupLog)| {
            let certain = log.open.as_ref().filter(|open| !open.unconfirmed);
            let open = certain.map(|open| log.stretch(open, number));
            Some((id.clone(), log.downtime.availability(open, Duration::from_micros(number))?))
        };
        self.groups.iter().filter_map(of).collect()
    }

    /// The groups that no node serves, and since when.
    #[must_use]
    pub fn down_since(&self) -> SortedMap<GroupId, Duration> {
        let open = |(id, log): (&GroupId, &GroupLog)| {
            // During a maintenance nothing follows a failure.
            let failed = log.failure.as_ref().map(|(at, _)| at.wall);
            Some((id.clone(), log.open.as_ref().map(|open| open.began).or(failed)?))
        };
        self.groups.iter().filter_map(open).collect()
    }

    /// The node on which each group ran until the fault that still interrupts it.
    #[must_use]
    pub fn interrupted_on(&self) -> SortedMap<GroupId, NodeId> {
        let open = self.groups.values().filter_map(|log| log.open.as_ref().filter(|it| it.fault));
        open.filter_map(|open| Some((open.group.clone(), open.from.clone()?))).collect()
    }

    /// How long the group's next start will take.
    #[must_use]
    pub fn predicted_start(&self, group: &GroupId) -> Duration {
        self.groups.get(group).map(|log| log.pace).unwrap_or_default().predicted_start()
    }

    /// Of each group that has ever run.
    #[must_use]
    pub fn states(&self) -> SortedMap<GroupId, RecordedState> {
        self.groups.iter().filter_map(|(id, log)| Some((id.clone(), log.state()?))).collect()
    }

    /// The outages of a group, oldest first. The last outage may not have ended yet.
    pub fn of(&self, group: &GroupId) -> impl Iterator<Item = &Interruption> {
        self.groups.get(group).into_iter().flat_map(|log| log.past.iter().chain(&log.open))
    }

    /// The outages that this entry has just ended. One about a node can end several.
    pub fn ended_by<'a>(&'a self, entry: &StampedEvent) -> impl Iterator<Item = &'a Interruption> {
        let logs = match &entry.event.group {
            Some(group) => Vec::from_iter(self.groups.get(group)),
            None => self.groups.values().collect(),
        };
        let last = logs.into_iter().filter_map(|log| log.past.back());
        last.filter(|past| past.ended_number == Some(entry.number))
    }

    /// The totals of each group.
    pub fn totals(&self) -> impl Iterator<Item = (&GroupId, Totals)> {
        self.groups.iter().map(|(group, log)| (group, log.totals))
    }

    /// Of all groups.
    pub fn all(&self) -> impl Iterator<Item = &Interruption> {
        self.groups.keys().flat_map(|group| self.of(group))
    }

    /// The next event.
    pub fn tell(&mut self, entry: &StampedEvent) {
        let (Some(on), event) = (&entry.on, &entry.event) else { return };
        let at = Moment { wall: entry.at(), number: entry.number };
        if let Some(group) = &event.group {
            let log = self.groups.entry(group.clone()).or_default();
            self.disordered |= log.is_late(at);
            return log.tell(group, event, on, at, self.keep);
        }
        for (group, log) in &mut self.groups {
            if log.tell_of_node(group, event, on, at, self.keep) {
                self.disordered |= log.is_late(at);
            }
        }
    }
}

#[cfg(test)]
mod tests;
