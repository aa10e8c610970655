//! One `psql` process, which keeps its connection for several queries. A new process and a new backend cost more than a query.

use std::fs::File;
use std::io::{self, Write};
use std::process::{ChildStdin, Command};
use std::time::Duration;

use crate::contract::deadline::Deadline;
use crate::shared::child::{self, Finished};
use crate::shared::interactive_child::{InteractiveChild, Next};

pub(super) struct Psql {
    process: InteractiveChild,
    input: ChildStdin,
    errors: File,
    /// It has answered every query so far.
    is_idle: bool,
}

impl Psql {
    /// `command` has the arguments for the connection.
    pub(super) fn start(command: &mut Command) -> io::Result<Psql> {
        let errors = child::unnamed_file()?;
        // -q: only the rows. -X: no file of the user's changes what is printed.
        command.args(["-XAtqw", "--field-separator=|", "--set=ON_ERROR_STOP=1"]);
        command.arg("--set=VERBOSITY=verbose").stderr(errors.try_clone()?);
        let (process, input) = InteractiveChild::start(command, None, true)?;
        let input = input.ok_or_else(|| io::Error::other("it takes no input"))?;
        Ok(Psql { process, input, errors, is_idle: false })
    }

    /// Returns the rows of all statements, or how `psql` has ended. The first error ends it.
    pub(super) fn run(
        &mut self,
        statements: &[&str],
        deadline: Deadline,
    ) -> io::Result<Result<String, Finished>> {
        self.is_idle = false;
        let script: String = statements.iter().map(|statement| format!("{statement};\n")).collect();
        // If it has already exited, its exit code tells why.
        let _ = self.input.write_all(format!("{script}\\echo {END}\n").as_bytes());
        let mut rows = String::new();
        let timed_out = loop {
            match self.process.next(deadline)? {
                Next::Line(line) if line == END => {
                    self.is_idle = true;
                    return Ok(Ok(rows.trim_end().to_owned()));
                }
                Next::Line(line) if rows.len() < MAX_OUTPUT => rows.extend([line.as_str(), "\n"]),
                Next::Line(_) => {}
                Next::Over => break false,
                Next::Late => break true,
            }
        };
        let (code, output) = (self.process.code(), child::tail(&self.errors)?);
        Ok(Err(Finished { code, output, timed_out }))
    }
}

impl Drop for Psql {
    /// Logs out, because the server counts a killed client as an abandoned session.
    fn drop(&mut self) {
        if self.is_idle && self.input.write_all(b"\\quit\n").is_ok() {
            let _ = self.process.next(Deadline::after(LOGOUT_TIMEOUT));
        }
    }
}

/// The line that ends each answer.
const END: &str = "crm-end-of-answer";
const MAX_OUTPUT: usize = 65_536;
const LOGOUT_TIMEOUT: Duration = Duration::from_millis(200);
