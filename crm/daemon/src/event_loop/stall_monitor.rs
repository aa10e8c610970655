//! Two threads that move the event loop to another CPU when its own CPU stalls.
//!
//! A hypervisor can withhold one virtual CPU for 100 ms while the others run. The guest kernel does
//! not notice and leaves the loop and its timer there, so the node sends no heartbeats. With a
//! short dead time that is a false alarm.
//!
//! Each monitor is pinned to a different CPU. It sends no heartbeats itself, so a loop that really
//! hangs is still detected.

use crate::event_loop::loop_event::LoopSender;
use crate::log::timing::mark;
use crate::realtime;
use crate::system::clock;
use crm_core::Input;
use crm_core::model::Timing;
use crm_core::types::time::{Span, Time};
use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::{Pid, gettid};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::Builder;
use std::time::Duration;

/// A longer dead time outlasts such a stall, so monitors would only cost wake-ups.
const DEADTIME_MAX: Span = Span::millis(500);
const STACK_BYTES: usize = 128 * 1024;

/// The event loop's handle to the monitor threads.
#[derive(Debug, Default)]
pub(crate) struct StallMonitor(Option<Arc<MonitoredLoop>>);

/// The state that the event loop shares with the monitors.
#[derive(Debug)]
struct MonitoredLoop {
    thread: Pid,
    /// The CPUs on which the loop may run.
    allowed: CpuSet,
    /// When the loop must wake next.
    due: AtomicU64,
    /// How late the loop may be.
    grace: Span,
    ended: AtomicBool,
    to_loop: LoopSender,
}

impl StallMonitor {
    /// Monitors the calling thread if the timing requires it. Without real-time priority a monitor
    /// would be as late as the loop, so none is started.
    pub(crate) fn configure(&mut self, timing: &Timing, to_loop: &LoopSender) {
        let grace = grace(timing).filter(|_| realtime::of_threads().is_some());
        if grace != self.0.as_ref().map(|monitored| monitored.grace) {
            *self = grace
                .map_or_else(StallMonitor::default, |grace| StallMonitor::start(grace, to_loop));
        }
    }

    fn start(grace: Span, to_loop: &LoopSender) -> StallMonitor {
        // Do not use the loop's current affinity: an earlier monitor may have just changed it.
        let Some(allowed) = realtime::processors() else { return StallMonitor(None) };
        let Some(monitor_cpus) = monitor_cpus(&allowed) else { return StallMonitor(None) };
        let monitored = Arc::new(MonitoredLoop {
            thread: gettid(),
            allowed,
            due: AtomicU64::new(clock::now().0),
            grace,
            ended: AtomicBool::new(false),
            to_loop: to_loop.clone(),
        });
        for cpu in monitor_cpus {
            let thread = Builder::new().name("crmd-stall-mon".to_owned()).stack_size(STACK_BYTES);
            let monitored = monitored.clone();
            if let Err(error) = realtime::spawn(thread, move || monitored.monitor_from(cpu)) {
                crate::log::debug(format_args!("no stall monitor on CPU {cpu}: {error}"));
            }
        }
        StallMonitor(Some(monitored))
    }

    /// Records that the loop has finished a turn and must begin the next one by `at`.
    pub(crate) fn expect(&self, at: Time) {
        if let Some(monitored) = &self.0 {
            monitored.due.store(at.0, Ordering::Relaxed);
        }
    }
}

impl Drop for StallMonitor {
    fn drop(&mut self) {
        if let Some(monitored) = &self.0 {
            monitored.ended.store(true, Ordering::Relaxed);
        }
    }
}

/// A quarter of a heartbeat's allowed delay, because the peer and the monitor may be late too.
fn grace(timing: &Timing) -> Option<Span> {
    let spare = timing.deadtime.saturating_sub(timing.keepalive);
    (timing.deadtime <= DEADTIME_MAX).then_some(Span(spare.0 / 4).max(Span::millis(1)))
}

/// The first and the last allowed CPU, if there are two. Adjacent CPUs often share a core.
fn monitor_cpus(allowed: &CpuSet) -> Option<[usize; 2]> {
    let mut numbers = (0..CpuSet::count()).filter(|number| allowed.is_set(*number) == Ok(true));
    Some([numbers.next()?, numbers.next_back()?])
}

impl MonitoredLoop {
    fn monitor_from(&self, processor: usize) {
        let mut here = CpuSet::new();
        if let Err(error) = here.set(processor).and(sched_setaffinity(Pid::from_raw(0), &here)) {
            crate::log::debug(format_args!("no stall monitor on CPU {processor}: {error}"));
            return;
        }
        let mut migrated_for = None;
        while !self.ended.load(Ordering::Relaxed) {
            let (now, due) = (clock::now(), Time(self.due.load(Ordering::Relaxed)));
            let left = (due + self.grace).since(now);
            // Move the loop only once per deadline: if it does not run here either, it hangs.
            if left == Span::ZERO && migrated_for.replace(due) != Some(due) {
                self.migrate_loop(&here);
                let late = now.since(due);
                mark(format_args!(
                    "the event loop was {late} late; woken on processor {processor}"
                ));
            }
            let pause = if left == Span::ZERO { self.grace } else { left };
            std::thread::sleep(Duration::from_micros(pause.as_micros()));
        }
    }

    /// Pins the loop to this CPU and wakes it. The loop has the higher priority, so it runs its
    /// turn before this thread restores its affinity.
    fn migrate_loop(&self, here: &CpuSet) {
        // This fails if the CPU was taken from the daemon meanwhile; the loop then stays put.
        let _ = sched_setaffinity(self.thread, here);
        self.to_loop.input(Input::Wake);
        let _ = sched_setaffinity(self.thread, &self.allowed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_short_dead_time_needs_monitors() {
        let of = |keepalive, deadtime| {
            let (keepalive, deadtime) = (Span::millis(keepalive), Span::millis(deadtime));
            grace(&Timing { keepalive, deadtime, ..Timing::default() })
        };
        assert_eq!(grace(&Timing::default()), None);
        assert_eq!(of(100, 500), Some(Span::millis(100)));
        assert_eq!(of(20, 100), Some(Span::millis(20)));
        assert_eq!(of(10, 11), Some(Span::millis(1)));
    }

    #[test]
    fn monitors_use_two_of_the_allowed_cpus() {
        let of = |numbers: &[usize]| {
            let mut allowed = CpuSet::new();
            numbers.iter().for_each(|number| allowed.set(*number).expect("a small number"));
            monitor_cpus(&allowed)
        };
        assert_eq!(of(&[2, 3, 6]), Some([2, 6]));
        assert_eq!(of(&[1]), None);
    }
}
