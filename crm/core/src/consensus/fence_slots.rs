//! The two sides of a tie take turns to fence (R6).
//!
//! Two halves that have lost contact cannot agree on which fences the other, so they divide the
//! time. The side that goes first may order a power-off in the first turn, the other one in the
//! second, and so on. Each turn is twice as long as the one before. Both sides count from their
//! last heartbeat that the other is known to have received. The record holds the length of a turn.
//! An order begins early enough to be carried out within its turn.

use super::View;
use crate::data::record::TieWait;
use crate::model::{Fencing, slack};
use crate::rules::Rule;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;

/// Bounds the search for a moment that suits both turn lengths of the record. A few turns are
/// enough.
const TRIES: usize = 64;

/// Whether this node may order a power-off now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// Yes. The fence agent is killed at `until`.
    Mine { until: Option<Time> },
    /// Not before `at`.
    Later { at: Time },
    /// No, until the situation changes.
    Never,
}

/// The sequence of turns for one length of the first turn.
#[derive(Clone, Copy, Debug)]
struct FenceSlots {
    first: Span,
    longest: Span,
    slack: Span,
}

impl FenceSlots {
    fn first_turn_ends(self, second: bool) -> Span {
        if second { self.first + (self.first * 2).min(self.longest) } else { self.first }
    }

    /// Whether a side may begin an order at the time `at`, counted from the start of the tie. `Ok`
    /// holds the time by which the order must end. `Err` holds the start of that side's next turn.
    fn at(self, second: bool, at: Span) -> Result<Span, Span> {
        if self.first == Span::ZERO {
            return Ok(Span(u64::MAX));
        }

        let half = Span(self.slack.0 / 2);
        let acts = self.first.saturating_sub(self.slack.max(Span(self.first.0 / 5)));
        let (mut begins, mut length, mut mine) = (Span::ZERO, self.first, !second);

        loop {
            let ends = begins + length;
            let last = ends.saturating_sub(acts + half).max(begins + half);
            if mine && at < last {
                return if at < begins { Err(begins) } else { Ok(ends) };
            }
            let round = self.longest * 2;
            let whole_rounds =
                if length == self.longest { at.saturating_sub(ends).0 / round.0 } else { 0 };
            begins = ends + round * whole_rounds;
            length = (length * 2).min(self.longest);
            mine = !mine;
        }
    }
}

/// Like `at`, for two turn lengths, because the other side may use either.
fn by_both(one: FenceSlots, other: FenceSlots, second: bool, at: Span) -> Result<Span, Span> {
    let mut next = at;
    for _ in 0..TRIES {
        match (one.at(second, next), other.at(second, next)) {
            (Ok(one), Ok(other)) if next == at => return Ok(one.min(other)),
            (Ok(_), Ok(_)) => break,
            (one, other) => next = one.err().max(other.err()).unwrap_or(next),
        }
    }
    Err(next)
}

impl View<'_> {
    /// Whether it is the turn of this node's side to have `missing` fenced.
    pub(crate) fn turn(self, missing: &SortedSet<NodeId>) -> Turn {
        let devices = self.env.config.as_ref().map(|cluster| &cluster.fencing);
        let Some(Fencing::Devices { delay, fixed, longest_turn, .. }) = devices else {
            return Turn::Mine { until: None };
        };
        if !Rule::OrderHasItsTurn.holds() {
            return Turn::Mine { until: None };
        }

        if self.abstains_in_tie(missing) {
            return Turn::Never;
        }

        let known = self.record().map(|record| record.tie_wait).unwrap_or_default();
        let (now, before) = match known {
            TieWait { now, before } if !fixed && now > Span::ZERO => (now, before),
            _ => (*delay, *delay),
        };
        let turns = |first: Span| FenceSlots {
            first,
            longest: first.max(*longest_turn),
            slack: slack(self.env.timing.keepalive),
        };
        let began = self.tie_began(missing, now >= slack(self.env.timing.keepalive));
        let pause = self.pause_in_tie(missing);
        let began = began + pause;
        if self.has_no_rival(missing) && self.env.now >= began {
            return Turn::Mine { until: None };
        }
        let second = self.fences_second(missing);

        let passed = match self.passes_first_turn() {
            true => turns(now.max(before)).first_turn_ends(second),
            false => Span::ZERO,
        };
        let listens =
            missing.iter().filter_map(|it| self.listens_until(it).filter(|_| pause > Span::ZERO));
        let earliest = listens.chain(self.last_pause_ends(missing)).fold(began + passed, Time::max);
        let waits = pause + passed > Span::ZERO && self.env.now < earliest;

        match by_both(turns(now), turns(before), second, self.env.now.max(earliest).since(began)) {
            Ok(_) if waits => Turn::Later { at: earliest },

            // A configured delay may be shorter than a device takes, so the order is not cut short.
            Ok(_) if *fixed => Turn::Mine { until: None },
            Ok(until) => Turn::Mine { until: Some(began + until) },
            Err(at) => Turn::Later { at: began + at },
        }
    }

    /// The moment from which both sides count their turns: one dead time after the last heartbeat
    /// that the other nodes are known to have received. That moment comes a little before those
    /// nodes count as lost. So with a very short configured delay (not `together`), the count
    /// starts when they are lost.
    fn tie_began(self, missing: &SortedSet<NodeId>, together: bool) -> Time {
        let peers = missing.iter().filter_map(|node| self.peers().get(node));
        let last = peers.filter_map(|peer| peer.acknowledged.filter(|_| together).or(peer.heard));
        let last = last.min();
        last.unwrap_or(self.env.started) + self.env.timing.deadtime
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{DEVICE_MARGIN, first_turn};

    const SLACK: Span = Span::secs(1);
    const BOUND: Span = Span::secs(25);

    fn turns(first: Span) -> FenceSlots {
        FenceSlots { first, longest: BOUND.max(first), slack: SLACK }
    }

    /// Every moment at which a side may begin, in steps, with the end of its turn.
    fn begins(now: Span, before: Span, second: bool) -> Vec<(Span, Span)> {
        let moments = (0..3_000).map(|n| Span::millis(n * 50));
        let may = |at| by_both(turns(now), turns(before), second, at).ok().map(|until| (at, until));
        moments.filter_map(may).collect()
    }

    #[test]
    fn r6_the_second_side_begins_after_the_first_turn_and_turns_double() {
        let first = turns(Span::secs(3));
        assert_eq!(first.at(false, Span::ZERO), Ok(Span::secs(3)));
        assert_eq!(first.at(true, Span::ZERO), Err(Span::secs(3)));
        assert_eq!(first.at(true, Span::secs(3)), Ok(Span::secs(9)));
        // Too late to be carried out in the first turn.
        assert_eq!(first.at(false, Span::millis(500)), Err(Span::secs(9)));
        let year = Span::secs(365 * 24 * 3600);
        let next = first.at(false, year).unwrap_or_else(|at| at);
        assert!(next >= year && next <= year + BOUND * 3, "{next}");
    }

    /// An order of one side has powered its machine off before the other side begins one, even
    /// while the record changes and although the two start counting at different times.
    #[test]
    fn r6_no_power_off_is_in_progress_when_the_other_side_begins() {
        for acting in [5, 200, 700, 1_333, 3_000, 6_000].map(Span::millis) {
            let wait = first_turn(acting, SLACK).min(BOUND);
            let double = (wait * 2).min(BOUND);
            let versions = [(wait, wait), (wait, double), (double, wait)];
            for (now, before) in versions {
                // One has the record of the transition, the other the one before or after it.
                for other in [(now, before), (before, before), (now, now)] {
                    let one = begins(now, before, false);
                    let two = begins(other.0, other.1, true);
                    assert!(!one.is_empty() && !two.is_empty(), "{acting} {now} {before}");
                    apart(&one, &two, acting);
                    apart(&two, &one, acting);
                }
            }
        }
    }

    /// Asserts that `two` begins no order until each order of `one` has taken effect.
    fn apart(one: &[(Span, Span)], two: &[(Span, Span)], acting: Span) {
        let skew = Span(SLACK.0 / 2);
        for (at, until) in one {
            let acts = *at + acting * DEVICE_MARGIN;
            let next = two.get(two.partition_point(|(begins, _)| begins < at));
            let apart = next.is_none_or(|(begins, _)| *begins + skew >= acts);
            assert!(apart, "order at {at}, until {until}, and another {next:?}; {acting}");
        }
    }
}
