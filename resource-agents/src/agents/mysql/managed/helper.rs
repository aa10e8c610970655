//! The programs that work together on a new copy.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::contract::{Failure, Outcome};
use crate::shared::child;
use crate::supervised::output;

/// A client never notices by itself that the primary's machine has lost its power.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(60);

pub(super) struct Output(ChildStdout);

impl io::Read for Output {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timeout = PollTimeout::try_from(SILENCE_MAX).unwrap_or(PollTimeout::MAX);
        match poll(&mut [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)], timeout)? {
            0 => Err(io::Error::new(io::ErrorKind::TimedOut, "the primary sends nothing")),
            _ => self.0.read(buffer),
        }
    }
}

/// A program that is killed unless it was waited for. The daemon enforces the deadline.
pub(super) struct Helper {
    pub(super) child: Child,
    name: String,
    errors: File,
}

impl Helper {
    pub(super) fn spawn(command: &mut Command) -> Result<Helper, Failure> {
        let name = Path::new(command.get_program())
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let spawned = child::unnamed_file().and_then(|errors| {
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.try_clone()?);
            Ok((command.spawn()?, errors))
        });
        let (child, errors) =
            spawned.map_err(|error| Failure::system(format!("cannot run {name}"), &error))?;
        Ok(Helper { child, name, errors })
    }

    pub(super) fn input(&mut self) -> Result<ChildStdin, Failure> {
        self.child.stdin.take().ok_or_else(|| self.failure())
    }

    /// A read fails if the program has printed nothing for [`SILENCE_MAX`].
    pub(super) fn output(&mut self) -> Result<Output, Failure> {
        self.child.stdout.take().map(Output).ok_or_else(|| self.failure())
    }

    pub(super) fn finish(mut self) -> Outcome {
        drop(self.child.stdin.take());
        let _ = self.child.stdout.take().map(|mut output| io::copy(&mut output, &mut io::sink()));
        if self.child.wait().is_ok_and(|status| status.success()) {
            Ok(())
        } else {
            Err(self.failure())
        }
    }

    pub(super) fn failure(&self) -> Failure {
        Failure::generic(format!(
            "the new copy has failed in {}: {}",
            self.name,
            output::since(&self.errors, 0)
        ))
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(super) fn cut_off(error: io::Error) -> Failure {
    Failure::system("the dump was cut off", &error)
}
