//! HTTP clients that send requests at a fixed rate, whether or not the earlier ones were answered.

use crate::namespaces::in_network_of;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, connect, socket};
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Time between two requests. Each has a connection of its own.
const PERIOD: Duration = Duration::from_millis(10);
/// One request in this many asks for `/slow`, which takes a second or two.
const SLOW_EVERY: u32 = 10;
/// How every complete page ends.
pub(super) const END: &str = "the end";

/// What the clients experienced.
#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    /// The longest time in which no quick request succeeded.
    pub outage: Duration,
    /// No connection, a reset, an error page or an incomplete page.
    pub failed: usize,
    /// Sent, and neither answered nor reset in the end.
    pub hanging: usize,
}

#[derive(Debug)]
struct Reply {
    asked: Instant,
    answered: Instant,
    node: String,
}

#[derive(Debug, Default)]
struct Progress {
    quick_replies: Vec<Reply>,
    failed: usize,
    /// No more requests are made, and the open ones have until then.
    give_up_at: Option<Instant>,
}

#[derive(Debug)]
pub struct HttpLoad {
    progress: Arc<Mutex<Progress>>,
    /// Returns the number of requests that are still open.
    thread: Option<JoinHandle<usize>>,
}

impl HttpLoad {
    /// Starts the clients in the network namespace of process `pid`. They wait for a reply for
    /// ever.
    #[must_use]
    pub fn start(pid: i32, address: SocketAddrV4, connect_timeout: Duration) -> HttpLoad {
        let progress = Arc::new(Mutex::new(Progress::default()));
        let shared = progress.clone();
        let thread = std::thread::spawn(move || {
            in_network_of(pid, || run(address, connect_timeout, &shared))
        });
        HttpLoad { progress, thread: Some(thread) }
    }

    /// Waits until a request that is made from now on is answered by a node that `fits`. Returns false after `limit`.
    #[must_use]
    pub fn is_served(&self, fits: impl Fn(&str) -> bool, limit: Duration) -> bool {
        let since = Instant::now();
        while since.elapsed() < limit {
            std::thread::sleep(PERIOD * 2);
            let progress = self.progress.lock().expect("the clients run");
            let last = progress.quick_replies.last();
            if last.is_some_and(|reply| reply.asked >= since && fits(&reply.node)) {
                return true;
            }
        }
        false
    }

    /// Stops making requests, and gives the open ones `patience`.
    #[must_use]
    pub fn finish(mut self, patience: Duration) -> Summary {
        let stopped = Instant::now();
        self.progress.lock().expect("the clients run").give_up_at = Some(stopped + patience);
        let hanging = self.thread.take().map_or(0, |it| it.join().expect("the clients' end"));
        let progress = self.progress.lock().expect("the clients' results");
        let answered = progress.quick_replies.iter().map(|reply| reply.answered);
        let times: Vec<Instant> = answered.filter(|at| *at < stopped).chain([stopped]).collect();
        let outage = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        Summary { outage, failed: progress.failed, hanging }
    }
}

impl Drop for HttpLoad {
    fn drop(&mut self) {
        if let Ok(mut progress) = self.progress.lock() {
            progress.give_up_at = Some(Instant::now());
        }
    }
}

fn run(address: SocketAddrV4, connect_timeout: Duration, progress: &Mutex<Progress>) -> usize {
    let (mut open, mut next, mut count) = (Vec::<Request>::new(), Instant::now(), 0);
    loop {
        let now = Instant::now();
        match progress.lock().expect("the test runs").give_up_at {
            Some(end) if end <= now || open.is_empty() => return open.len(),
            None if next <= now => {
                count += 1;
                open.push(Request::begin(address, count % SLOW_EVERY == 0));
            }
            _ => {}
        }
        if next <= now {
            next = (next + PERIOD).max(now);
        }
        let mut sources: Vec<PollFd<'_>> = open.iter().map(Request::source).collect();
        let _ = poll(&mut sources, (next - now).as_millis() as u16 + 1);
        let ready: Vec<bool> = sources.iter().map(|source| source.any() == Some(true)).collect();
        let (mut ready, mut progress) =
            (ready.into_iter(), progress.lock().expect("the test runs"));
        open.retain_mut(|request| {
            match request.advance(ready.next() == Some(true), connect_timeout) {
                State::Open => return true,
                State::Failed => progress.failed += 1,
                State::Served(_) if request.is_slow => {}
                State::Served(node) => {
                    let (asked, answered) = (request.asked, Instant::now());
                    progress.quick_replies.push(Reply { asked, answered, node });
                }
            }
            false
        });
    }
}

struct Request {
    stream: TcpStream,
    asked: Instant,
    is_slow: bool,
    is_sent: bool,
    reply: Vec<u8>,
}

enum State {
    Open,
    Failed,
    /// By the proxy on this node.
    Served(String),
}

impl Request {
    fn begin(address: SocketAddrV4, is_slow: bool) -> Request {
        let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
        let fd = socket(AddressFamily::Inet, SockType::Stream, flags, None).expect("a socket");
        // A failure shows when the request is sent.
        let _ = connect(fd.as_raw_fd(), &SockaddrIn::from(address));
        let (stream, asked) = (fd.into(), Instant::now());
        Request { stream, asked, is_slow, is_sent: false, reply: Vec::new() }
    }

    fn source(&self) -> PollFd<'_> {
        let wanted = if self.is_sent { PollFlags::POLLIN } else { PollFlags::POLLOUT };
        PollFd::new(self.stream.as_fd(), wanted)
    }

    fn advance(&mut self, is_ready: bool, connect_timeout: Duration) -> State {
        if !is_ready {
            let gives_up = !self.is_sent && self.asked.elapsed() > connect_timeout;
            return if gives_up { State::Failed } else { State::Open };
        }
        if !self.is_sent {
            self.is_sent = true;
            let request =
                format!("GET /{} HTTP/1.0\r\n\r\n", if self.is_slow { "slow" } else { "" });
            return self
                .stream
                .write_all(request.as_bytes())
                .map_or(State::Failed, |()| State::Open);
        }
        let read = self.stream.read_to_end(&mut self.reply);
        let text = String::from_utf8_lossy(&self.reply).to_lowercase();
        match text.lines().find_map(|line| line.strip_prefix("x-node: ")) {
            Some(node) if text.ends_with(END) => State::Served(node.to_owned()),
            _ if read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock) => State::Open,
            _ => State::Failed,
        }
    }
}
