//! One `psql` process, which keeps its connection for several queries. A new process and a new backend cost more than a query.

use std::fs::File;
use std::io;
use std::process::Command;
use std::time::Duration;

use crate::contract::deadline::Deadline;
use crate::shared::child::{self, Finished};
use crate::shared::interactive_child::{AnswerEnd, Dialogue};

pub(super) struct Psql {
    dialogue: Dialogue,
    errors: File,
    /// The process has answered every query so far.
    is_idle: bool,
}

impl Psql {
    /// `command` has the arguments for the connection.
    pub(super) fn start(command: &mut Command) -> io::Result<Psql> {
        let errors = child::unnamed_file()?;
        // -q: only the rows. -X: no file of the user's changes what is printed.
        command.args(["-XAtqw", "--field-separator=|", "--set=ON_ERROR_STOP=1"]);
        command.arg("--set=VERBOSITY=verbose").stderr(errors.try_clone()?);
        Ok(Psql { dialogue: Dialogue::start(command, None, "\\echo")?, errors, is_idle: false })
    }

    /// Returns the rows of all statements, or how `psql` has ended. The first error ends it.
    pub(super) fn run(
        &mut self,
        statements: &[&str],
        deadline: Deadline,
    ) -> io::Result<Result<String, Finished>> {
        self.is_idle = false;
        let script: String = statements.iter().map(|statement| format!("{statement};\n")).collect();
        let (rows, end) = self.dialogue.exchange(script.trim_end(), deadline)?;
        self.is_idle = end == AnswerEnd::Complete;
        let (code, timed_out) = match end {
            AnswerEnd::Complete => return Ok(Ok(rows.trim_end().to_owned())),
            AnswerEnd::Exited(code) => (code, false),
            AnswerEnd::TimedOut => (None, true),
        };
        Ok(Err(Finished { code, output: child::tail(&self.errors)?, timed_out }))
    }
}

impl Drop for Psql {
    /// Logs out, because the server counts a killed client as an abandoned session.
    fn drop(&mut self) {
        if self.is_idle {
            let _ = self.dialogue.exchange("\\quit", Deadline::after(LOGOUT_TIMEOUT));
        }
    }
}

const LOGOUT_TIMEOUT: Duration = Duration::from_millis(200);
