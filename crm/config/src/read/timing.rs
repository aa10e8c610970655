//! `heartbeat`: every length of time, and the port.

use super::Reader;
use super::section::Section;
use crate::keys::{Key, heartbeat};
use crate::rules::{DAEMON_RESTART, KEEPALIVE_MIN};
use crate::yaml_tree::Entry;
use crm_core::model::Timing;
use crm_core::types::time::Span;

/// The default lease with a witness in a store. After the dead time it leaves room for a request
/// that times out, and for an election through a slow store (R31).
pub(super) fn lease_with_a_store(timing: &Timing) -> Span {
    timing.lease.max(Span::secs(5)).max((timing.deadtime + timing.keepalive) * 3)
}

impl Reader<'_> {
    pub(super) fn timing(&mut self, entry: &Entry) -> Timing {
        let Some(section) = Section::open(&entry.value, "`heartbeat`".to_owned(), self) else {
            return Timing::default();
        };
        let section = section.allow(heartbeat::ALL, self);
        for entry in section.entries {
            self.places.note(format!("heartbeat/{}", entry.key), &entry.value.at);
        }

        let mut timing = Timing {
            keepalive: self.value(&section, heartbeat::KEEPALIVE),
            warntime: self.value(&section, heartbeat::WARNTIME),
            deadtime: self.value(&section, heartbeat::DEADTIME),
            tolerated_pause: self.value(&section, heartbeat::TOLERATED_PAUSE),
            initdead: self.value(&section, heartbeat::INITDEAD),
            lease: self.value(&section, heartbeat::LEASE),
            stop_margin: self.value(&section, heartbeat::STOP_MARGIN),
            watchdog: self.value(&section, heartbeat::WATCHDOG),
            election: self.value(&section, heartbeat::ELECTION),
            rejoin_after: self.value(&section, heartbeat::REJOIN_AFTER),
            port: self.value(&section, heartbeat::PORT),
            ..Timing::default()
        };
        Self::derive(&section, &mut timing);
        timing
    }

    /// Derives the omitted times from the given ones, so that Heartbeat's `keepalive: 2` and
    /// `deadtime: 5` get a matching warntime and lease.
    fn derive(section: &Section<'_>, timing: &mut Timing) {
        let free = |key: Key<Span>| section.entry(key.name).is_none();

        if free(heartbeat::DEADTIME) {
            timing.deadtime = timing.deadtime.max(timing.keepalive * 4);
            if !free(heartbeat::WARNTIME) && timing.deadtime <= timing.warntime {
                timing.deadtime = timing.warntime * 2;
            }
        }
        if free(heartbeat::KEEPALIVE) {
            let warned = (!free(heartbeat::WARNTIME)).then_some(timing.warntime);
            // Adjust the times only where they do not fit, so that stored texts keep their meaning.
            if timing.deadtime < timing.keepalive * 3
                || warned.is_some_and(|span| span <= timing.keepalive)
            {
                let shorter = warned.map_or(timing.deadtime, |span| timing.deadtime.min(span * 2));
                timing.keepalive = Span::micros(shorter.as_micros() / 5).max(KEEPALIVE_MIN);
            }
        }

        let fits = timing.keepalive < timing.warntime && timing.warntime < timing.deadtime;
        if free(heartbeat::WARNTIME) && !fits {
            timing.warntime = Span::micros(
                timing.keepalive.as_micros().saturating_add(timing.deadtime.as_micros()) / 2,
            );
        }
        if free(heartbeat::INITDEAD) {
            timing.initdead = timing.initdead.max(timing.deadtime * 2);
        }
        if free(heartbeat::LEASE) {
            let least = timing.deadtime + timing.election + timing.keepalive;
            timing.lease = timing.lease.max(least + Span::micros(least.as_micros() / 4));
        }
        if free(heartbeat::WATCHDOG) {
            timing.watchdog = timing.watchdog.max(DAEMON_RESTART + timing.rejoin_after * 2);
        }
    }
}
