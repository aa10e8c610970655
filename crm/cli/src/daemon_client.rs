//! Talking to the daemon of this node.

use crate::args::NodePaths;
use crate::output::Failure;
use crate::slow_work::with_progress;
use crm_api::{
    Annotations, ApiError, Client, Exit, Refusal, Reply, Request, RevisionsReport, Snapshot,
};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::preview::{Preview, Scenario};
use crm_core::data::status::Status;
use crm_core::types::id::NodeId;
use crm_text::called;

const SAFE_TO_REPEAT: &str = "it is safe to repeat the command";

/// A connection for several requests.
pub(crate) struct Session {
    client: Client,
    has_committed: bool,
}

impl Session {
    pub(crate) fn open(place: &NodePaths) -> Result<Session, Failure> {
        Ok(Session { client: Client::connect(place.socket())?, has_committed: false })
    }

    /// For a caller that has something better to do than to wait for a daemon that hangs.
    pub(crate) fn open_with_timeout(
        place: &NodePaths,
        timeout: std::time::Duration,
    ) -> Result<Session, Failure> {
        let mut session = Session::open(place)?;
        session.client.set_timeout(timeout)?;
        Ok(session)
    }

    pub(crate) fn status(&mut self) -> Result<Status, Failure> {
        match self.client.request(Request::Status)? {
            Reply::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }

    /// The status, plus the device checks and annotations that are shown with it.
    pub(crate) fn snapshot(&mut self) -> Result<Snapshot, Failure> {
        Ok(Snapshot::ask(&mut self.client)?)
    }

    pub(crate) fn background(&mut self) -> Result<Annotations, Failure> {
        Ok(self.client.background()?)
    }

    /// Resolves a node name given by the operator, which may be another form of the host name, such as `uname -n` prints.
    pub(crate) fn node(&mut self, said: &str) -> Result<NodeId, Failure> {
        let status = self.status()?;
        let names = status.nodes.iter().map(|node| node.id.as_str());
        Ok(NodeId::new(called(names, said).unwrap_or(said)))
    }

    /// The configuration in force with its agents' meta-data, if the node knows one.
    pub(crate) fn config(&mut self) -> Result<Option<String>, Failure> {
        match self.client.request(Request::Config)? {
            Reply::Config(report) => Ok(report.committed()),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) fn revisions(&mut self) -> Result<RevisionsReport, Failure> {
        match self.client.request(Request::Revisions)? {
            Reply::Revisions(report) => Ok(report),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) fn ask(&mut self, request: Request) -> Result<Reply, Failure> {
        Ok(self.client.request(request)?)
    }

    /// Asks the daemon to exit. It may do so before it replies.
    pub(crate) fn end(&mut self, request: Request) -> Result<(), Failure> {
        match self.client.request(request) {
            Ok(Reply::Ending) | Err(ApiError::Closed) => Ok(()),
            Ok(Reply::Outcome(Outcome::Refused { reason, hint })) => {
                Err(Failure::refused(reason, hint))
            }
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(error.into()),
        }
    }

    /// Predicts the effects of a scenario. The failure is [`Exit::Refused`] if the command itself
    /// would be refused.
    pub(crate) fn preview(&mut self, scenario: Scenario) -> Result<Preview, Failure> {
        let unavailable = |exit: Exit, reason: &str| {
            Failure::new(exit, format!("no preview can be made: {reason}"), "nothing was changed")
        };
        let ask = || self.client.request(Request::Preview(Box::new(scenario)));
        let mut preview = match with_progress("working out the preview", ask) {
            Ok(Reply::Preview(preview)) => *preview,
            Ok(other) => return Err(unexpected(&other)),
            Err(ApiError::Problem(problem)) if problem.kind == Refusal::BadRequest => {
                return Err(unavailable(Exit::Failed, "a name is not valid"));
            }
            Err(error) => return Err(error.into()),
        };
        match preview.refusal.take() {
            None | Some(Outcome::Done { .. }) => Ok(preview),
            Some(Outcome::Refused { reason, hint }) => Err(Failure::refused(reason, hint)),
            Some(Outcome::NoQuorum { reason }) => Err(unavailable(Exit::NoQuorum, &reason)),
            Some(Outcome::Unknown { reason }) => Err(unavailable(Exit::Failed, &reason)),
        }
    }

    /// Whether a command of this session was committed.
    pub(crate) fn has_committed(&self) -> bool {
        self.has_committed
    }

    /// Sends a command, and returns the daemon's message once it is committed.
    pub(crate) fn change(&mut self, command: Command) -> Result<String, Failure> {
        let repeating = match command {
            Command::Restart { .. }
            | Command::RestartServers { .. }
            | Command::Migrate { to: None, .. } => {
                "repeating the command may interrupt the service a second time"
            }
            _ => SAFE_TO_REPEAT,
        };

        let reply = self.client.request(Request::Command(Box::new(command)))?;
        self.outcome(reply, repeating)
    }

    /// Confirms a death whatever the node's fencing devices report.
    pub(crate) fn confirm_despite_devices(
        &mut self,
        node: NodeId,
        overrides_quorum: bool,
    ) -> Result<String, Failure> {
        let reply = self.ask(Request::ConfirmDespiteDevices { node, overrides_quorum })?;
        self.outcome(reply, SAFE_TO_REPEAT)
    }

    /// The daemon's message about a committed command, or the failure.
    fn outcome(&mut self, reply: Reply, repeating: &str) -> Result<String, Failure> {
        let Reply::Outcome(outcome) = reply else { return Err(unexpected(&reply)) };
        let exit = Exit::from(&outcome);
        match outcome {
            Outcome::Done { message, .. } => {
                self.has_committed = true;
                Ok(message)
            }
            Outcome::Refused { reason, hint } => Err(Failure::new(exit, reason, hint)),
            Outcome::NoQuorum { reason } => {
                Err(Failure::new(exit, reason, "`crm status` shows which nodes are missing"))
            }
            Outcome::Unknown { reason } => Err(Failure::new(
                exit,
                format!("it is not known whether this was committed: {reason}"),
                format!("`crm status` shows the current state; {repeating}"),
            )),
        }
    }
}

fn unexpected(reply: &Reply) -> Failure {
    let text = serde_json::to_string(reply).unwrap_or_default();
    let start: String = text.chars().take(60).collect();
    Failure::failed(format!("the daemon sent an unexpected reply: {start}"))
}
