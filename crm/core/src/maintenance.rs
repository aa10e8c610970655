//! Maintenance that ends by itself (`--for`) ends when it was said, whoever coordinates by then.
//!
//! The record says how long it lasts, and not since when: clocks of two nodes cannot be compared. So every node notes when it
//! first saw the present word, and counts from there if it comes to lead. A run of a daemon that began later has not seen that
//! moment; for it the coordinator writes down what is left.

use crate::node::Node;
use crate::record::{Maintenance, Record};
use crate::rules::Rules;
use crate::time::{Span, Time};

/// The word of the newest record, and since when this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MaintenanceSeen {
    /// As the record has it: how long it lasts from then on, if it ends by itself.
    pub lasts: Option<Span>,
    pub at: Time,
}

impl<R: Rules> Node<R> {
    /// What a later run of this node's daemon, on the same machine since the same boot, is to be told at its start.
    #[must_use]
    pub fn maintenance_seen(&self) -> Option<MaintenanceSeen> {
        self.maintenance
    }

    /// Notes since when the newest record says what it says.
    pub(crate) fn note_maintenance(&mut self) {
        let said = self.record().and_then(|record| record.intents.maintenance);
        if self.maintenance.map(|seen| seen.lasts) != said.map(|said| said.lasts) {
            self.maintenance = said.map(|said| MaintenanceSeen { lasts: said.lasts, at: self.now });
        }
    }

    /// An operator's word. It begins now, also if it is the same as the one before: that must show in the record.
    pub(crate) fn begin_maintenance(&self, lasts: Option<Span>) -> Maintenance {
        let same = lasts.is_some() && self.maintenance.is_some_and(|seen| seen.lasts == lasts);
        Maintenance { lasts: lasts.map(|lasts| if same { lasts + Span(1) } else { lasts }) }
    }

    /// Ends it when its time has come, and answers when to look again.
    pub(crate) fn end_maintenance(&mut self, next: &mut Record) -> Option<Time> {
        let lasts = next.intents.maintenance?.lasts?;
        let seen = self.maintenance.filter(|seen| seen.lasts == Some(lasts));
        let since = seen.map_or(self.now, |seen| seen.at);
        let ends = since + lasts;
        if self.now >= ends {
            next.intents.maintenance = None;
            return None;
        }
        if self.peers.values().any(|peer| peer.alive && peer.run_since > since) {
            let left = Some(ends.since(self.now));
            next.intents.maintenance = Some(Maintenance { lasts: left });
            self.maintenance = Some(MaintenanceSeen { lasts: left, at: self.now });
        }
        Some(ends)
    }

    /// How long it still lasts, if it is on and ends by itself.
    pub(crate) fn maintenance_left(&self, now: Time) -> Option<Span> {
        let lasts = self.record()?.intents.maintenance?.lasts?;
        let since = self.maintenance.map_or(now, |seen| seen.at);
        Some((since + lasts).since(now))
    }

    /// For people: `on, ends in 25m`.
    pub(crate) fn maintenance_in_words(&self, now: Time) -> Option<String> {
        self.record()?.intents.maintenance?;
        let Some(left) = self.maintenance_left(now) else { return Some("on".to_owned()) };
        let left = left.as_micros();
        // Rounded up: it does not end before.
        let unit = if left > 120_000_000 { 60_000_000 } else { 1_000_000 };
        Some(format!("on, ends in {}", Span::micros(left.div_ceil(unit) * unit)))
    }
}
