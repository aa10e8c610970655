//! Limits how often a node reports its groups to the coordinator.
//!
//! A report lists every group, and makes the coordinator repeat the whole placement. While hundreds
//! of groups start, a report for each agent call would delay the heartbeats of all nodes. So a
//! pause follows each report, and the next report covers all changes in it. To the protocol that
//! looks like a slow link.

use crate::types::time::{Span, Time};

/// Up to this many groups there is no pause.
const FEW: usize = 16;
/// The pause for each further group.
const FOR_EACH: Span = Span(200);

#[derive(Clone, Debug, Default)]
pub(crate) struct ReportPace {
    pause_ends: Time,
    owed: bool,
}

impl ReportPace {
    /// Notes that a new report is waiting to be sent.
    pub(crate) fn owe(&mut self) {
        self.owed = true;
    }

    /// When the new report is due.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.owed.then_some(self.pause_ends)
    }

    /// Whether a report is due now. If so, the next pause begins.
    pub(crate) fn take(&mut self, now: Time, groups: usize) -> bool {
        let due = self.deadline().is_some_and(|at| at <= now);
        if due {
            let pause = FOR_EACH * groups.saturating_sub(FEW) as u64;
            *self = ReportPace { pause_ends: now + pause, owed: false };
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_immediate_for_few_groups_and_delayed_for_many() {
        let (mut pace, now) = (ReportPace::default(), Time(1_000));
        for groups in [FEW, FEW, FEW + 100] {
            pace.owe();
            assert!(pace.take(now, groups));
            assert_eq!(pace.deadline(), None);
        }
        pace.owe();
        assert!(!pace.take(now + Span::millis(19), FEW + 100));
        assert_eq!(pace.deadline(), Some(now + Span::millis(20)));
        assert!(pace.take(now + Span::millis(20), FEW + 100));
        assert!(!pace.take(now + Span::secs(1), FEW + 100));
    }
}
