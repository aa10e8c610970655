//! A child whose output is read line by line while it runs, and a database client that is queried through it.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};

use crate::child::{kill_group, one_line, poll_timeout};
use crate::deadline::Deadline;
use crate::pidfd;
use crate::syscall::{self, Credentials};

/// A child in its own session. Dropping this kills its process group, unless the child has already exited.
pub struct InteractiveChild {
    child: Child,
    output: ChildStdout,
    pidfd: Option<OwnedFd>,
    buffer: Vec<u8>,
    is_closed: bool,
    ended: bool,
}

/// The result of waiting for a line.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    Line(String),
    /// The child has exited, and all its output has been read.
    Over,
    /// The deadline has passed.
    Late,
}

impl InteractiveChild {
    /// Starts the command. Only its standard output is read.
    pub fn start(
        command: &mut Command,
        user: Option<Credentials>,
        has_input: bool,
    ) -> io::Result<(InteractiveChild, Option<ChildStdin>)> {
        syscall::set_apart(command, user);
        command
            .stdin(if has_input { Stdio::piped() } else { Stdio::null() })
            .stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let input = child.stdin.take();
        let output = child.stdout.take().ok_or_else(|| io::Error::other("it has no output"))?;
        let flags = OFlag::from_bits_truncate(fcntl(&output, FcntlArg::F_GETFL)?);
        fcntl(&output, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;
        let pidfd = pidfd::open(child.id().cast_signed()).ok();
        Ok((
            InteractiveChild {
                child,
                output,
                pidfd,
                buffer: Vec::new(),
                is_closed: false,
                ended: false,
            },
            input,
        ))
    }

    /// The next line. The output ends when the child exits, because a daemon that it leaves behind may keep the pipe open.
    pub fn next(&mut self, deadline: Deadline) -> io::Result<Next> {
        loop {
            if let Some(line) = self.take_line() {
                return Ok(Next::Line(line));
            }
            let ended = self.ended || self.child.try_wait()?.is_some();
            if self.read()? {
                continue;
            }
            self.ended = ended;
            if ended {
                let rest = std::mem::take(&mut self.buffer);
                return Ok(match rest.is_empty() {
                    true => Next::Over,
                    false => Next::Line(text(&rest)),
                });
            }
            let remaining = deadline.remaining();
            if remaining.is_zero() {
                return Ok(Next::Late);
            }
            self.wait(remaining)?;
        }
    }

    /// The child's exit code. `None` if the child was ended by a signal or still runs.
    pub fn code(&mut self) -> Option<i32> {
        self.child.try_wait().ok().flatten().and_then(|status| status.code())
    }

    /// True if it has exited. Processes that it left behind are then not killed.
    pub fn is_over(&mut self) -> bool {
        self.ended = self.ended || matches!(self.child.try_wait(), Ok(Some(_)));
        self.ended
    }

    fn wait(&self, remaining: Duration) -> io::Result<()> {
        // Before Linux 5.3 there is no pidfd, so the exit is polled.
        let most = if self.pidfd.is_some() { remaining } else { remaining.min(POLL_EVERY) };
        // A closed pipe is always ready, so then only the exit is awaited.
        let output = (!self.is_closed).then_some(self.output.as_fd());
        let watched = output.into_iter().chain(self.pidfd.as_ref().map(AsFd::as_fd));
        let mut events: Vec<_> = watched.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        match poll(&mut events, poll_timeout(most)) {
            Ok(_) | Err(Errno::EINTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns true if another read may bring more.
    fn read(&mut self) -> io::Result<bool> {
        let mut piece = [0u8; 4096];
        match self.output.read(&mut piece) {
            Ok(0) => {
                self.is_closed = true;
                Ok(false)
            }
            Ok(count) => {
                self.buffer.extend_from_slice(piece.get(..count).unwrap_or_default());
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// The next complete line. A very long line is split.
    fn take_line(&mut self) -> Option<String> {
        let end = self.buffer.iter().position(|byte| *byte == b'\n');
        let end =
            end.or_else(|| (self.buffer.len() >= LONGEST_LINE).then_some(LONGEST_LINE - 1))?;
        let line: Vec<u8> = self.buffer.drain(..=end).collect();
        Some(text(&line))
    }
}

impl Drop for InteractiveChild {
    fn drop(&mut self) {
        if !self.is_over() {
            kill_group(&mut self.child);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim_end_matches(['\n', '\r']).to_owned()
}

/// A client program that answers one query after another.
pub struct Dialogue {
    client: InteractiveChild,
    input: ChildStdin,
    /// The client's command that prints its argument.
    echo: &'static str,
}

/// Ends each answer.
const MARK: &str = "crm-end-of-answer";

/// How an answer has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerEnd {
    Complete,
    /// With the exit code, unless a signal ended the client.
    Exited(Option<i32>),
    TimedOut,
}

impl Dialogue {
    pub fn start(
        command: &mut Command,
        user: Option<Credentials>,
        echo: &'static str,
    ) -> io::Result<Dialogue> {
        let (client, input) = InteractiveChild::start(command, user, true)?;
        let input = input.ok_or_else(|| io::Error::other("it takes no input"))?;
        Ok(Dialogue { client, input, echo })
    }

    /// The lines of the answer. The error includes what the client printed before it exited or timed out.
    pub fn ask(&mut self, question: &str, deadline: Deadline) -> Result<Vec<String>, String> {
        let answer = self.exchange(question, deadline);
        let (text, end) =
            answer.map_err(|error| format!("cannot read from the client: {error}"))?;
        let fault = match end {
            AnswerEnd::Complete => return Ok(text.lines().map(str::to_owned).collect()),
            AnswerEnd::Exited(_) => "the client ended",
            AnswerEnd::TimedOut => "no answer in time",
        };
        Err(match one_line(&text) {
            printed if printed.is_empty() => fault.to_owned(),
            printed => format!("{fault}: {printed}"),
        })
    }

    /// Returns the client's reply, and the way in which the reply ended.
    pub fn exchange(
        &mut self,
        question: &str,
        deadline: Deadline,
    ) -> io::Result<(String, AnswerEnd)> {
        // If the client has already exited, its output and exit code show why.
        let _ = self.input.write_all(format!("{question}\n{} {MARK}\n", self.echo).as_bytes());
        let mut text = String::new();
        let end = loop {
            match self.client.next(deadline)? {
                Next::Line(line) if line.trim() == MARK => break AnswerEnd::Complete,
                Next::Line(line) if text.len() < LONGEST_ANSWER => {
                    text.extend([line.as_str(), "\n"])
                }
                Next::Line(_) => {}
                Next::Over => break AnswerEnd::Exited(self.client.code()),
                Next::Late => break AnswerEnd::TimedOut,
            }
        };
        Ok((text, end))
    }
}

const POLL_EVERY: Duration = Duration::from_millis(10);
const LONGEST_LINE: usize = 64 * 1024;
const LONGEST_ANSWER: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::child::tests::{shell, soon};
    use nix::sys::signal::Signal;
    use nix::unistd::Pid;

    #[test]
    fn all_lines_are_delivered_before_the_exit() {
        let (mut client, _) =
            InteractiveChild::start(&mut shell("echo one; printf two; exit 3"), None, false)
                .expect("starts");
        for line in ["one", "two"] {
            assert_eq!(client.next(soon()).expect("readable"), Next::Line(line.to_owned()));
        }
        assert_eq!(client.next(soon()).expect("readable"), Next::Over);
        assert_eq!(client.code(), Some(3));
    }

    #[test]
    fn what_a_child_leaves_behind_is_not_waited_for() {
        let (mut client, _) =
            InteractiveChild::start(&mut shell("sleep 20 & echo $!"), None, false).expect("starts");
        let Next::Line(pid) = client.next(soon()).expect("readable") else { panic!("no pid") };
        assert_eq!(client.next(soon()).expect("readable"), Next::Over);
        drop(client);
        let pid = Pid::from_raw(pid.parse().expect("a number"));
        nix::sys::signal::kill(pid, Signal::SIGKILL).expect("it lives on");
    }

    #[test]
    fn a_client_that_exits_leaves_its_output_and_exit_code() {
        let mut dialogue = Dialogue::start(&mut shell("sh"), None, "echo").expect("starts");
        let answer = dialogue.exchange("echo row; exit 3", soon()).expect("readable");
        assert_eq!(answer, ("row\n".to_owned(), AnswerEnd::Exited(Some(3))));
    }

    #[test]
    fn a_client_is_asked_again_and_again_and_killed_when_it_hangs() {
        let client =
            "while read -r line; do case $line in hang) sleep 600;; *) echo \"$line\";; esac; done";
        let mut dialogue = Dialogue::start(&mut shell(client), None, "").expect("starts");
        for question in ["a", "b"] {
            assert_eq!(dialogue.ask(question, soon()), Ok(vec![question.to_owned()]));
        }
        let answer = dialogue.ask("hang", Deadline::after(Duration::from_millis(50)));
        assert_eq!(answer, Err("no answer in time".to_owned()));
    }
}
