//! Queries the local server with `psql`, over its Unix socket, as the server's user.
//!
//! A password comes from a file that only the client reads: none is in an argument, a variable or a message.

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::libc;
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use socket2::{Domain, SockAddr, Socket, Type};

use super::psql::Psql;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::pid_file::PidFile;
use crate::agents::pgsql::server::programs;
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child::{self, Finished};
use crate::shared::procfs;
use crate::supervised::answering_server::ServerProcesses;

/// The result of a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The server's answer: one line per row, with `|` between the columns.
    Rows(String),
    /// The server is up, but rejects this login.
    Refuses(String),
    /// The server rejects all clients because it is starting, recovering or shutting down.
    NotYet(String),
    /// Nothing accepts at the socket.
    Silent(String),
    /// The server accepted the connection, but did not answer.
    Hangs(String),
    /// The server works, but rejects a statement for a reason that its standby would have too, such as a limit.
    Rejected(String),
    /// The query failed for a fault of this server or its machine, or another server owns the socket.
    Failed(String),
}

/// A connection to the local server. It is opened by the first query, and again after a query that failed.
#[derive(Default)]
pub(crate) struct Connection(RefCell<Option<Psql>>);

impl Connection {
    /// The statements run one after the other, each in a transaction of its own; only this server may answer.
    ///
    /// They must be safe to repeat. If the session is ended or a statement is cancelled, all of them run again.
    pub(crate) fn ask(
        &self,
        instance: &Instance,
        asked: &ServerProcesses<'_>,
        statements: &[&str],
        deadline: Deadline,
    ) -> Answer {
        let given = deadline.remaining().as_secs_f32();
        let hangs = || Answer::Hangs(format!("it did not answer within {given:.1} s"));
        let writable = format!("SET {}", programs::WRITABLE);
        let mut interruption = String::new();
        for _ in 0..ATTEMPTS {
            let (mut psql, first) = match self.0.take() {
                Some(psql) => (psql, Vec::new()),
                None => match connect(instance, asked, deadline) {
                    Ok(Some(psql)) => (psql, vec![writable.as_str(), IN_ENGLISH]),
                    Ok(None) => return hangs(),
                    Err(answer) => return answer,
                },
            };
            let finished = match psql.run(&[first.as_slice(), statements].concat(), deadline) {
                Ok(Ok(rows)) => {
                    self.0.replace(Some(psql));
                    return Answer::Rows(rows);
                }
                Ok(Err(finished)) if finished.timed_out => return hangs(),
                Ok(Err(finished)) => finished,
                Err(error) => return Answer::Failed(format!("cannot run psql: {error}")),
            };
            let error = sql_error(&finished.output);
            let text = error.map_or_else(
                || finished.summary(),
                |(state, message)| format!("{message} (SQLSTATE {state})"),
            );
            match error.map(|(state, _)| state) {
                // If the whole server has ended, the next login shows that.
                _ if finished.code == Some(NO_CONNECTION) => interruption = text,
                Some(CANCELLED | RECOVERY_CONFLICT) => interruption = text,
                Some(state) if !is_fault_of_the_server(state) => return Answer::Rejected(text),
                _ => return Answer::Failed(text),
            }
        }
        Answer::Rejected(format!(
            "the session `{APPLICATION}` was interrupted {ATTEMPTS} times in a row: {interruption}"
        ))
    }

    pub(crate) fn close(&self) {
        self.0.take();
    }
}

/// Logs in. `None` if the deadline passes first.
fn connect(
    instance: &Instance,
    asked: &ServerProcesses<'_>,
    deadline: Deadline,
) -> Result<Option<Psql>, Answer> {
    let failed = |failure: Failure| Answer::Failed(failure.reason);
    let Some(file) = PidFile::read(instance).map_err(failed)? else {
        return Err(Answer::Silent(
            "it has not written its socket to postmaster.pid yet".to_owned(),
        ));
    };
    let Some(socket) = &file.socket else {
        return Err(Answer::Failed(
            "it has no Unix socket for status checks; set its `unix_socket_directories`".to_owned(),
        ));
    };
    let pid = listener(socket).map_err(|error| match error.raw_os_error() {
        Some(libc::EAGAIN) => {
            Answer::Hangs(format!("it takes no connections at {}", socket.display()))
        }
        _ => Answer::Silent(format!("nothing accepts at {}: {error}", socket.display())),
    })?;
    if !asked.has(pid) {
        return Err(Answer::Failed(format!(
            "another server answers at the socket {}: {}; give each instance its own port",
            socket.display(),
            procfs::describe(pid)
        )));
    }
    let directory = socket.parent().unwrap_or(Path::new("/")).to_owned();
    let endpoint = Endpoint { directory, port: file.port };
    let cannot_run = |error| Answer::Failed(format!("cannot run psql: {error}"));
    let mut command = endpoint.client(instance, "psql").map_err(failed)?;
    // A statement that waits for a lock is rejected in time, or it would look like a server that hangs.
    let lock_timeout = (deadline.remaining() / 2).as_millis().min(i32::MAX.unsigned_abs().into());
    let options = programs::status_session_options(instance);
    command.env("PGOPTIONS", format!("{options} -c lock_timeout={lock_timeout}"));
    let mut psql = Psql::start(&mut command).map_err(cannot_run)?;
    // `psql` reads its input only after the login.
    match psql.run(&[], deadline).map_err(cannot_run)? {
        Ok(_) => Ok(Some(psql)),
        Err(finished) if finished.timed_out => Ok(None),
        Err(finished) if finished.code == Some(NO_CONNECTION) => {
            Err(endpoint.classify(instance, &finished, deadline))
        }
        Err(finished) => Err(Answer::Failed(finished.summary())),
    }
}

/// The process that listens at a socket; `EAGAIN` if its queue is full.
fn listener(path: &Path) -> io::Result<i32> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM.cloexec().nonblocking(), None)?;
    socket.connect(&SockAddr::unix(path)?)?;
    Ok(getsockopt(&socket, PeerCredentials)?.pid())
}

/// Where the server's socket is.
struct Endpoint {
    directory: PathBuf,
    port: u16,
}

impl Endpoint {
    /// Error messages are localised, so `pg_isready` classifies the failure by its error code.
    fn classify(&self, instance: &Instance, finished: &Finished, deadline: Deadline) -> Answer {
        let summary = finished.summary();
        let mut command = match self.client(instance, "pg_isready") {
            Ok(command) => command,
            Err(failure) => return Answer::Failed(failure.reason),
        };
        command.args(["--quiet", "--timeout=0"]);
        match child::run(&mut command, deadline) {
            Err(error) => Answer::Failed(format!("cannot run pg_isready: {error}")),
            Ok(finished) if finished.timed_out => Answer::Hangs(summary),
            Ok(finished) => match finished.code {
                Some(0) => Answer::Refuses(summary),
                Some(1) => Answer::NotYet(summary),
                _ => Answer::Silent(summary),
            },
        }
    }

    fn client(&self, instance: &Instance, name: &str) -> Result<Command, Failure> {
        let mut command = programs::command(instance, name)?;
        // Only the deadline ends the wait, or a silent server would look like an error.
        command.env("PGAPPNAME", APPLICATION).env("PGCONNECT_TIMEOUT", "0");
        command
            .arg(format!("--host={}", self.directory.display()))
            .arg(format!("--port={}", self.port))
            .arg(format!("--username={}", instance.login))
            .arg(format!("--dbname={}", instance.database));
        Ok(command)
    }
}

/// The code and the message of the last error in the output of `psql`. The word before the code may be translated.
fn sql_error(output: &str) -> Option<(&str, &str)> {
    output.lines().rev().find_map(|line| {
        let (state, message) = line.split_once(":  ")?.1.split_once(": ")?;
        let is_code = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
        (state.len() == 5 && state.bytes().all(is_code)).then_some((state, message))
    })
}

/// Whether another machine would not have this error: a full disk, a shutdown, an I/O error or corruption.
pub(crate) fn is_fault_of_the_server(state: &str) -> bool {
    ["53100", "57P", "58", "XX"].iter().any(|start| state.starts_with(start))
}

/// The exit code of `psql` if it could not connect, or has lost its connection.
const NO_CONNECTION: i32 = 2;
const CANCELLED: &str = "57014";
const RECOVERY_CONFLICT: &str = "40001";
/// How often a query is tried. An operator's `pg_terminate_backend` or a job that ends long queries must not cause a failover.
const ATTEMPTS: usize = 10;
/// Prints no row. Only a superuser may choose the language.
const IN_ENGLISH: &str = "SELECT 1 WHERE CASE WHEN current_setting('is_superuser') = 'on' \
    THEN set_config('lc_messages', 'C', false) IS NULL END";
/// The `application_name` of the agent's sessions.
pub(crate) const APPLICATION: &str = "crm-agent";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_judged_by_its_code_in_any_language() {
        let output = "FEHLER:  54000: Datenbank nimmt keine Befehle an\nHINT:  Stop: now\nLOCATION:  GetNewTransactionId, varsup.c:126\n";
        assert_eq!(sql_error(output), Some(("54000", "Datenbank nimmt keine Befehle an")));
        assert_eq!(sql_error("psql: error: out of memory"), None);
        for (state, is_fault) in [
            ("54000", false),
            ("53300", false),
            ("42501", false),
            ("53100", true),
            ("58030", true),
            ("XX001", true),
        ] {
            assert_eq!(is_fault_of_the_server(state), is_fault, "{state}");
        }
    }
}
