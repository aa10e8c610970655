//! Starts a child process, collects its output and waits for it. Used for agents and fencing.

use crate::executor::cleanup::process_tree::ProcessTree;
use crate::executor::output::fd3_reader::Fd3Reader;
use crate::executor::output::output_tail::OutputTail;
use crm_collections::{SortedMap, SortedSet};
use crm_linux::cgroup::Cgroup;
use crm_linux::spawn::{Child, Spawn};
use nix::fcntl::OFlag;
use std::cell::RefCell;
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::unix::pipe;

/// Time between SIGTERM and SIGKILL.
const TERM_GRACE: Duration = Duration::from_millis(500);
/// How often a child without a pidfd is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The most bytes that are read from the pipes after the child has exited.
const DRAIN_BYTES_MAX: usize = 1024 * 1024;

/// The children that a task is waiting for. All others are reaped as orphans.
pub(crate) type AwaitedChildren = Rc<RefCell<SortedSet<i32>>>;

/// What to start.
#[derive(Clone, Debug)]
pub(crate) struct Launch {
    pub(crate) program: PathBuf,
    pub(crate) own_name: Option<&'static str>,
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: SortedMap<String, String>,
    /// Standard input. Secrets are passed this way, never by argument or environment.
    pub(crate) input: Option<Vec<u8>>,
    pub(crate) token: String,
    pub(crate) cgroup: Option<Cgroup>,
    /// Real-time priority of the program itself, not of its children.
    pub(crate) priority: Option<i32>,
}

#[derive(Debug)]
pub(crate) struct RunningChild {
    child: Child,
    /// The pidfd that signals its exit, if one could be opened.
    pub(in crate::executor) end: Option<AsyncFd<OwnedFd>>,
    pub(crate) tree: ProcessTree,
    pub(crate) output: ChildOutput,
    pipes: Pipes,
    input: Option<(pipe::Sender, Vec<u8>)>,
    awaited: AwaitedChildren,
}

/// What a child has written.
#[derive(Debug, Default)]
pub(crate) struct ChildOutput {
    pub(crate) tail: OutputTail,
    pub(crate) fd3: Fd3Reader,
}

#[derive(Debug)]
struct Pipes {
    /// Standard output and standard error share one pipe, which keeps their order.
    output: Option<pipe::Receiver>,
    channel: Option<pipe::Receiver>,
}

/// Why the wait for a child ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExitReason {
    Exited(ExitStatus),
    /// The program could not be executed; holds the errno.
    NotExecuted(i32),
    /// The timeout expired, and all its processes were killed.
    TimedOut,
    /// The call was cancelled, and all its processes were killed.
    Cancelled,
}

/// Why the wait ended, and which processes could not be killed.
#[derive(Debug)]
pub(crate) struct WaitResult {
    pub(crate) end: ExitReason,
    pub(crate) left: Option<String>,
}

impl Launch {
    /// Starts the child in its own session and its cgroup, without waiting. A failure to execute
    /// the program shows only when the child exits.
    ///
    /// # Errors
    /// The machine is out of resources, or an argument contains a zero byte.
    pub(crate) fn start(self, awaited: &AwaitedChildren) -> io::Result<RunningChild> {
        let (ours, channel) = nix::unistd::pipe2(OFlag::O_CLOEXEC)?;
        let (pipes, output) = nix::unistd::pipe2(OFlag::O_CLOEXEC)?;
        let pipes = Pipes {
            output: Some(pipe::Receiver::from_owned_fd(pipes)?),
            channel: Some(pipe::Receiver::from_owned_fd(ours)?),
        };
        let (input, feed) = match self.input {
            None => (File::open("/dev/null")?.into(), None),
            Some(bytes) => {
                let (theirs, ours) = nix::unistd::pipe2(OFlag::O_CLOEXEC)?;
                (theirs, Some((pipe::Sender::from_owned_fd(ours)?, bytes)))
            }
        };
        let name = match self.own_name {
            Some(name) => CString::new(name)?,
            None => CString::new(self.program.as_os_str().as_bytes())?,
        };
        let mut arguments = vec![name];
        for argument in self.arguments {
            arguments.push(CString::new(argument)?);
        }
        let mut environment = Vec::with_capacity(self.environment.len());
        for (name, value) in self.environment {
            environment.push(CString::new(format!("{name}={value}"))?);
        }
        let spawn = Spawn {
            program: CString::new(self.program.as_os_str().as_bytes())?,
            arguments,
            environment,
            input,
            output,
            channel,
            cgroup: self.cgroup.as_ref().map(|cgroup| File::open(cgroup.path())).transpose()?,
            priority: self.priority,
            thread_priority: crate::realtime::of_threads(),
        };
        let child = spawn.start()?;
        // The child is running. Nothing may fail from here on, or its processes would be untracked.
        awaited.borrow_mut().insert(child.pid);
        let end =
            child.end().and_then(|end| crm_linux::syscall::register(end, Interest::READABLE)).ok();
        // If its start time is unknown, any process may be its descendant.
        let since =
            crm_linux::procfs::nonblocking::stat(child.pid).ok().flatten().map(|stat| stat.started);
        let tree = ProcessTree::new(child.pid, since, self.token, self.cgroup);
        let output = ChildOutput::default();
        let awaited = awaited.clone();
        Ok(RunningChild { child, end, tree, output, pipes, input: feed, awaited })
    }
}

impl RunningChild {
    /// Waits for the exit, the timeout or `cancelled`; the last two kill the process tree. It does
    /// not wait for the pipes to close, because a daemon may have inherited them.
    ///
    /// # Errors
    /// The child's exit status cannot be read.
    pub(crate) async fn wait(
        &mut self,
        timeout: Duration,
        cancelled: impl Future<Output = ()>,
    ) -> io::Result<WaitResult> {
        let deadline = tokio::time::sleep(timeout);
        let feed = feed(self.input.take());
        tokio::pin!(deadline, cancelled, feed);
        let mut fed = false;
        let end = loop {
            tokio::select! {
                status = ended(&self.child, self.end.as_ref()) => {
                    self.forget();
                    break match self.child.problem() {
                        Some(problem) => ExitReason::NotExecuted(problem.raw_os_error().unwrap_or(0)),
                        None => ExitReason::Exited(status?),
                    };
                }
                () = self.pipes.listen(&mut self.output) => {
                    if std::mem::take(&mut self.output.fd3.has_advanced) {
                        deadline.set(tokio::time::sleep(timeout));
                    }
                }
                () = &mut feed, if !fed => fed = true,
                () = &mut deadline => break ExitReason::TimedOut,
                () = &mut cancelled => break ExitReason::Cancelled,
            }
        };
        let left = match end {
            ExitReason::Exited(_) | ExitReason::NotExecuted(_) => None,
            _ => self.end_tree().await.err(),
        };
        self.pipes.drain(&mut self.output);
        self.output.fd3.finish();
        Ok(WaitResult { end, left })
    }

    /// Sends SIGTERM, waits briefly, then kills the whole tree.
    async fn end_tree(&mut self) -> Result<(), String> {
        self.child.ask_to_end();
        let grace = tokio::time::sleep(TERM_GRACE);
        tokio::pin!(grace);
        let mut exited = false;
        while !exited {
            tokio::select! {
                _ = ended(&self.child, self.end.as_ref()) => exited = true,
                () = self.pipes.listen(&mut self.output) => {}
                () = &mut grace => break,
            }
        }
        if !exited {
            // Kill through the pidfd, which works even before the child leads its session.
            self.child.kill();
        }
        let killed = self.tree.end(crate::executor::cleanup::process_tree::KILL_TIMEOUT).await;
        if !exited && killed.is_ok() {
            let _ = ended(&self.child, self.end.as_ref()).await;
        }
        if exited || killed.is_ok() {
            self.forget();
        }
        killed
    }

    fn forget(&self) {
        crate::executor::cleanup::process_tree::forget(self.tree.leader);
        self.awaited.borrow_mut().remove(&self.tree.leader);
    }
}

impl Drop for RunningChild {
    fn drop(&mut self) {
        // Only matters if the daemon exits, or if the child hangs in the kernel.
        self.forget();
    }
}

/// Waits for a child to exit and reaps it.
async fn ended(child: &Child, end: Option<&AsyncFd<OwnedFd>>) -> io::Result<ExitStatus> {
    loop {
        let ready = match end {
            Some(end) => Some(end.readable().await?),
            None => None,
        };
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        match ready {
            Some(mut ready) => ready.clear_ready(),
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Writes the child's input. It is no error if the child does not read it.
async fn feed(input: Option<(pipe::Sender, Vec<u8>)>) {
    if let Some((mut pipe, bytes)) = input {
        let _ = pipe.write_all(&bytes).await;
    }
}

impl Pipes {
    /// Reads once from either pipe. Never returns if both are closed.
    async fn listen(&mut self, output: &mut ChildOutput) {
        let mut first = [0u8; 8192];
        let mut second = [0u8; 2048];
        tokio::select! {
            count = read(&mut self.output, &mut first) => output.tail.feed(&first[..count]),
            count = read(&mut self.channel, &mut second) => output.fd3.feed(&second[..count]),
        }
    }

    /// Reads what is already in the pipes, without waiting, and closes them.
    fn drain(&mut self, output: &mut ChildOutput) {
        let mut buffer = [0u8; 8192];
        let mut left = DRAIN_BYTES_MAX;
        while let Some(count) = now(&mut self.output, &mut buffer, &mut left) {
            output.tail.feed(&buffer[..count]);
        }
        while let Some(count) = now(&mut self.channel, &mut buffer, &mut left) {
            output.fd3.feed(&buffer[..count]);
        }
    }
}

/// Reads once. At end of file the pipe is closed, and this never returns.
async fn read<P: AsyncRead + Unpin>(pipe: &mut Option<P>, buffer: &mut [u8]) -> usize {
    if let Some(open) = pipe {
        match open.read(buffer).await {
            Ok(count) if count > 0 => return count,
            _ => *pipe = None,
        }
    }
    std::future::pending().await
}

/// Reads without waiting; `None` if the pipe is empty or the limit is reached. Asks the kernel
/// directly, because Tokio may not have noticed the data yet.
fn now<P: AsFd>(pipe: &mut Option<P>, buffer: &mut [u8], left: &mut usize) -> Option<usize> {
    let open = pipe.as_ref()?;
    match nix::unistd::read(open.as_fd(), buffer) {
        Ok(count) if count > 0 && count <= *left => {
            *left -= count;
            Some(count)
        }
        _ => {
            *pipe = None;
            None
        }
    }
}
