//! Reads the environment of another process on a separate thread.
//!
//! The kernel locks the memory of the process for that. A process that hangs on a dead disk or
//! server may hold the lock, and then the reader hangs too. That must not be the thread that calls
//! agents.

use crm_collections::SortedMap;
use crm_linux::procfs::{Stat, nonblocking as procfs};
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// How long a read may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 2 });
/// Time between two checks whether another reader has finished.
const AGAIN_AFTER: Duration = Duration::from_millis(2);
/// The limit on reader threads, which may all hang.
const READERS_MAX: usize = 32;
/// Small, because the memory of the daemon may be locked.
const STACK_BYTES: usize = 64 * 1024;

/// When each running read began, by pid and start time. A process that hangs ties up only one
/// thread, however often it is checked.
static READERS: Mutex<SortedMap<(i32, u64), Instant>> = Mutex::new(SortedMap::new());

/// What a process was started with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Environ {
    Read(Vec<u8>),
    /// The process is gone, or at least its memory is.
    Gone,
    /// The process belongs to another user.
    Foreign,
    /// The kernel did not show it, or not in time.
    Hidden,
}

impl Environ {
    /// Whether `NAME=VALUE` is in it; `None`: it cannot be known.
    pub(super) fn has(&self, name: &str, value: &str) -> Option<bool> {
        let wanted = format!("{name}={value}");
        match self {
            Environ::Read(bytes) => {
                Some(bytes.split(|byte| *byte == 0).any(|entry| entry == wanted.as_bytes()))
            }
            Environ::Gone | Environ::Foreign => Some(false),
            Environ::Hidden => None,
        }
    }
}

/// Gives up after [`PATIENCE`].
pub(super) async fn of(stat: &Stat) -> Environ {
    let pid = stat.pid;
    read((pid, stat.started), move || procfs::environ(pid)).await
}

async fn read(
    who: (i32, u64),
    look: impl FnOnce() -> io::Result<Vec<u8>> + Send + 'static,
) -> Environ {
    while let Some(since) = blocking_read_since(who) {
        if since.elapsed() >= PATIENCE {
            return Environ::Hidden;
        }
        sleep(AGAIN_AFTER).await;
    }
    let (sender, receiver) = oneshot::channel();
    readers().insert(who, Instant::now());
    let thread = std::thread::Builder::new().name("crmd-proc".to_owned()).stack_size(STACK_BYTES);
    let reader = crate::realtime::spawn(thread, move || {
        let bytes = look();
        readers().remove(&who);
        // The caller may have stopped waiting.
        let _ = sender.send(bytes);
    });
    if reader.is_err() {
        readers().remove(&who);
        return Environ::Hidden;
    }
    match timeout(PATIENCE, receiver).await {
        Ok(Ok(Ok(bytes))) => Environ::Read(bytes),
        Ok(Ok(Err(error))) if procfs::is_gone(&error) => Environ::Gone,
        Ok(Ok(Err(error))) if is_foreign(&error) => Environ::Foreign,
        _ => Environ::Hidden,
    }
}

fn is_foreign(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
}

/// When the read began that this one must wait for: a read of the same process or, if all threads
/// are busy, the newest.
fn blocking_read_since(who: (i32, u64)) -> Option<Instant> {
    let readers = readers();
    let full = readers.len() >= READERS_MAX;
    readers.get(&who).copied().or_else(|| readers.values().max().copied().filter(|_| full))
}

fn readers() -> MutexGuard<'static, SortedMap<(i32, u64), Instant>> {
    READERS.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;
    use futures_util::FutureExt;
    use std::path::PathBuf;

    async fn read(who: (i32, u64), file: impl Into<PathBuf>) -> Environ {
        let file = file.into();
        super::read(who, move || std::fs::read(file)).await
    }

    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        runtime.block_on(future)
    }

    #[test]
    fn this_process_is_read() {
        let me = procfs::stat(std::process::id().cast_signed()).expect("seen").expect("this one");
        let environ = run(of(&me));
        assert_eq!(environ.has("CRM_OPERATION", "no such token"), Some(false));
        let Environ::Read(bytes) = environ else { panic!("{environ:?}") };
        assert!(bytes.contains(&b'='));
        let nobody = Stat { pid: i32::MAX, ..me };
        assert_eq!(run(of(&nobody)), Environ::Gone);
    }

    /// It must stay unknown which call the process belongs to.
    #[test]
    fn i1_without_a_free_descriptor_an_environment_is_hidden() {
        let me = procfs::stat(std::process::id().cast_signed()).expect("seen").expect("this one");
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        let environ = crm_linux::testing::without_descriptors(move || runtime.block_on(of(&me)));
        assert_eq!(environ, Environ::Hidden);
    }

    /// A pipe without a writer stands in for the process that hangs.
    #[test]
    fn a_process_that_hangs_holds_up_nothing_but_one_reader() {
        let dir = TempDir::new();
        let hung = dir.path().join("hung");
        nix::unistd::mkfifo(&hung, nix::sys::stat::Mode::S_IRWXU).expect("pipe");
        let fine = dir.path().join("fine");
        std::fs::write(&fine, b"A=1\0B=2\0").expect("written");
        run(async {
            let mut beats = 0;
            let first = read((1, 1), &hung);
            tokio::pin!(first);
            let first = loop {
                tokio::select! {
                    environ = &mut first => break environ,
                    () = sleep(Duration::from_millis(10)) => beats += 1,
                }
            };
            assert_eq!(first, Environ::Hidden);
            assert!(beats > 5, "the loop went on: {beats}");
            let again = read((1, 1), &hung).now_or_never();
            assert_eq!(again, Some(Environ::Hidden), "a second read does not wait");
            // Other tests read at the same time.
            assert!(readers().contains_key(&(1, 1)), "one reader hangs with it");
            let other = read((2, 1), &fine).await;
            assert_eq!((other.has("B", "2"), other.has("B", "1")), (Some(true), Some(false)));
        });
        // It wakes up, and can be read again.
        std::fs::write(&hung, b"A=1\0").expect("written");
        let begun = Instant::now();
        while readers().contains_key(&(1, 1)) {
            assert!(begun.elapsed() < Duration::from_secs(20), "the reader is gone");
            std::thread::sleep(Duration::from_millis(2));
        }
        assert_eq!(run(read((1, 1), &fine)).has("A", "1"), Some(true));
    }

    #[test]
    fn two_concurrent_reads_of_one_process_both_succeed() {
        let dir = TempDir::new();
        let pipe = dir.path().join("slow");
        nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).expect("pipe");
        let (one, other) = run(async {
            let (one, other) = (read((3, 1), pipe.clone()), read((3, 1), pipe.clone()));
            tokio::pin!(one, other);
            // Nobody writes yet, so the first one reads, and the second one has to wait for it.
            for look in [&mut one, &mut other] {
                tokio::select! {
                    biased;
                    environ = look => panic!("nothing is there to be read: {environ:?}"),
                    () = std::future::ready(()) => {}
                }
            }
            let first = readers().get(&(3, 1)).copied();
            assert!(first.is_some(), "it is being read");
            std::thread::spawn(move || {
                std::fs::write(&pipe, b"A=1\0").expect("written");
                while readers().get(&(3, 1)).copied() == first {
                    std::thread::sleep(Duration::from_millis(1));
                }
                std::fs::write(&pipe, b"A=1\0").expect("written");
            });
            tokio::join!(one, other)
        });
        assert_eq!((one.has("A", "1"), other.has("A", "1")), (Some(true), Some(true)));
    }
}
