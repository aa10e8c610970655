//! Tells the operator what a command is waiting for, if that takes long.

use crate::output::say;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

const FIRST_NOTICE: Duration = Duration::from_secs(2);
const LATER_NOTICES: Duration = Duration::from_secs(10);

/// Does the work, and prints `what` with the elapsed time for as long as it lasts.
pub(crate) fn with_progress<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let notice = || say(format!("{what} ({} s so far)", began.elapsed().as_secs()));
    with_notices(FIRST_NOTICE, notice, work)
}

fn with_notices<T>(first: Duration, notice: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        // The sender is dropped after the work, which ends the thread.
        let (_working, ended) = channel::<()>();
        let notices = move || {
            let mut pause = first;
            while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                notice();
                pause = LATER_NOTICES;
            }
        };
        // The work matters more than its notices.
        let _ = std::thread::Builder::new().spawn_scoped(scope, notices);
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slow_work_gets_a_notice() {
        let (long, (sender, notices)) = (Duration::from_secs(30), channel());
        let notice = || sender.send(()).unwrap();
        with_notices(long, notice, || ());
        assert!(notices.try_recv().is_err());
        assert!(with_notices(Duration::ZERO, notice, || notices.recv_timeout(long)).is_ok());
    }
}
