//! One link to one peer: the heartbeats received and lost on it, and how long it was silent.

use crate::data::status::LinkStatus;
use crate::types::hashing::hash_by;
use crate::types::time::{Span, Time};
use std::collections::VecDeque;

/// Round trips kept for the median.
const ROUND_TRIPS: usize = 32;
/// Heartbeats over which loss is counted.
const LOSS_WINDOW: u64 = 1000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    heard: Option<Time>,
    /// The send and arrival times of the peer's newest heartbeat on this link. They are echoed
    /// back.
    pub(crate) last_sent: Option<(Time, Time)>,
    last_beat: Option<u64>,
    /// The number of this node's next heartbeat on this link.
    pub(crate) next_beat: u64,
    received: u64,
    missed: u64,
    window_received: u64,
    window_missed: u64,
    round_trips: VecDeque<Span>,
    longest_gap: Span,
    /// At the last heartbeat both sides had a configuration in force.
    settled: bool,
    pub(crate) down_reported: bool,
    /// When the peer last received a heartbeat on this link, according to the peer. The time is
    /// never earlier than the start of the peer's current unbroken series of heartbeats.
    answered: Option<Time>,
    /// The peer's last heartbeat showed that it had received none for the dead time.
    one_way: bool,
}

impl Link {
    pub(crate) fn hear(&mut self, now: Time) {
        self.heard = Some(now);
    }

    pub(crate) fn forget_instance(&mut self) {
        self.last_sent = None;
        self.last_beat = None;
        self.one_way = false;
    }

    /// A heartbeat says how long `ago` the peer last received one on this link. Call this before
    /// [`Link::beat`]. Returns whether the link has just been found to be one-way.
    pub(crate) fn note_answer(&mut self, now: Time, ago: Option<Span>, deadtime: Span) -> bool {
        let answered =
            if self.delivers(now, deadtime) { ago.map(|ago| now - ago) } else { Some(now) };
        self.answered = self.answered.max(answered);
        let one_way = self.answered.is_some_and(|at| now.since(at) >= deadtime);
        !std::mem::replace(&mut self.one_way, one_way) && one_way
    }

    pub(crate) fn answered(&self) -> Option<Time> {
        self.answered
    }

    /// Whether the peer's heartbeats arrive on this link.
    pub(crate) fn delivers(&self, now: Time, deadtime: Span) -> bool {
        self.last_sent.is_some_and(|(_, came)| now.since(came) < deadtime)
    }

    /// Whether the peer's heartbeats arrive on this link, and this node's do not.
    pub(crate) fn is_one_way(&self, now: Time, deadtime: Span) -> bool {
        self.one_way && self.delivers(now, deadtime)
    }

    /// Notes a heartbeat: `beat` is its number on this link, `sent` the peer's clock. A peer
    /// without a configuration (not `settled`) uses other timings, and rebinds its links when it
    /// gets one. That does not count as a gap in the network.
    pub(crate) fn beat(
        &mut self,
        now: Time,
        (beat, sent): (u64, Time),
        deadtime: Span,
        settled: bool,
    ) {
        let was_settled = std::mem::replace(&mut self.settled, settled);
        if let Some((_, before)) = self.last_sent.filter(|_| settled && was_settled) {
            let gap = now.since(before);
            // A gap of a dead time or more counts only if the peer's other links were silent too.
            if gap < deadtime && gap > self.longest_gap {
                self.longest_gap = gap;
            }
        }

        if let Some(last) = self.last_beat
            && beat > last
        {
            let lost = (beat - last - 1).min(LOSS_WINDOW);
            self.missed += lost;
            self.window_missed += lost;
        }
        // The peer's numbers begin again when this node was removed and is added back.
        let newest = self.last_sent.map(|(sent, _)| sent).zip(self.last_beat);
        if newest.is_none_or(|newest| (sent, beat) > newest) {
            self.last_beat = Some(beat);
            self.last_sent = Some((sent, now));
        }

        self.received += 1;
        self.window_received += 1;
        if self.window_received + self.window_missed >= LOSS_WINDOW {
            self.window_received /= 2;
            self.window_missed /= 2;
        }
    }

    /// The same daemon is back after a silence on all links.
    pub(crate) fn note_silence(&mut self, lasted: Span) {
        if self.settled {
            self.longest_gap = self.longest_gap.max(lasted);
        }
    }

    pub(crate) fn round_trip(&mut self, span: Span) {
        if self.round_trips.len() == ROUND_TRIPS {
            self.round_trips.pop_front();
        }
        self.round_trips.push_back(span);
    }

    pub(crate) fn is_up(&self, now: Time, deadtime: Span) -> bool {
        self.heard.is_some_and(|heard| now.since(heard) < deadtime)
    }

    pub(crate) fn status(
        &self,
        now: Time,
        number: u8,
        address: &str,
        deadtime: Span,
        keepalive: Span,
    ) -> LinkStatus {
        let mut sorted: Vec<Span> = self.round_trips.iter().copied().collect();
        sorted.sort_unstable();
        let counted = self.window_received + self.window_missed;
        LinkStatus {
            link: number,
            address: address.to_owned(),
            up: self.is_up(now, deadtime),
            loss_per_mille: u32::try_from(
                (self.window_missed * 1000).checked_div(counted).unwrap_or(0),
            )
            .unwrap_or(1000),
            round_trip: sorted.get(sorted.len() / 2).copied(),
            round_trip_worst: sorted.last().copied(),
            longest_gap: self.longest_gap,
            supported_deadtime: self.longest_gap * 2 + keepalive,
            received: self.received,
            missed: self.missed,
        }
    }
}

hash_by!(Link: heard last_sent down_reported one_way;
    without last_beat next_beat received missed window_received window_missed round_trips
    longest_gap settled answered);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_heartbeats_and_the_longest_gap_are_counted() {
        let mut link = Link::default();
        let dead = Span::secs(1);
        for (at, beat) in [(0, 1), (200, 2), (600, 4), (800, 5)] {
            link.hear(Time(at * 1000));
            link.beat(Time(at * 1000), (beat, Time(at * 1000)), dead, true);
        }
        let status = link.status(Time(900_000), 0, "x", dead, Span::millis(200));
        assert_eq!((status.received, status.missed), (4, 1));
        assert_eq!(status.longest_gap, Span::millis(400));
        assert_eq!(status.loss_per_mille, 200);
        assert!(status.up);
    }

    #[test]
    fn the_newest_heartbeat_is_echoed_when_the_numbers_begin_again() {
        let mut link = Link::default();
        for (sent, beat) in [(100, 5000), (300, 1), (200, 5001)] {
            link.beat(Time(400), (beat, Time(sent)), Span::secs(1), true);
        }
        assert_eq!(link.last_sent, Some((Time(300), Time(400))));
    }

    #[test]
    fn heartbeats_before_the_first_configuration_record_no_gap() {
        let mut link = Link::default();
        let dead = Span::secs(1);
        for (at, settled) in [(0, false), (900, false), (1800, true), (2000, true), (2300, true)] {
            link.beat(Time(at * 1000), (at, Time(at * 1000)), dead, settled);
        }
        let status = link.status(Time(2_400_000), 0, "x", dead, Span::millis(200));
        assert_eq!(status.longest_gap, Span::millis(300));
    }
}
