//! The few calls for which the kernel leaves no safe way. The only module with `unsafe`.
#![allow(unsafe_code)]

mod spawn;

pub(crate) use spawn::{Child, Spawn, SpawnCgroup, lives_where_born};

use nix::libc;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

fn raw(result: i64) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// No processes, no memory, no descriptors of this process or of all: an error that may pass.
pub(crate) fn is_shortage(error: &io::Error) -> bool {
    let passing = [libc::EAGAIN, libc::ENOMEM, libc::EMFILE, libc::ENFILE];
    error.raw_os_error().is_some_and(|number| passing.contains(&number))
}

/// A descriptor that becomes readable when the process ends.
pub(crate) fn pidfd_open(pid: i32) -> io::Result<OwnedFd> {
    // SAFETY: plain system call with two numbers.
    let fd = unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) };
    raw(fd)?;
    let fd = i32::try_from(fd).map_err(io::Error::other)?;
    // SAFETY: the kernel has just given us this descriptor, nobody else owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// Sends a signal to exactly the process that the descriptor was opened for.
pub(crate) fn pidfd_kill(pidfd: &OwnedFd) -> io::Result<()> {
    let no_information: *const libc::siginfo_t = std::ptr::null();
    // SAFETY: a null siginfo is allowed and means what kill(2) would fill in.
    raw(unsafe {
        libc::syscall(
            libc::SYS_pidfd_send_signal,
            pidfd.as_raw_fd(),
            libc::SIGKILL,
            no_information,
            0,
        )
    })
}

/// Round-robin real-time scheduling for a process of one thread, or for this thread (0); what it
/// forks starts without it.
pub(crate) fn round_robin(pid: i32, priority: i32) -> io::Result<()> {
    let parameters = libc::sched_param { sched_priority: priority };
    // SAFETY: the structure is valid for the call.
    raw(i64::from(unsafe {
        libc::sched_setscheduler(pid, libc::SCHED_RR | libc::SCHED_RESET_ON_FORK, &parameters)
    }))
}

/// What `make` creates inherits the real-time priority of this thread, if it has one.
pub(crate) fn passing_on_priority<T>(make: impl FnOnce() -> T) -> T {
    let mut parameters = libc::sched_param { sched_priority: 0 };
    // SAFETY: the structure is valid for both calls. The second one refuses the 0 of an ordinary thread.
    let passes = unsafe {
        libc::sched_getparam(0, &raw mut parameters) == 0
            && libc::sched_setscheduler(0, libc::SCHED_RR, &parameters) == 0
    };
    let made = make();
    if passes {
        let _ = round_robin(0, parameters.sched_priority);
    }
    made
}

/// How many seconds the local time of this machine is ahead of UTC at that moment.
#[must_use]
pub fn utc_offset(seconds_since_1970: u64) -> i64 {
    let Ok(moment) = libc::time_t::try_from(seconds_since_1970) else { return 0 };
    // SAFETY: all zeros is a valid `tm`: numbers, and a null pointer that nobody follows.
    let mut fields: libc::tm = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers are valid for the call, and this variant keeps nothing of them.
    let filled = unsafe { libc::localtime_r(&raw const moment, &raw mut fields) };
    if filled.is_null() { 0 } else { fields.tm_gmtoff }
}

/// The keys of the cluster are in the memory of this process: it leaves no core behind, and no other process of its user reads
/// it. What it starts is not concerned: that ends with the start of another program.
pub(crate) fn keep_memory_private() {
    // Never refused for a number that the kernel knows.
    let _ = nix::sys::prctl::set_dumpable(false);
}

#[cfg(test)]
#[test]
fn keys_are_in_no_core_dump() {
    keep_memory_private();
    assert_eq!(nix::sys::prctl::get_dumpable(), Ok(false));
}

/// One heap for all threads, which keeps what it once had from the kernel.
///
/// To grow, the heap must lock the daemon's memory, and waits for whoever reads `/proc/PID/environ` just then. So it takes many
/// addresses at once. They cost no memory until they are used.
#[cfg(target_env = "gnu")]
pub(crate) fn keep_one_heap() {
    const STEP: libc::c_int = 64 << 20;
    const PAGE_MAX: usize = 64 << 10;
    // SAFETY: plain numbers; what is not taken changes nothing. The advice changes no contents.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
        libc::mallopt(libc::M_TRIM_THRESHOLD, libc::c_int::MAX);
        libc::mallopt(libc::M_MMAP_MAX, 0);
        libc::mallopt(libc::M_TOP_PAD, STEP);
        let before = libc::sbrk(0).map_addr(|at| at.next_multiple_of(PAGE_MAX));
        drop(std::hint::black_box(Vec::<u8>::with_capacity(1 << 20)));
        // Huge pages would make megabytes of the first byte that is used.
        let grown = libc::sbrk(0).addr().saturating_sub(before.addr());
        libc::madvise(before, grown, libc::MADV_NOHUGEPAGE);
    }
}

/// Other allocators are left as they are.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn keep_one_heap() {}

/// Unmaps the pages of the program's code and constants. Most of those that are mapped at the start hold the loader's tables or
/// the parser of the command line. A page that is needed comes back from the file.
#[cfg(target_pointer_width = "64")]
pub(crate) fn drop_start_pages() {
    // SAFETY: the kernel tells where the program's headers are and how many; they stay mapped.
    let (start, headers) = unsafe {
        let start = libc::getauxval(libc::AT_PHDR);
        let count = libc::getauxval(libc::AT_PHNUM) as usize;
        if start == 0 {
            return;
        }
        (start, std::slice::from_raw_parts(start as *const libc::Elf64_Phdr, count))
    };
    let Some(own) = headers.iter().find(|header| header.p_type == libc::PT_PHDR) else { return };
    let Ok(Some(page)) = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE) else { return };
    let page = page.unsigned_abs();
    let is_constant =
        |it: &&libc::Elf64_Phdr| it.p_type == libc::PT_LOAD && it.p_flags & libc::PF_W == 0;
    for segment in headers.iter().filter(is_constant) {
        let at = start - own.p_vaddr + segment.p_vaddr;
        // Whole pages only: the first and the last may be shared with another segment.
        let (first, end) = (at.next_multiple_of(page), (at + segment.p_filesz) / page * page);
        // SAFETY: the segment was never writable, so its pages are those of the file. The advice changes no contents.
        unsafe {
            libc::madvise(first as *mut _, end.saturating_sub(first) as usize, libc::MADV_DONTNEED)
        };
    }
}

/// Other programs keep their pages.
#[cfg(not(target_pointer_width = "64"))]
pub(crate) fn drop_start_pages() {}

/// Bytes that were asked of the allocator and not given back.
#[cfg(target_env = "gnu")]
pub(crate) fn heap_in_use() -> Option<u64> {
    // SAFETY: it only reads the allocator's own figures, under its own lock.
    let figures = unsafe { libc::mallinfo2() };
    u64::try_from(figures.uordblks.saturating_add(figures.hblkhd)).ok()
}

/// Other allocators do not tell.
#[cfg(not(target_env = "gnu"))]
pub(crate) fn heap_in_use() -> Option<u64> {
    None
}

nix::ioctl_readwrite!(watchdog_set_timeout, b'W', 6, libc::c_int);

/// Sets the margin of a watchdog; the driver may choose another, which is returned, in seconds.
pub(crate) fn watchdog_margin(device: &File, seconds: i32) -> io::Result<i32> {
    let mut margin: libc::c_int = seconds;
    // SAFETY: WDIOC_SETTIMEOUT reads and writes one int, which `margin` is.
    unsafe { watchdog_set_timeout(device.as_raw_fd(), &raw mut margin) }?;
    Ok(margin)
}

/// What a driver says of itself (`struct watchdog_info` of the kernel).
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WatchdogInfo {
    /// `WDIOF_…` flags.
    pub(crate) options: u32,
    firmware: u32,
    identity: [u8; 32],
}

impl WatchdogInfo {
    /// The driver's name of the device.
    pub(crate) fn identity(&self) -> String {
        let name = self.identity.split(|byte| *byte == 0).next().unwrap_or_default();
        String::from_utf8_lossy(name).into_owned()
    }
}

nix::ioctl_read!(watchdog_get_support, b'W', 0, WatchdogInfo);

/// Asks a watchdog's driver what it can do.
pub(crate) fn watchdog_info(device: &File) -> io::Result<WatchdogInfo> {
    let mut info = WatchdogInfo::default();
    // SAFETY: WDIOC_GETSUPPORT fills in one structure of this very layout.
    unsafe { watchdog_get_support(device.as_raw_fd(), &raw mut info) }?;
    Ok(info)
}

/// Types that own one descriptor and never change or close it before they are dropped.
pub(crate) trait Steady: AsRawFd {}
impl Steady for OwnedFd {}
impl Steady for File {}
impl Steady for socket2::Socket {}
impl Steady for std::net::UdpSocket {}

/// Makes a descriptor known to the event loop.
pub(crate) fn register<T: Steady>(inner: T, interest: Interest) -> io::Result<AsyncFd<T>> {
    // SAFETY: `Steady` types keep their one descriptor open as long as the `AsyncFd` owns them.
    unsafe { AsyncFd::register_with_interest(inner, interest) }.map_err(Into::into)
}

#[cfg(all(test, target_env = "gnu"))]
mod tests {
    /// What the soak judges beside RSS; more than the other tests of this program take meanwhile.
    #[test]
    fn i10_the_heap_in_use_tells_what_is_held_and_what_was_given_back() {
        const HELD: usize = 64 << 20;
        let mib = || super::heap_in_use().expect("the allocator tells") >> 20;
        let before = mib();
        let held: Vec<Vec<u8>> = (0..HELD >> 16).map(|_| vec![1; 1 << 16]).collect();
        std::hint::black_box(&held);
        let during = mib();
        drop(held);
        let after = mib();
        assert!((before + 48..before + 80).contains(&during), "{before}, {during}, {after} MiB");
        assert!(after + 48 < during, "{before}, {during}, {after} MiB");
    }
}
