//! Reserved, locked memory and real-time priority. Both help to send heartbeats on time on a busy
//! machine, and neither is required.

use nix::fcntl::{FcntlArg, fcntl};
use nix::sched::{CpuSet, sched_getaffinity};
use nix::sys::mman::{MlockAllFlags, mlockall};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use nix::unistd::Pid;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};

/// Priority of the event loop: above ordinary processes and the rest of crm, but otherwise low.
const EVENT_LOOP: i32 = 3;
/// Priority of the other threads. They need one because the loop may wait for their locks.
const THREADS: i32 = 2;
/// The lowest real-time priority, for the built-in agents.
const AGENTS: i32 = 1;

/// Whether the kernel granted the event loop its priority.
static PERMITTED: AtomicBool = AtomicBool::new(false);

/// How much the heap grows after the first minute, with a full history, in bytes.
const RESERVE: usize = 1792 * 1024;
/// Below the size from which the allocator uses a separate mapping.
const PIECE: usize = 64 * 1024;

/// A watched process takes one descriptor, a running call five.
const DESCRIPTORS: u64 = 16 * 1024;

/// Grows the heap up front, as Heartbeat did. On a machine that is short of memory, a process may
/// have to wait for every new page.
pub(crate) fn reserve() {
    crm_linux::syscall::keep_one_heap();
    // Write and use the pages, or neither the compiler nor the kernel would allocate them.
    let pieces: Vec<Vec<u8>> = (0..RESERVE / PIECE).map(|_| vec![1; PIECE]).collect();
    std::hint::black_box(&pieces);
    reserve_descriptors();
}

/// Grows the descriptor table up front. The kernel doubles it when it is full, and in a threaded
/// process that waits for all CPUs and blocks every thread that opens a file.
fn reserve_descriptors() {
    let allowed = getrlimit(Resource::RLIMIT_NOFILE).map_or(0, |(soft, _)| soft);
    let last = i32::try_from(allowed.min(DESCRIPTORS)).unwrap_or_default() - 1;
    if let Ok(copy) = fcntl(std::io::stdin(), FcntlArg::F_DUPFD_CLOEXEC(last)) {
        let _ = nix::unistd::close(copy);
    }
}

/// Locks memory and raises the priority as far as permitted, logging failures at debug level.
/// Returns the priority for agents if real-time scheduling is allowed.
pub(crate) fn acquire() -> Option<i32> {
    // Under a limit, MCL_FUTURE would make later allocations fail, so lock all or nothing.
    let unlimited = setrlimit(Resource::RLIMIT_MEMLOCK, RLIM_INFINITY, RLIM_INFINITY).is_ok()
        || getrlimit(Resource::RLIMIT_MEMLOCK)
            .is_ok_and(|(soft, _)| soft == RLIM_INFINITY || is_exceeded(soft));
    // Lock pages when they are first touched, so that unused stacks and mappings cost nothing.
    let on_fault = MlockAllFlags::from_bits_retain(nix::libc::MCL_ONFAULT);
    let flags = MlockAllFlags::MCL_CURRENT | MlockAllFlags::MCL_FUTURE | on_fault;
    if !unlimited {
        crate::log::debug(format_args!("memory is not locked: RLIMIT_MEMLOCK is limited"));
    } else if let Err(error) = mlockall(flags) {
        crate::log::debug(format_args!("memory is not locked: {error}"));
    }
    let refused = crm_linux::syscall::round_robin(0, EVENT_LOOP).err();
    if let Some(error) = &refused {
        crate::log::debug(format_args!("no real-time priority: {error}"));
    }
    PERMITTED.store(refused.is_none(), Ordering::Relaxed);
    refused.is_none().then_some(AGENTS)
}

/// Whether the address space already exceeds the lock limit. If `mlockall` still succeeds then, the
/// limit does not apply to this process (`CAP_IPC_LOCK`).
fn is_exceeded(limit: u64) -> bool {
    const SMALLEST_PAGE: u64 = 4096;
    let sizes = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = sizes.split(' ').next().and_then(|pages| pages.parse::<u64>().ok());
    pages.is_some_and(|pages| pages > limit / SMALLEST_PAGE)
}

/// The priority of the daemon's other threads, if real-time scheduling is permitted.
pub(crate) fn of_threads() -> Option<i32> {
    PERMITTED.load(Ordering::Relaxed).then_some(THREADS)
}

/// The event loop's CPU affinity at the time of the first call.
pub(crate) fn processors() -> Option<CpuSet> {
    static ALLOWED: OnceLock<Option<CpuSet>> = OnceLock::new();
    *ALLOWED.get_or_init(|| sched_getaffinity(Pid::from_raw(0)).ok())
}

/// Gives the calling thread its priority. New threads do not inherit the event loop's.
pub(crate) fn set_thread_priority() {
    if PERMITTED.load(Ordering::Relaxed)
        && let Err(error) = crm_linux::syscall::round_robin(0, THREADS)
    {
        crate::log::debug(format_args!("no real-time priority for a thread: {error}"));
    }
}

/// Sets the priority of a thread that started before [`acquire`]. Returns false as long as the
/// daemon has no real-time priority.
pub(crate) fn raise_early_thread() -> bool {
    let is_permitted = of_threads().is_some();
    if is_permitted {
        set_thread_priority();
    }
    is_permitted
}

/// Starts a thread that has real-time priority from its first instruction. An ordinary thread could
/// be preempted while it holds the heap lock during set-up, and so block the event loop.
pub(crate) fn spawn(
    thread: Builder,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    crm_linux::syscall::passing_on_priority(|| {
        thread.spawn(|| {
            set_thread_priority();
            work();
        })
    })
}
