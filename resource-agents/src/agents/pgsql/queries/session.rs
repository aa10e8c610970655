//! Queries for actions that fail if the running server does not answer.

use super::client::{Answer, Connection};
use super::server_state::WRITE;
use crate::agents::pgsql::Instance;
use crate::agents::pgsql::server::servers::{self, Found};
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Failure};
use crate::supervised::answering_server::ServerProcesses;

pub(crate) struct Session<'a> {
    pub(crate) call: &'a Call,
    pub(crate) instance: &'a Instance,
    pub(crate) pid: i32,
    pub(crate) deadline: Deadline,
    /// Without it each query logs in anew, and so sees the settings and rules that a new client gets.
    shared: Option<&'a Connection>,
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        call: &'a Call,
        instance: &'a Instance,
        pid: i32,
        deadline: Deadline,
    ) -> Session<'a> {
        Session { call, instance, pid, deadline, shared: None }
    }

    pub(crate) fn open(call: &'a Call, instance: &'a Instance) -> Result<Session<'a>, Failure> {
        let deadline = call.context.deadline;
        match servers::find(&instance.served(), deadline)? {
            Found::Server(server) => Ok(Session::new(call, instance, server.pid, deadline)),
            _ => Err(Failure::not_running(format!(
                "expected a server in {}, found none; start it first",
                instance.datadir.display()
            ))),
        }
    }

    /// Lets all queries share this connection.
    pub(crate) fn over(self, connection: &'a Connection) -> Session<'a> {
        Session { shared: Some(connection), ..self }
    }

    /// The next query logs in anew.
    pub(crate) fn disconnect(&self) {
        self.shared.inspect(|connection| connection.close());
    }

    /// The statements run one after the other.
    pub(crate) fn ask(&self, statements: &[impl AsRef<str>]) -> Result<String, Failure> {
        rows(self.answer(statements))
    }

    pub(crate) fn answer(&self, statements: &[impl AsRef<str>]) -> Answer {
        let statements: Vec<&str> = statements.iter().map(AsRef::as_ref).collect();
        let asked = ServerProcesses::new(self.pid, || Ok(Vec::new()));
        let own = Connection::default();
        self.shared.unwrap_or(&own).ask(self.instance, &asked, &statements, self.deadline)
    }

    /// Proves that the server can write its log, and flushes that. Then it runs the statements.
    pub(crate) fn write_then(&self, statements: &[String]) -> Answer {
        let after = |first: &str| self.answer(&[&[first.to_owned()], statements].concat());
        match after(WRITE) {
            // A checkpoint needs no transaction id, so it also works under the wraparound guard.
            Answer::Rejected(_) => after("CHECKPOINT"),
            answer => answer,
        }
    }
}

pub(crate) fn rows(answer: Answer) -> Result<String, Failure> {
    match answer {
        Answer::Rows(text) => Ok(text),
        Answer::Rejected(text) => {
            Err(Failure::generic(format!("the server rejects a statement: {text}")))
        }
        Answer::Refuses(text)
        | Answer::NotYet(text)
        | Answer::Silent(text)
        | Answer::Hangs(text)
        | Answer::Failed(text) => {
            Err(Failure::generic(format!("the server does not answer: {text}")))
        }
    }
}
