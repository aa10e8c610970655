//! The share of the last day, week and month in which a group was served.

use crate::formatting::lasting;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

const DAY: Duration = Duration::from_secs(86_400);
const WEEK: Duration = Duration::from_secs(7 * 86_400);
const MONTH: Duration = Duration::from_secs(30 * 86_400);
/// The most stretches that are kept of one group. Beyond that, the closest two are merged.
const STRETCHES_MAX: usize = 128;

/// The availability of one group. The periods end now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Availability {
    pub day: Period,
    pub week: Period,
    /// 30 days.
    pub month: Period,
}

/// The figures of one period. Time in which an operator had stopped the group is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, into = "PrintedPeriod")]
pub struct Period {
    pub down_ms: u64,
    pub outages: u32,
    /// How long an operator had stopped the group.
    pub stopped_ms: u64,
    /// How much of the period the history covers.
    pub covered_secs: u64,
    /// False if the history, or the group, is younger than the period.
    pub complete: bool,
}

#[derive(Serialize)]
struct PrintedPeriod {
    percent: Option<f64>,
    down_ms: u64,
    outages: u32,
    stopped_ms: u64,
    covered_secs: u64,
    complete: bool,
}

impl From<Period> for PrintedPeriod {
    fn from(period: Period) -> PrintedPeriod {
        let Period { down_ms, outages, stopped_ms, covered_secs, complete } = period;
        let percent = period.percent();
        PrintedPeriod { percent, down_ms, outages, stopped_ms, covered_secs, complete }
    }
}

impl Period {
    /// Rounded down to three decimals, so that only a period without an outage has 100.
    /// `None` if the group was not meant to run at any time that is covered.
    #[must_use]
    pub fn percent(&self) -> Option<f64> {
        let wanted = self.covered_secs.saturating_mul(1000).saturating_sub(self.stopped_ms);
        let served = wanted.saturating_sub(self.down_ms).saturating_mul(100_000);
        Some(served.checked_div(wanted)? as f64 / 1000.0)
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.percent() {
            Some(percent) => write!(f, "{percent} %"),
            None => f.write_str("no figure"),
        }
    }
}

impl Availability {
    /// One line for each period, up to the first one that the history does not cover.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, period) in [("day", self.day), ("week", self.week), ("month", self.month)] {
            let down = lasting(Duration::from_millis(period.down_ms));
            let figures = match period.outages {
                0 => format!("{period}, no outage"),
                1 => format!("{period}, one outage of {down}"),
                count => format!("{period}, {count} outages of {down} in all"),
            };
            if !period.complete {
                let covered = lasting(Duration::from_secs(period.covered_secs));
                lines.push(format!(
                    "last {covered}: {figures}; its history does not reach back a {name}"
                ));
                break;
            }
            lines.push(format!("last {name}: {figures}"));
        }
        lines
    }
}

/// A time with one or, after a merge, several interruptions. Times are the history's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stretch {
    pub(crate) began: Duration,
    pub(crate) ended: Duration,
    pub(crate) down: Duration,
    pub(crate) stopped: Duration,
    pub(crate) outages: u32,
}

/// The interruptions of one group in the last month, in bounded memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Downtime {
    /// When the history first shows the group running.
    pub(crate) known_since: Option<Duration>,
    stretches: Vec<Stretch>,
}

impl Downtime {
    pub(crate) fn add(&mut self, new: Stretch) {
        self.stretches.retain(|old| new.ended.saturating_sub(old.ended) < MONTH);
        self.stretches.push(new);
        if self.stretches.len() < STRETCHES_MAX {
            return;
        }
        let all = &mut self.stretches;
        let width = |at: &usize| all[*at].ended.saturating_sub(all[at - 1].began);
        let Some(at) = (1..all.len()).min_by_key(width) else { return };
        let (second, first) = (all.remove(at), &mut all[at - 1]);
        first.ended = second.ended;
        first.down += second.down;
        first.stopped += second.stopped;
        first.outages = first.outages.saturating_add(second.outages);
    }

    /// The outage that was counted from `began` has begun later.
    pub(crate) fn shorten(&mut self, began: Duration, by: Duration) {
        let Some(stretch) = self.stretches.iter_mut().rfind(|it| it.began <= began) else { return };
        stretch.down = stretch.down.saturating_sub(by);
        if stretch.began == began {
            stretch.began += by;
        }
    }

    /// `open` is the interruption that still goes on.
    pub(crate) fn availability(
        &self,
        open: Option<Stretch>,
        now: Duration,
    ) -> Option<Availability> {
        let known_since = self.known_since?;
        let period = |length: Duration| {
            let start = now.saturating_sub(length).max(known_since);
            let covered = now.saturating_sub(start);
            let (covered_secs, complete) = (covered.as_secs(), covered >= length);
            let mut period = Period { covered_secs, complete, ..Period::default() };
            for stretch in self.stretches.iter().chain(&open).filter(|it| it.ended > start) {
                let whole = stretch.ended.saturating_sub(stretch.began).as_micros().max(1);
                let inside = stretch.ended.saturating_sub(stretch.began.max(start)).as_micros();
                let share = |time: Duration| {
                    let micros = time.as_micros().saturating_mul(inside) / whole;
                    u64::try_from(micros.div_ceil(1000)).unwrap_or(u64::MAX)
                };
                period.down_ms = period.down_ms.saturating_add(share(stretch.down));
                period.stopped_ms = period.stopped_ms.saturating_add(share(stretch.stopped));
                period.outages = period.outages.saturating_add(stretch.outages);
            }
            period
        };
        Some(Availability { day: period(DAY), week: period(WEEK), month: period(MONTH) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outage(began: Duration, secs: u64) -> Stretch {
        let down = Duration::from_secs(secs);
        Stretch { began, ended: began + down, down, outages: 1, ..Stretch::default() }
    }

    #[test]
    fn each_period_has_its_own_outages_and_says_whether_the_history_covers_it() {
        let mut downtime = Downtime { known_since: Some(DAY), ..Downtime::default() };
        downtime.add(outage(DAY * 2, 100));
        // Half of this outage falls within the last day.
        downtime.add(outage(DAY * 10 - Duration::from_secs(864), 1728));
        let found = downtime.availability(None, DAY * 11).unwrap();
        assert_eq!((found.day.percent(), found.day.outages), (Some(99.0), 1));
        assert_eq!((found.week.down_ms, found.week.complete), (1_728_000, true));
        let Period { outages, complete, covered_secs, .. } = found.month;
        assert_eq!((outages, complete, covered_secs), (2, false, 864_000));
        let json = serde_json::json!(found);
        assert_eq!(json["day"]["percent"], 99.0);
        assert_eq!(serde_json::from_value::<Availability>(json).unwrap(), found);
    }

    #[test]
    fn many_outages_keep_their_sum_in_bounded_memory() {
        let mut downtime = Downtime { known_since: Some(DAY), ..Downtime::default() };
        (0..1000).for_each(|n| downtime.add(outage(DAY + Duration::from_secs(n * 60), 1)));
        let day = downtime.availability(None, DAY * 2).unwrap().day;
        assert_eq!((day.outages, day.down_ms), (1000, 1_000_000));
        assert!(downtime.stretches.len() <= STRETCHES_MAX);
    }
}
