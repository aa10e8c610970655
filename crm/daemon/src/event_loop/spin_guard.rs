//! Makes the event loop pause for a moment when it has not slept for a while.
//!
//! The receiver of a tokio channel spins while a sender is in the middle of waking it. If the loop
//! has preempted that sender on the same CPU, the sender's lower priority keeps it from ever
//! finishing. The spinning loop would also starve DRBD's threads, which breaks the replication.

use crm_core::types::time::{Span, Time};
use nix::time::{ClockId, clock_gettime};
use std::time::Duration;

const PERIOD: Span = Span::millis(100);
const PAUSE: Duration = Duration::from_millis(1);

/// The time, and the CPU time of the loop's thread, when the present period began.
#[derive(Debug, Default)]
pub(crate) struct SpinGuard {
    began: Time,
    used: Duration,
}

impl SpinGuard {
    /// Call it in every turn. Timers still begin turns while the receiver spins.
    pub(crate) fn pause_if_busy(&mut self, now: Time) {
        let used = || {
            clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
        };
        if self.was_busy(now, used) {
            std::thread::sleep(PAUSE);
        }
    }

    /// Half of the time is enough, because a hypervisor may take the rest.
    fn was_busy(&mut self, now: Time, used: impl FnOnce() -> Duration) -> bool {
        let elapsed = now.since(self.began);
        if elapsed < PERIOD {
            return false;
        }
        let before = std::mem::replace(self, SpinGuard { began: now, used: used() });
        self.used.saturating_sub(before.used) >= Duration::from_micros(elapsed.as_micros() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loop_that_does_not_sleep_is_paused_and_only_once_in_a_period() {
        let mut guard = SpinGuard::default();
        for (now, used, pauses) in [
            (200, 1, false),
            (400, 190, true),
            (450, 240, false),
            (500, 290, true),
            (700, 295, false),
        ] {
            let found = guard.was_busy(Time(now * 1000), || Duration::from_millis(used));
            assert_eq!(found, pauses, "at {now} ms");
        }
    }
}
