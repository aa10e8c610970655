//! The part of the history that the page shows, in bounded memory.

use crm_api::{Interruption, OutageLog, StampedEvent};
use crm_collections::SortedMap;
use crm_core::data::status::event::{Event, EventCode, Severity};
use crm_core::types::id::GroupId;
use std::collections::VecDeque;
use std::time::Duration;

/// The newest outages that are kept of each group.
pub(crate) const INTERRUPTIONS: usize = 50;
/// The newest events that are kept of each severity, so that routine cannot push out an error.
pub(crate) const EVENTS_MAX: usize = 200;
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Debug)]
pub(crate) struct Past {
    pub(crate) outages: OutageLog,
    /// The outages that no later one has exceeded. The longest of any period is among them.
    longest: SortedMap<GroupId, Vec<Interruption>>,
    /// Of the last day, oldest first.
    pub(crate) events: VecDeque<StampedEvent>,
}

impl Past {
    pub(crate) fn new() -> Past {
        let outages = OutageLog::new(INTERRUPTIONS);
        Past { outages, longest: SortedMap::new(), events: VecDeque::new() }
    }

    /// `now` is the wall clock.
    pub(crate) fn add(&mut self, entry: StampedEvent, now: Duration) {
        self.outages.tell(&entry);
        for new in self.outages.ended_by(&entry).filter(|outage| !outage.stopped) {
            let longest = self.longest.entry(new.group.clone()).or_default();
            longest.retain(|old| old.lasted(now) > new.lasted(now));
            longest.truncate(INTERRUPTIONS);
            longest.push(new.clone());
        }

        let severity = entry.event.severity;
        if severity > Severity::Info || is_told(&entry.event) {
            self.events.push_back(entry);
        }
        let is_alike = |entry: &StampedEvent| entry.event.severity == severity;
        if self.events.iter().filter(|entry| is_alike(entry)).count() > EVENTS_MAX {
            self.events.iter().position(is_alike).and_then(|oldest| self.events.remove(oldest));
        }
        while self.events.pop_front_if(|entry| entry.at() < now.saturating_sub(DAY)).is_some() {}
    }

    /// The long outages that the newest ones have pushed out of [`Past::outages`].
    pub(crate) fn older_outages(&self, group: &GroupId) -> impl Iterator<Item = &Interruption> {
        let oldest_kept = self.outages.of(group).next().and_then(|outage| outage.ended_number);
        let longest = self.longest.get(group).into_iter().flatten();
        longest.filter(move |outage| outage.ended_number < oldest_kept)
    }
}

/// Whether an event belongs on the timeline although it reports no fault.
fn is_told(event: &Event) -> bool {
    use EventCode::*;
    matches!(
        event.code(),
        GroupRunning
            | Decided
            | Operator
            | FenceDrill
            | KeyRotation
            | Elected
            | DaemonStarted
            | PeerJoined
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::status::event::EventData;
    use crm_core::types::time::Span;

    #[test]
    fn routine_pushes_out_neither_an_error_nor_the_longest_outage() {
        let (mut past, group) = (Past::new(), || GroupId::new("db"));
        let mut add = |secs: u64, data: EventData| {
            let (at, on) = (Duration::from_secs(secs), Some("alpha".into()));
            let (number, time) = (secs * 1_000_000, crm_api::rfc3339(at));
            past.add(StampedEvent { number, time, on, event: data.into() }, at);
        };
        let runs = || EventData::GroupRunning { group: group(), lasted: Span::ZERO };
        add(1, runs());
        add(2, EventData::GroupFailed { group: group(), resource: "a".into(), reason: "".into() });
        add(175, runs());
        for round in 100..400 {
            add(2 * round, EventData::GroupStopping { group: group() });
            add(2 * round + 1, runs());
        }

        assert_eq!(past.events.len(), EVENTS_MAX + 1);
        assert_eq!(past.events[0].event.severity, Severity::Error);
        let group = group();
        let older = past.older_outages(&group).map(|it| it.length(Duration::ZERO));
        assert_eq!(Vec::from_iter(older), ["2 min 53 s"]);
    }
}
