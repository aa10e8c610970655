//! Runs statements on this node's server, and on that of another node.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use super::Server;
use super::options::server_options::ServerOptions;
use crate::agents::mysql::client::{self, Answer, error_number};
use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::replicated::QueryError;
use crate::replicated::fields::Fields;
use crate::shared::child;

const DEFAULT_PORT: u16 = 3306;
const MAX_OUTPUT: u64 = 1 << 26;
/// The agent's locale would make the client take a password for Latin-1.
const UTF8: &str = "--default-character-set=utf8mb4";

impl Server<'_> {
    /// Returns the columns of all results.
    pub(super) fn query(&self, statements: &str, deadline: Deadline) -> Result<Fields, QueryError> {
        let command = client::local_command(&self.instance, deadline);
        // The client is missing while its package is replaced. That says nothing about the server.
        let mut command = command.map_err(|failure| QueryError::Refused(failure.reason))?;
        command.arg(UTF8);
        if self.instance.client_options.is_none() && self.instance.account.is_none() {
            // A handshake on the socket would only cost time. Another account may require it.
            command.arg("--loose-skip-ssl");
        }
        fields(&mut command, statements, deadline).map_err(|error| match error {
            QueryError::Failed(why) if client::is_queue_full(&self.instance) => {
                QueryError::Silent(why)
            }
            QueryError::Refused(why) if !is_server_full(&why) && !self.has_ocf_name => {
                QueryError::Refused(format!(
                    "the agent needs a login in `client_options`, as {why}"
                ))
            }
            error => error,
        })
    }

    /// Without the verification, MariaDB 10 connects in clear to a primary that offers no TLS.
    pub(super) fn requires_tls(&self) -> bool {
        !self.has_ocf_name && self.tls.iter().any(|(option, _)| *option == "ca")
    }

    pub(super) fn primary_port(&self) -> u16 {
        let configured = || ServerOptions::read(self).value("port")?.parse().ok();
        self.primary_port.or(self.instance.port).or_else(configured).unwrap_or(DEFAULT_PORT)
    }

    /// The server on another node.
    pub(super) fn remote<'a>(&'a self, host: &'a str) -> Remote<'a> {
        Remote { server: self, host, port: self.primary_port() }
    }
}

pub(super) struct Remote<'a> {
    server: &'a Server<'a>,
    pub(super) host: &'a str,
    pub(super) port: u16,
}

impl Remote<'_> {
    /// One of MariaDB's client programs, logged in with the replica's account.
    pub(super) fn command(&self, program: PathBuf) -> Result<Command, Failure> {
        let account = self.server.replicator.as_ref().map_err(Clone::clone)?;
        let mut command = Command::new(program);
        command
            .args(["--no-defaults", "--protocol=tcp", UTF8])
            .args([format!("--host={}", self.host), format!("--port={}", self.port)]);
        account.log_in(&mut command);

        for (option, file) in &self.server.tls {
            command.arg(format!("--ssl-{option}={}", file.display()));
        }
        if !self.verifies_certificate() {
            command.arg("--disable-ssl-verify-server-cert");
        } else if self.server.requires_tls() {
            command.arg("--ssl-verify-server-cert");
        }
        Ok(command)
    }

    /// Without a CA, MariaDB 11 would refuse a primary that has no TLS.
    pub(super) fn verifies_certificate(&self) -> bool {
        self.server.tls.iter().any(|(option, _)| *option == "ca")
    }

    pub(super) fn client(&self) -> Result<Command, Failure> {
        let mut command = self.command(client::program(&self.server.instance)?)?;
        command.args(["--batch", "--skip-reconnect", "--local-infile=0", "--connect-timeout=5"]);
        Ok(command)
    }

    pub(super) fn query(&self, statements: &str, deadline: Deadline) -> Result<Fields, Failure> {
        fields(&mut self.client()?, statements, deadline).map_err(|error| {
            let (host, why) = (self.host, Failure::from(error).reason);
            Failure::generic(format!("cannot query the primary at {host}: {why}"))
        })
    }
}

/// The statements go through the standard input, because they may contain a password.
fn fields(
    client: &mut Command,
    statements: &str,
    deadline: Deadline,
) -> Result<Fields, QueryError> {
    let ran = child::input_file(statements).and_then(|input| {
        child::run_with_input(
            client.arg("--vertical").process_group(0),
            input,
            deadline,
            MAX_OUTPUT,
        )
    });
    let (finished, printed) =
        ran.map_err(|it| QueryError::Failed(format!("cannot run the client: {it}")))?;
    if finished.succeeded() {
        // `SHOW STATUS` prints each name and its value as two columns.
        let joined = printed.replace("Variable_name:", "").replace("\n        Value:", ":");
        return Ok(Fields::parse(&joined));
    }
    if finished.timed_out {
        return Err(QueryError::Silent("the server did not answer in time".to_owned()));
    }

    // The client also prints the statement that has failed.
    let error = finished.output.lines().rfind(|line| error_number(line).is_some());
    let Some(error) = error.map(str::to_owned) else {
        // It has not asked the server, for example because it cannot read its option file.
        return Err(QueryError::Refused(format!("the client fails: {}", finished.summary())));
    };
    Err(match client::classify(&error, &error, "".as_ref()) {
        Answer::LoginRefused(_) => {
            QueryError::Refused(format!("the server refuses the agent: {error}"))
        }
        _ => QueryError::Failed(error),
    })
}

/// `refusal` quotes the client's error.
pub(super) fn is_server_full(refusal: &str) -> bool {
    error_number(refusal).is_some_and(|number| client::SERVER_FULL.contains(&number))
}

/// A text in SQL. The session needs an empty `sql_mode`.
pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}
