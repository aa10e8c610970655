//! Limits how fast the executor retries a resource with an external fault. No failure is counted
//! for such a fault, so the restart limit of the group does not apply.

use crate::types::time::{Span, Time};

/// The pause before the first retry. It doubles with each retry, up to `PAUSE_MAX`.
const PAUSE_FIRST: Span = Span::millis(250);
pub(super) const PAUSE_MAX: Span = Span::secs(3);
/// The number of consecutive checks that [`RetryBackoff::next_quick_check`] makes quickly.
const QUICK_CHECKS: u32 = 160;
/// After this long without a fault, the pauses start again at `PAUSE_FIRST`.
const BACKOFF_RESET_AFTER: Span = Span::secs(30);

/// A resource is restored in place at most this often in one window.
const RESTORATIONS_MAX: u32 = 16;
const RESTORATION_WINDOW: Span = Span::secs(30);

/// The growing pause between the retries of one resource.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct RetryBackoff {
    /// The number of consecutive reports of a fault.
    report_count: u32,
    last_report_at: Option<Time>,
}

impl RetryBackoff {
    /// Counts one more report of a fault, and returns when to retry.
    pub(super) fn next_retry(&mut self, now: Time) -> Time {
        if self.last_report_at.is_none_or(|last| now.since(last) >= BACKOFF_RESET_AFTER) {
            self.report_count = 0;
        }
        self.last_report_at = Some(now);
        self.report_count = self.report_count.saturating_add(1);
        now + PAUSE_FIRST.doubled(self.report_count - 1, PAUSE_MAX)
    }

    /// Like [`Self::next_retry`], but the pause does not grow during the first `QUICK_CHECKS`.
    pub(super) fn next_quick_check(&mut self, now: Time) -> Time {
        let usual = self.next_retry(now);
        if self.report_count > QUICK_CHECKS { usual } else { now + PAUSE_FIRST }
    }

    /// Whether the last report closely followed another one.
    pub(super) fn is_recurring(&self) -> bool {
        self.report_count > 1
    }
}

/// Counts how often a resource was restored in place, which happens without any pause.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct RestorationLimit {
    window_start: Time,
    count: u32,
}

impl RestorationLimit {
    /// Counts one more restoration, and returns whether the limit allows it.
    pub(super) fn admit(&mut self, now: Time) -> bool {
        if now.since(self.window_start) >= RESTORATION_WINDOW {
            *self = RestorationLimit { window_start: now, count: 0 };
        }
        self.count = self.count.saturating_add(1);
        self.count <= RESTORATIONS_MAX
    }
}
