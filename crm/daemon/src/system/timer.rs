//! The event loop's timer, a timerfd: it is exact and wakes the loop once. Tokio's timers round to
//! milliseconds and wake the loop once or twice before a long timer expires.

use crate::system::clock;
use crm_core::types::time::Time;
use nix::sys::time::{TimeSpec, TimeValLike};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Keeps counting while the machine is suspended, like the core's clock.
#[derive(Debug)]
pub(crate) struct Timer {
    timer: TimerFd,
    ready: AsyncFd<OwnedFd>,
    armed: Option<Time>,
}

impl Timer {
    /// # Errors
    /// No file descriptor is available.
    pub(crate) fn new() -> io::Result<Timer> {
        let flags = TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK;
        let timer = TimerFd::new(ClockId::CLOCK_BOOTTIME, flags)?;
        let ready = timer.as_fd().try_clone_to_owned()?;
        let ready = crm_linux::syscall::register(ready, Interest::READABLE)?;
        Ok(Timer { timer, ready, armed: None })
    }

    /// Makes [`Timer::due`] return at this time, or at once if it has passed.
    ///
    /// # Errors
    /// The kernel rejects the time.
    pub(crate) fn arm(&mut self, at: Time) -> io::Result<()> {
        if self.armed == Some(at) {
            return Ok(());
        }
        // Zero would disarm the timer.
        let micros = i64::try_from(at.0.max(1)).unwrap_or(i64::MAX);
        let expiration = Expiration::OneShot(TimeSpec::microseconds(micros));
        self.timer.set(expiration, TimerSetTimeFlags::TFD_TIMER_ABSTIME)?;
        self.armed = Some(at);
        Ok(())
    }

    /// Waits until the armed time. Cancellation safe.
    pub(crate) async fn due(&mut self) {
        loop {
            let Ok(mut ready) = self.ready.readable().await else {
                // This error is not expected. Sleep briefly, because the loop must neither spin nor
                // wait forever.
                tokio::time::sleep(FALLBACK).await;
                break;
            };
            // No read is needed: arming the timer again resets it.
            ready.clear_ready();
            if self.armed.is_some_and(|at| at <= clock::now()) {
                break;
            }
        }
        self.armed = None;
    }
}

const FALLBACK: std::time::Duration = std::time::Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::time::Span;

    #[tokio::test(flavor = "current_thread")]
    async fn fires_at_its_time_or_at_once_if_that_has_passed() {
        let mut timer = Timer::new().expect("timer");
        for ahead in [Span::millis(30), Span::ZERO, Span::millis(5)] {
            let at = clock::now() + ahead;
            timer.arm(at).expect("armed");
            timer.due().await;
            assert!(clock::now() >= at);
        }
        timer.arm(Time(0)).expect("armed");
        timer.due().await;
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_later_time_replaces_an_earlier_one() {
        let mut timer = Timer::new().expect("timer");
        let (early, late) = (clock::now() + Span::millis(1), clock::now() + Span::millis(40));
        timer.arm(early).expect("armed");
        timer.arm(late).expect("armed");
        timer.due().await;
        assert!(clock::now() >= late);
    }
}
