//! Timed maintenance (`--for`) ends at the requested time, even if the coordinator changes.
//!
//! The record holds the duration but no start time, because the clocks of two nodes cannot be
//! compared. So every node notes when it first saw the current maintenance setting. It counts from
//! that moment if it becomes the coordinator. A daemon that started later has missed that moment,
//! so the coordinator writes the remaining time into the record.

use crate::consensus::View;
use crate::data::record::{Maintenance, Record};
use crate::rules::Rules;
use crate::types::time::{Span, Time};
use std::hash::Hash;

/// The maintenance setting of the newest record, and since when this node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MaintenanceSeen {
    /// The duration in the record, counted from `at`. `None` if the maintenance has no time limit.
    pub lasts: Option<Span>,
    pub at: Time,
}

#[derive(Clone, Debug)]
pub(crate) struct MaintenanceTimer {
    seen: Option<MaintenanceSeen>,
}

impl MaintenanceTimer {
    pub(crate) fn new(seen: Option<MaintenanceSeen>) -> MaintenanceTimer {
        MaintenanceTimer { seen }
    }

    /// See [`crate::Node::maintenance_seen`].
    pub(crate) fn maintenance_seen(&self) -> Option<MaintenanceSeen> {
        self.seen
    }

    /// Notes when the maintenance setting of the newest record changed.
    pub(crate) fn note_maintenance<R: Rules>(&mut self, view: View<'_, R>) {
        let said = view.record().and_then(|record| record.intents.maintenance);
        if self.seen.map(|seen| seen.lasts) != said.map(|said| said.lasts) {
            self.seen = said.map(|said| MaintenanceSeen { lasts: said.lasts, at: view.env.now });
        }
    }

    /// The operator's command begins maintenance now. The record must change even if the duration
    /// is the same as before.
    pub(crate) fn begin_maintenance(&self, lasts: Option<Span>) -> Maintenance {
        let same = lasts.is_some() && self.seen.is_some_and(|seen| seen.lasts == lasts);
        Maintenance { lasts: lasts.map(|lasts| if same { lasts + Span(1) } else { lasts }) }
    }

    /// Ends the maintenance when its time is up. Returns when to check again.
    pub(crate) fn end_maintenance<R: Rules>(
        &mut self,
        view: View<'_, R>,
        next: &mut Record,
    ) -> Option<Time> {
        let lasts = next.intents.maintenance?.lasts?;
        let seen = self.seen.filter(|seen| seen.lasts == Some(lasts));
        let since = seen.map_or(view.env.now, |seen| seen.at);
        let ends = since + lasts;
        if view.env.now >= ends {
            next.intents.maintenance = None;
            return None;
        }
        if view.peers().values().any(|peer| peer.alive && peer.run_since > since) {
            let left = Some(ends.since(view.env.now));
            next.intents.maintenance = Some(Maintenance { lasts: left });
            self.seen = Some(MaintenanceSeen { lasts: left, at: view.env.now });
        }
        Some(ends)
    }

    /// The remaining time of a timed maintenance.
    pub(crate) fn maintenance_left<R: Rules>(&self, view: View<'_, R>, now: Time) -> Option<Span> {
        let lasts = view.record()?.intents.maintenance?.lasts?;
        let since = self.seen.map_or(now, |seen| seen.at);
        Some((since + lasts).since(now))
    }

    /// The text for the status, such as `on, ends in 25m`.
    pub(crate) fn describe_maintenance<R: Rules>(
        &self,
        view: View<'_, R>,
        now: Time,
    ) -> Option<String> {
        view.record()?.intents.maintenance?;
        let Some(left) = self.maintenance_left(view, now) else { return Some("on".to_owned()) };
        let left = left.as_micros();
        // Round up, so that the maintenance does not end before the time shown.
        let unit = if left > 120_000_000 { 60_000_000 } else { 1_000_000 };
        Some(format!("on, ends in {}", Span::micros(left.div_ceil(unit) * unit)))
    }
}
