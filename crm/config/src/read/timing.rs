//! `heartbeat`: every length of time, and the port.

use super::Reader;
use super::section::Section;
use crate::rules::{DAEMON_RESTART, KEEPALIVE_MIN};
use crate::yaml_tree::Entry;
use crm_core::model::{Newer, Timing};
use crm_core::types::time::Span;

/// Keys of `heartbeat`.
pub(crate) const KEYS: &[&str] = &[
    "keepalive",
    "warntime",
    "deadtime",
    "initdead",
    "lease",
    "stop_margin",
    "watchdog",
    "election",
    "rejoin_after",
    "port",
];

/// The default lease with a witness in a store. After the dead time it leaves room for a request that
/// times out, and for an election through a slow store (R31).
pub(super) fn lease_with_a_store(timing: &Timing) -> Span {
    timing.lease.max(Span::secs(5)).max((timing.deadtime + timing.keepalive) * 3)
}

impl Reader<'_> {
    pub(super) fn timing(&mut self, entry: &Entry) -> Timing {
        let mut timing = Timing::default();
        let Some(section) = Section::open(&entry.value, "`heartbeat`".to_owned(), self) else {
            return timing;
        };
        let section = section.allow(KEYS, self);
        let fields: [(&str, &mut Span); 9] = [
            ("keepalive", &mut timing.keepalive),
            ("warntime", &mut timing.warntime),
            ("deadtime", &mut timing.deadtime),
            ("initdead", &mut timing.initdead),
            ("lease", &mut timing.lease),
            ("stop_margin", &mut timing.stop_margin),
            ("watchdog", &mut timing.watchdog),
            ("election", &mut timing.election),
            ("rejoin_after", &mut timing.rejoin_after),
        ];
        for (key, field) in fields {
            let Some(entry) = section.entry(key) else { continue };
            self.places.note(format!("heartbeat/{key}"), &entry.value.at);
            if let Some(span) = self.duration(entry) {
                *field = span;
            }
        }
        self.derive(&section, &mut timing);
        if let Some(entry) = section.entry("port") {
            match self.number::<u16>(entry, "a UDP port from 1 to 65535") {
                Some(0) => self.wrong(&entry.value, "`port`", "a UDP port from 1 to 65535"),
                Some(port) => timing.port = port,
                None => {}
            }
        }
        timing
    }

    /// Derives the omitted times from the given ones, so that Heartbeat's `keepalive: 2` and `deadtime: 5` get a matching warntime and lease.
    fn derive(&mut self, section: &Section<'_>, timing: &mut Timing) {
        let free = |key: &str| section.entry(key).is_none();
        // The first release derives fewer times, and refuses such a configuration.
        let mut refused = false;
        if free("deadtime") {
            timing.deadtime = timing.deadtime.max(timing.keepalive * 4);
            if !free("warntime") && timing.deadtime <= timing.warntime {
                refused = true;
                timing.deadtime = timing.warntime * 2;
            }
        }
        if free("keepalive") {
            let warned = Some(timing.warntime).filter(|_| !free("warntime"));
            refused |= warned.unwrap_or(timing.deadtime).min(timing.deadtime) <= timing.keepalive;
            // Only where earlier releases refused the text or warned, so that other texts keep their meaning.
            if timing.deadtime < timing.keepalive * 3
                || warned.is_some_and(|span| span <= timing.keepalive)
            {
                let shorter = warned.map_or(timing.deadtime, |span| timing.deadtime.min(span * 2));
                timing.keepalive = Span::micros(shorter.as_micros() / 5).max(KEEPALIVE_MIN);
            }
        }
        if refused {
            let key = if free("deadtime") { "warntime" } else { "deadtime" };
            self.newer.get_or_insert(Newer { what: format!("heartbeat/{key}"), minor: 3 });
        }
        let fits = timing.keepalive < timing.warntime && timing.warntime < timing.deadtime;
        if free("warntime") && !fits {
            timing.warntime = Span::micros(
                timing.keepalive.as_micros().saturating_add(timing.deadtime.as_micros()) / 2,
            );
        }
        if free("initdead") {
            timing.initdead = timing.initdead.max(timing.deadtime * 2);
        }
        if free("lease") {
            let least = timing.deadtime + timing.election + timing.keepalive;
            timing.lease = timing.lease.max(least + Span::micros(least.as_micros() / 4));
        }
        if free("watchdog") {
            timing.watchdog = timing.watchdog.max(DAEMON_RESTART + timing.rejoin_after * 2);
        }
    }
}
