//! Creates a child that shares the daemon's memory until its `exec`, like vfork(2).
//!
//! fork(2) locks the address space while it copies the page tables, and afterwards every page faults on its next write. On a
//! busy machine such a fault can stall the event loop for seconds.
//!
//! The kernel suspends the calling thread until the program is loaded, possibly from a disk that hangs. So a short-lived
//! thread creates each child, and the caller waits only until the child exists.

use super::{CLEAR_SIGHAND, Descriptors, INTO_CGROUP, Image, WITH_PIDFD, exec_in_child, pointers};
use nix::libc;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{FromRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::SeqCst};
use std::thread::Thread;

/// The child's stack is a part of that thread's stack.
const CHILD_STACK_BYTES: usize = 64 * 1024;
const STACK_BYTES: usize = 4 * CHILD_STACK_BYTES;
/// For a script without a `#!` line, the C library copies the argument list to the stack.
const ARGUMENTS_MAX: usize = 2048;

/// The data that the caller, the thread and the child share.
struct Request {
    image: Arc<Image>,
    fds: Descriptors,
    inside: bool,
    priority: Option<i32>,
    caller: Thread,
    /// Set once the next three fields have their final values.
    is_done: AtomicBool,
    pid: AtomicI32,
    pidfd: AtomicI32,
    error: AtomicI32,
}

/// Creates the child, in its cgroup if `inside` is set. The caller has blocked all signals.
///
/// # Errors
/// No child was created: resources are short, or the kernel or the architecture does not support this.
pub(super) fn start(
    image: Arc<Image>,
    fds: Descriptors,
    inside: bool,
    priority: Option<i32>,
    thread_priority: Option<i32>,
) -> io::Result<(i32, OwnedFd)> {
    if image.arguments.len() > ARGUMENTS_MAX {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let (caller, (is_done, pid, pidfd, error)) = (std::thread::current(), Default::default());
    let request =
        Arc::new(Request { image, fds, inside, priority, caller, is_done, pid, pidfd, error });
    in_a_thread(request.clone(), thread_priority)?;
    while !request.is_done.load(SeqCst) {
        std::thread::park();
    }
    match request.error.load(SeqCst) {
        // SAFETY: the kernel has just returned this descriptor, so nothing else owns it.
        0 => Ok((request.pid.load(SeqCst), unsafe {
            OwnedFd::from_raw_fd(request.pidfd.load(SeqCst))
        })),
        number => Err(io::Error::from_raw_os_error(number)),
    }
}

/// Uses a bare pthread, which reuses the stack of an earlier one. A thread of the standard library maps and unmaps a signal
/// stack, which locks the address space.
fn in_a_thread(request: Arc<Request>, priority: Option<i32>) -> io::Result<()> {
    extern "C" fn run(request: *mut libc::c_void) -> *mut libc::c_void {
        // SAFETY: made by `into_raw` below, for this thread alone.
        unsafe { Arc::from_raw(request.cast::<Request>()) }.make_child();
        std::ptr::null_mut()
    }
    let request = Arc::into_raw(request);
    let (mut thread, mut attributes) = (MaybeUninit::uninit(), MaybeUninit::uninit());
    let how = attributes.as_mut_ptr();
    // SAFETY: the attributes are initialised first and destroyed last. `request` is taken back once: by the thread, or here.
    unsafe {
        libc::pthread_attr_init(how);
        libc::pthread_attr_setstacksize(how, STACK_BYTES);
        libc::pthread_attr_setdetachstate(how, libc::PTHREAD_CREATE_DETACHED);
        if let Some(sched_priority) = priority {
            // The child inherits this, so the caller never waits for a thread that cannot get a CPU.
            libc::pthread_attr_setinheritsched(how, libc::PTHREAD_EXPLICIT_SCHED);
            libc::pthread_attr_setschedpolicy(how, libc::SCHED_RR);
            libc::pthread_attr_setschedparam(how, &libc::sched_param { sched_priority });
        }
        let error = libc::pthread_create(thread.as_mut_ptr(), how, run, request.cast_mut().cast());
        libc::pthread_attr_destroy(how);
        if error != 0 {
            drop(Arc::from_raw(request));
            return Err(io::Error::from_raw_os_error(error));
        }
    }
    Ok(())
}

impl Request {
    /// Returns when the child has executed its program, or has ended.
    fn make_child(&self) {
        let Image { program, arguments, environment } = &*self.image;
        let (arguments, environment) = (pointers(arguments), pointers(environment));
        let child = || {
            self.wake_caller();
            take_priority(self.priority);
            exec_in_child(program, &arguments, &environment, &self.fds, self.inside)
        };
        let mut stack = MaybeUninit::<[u128; CHILD_STACK_BYTES / 16]>::uninit();
        // SAFETY: zero is a valid value of each field.
        let mut how: libc::clone_args = unsafe { std::mem::zeroed() };
        how.flags = (libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PARENT_SETTID) as u64;
        how.flags |= CLEAR_SIGHAND | WITH_PIDFD;
        how.pidfd = self.pidfd.as_ptr().expose_provenance() as u64;
        how.parent_tid = self.pid.as_ptr().expose_provenance() as u64;
        how.exit_signal = libc::SIGCHLD as u64;
        how.stack = stack.as_mut_ptr().expose_provenance() as u64;
        how.stack_size = CHILD_STACK_BYTES as u64;
        if let Some(cgroup) = self.fds.cgroup.filter(|_| self.inside) {
            how.flags |= INTO_CGROUP;
            how.cgroup = u64::from(cgroup.cast_unsigned());
        }
        // SAFETY: the stack is aligned and the child's alone. This thread stands still while the child uses its variables and
        // its `errno`. The child neither allocates nor locks, and never returns.
        let result = unsafe { clone3(&how, &child) };
        self.error.store(-result.min(0), SeqCst);
        // The child may have been killed before it could do this.
        self.wake_caller();
    }

    /// Safe in the child: it is two atomic writes and a futex call.
    fn wake_caller(&self) {
        if !self.is_done.swap(true, SeqCst) {
            self.caller.unpark();
        }
    }
}

/// Runs in the child, and replaces the priority that it inherited from the daemon's thread.
fn take_priority(priority: Option<i32>) {
    if priority.is_none_or(|priority| crate::syscall::round_robin(0, priority).is_err()) {
        let parameters = libc::sched_param { sched_priority: 0 };
        // SAFETY: the structure is valid for the call.
        unsafe { libc::sched_setscheduler(0, libc::SCHED_OTHER, &parameters) };
    }
}

/// clone3(2), with `child` called on the new stack; the C library offers no such function. Returns the child's pid, or the
/// negative error number.
///
/// # Safety
/// `how` names a stack, and `child` never returns.
#[cfg(target_arch = "x86_64")]
unsafe fn clone3(how: &libc::clone_args, child: &dyn Fn()) -> i32 {
    extern "C" fn enter(child: &&dyn Fn()) {
        child();
    }
    let result: i64;
    // SAFETY: the parent leaves the block as after any system call. The child never leaves it.
    unsafe {
        std::arch::asm!(
            "syscall",
            "test rax, rax",
            "jnz 2f",
            "mov rdi, rdx",
            "call {enter}",
            "ud2",
            "2:",
            enter = sym enter,
            inout("rax") libc::SYS_clone3 => result,
            in("rdi") std::ptr::from_ref(how),
            in("rsi") size_of::<libc::clone_args>(),
            in("rdx") &raw const child,
            out("rcx") _,
            out("r11") _,
        );
    }
    result as i32
}

/// Other architectures fall back to fork(2).
#[cfg(not(target_arch = "x86_64"))]
unsafe fn clone3(_how: &libc::clone_args, _child: &dyn Fn()) -> i32 {
    -libc::ENOSYS
}
