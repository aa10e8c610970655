//! Probes the server with its command-line client, over the Unix socket.
//!
//! A password is in an option file or in the client's environment, never in arguments or messages.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Instance;
use super::start::is_same;
use crate::contract::deadline::Deadline;
use crate::contract::{Failure, Outcome};
use crate::shared::{child, procfs};
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::{open_handles, stale_sockets};

/// The result of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Answer {
    /// The server answered and uses this data directory. The number is its `max_connections`.
    Serves(PathBuf, Option<usize>),
    /// The server is up but refused the login.
    LoginRefused(String),
    /// Nothing accepts connections on the socket.
    NotListening(String),
    /// The server listens, but did not answer in time.
    Hangs(String),
    /// The probe itself failed, or lost its connection.
    Failed(String),
}

#[derive(Clone)]
pub(super) struct Account {
    pub(super) user: String,
    pub(super) password: String,
}

impl Account {
    pub(super) fn log_in(&self, client: &mut Command) {
        client.arg(format!("--user={}", self.user)).env("MYSQL_PWD", &self.password);
    }
}

/// Finds the client program.
pub(super) fn program(instance: &Instance) -> Result<PathBuf, Failure> {
    tool(instance, instance.client_program.as_deref().map_or(CLIENTS, |name| [name; 2]))
}

/// Finds a program by its name in MariaDB or in MySQL, first beside a configured server.
pub(super) fn tool(instance: &Instance, names: [&str; 2]) -> Result<PathBuf, Failure> {
    let server = instance.program.as_deref().map(Path::new).filter(|it| it.is_absolute());
    let find = |name: &str| {
        let beside = server.map(|it| it.with_file_name("../bin").join(name));
        let path = Some(PathBuf::from(name)).filter(|it| it.is_absolute()).or(beside);
        path.filter(|it| child::is_executable(it)).or_else(|| child::find_tool(name))
    };
    names.into_iter().find_map(find).ok_or_else(|| {
        Failure::installed(format!(
            "the program {} was not found; install mariadb-client or mysql-client",
            names.join(" or ")
        ))
    })
}

/// A stalled server accepts no connection once its queue is full.
pub(super) fn is_queue_full(instance: &Instance) -> bool {
    open_handles::listener_at(&instance.socket).is_err_and(|it| it.kind() == ErrorKind::WouldBlock)
}

/// Probes the server once.
pub(super) fn ask(instance: &Instance, asked: &ServerProcesses<'_>, deadline: Deadline) -> Answer {
    match run_query(instance, deadline) {
        // A refused login does not reveal the data directory, so check who owns the socket.
        Answer::LoginRefused(text) => match open_handles::listener_at(&instance.socket) {
            Ok(pid) if asked.has(pid) => Answer::LoginRefused(text),
            Ok(pid) => Answer::Failed(format!(
                "another server answers at the socket {}: {}",
                instance.socket.display(),
                procfs::describe(pid)
            )),
            Err(error) => Answer::Failed(format!(
                "cannot find out what answers at the socket {}: {error}",
                instance.socket.display()
            )),
        },
        Answer::NotListening(text) if is_queue_full(instance) => Answer::Hangs(text),
        answer => answer,
    }
}

/// Fails if a server answers for this data directory. Call it when no process was found: the server may
/// run in a process namespace that cannot be seen from here.
pub(super) fn expect_no_answer(instance: &Instance, deadline: Deadline) -> Outcome {
    if stale_sockets::is_abandoned(&instance.socket) {
        return Ok(());
    }
    match run_query(instance, deadline.for_probe()) {
        Answer::Serves(found, _) if is_same(&found, &instance.datadir) => {
            Err(Failure::generic(format!(
                "a server answers for {} at the socket {}, but its process cannot be found; stop it by hand",
                instance.datadir.display(),
                instance.socket.display()
            )))
        }
        _ => Ok(()),
    }
}

/// Runs statements that are separated by `$$`, and returns their rows.
pub(super) fn execute(
    instance: &Instance,
    statements: &str,
    deadline: Deadline,
) -> Result<String, Failure> {
    let mut command = command(instance, statements, deadline)?;
    match child::run_for_output(command.arg("--delimiter=$$"), deadline, MAX_ROWS_BYTES) {
        Ok((finished, rows)) if finished.succeeded() => Ok(rows),
        Ok((finished, _)) => Err(Failure::generic(finished.summary())),
        Err(error) => Err(Failure::generic(format!("cannot run the client: {error}"))),
    }
}

fn command(instance: &Instance, statements: &str, deadline: Deadline) -> Result<Command, Failure> {
    let mut command = local_command(instance, deadline)?;
    command.args(["--skip-column-names", "--execute", statements]);
    Ok(command)
}

/// The client, logged in through the server's socket.
pub(super) fn local_command(instance: &Instance, deadline: Deadline) -> Result<Command, Failure> {
    let given = deadline.remaining().as_secs_f32().ceil();
    let mut command = Command::new(program(instance)?);
    command.env_remove("MYSQL_PWD").env_remove("MYSQL_HOST");
    // The option for the defaults file must be the first argument.
    match &instance.client_options {
        Some(file) => command.arg(format!("--defaults-file={}", file.display())),
        None => command.args(["--no-defaults", "--user=root"]),
    };
    instance.account.iter().for_each(|account| account.log_in(&mut command));
    command
        .args(["--protocol=socket", "--batch", "--skip-reconnect"])
        // The server that answers could otherwise ask for any file that root may read.
        .arg("--local-infile=0")
        // It must not end before the deadline, or a silent server would look like an error.
        .arg(format!("--connect-timeout={}", given + 1.0))
        .arg(format!("--socket={}", instance.socket.display()));
    Ok(command)
}

fn run_query(instance: &Instance, deadline: Deadline) -> Answer {
    if !instance.socket.exists() {
        return Answer::NotListening(format!("there is no socket {}", instance.socket.display()));
    }
    let given = deadline.remaining().as_secs_f32().ceil();
    let mut command = match command(instance, QUERY, deadline) {
        Ok(command) => command,
        Err(failure) => return Answer::Failed(failure.reason),
    };
    match child::run_for_output(&mut command, deadline, MAX_OUTPUT) {
        Err(error) => Answer::Failed(format!("cannot run the client: {error}")),
        Ok((finished, _)) if finished.timed_out => {
            Answer::Hangs(format!("it did not answer `{QUERY}` within {given} s"))
        }
        Ok((finished, output)) if finished.succeeded() => {
            let (path, limit) = output.rsplit_once('\t').unwrap_or((&output, ""));
            match path.trim_end_matches(['\n', '/']) {
                "" => Answer::Failed("the client printed nothing".to_owned()),
                path => Answer::Serves(PathBuf::from(path), limit.trim().parse().ok()),
            }
        }
        Ok((finished, _)) => classify(&finished.output, &finished.summary(), &instance.socket),
    }
}

/// Classifies a failure by the client's error number, which does not depend on the language.
pub(super) fn classify(output: &str, summary: &str, socket: &Path) -> Answer {
    match error_number(output) {
        Some(number) if SERVER_FULL.contains(&number) || ACCESS_DENIED.contains(&number) => {
            Answer::LoginRefused(summary.to_owned())
        }
        Some(2002 | 2003) => {
            Answer::NotListening(format!("nothing accepts at {}: {summary}", socket.display()))
        }
        _ => Answer::Failed(summary.to_owned()),
    }
}

/// An error that the server sends before the TLS handshake is quoted in the client's own error
/// 2002, as in `…: 1040 - Too many connections`.
pub(super) fn error_number(output: &str) -> Option<u32> {
    let (_, error) = output.split_once("ERROR ")?;
    let (error, number) = (error.lines().next()?, error.split([' ', ':']).next()?.parse().ok()?);
    let quoted = || error.split(": ").find_map(|it| it.split_once(" - ")?.0.parse().ok());
    Some(if number == 2002 { quoted().unwrap_or(number) } else { number })
}

pub(super) const SERVER_FULL: [u32; 3] = [1040, 1203, 1226];
/// A wrong password or certificate, a missing right or plugin, and an unusable account.
const ACCESS_DENIED: [u32; 16] = [
    1044, 1045, 1130, 1142, 1227, 1251, 1275, 1524, 1698, 1820, 1862, 2026, 2059, 3159, 4150, 4151,
];
const CLIENTS: [&str; 2] = ["mariadb", "mysql"];
const QUERY: &str = "SELECT @@datadir, @@max_connections";
const MAX_OUTPUT: u64 = 4096;
/// Enough for the ports of all clients in one round of a drain.
const MAX_ROWS_BYTES: u64 = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clients_error_numbers_are_told_apart() {
        let of = |text: &str| classify(text, text, Path::new("/s"));
        let denied = "ERROR 1045 (28000): Access denied for user 'root'@'localhost'";
        assert_eq!(of(denied), Answer::LoginRefused(denied.to_owned()));
        assert!(matches!(of("ERROR 1040 (08004): Too many connections"), Answer::LoginRefused(_)));
        let none = "ERROR 2002 (HY000): Can't connect to local server through socket";
        assert!(matches!(of(none), Answer::NotListening(_)));
        assert!(matches!(of("ERROR 2013 (HY000): Lost connection"), Answer::Failed(_)));
        // A preceding warning is ignored, and so is an error without a number.
        assert!(matches!(of("WARNING: x\nERROR 1698 (28000): Denied"), Answer::LoginRefused(_)));
        for other in ["", "ERROR", "ERROR x", "ERROR 1064 (42000): syntax", "unknown variable"] {
            assert!(matches!(of(other), Answer::Failed(_)), "{other}");
        }
    }

    #[test]
    fn the_servers_error_counts_even_if_the_client_wraps_it() {
        for (output, number) in [
            ("ERROR 1040 (HY000): Too many connections", 1040),
            ("ERROR 2002 (HY000): Can't connect to local server through socket '/s' (111)", 2002),
            ("ERROR 2002 (HY000): Received error packet. Not verified: 1040 - Too many", 1040),
        ] {
            assert_eq!(error_number(output), Some(number), "{output}");
        }
    }
}
