//! Limits how many agent calls run at once. Status checks get at most half of the slots, so they
//! cannot hold up starts and stops.
//!
//! A call keeps its slot only while it is likely to use the CPU. A slow call is waiting for
//! something, perhaps for another call, so it gives up its slot. On an overloaded machine it may be
//! waiting for a CPU, and more calls would slow all of them until stops time out. There it keeps
//! its slot for longer.

use crm_core::data::operation::Action;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most calls at once.
const CALLS: usize = 16;
/// How many of them may be status checks.
const CHECKS: usize = 8;
/// How many of them may be other actions.
const CHANGES: usize = CALLS - 1;
/// How long a call keeps its slot.
const BUSY: Duration = Duration::from_millis(250);
/// The same for a start, which usually runs a server and then only waits for it.
const BUSY_BRIEFLY: Duration = Duration::from_millis(20);
/// How long a call keeps its slot at most while the machine is overloaded.
const BUSY_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct ConcurrencyLimit {
    calls: Semaphore,
    checks: Semaphore,
    changes: Semaphore,
}

impl Default for ConcurrencyLimit {
    fn default() -> ConcurrencyLimit {
        ConcurrencyLimit {
            calls: Semaphore::new(CALLS),
            checks: Semaphore::new(CHECKS),
            changes: Semaphore::new(CHANGES),
        }
    }
}

impl ConcurrencyLimit {
    pub(in crate::executor) fn checks_must_queue(&self) -> bool {
        self.checks.available_permits() == 0
    }

    /// Waits for a slot, first come, first served.
    pub(in crate::executor) async fn wait(&self, action: Action) -> Slot<'_> {
        let kind = if action == Action::Status { &self.checks } else { &self.changes };
        let queued = kind.available_permits() == 0 || self.calls.available_permits() == 0;
        // `acquire` fails only on a closed semaphore, and these are never closed.
        Slot { queued, _permits: [kind.acquire().await.ok(), self.calls.acquire().await.ok()] }
    }
}

/// Released on drop.
#[derive(Debug)]
pub(in crate::executor) struct Slot<'a> {
    /// The call had to wait for this slot.
    pub(in crate::executor) queued: bool,
    _permits: [Option<SemaphorePermit<'a>>; 2],
}

impl Slot<'_> {
    /// Runs `call`, and releases the slot when it ends or no longer counts as busy.
    pub(in crate::executor) async fn during<T>(
        self,
        busy: Duration,
        call: impl Future<Output = T>,
    ) -> T {
        tokio::pin!(call);
        tokio::select! {
            done = &mut call => return done,
            () = no_longer_busy(busy) => drop(self),
        }
        call.await
    }
}

/// The minimum time for which a running call keeps its slot.
pub(in crate::executor) fn busy_for(action: Action) -> Duration {
    if action == Action::Start { BUSY_BRIEFLY } else { BUSY }
}

async fn no_longer_busy(busy: Duration) {
    static PROCESSORS: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    let begun = Instant::now();
    while begun.elapsed() < BUSY_MAX {
        tokio::time::sleep(busy).await;
        let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
        if !is_overloaded(*PROCESSORS, &load) {
            return;
        }
    }
}

/// Whether several threads are waiting for a CPU, according to the text of `/proc/loadavg`.
fn is_overloaded(processors: usize, load: &str) -> bool {
    let runnable = load.split([' ', '/']).nth(3).and_then(|count| count.parse::<usize>().ok());
    runnable.is_some_and(|count| count > processors + CHECKS / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::future::pending;

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("runtime").block_on(future)
    }

    #[test]
    fn slots_are_limited_and_checks_do_not_block_stops() {
        let slots = ConcurrencyLimit::default();
        run(async {
            let mut unkillable = Vec::new();
            for _ in 0..CHECKS {
                unkillable.push(slots.wait(Action::Status).await);
            }
            let next = slots.wait(Action::Status);
            tokio::pin!(next);
            tokio::select! {
                biased;
                _ = &mut next => panic!("one too many"),
                _ = slots.wait(Action::Stop) => {}
            }
            unkillable.pop();
            assert!(next.await.queued && unkillable.iter().all(|slot| !slot.queued));
        });
    }

    #[test]
    fn overload_is_judged_by_the_runnable_threads() {
        assert!(is_overloaded(2, "0.10 0.10 0.10 9/300 4711\n"));
        assert!(!is_overloaded(16, "0.10 0.10 0.10 9/300 4711\n"));
        assert!(!is_overloaded(2, "90.00 90.00 90.00 2/300 4711\n"));
        assert!(!is_overloaded(2, ""));
    }

    #[test]
    fn a_slow_call_releases_its_slot() {
        let slots = ConcurrencyLimit::default();
        let begun = Cell::new(0);
        run(async {
            let call = async || {
                let slot = slots.wait(Action::Start).await;
                begun.set(begun.get() + 1);
                slot.during(BUSY, pending::<()>()).await;
            };
            let all = futures_util::future::join_all((0..=CHANGES).map(|_| call()));
            let enough = async {
                while begun.get() <= CHANGES {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            tokio::select! {
                _ = all => panic!("they never end"),
                () = enough => {}
            }
        });
    }
}
