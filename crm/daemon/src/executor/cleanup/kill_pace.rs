//! Paces the attempts to kill processes, so that together they take at most half of a CPU.
//!
//! A killed process needs a CPU to exit, and it has a lower priority than the thread that scans
//! `/proc` for it. On a single slow CPU, scans without rest would keep it alive for ever.

use nix::time::{ClockId, clock_gettime};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The work of other tasks may be counted for an attempt that has to wait, so this bounds the
/// error.
const REST_MAX: Duration = Duration::from_secs(1);

thread_local! {
    /// When the thread will have rested for as long as all attempts so far have worked.
    static RESTED_AT: Cell<Option<Instant>> = const { Cell::new(None) };
}

#[derive(Debug)]
pub(super) struct Attempt {
    begun: Instant,
    cpu_before: Duration,
}

impl Attempt {
    pub(super) fn begin() -> Attempt {
        Attempt { begun: Instant::now(), cpu_before: thread_cpu_time() }
    }

    /// Waits until the next attempt may begin, and at least for `pause`.
    pub(super) async fn rest(self, pause: Duration) {
        let (worked, now) = (thread_cpu_time().saturating_sub(self.cpu_before), Instant::now());
        let from = RESTED_AT.get().map_or(self.begun, |at| at.max(self.begun));
        let rested_at = (from + worked * 2).min(now + REST_MAX);
        RESTED_AT.set(Some(rested_at));
        sleep_until(rested_at.max(now + pause)).await;
    }
}

fn thread_cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn many_slow_attempts_leave_the_cpu_free_for_a_part_of_the_time() {
        let kill = async || {
            for _ in 0..8 {
                let attempt = Attempt::begin();
                while thread_cpu_time() - attempt.cpu_before < Duration::from_millis(2) {}
                attempt.rest(Duration::from_millis(1)).await;
            }
        };
        let all = Attempt::begin();
        futures_util::future::join_all((0..10).map(|_| kill())).await;
        let (worked, took) = (thread_cpu_time() - all.cpu_before, all.begun.elapsed());
        assert!(worked < took * 3 / 4, "{worked:?} of {took:?}");
    }
}
