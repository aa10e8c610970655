//! Retries starting a process while the machine is out of resources. The shortage may be over in a
//! moment, for example once another agent's fork bomb is killed. A shortage proves nothing about
//! the resource, and a failed stop would get the node fenced (R21).

use crm_linux::is_shortage;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Why no process was started.
#[derive(Debug)]
pub(crate) enum SpawnError {
    /// A permanent error, or a shortage that outlasted the time limit.
    Error(io::Error),
    Cancelled,
}

/// Retries `make` within `limit` while it fails for lack of processes, memory or descriptors.
/// Returns its result and the remaining time.
pub(crate) async fn wait_for<T>(
    limit: Duration,
    cancelled: impl Future<Output = ()>,
    mut make: impl FnMut() -> io::Result<T>,
) -> Result<(T, Duration), SpawnError> {
    let begun = Instant::now();
    tokio::pin!(cancelled);
    loop {
        let error = match make() {
            Ok(made) => return Ok((made, limit.saturating_sub(begun.elapsed()))),
            Err(error) => error,
        };
        if !is_shortage(&error) || begun.elapsed() + PAUSE >= limit {
            return Err(SpawnError::Error(error));
        }
        tokio::select! {
            () = tokio::time::sleep(PAUSE) => {}
            () = &mut cancelled => return Err(SpawnError::Cancelled),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::libc;
    use std::future::pending;

    const LIMIT: Duration = Duration::from_secs(1);
    const LONG: Duration = Duration::from_secs(600);

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("runtime").block_on(future)
    }

    fn error<T>(number: i32) -> io::Result<T> {
        Err(io::Error::from_raw_os_error(number))
    }

    #[test]
    fn h16_a_temporary_shortage_is_waited_out() {
        for number in [libc::EAGAIN, libc::ENOMEM, libc::EMFILE, libc::ENFILE] {
            let mut attempts = 0;
            let made = run(wait_for(LONG, pending(), || {
                attempts += 1;
                if attempts < 4 { error(number) } else { Ok(attempts) }
            }));
            let (made, left) = made.expect("made");
            assert_eq!(made, 4);
            assert!(left > Duration::ZERO && left <= LONG - 3 * PAUSE, "{left:?}");
        }
    }

    #[test]
    fn a_lasting_shortage_and_other_errors_are_reported() {
        let begun = std::cell::Cell::new(0);
        let end = |number: i32| {
            begun.set(0);
            let made = wait_for(LIMIT, pending(), || {
                begun.set(begun.get() + 1);
                error::<()>(number)
            });
            match run(made) {
                Err(SpawnError::Error(error)) => error.raw_os_error(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(end(libc::EAGAIN), Some(libc::EAGAIN));
        assert!((2..=10).contains(&begun.get()), "{}", begun.get());
        assert_eq!(end(libc::ENOENT), Some(libc::ENOENT));
        assert_eq!(begun.get(), 1);
        // An error after the child has started must not be retried, or two would run at once.
        begun.set(0);
        let made = run(wait_for(LIMIT, pending(), || {
            begun.set(begun.get() + 1);
            Err::<(), _>(io::Error::other(io::Error::from_raw_os_error(libc::EMFILE)))
        }));
        assert!(matches!(made, Err(SpawnError::Error(_))), "{made:?}");
        assert_eq!(begun.get(), 1);
    }

    #[test]
    fn the_wait_can_be_cancelled() {
        let cancelled = async { tokio::time::sleep(3 * PAUSE).await };
        let made = run(wait_for(LONG, cancelled, || error::<()>(libc::EAGAIN)));
        assert!(matches!(made, Err(SpawnError::Cancelled)), "{made:?}");
    }
}
