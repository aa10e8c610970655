//! Requests and replies.

use crate::daemon_report::{
    ConfigReport, DevicesReport, LinksReport, ReportChunk, RotationReport, VersionReport,
    WitnessReport,
};
use crate::{Annotations, ApiError, DownSince, LINE_BYTES_MAX, PROTOCOL_VERSION};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::preview::{Preview, Scenario};
use crm_core::data::readiness::{Precheck, PrecheckAnswer};
use crm_core::data::replication::RestartMethod;
use crm_core::data::revision::Revision;
use crm_core::data::status::Status;
use crm_core::data::status::event::Event;
use crm_core::types::id::{GroupId, NodeId};
use crm_text::is_printable;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What a client asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    /// The coordinator's view, or this node's own when that is out of reach.
    Status,
    /// A change; for root and `operators:` only.
    Command(Box<Command>),
    /// Predict the effects of a scenario, without changing anything.
    Preview(Box<Scenario>),
    /// That node makes readiness checks now.
    Precheck { node: NodeId, precheck: Box<Precheck> },
    /// The history of the configuration, as this node has applied it.
    Revisions,
    /// The text of a revision, with its secrets.
    RevisionText { number: u32 },
    /// The events after number `since`, or all stored events if there is no `since`. With `follow`,
    /// new events follow.
    Events { since: Option<u64>, follow: bool },
    /// The history of all nodes after the number `since`, oldest first.
    /// With `follow`, new events follow.
    History { since: Option<u64>, follow: bool },
    /// Since when groups are not served.
    DownSince,
    /// The facts from the history that complete the status.
    Background,
    /// `crm alerts` notes in the history which alert it sent, or failed to send.
    Alerted { text: String, failed: bool },
    /// `crm alerts` notes that a recipient has not taken an alert, so that all nodes try.
    AlertUndelivered {
        id: String,
        recipient: String,
        subject: String,
        reason: String,
        alert: String,
    },
    /// That alert has been delivered, or is no longer tried.
    AlertSettled { id: String, message: String },
    /// `crm alerts` reports that it is running.
    AlertServiceRuns,
    /// Sockets, counters and refused packets of this node.
    Links,
    /// Report this node's checks of the other nodes' fencing devices.
    Devices,
    /// Ask the devices of a node now; with `on`, switch it on.
    FenceDrill { node: NodeId, on: bool },
    /// Read the power state of a node now. A device that does not answer soon is given up.
    ReadPower { node: NodeId },
    /// A confirmation of a death that holds whatever the node's devices report. As a `Command` it
    /// is refused while one of them reports "on".
    ConfirmDespiteDevices { node: NodeId, overrides_quorum: bool },
    /// The configuration in force.
    Config,
    /// A piece of that node's part of `crm report`. A new `report` number with offset 0 has the part collected.
    ReportChunk { node: NodeId, report: u64, offset: usize },
    /// The same for that node's [`PreviousConfig`](crate::PreviousConfig), or `null`, as JSON.
    PreviousConfigChunk { node: NodeId, report: u64, offset: usize },
    /// The same for that node's answer to a step of `crm drbd create`. Only `crm` reads `order`.
    VolumeStep { node: NodeId, report: u64, offset: usize, order: String },
    /// An agent asks that node's agent for a copy of a database. Only the daemons read `order`.
    CopySource { node: NodeId, report: u64, order: String },
    /// Which daemon this is.
    Version,
    /// List the clusters that a witness serves. Only a witness answers this request.
    Witness,
    /// End the daemon and leave everything running (package upgrade).
    Keep,
    /// End the daemon after its groups have moved or stopped (R14).
    Leave,
    /// Take the next step of a key rotation on all nodes: to the key with this number, or else to a
    /// new key.
    RotateKeys {
        to: Option<u8>,
        /// Rotate the key that the nodes share with the witness only.
        #[serde(default)]
        witness: bool,
    },
}

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Right {
    Read,
    /// To start, stop and move existing groups.
    Operate,
    /// To change the configuration, which amounts to root access on every node.
    Configure,
}

impl Request {
    /// The permission that it needs.
    #[must_use]
    pub fn right(&self) -> Right {
        match self {
            // The checks run the commands in that text as root.
            Request::Precheck { precheck, .. } if precheck.text.is_some() => Right::Configure,
            Request::RotateKeys { .. }
            | Request::RevisionText { .. }
            | Request::PreviousConfigChunk { .. }
            | Request::CopySource { .. }
            | Request::VolumeStep { .. } => Right::Configure,
            Request::Command(command)
                if matches!(**command, Command::Apply { .. } | Command::Reboot { .. }) =>
            {
                Right::Configure
            }
            Request::Command(_)
            | Request::Precheck { .. }
            | Request::Keep
            | Request::Leave
            | Request::FenceDrill { .. }
            | Request::ReadPower { .. }
            | Request::ConfirmDespiteDevices { .. }
            | Request::ReportChunk { .. }
            | Request::Alerted { .. }
            | Request::AlertUndelivered { .. }
            | Request::AlertSettled { .. }
            | Request::AlertServiceRuns => Right::Operate,
            Request::Status
            | Request::Preview(_)
            | Request::Events { .. }
            | Request::History { .. }
            | Request::Revisions
            | Request::DownSince
            | Request::Background
            | Request::Links
            | Request::Devices
            | Request::Config
            | Request::Version
            | Request::Witness => Right::Read,
        }
    }

    /// Whether it changes anything.
    #[must_use]
    pub fn changes(&self) -> bool {
        self.right() > Right::Read
    }

    /// An invalid name in the request. Names go into logs, events and the record.
    #[must_use]
    pub fn impossible_name(&self) -> Option<&str> {
        let names = match self {
            Request::Command(command) => names(command),
            Request::Preview(scenario) => match &**scenario {
                Scenario::Command(command) => names(command),
                Scenario::Without(node) => vec![node.as_str()],
            },
            Request::FenceDrill { node, .. }
            | Request::ReadPower { node }
            | Request::ConfirmDespiteDevices { node, .. }
            | Request::Precheck { node, .. }
            | Request::ReportChunk { node, .. }
            | Request::VolumeStep { node, .. }
            | Request::CopySource { node, .. }
            | Request::PreviousConfigChunk { node, .. } => {
                vec![node.as_str()]
            }
            _ => Vec::new(),
        };
        let fits = |name: &str| {
            !name.is_empty()
                && name.len() <= NAME_BYTES_MAX
                && name.chars().all(|letter| is_printable(letter) && !letter.is_whitespace())
        };
        names.into_iter().find(|name| !fits(name))
    }
}

/// Longer than any name that a configuration may have.
const NAME_BYTES_MAX: usize = 255;

fn names(command: &Command) -> Vec<&str> {
    match command {
        Command::Start { group }
        | Command::Stop { group }
        | Command::Restart { group }
        | Command::Maintain { group, .. } => {
            vec![group.as_str()]
        }
        Command::Migrate { group, to } => {
            std::iter::once(group.as_str()).chain(to.as_ref().map(NodeId::as_str)).collect()
        }
        Command::Standby { node }
        | Command::Online { node }
        | Command::Fence { node }
        | Command::SwitchOff { node }
        | Command::ConfirmDead { node }
        | Command::OverrideQuorum { node }
        | Command::Remove { node }
        | Command::Leave { node } => vec![node.as_str()],
        Command::Clear { group, node } => {
            let group = group.as_ref().map(GroupId::as_str);
            group.into_iter().chain(node.as_ref().map(NodeId::as_str)).collect()
        }
        Command::MarkStale { group, node, by, reason: _ } => {
            vec![group.as_str(), node.as_str(), by.as_str()]
        }
        Command::LiftStaleMark { group, node, mark: _ }
        | Command::Service { group, node, step: _ }
        | Command::Resynced { group, node }
        | Command::PromoteStale { group, node, mark: _ } => {
            vec![group.as_str(), node.as_str()]
        }
        Command::RestartServers { group, steps, timeout: _ } => {
            let mut names = vec![group.as_str()];
            for step in steps {
                names.push(step.node.as_str());
                if let RestartMethod::Switchover(to) = &step.method {
                    names.push(to.as_str());
                }
            }
            names
        }
        Command::Reboot { node } => node.iter().map(NodeId::as_str).collect(),
        Command::CancelReboot
        | Command::Maintenance { .. }
        | Command::Apply { .. }
        | Command::StopCluster
        | Command::StartCluster => Vec::new(),
    }
}

/// What the daemon answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    Status(Box<Status>),
    Outcome(Outcome),
    Preview(Box<Preview>),
    Precheck(PrecheckAnswer),
    Revisions(RevisionsReport),
    /// `None` if this node does not have it.
    RevisionText(Option<String>),
    Event(StampedEvent),
    /// This many events could not be kept for this listener.
    Missed(u64),
    /// No more events.
    End,
    DownSince(DownSince),
    Background(Annotations),
    Links(LinksReport),
    Devices(DevicesReport),
    Config(ConfigReport),
    Version(VersionReport),
    Witness(WitnessReport),
    Rotation(RotationReport),
    ReportChunk(ReportChunk),
    /// The daemon has begun to end.
    Ending,
    /// The request was not carried out.
    Problem(Problem),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionsReport {
    /// Oldest first. The last one is in force.
    pub revisions: Vec<Revision>,
    /// The last one may yet be reverted.
    pub on_probation: bool,
}

/// An event with its place and time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StampedEvent {
    /// For [`Request::Events`]: counts from 1 in each daemon instance. For [`Request::History`]:
    /// the history's clock in microseconds, which orders the events of all nodes. It is the time since
    /// the Unix epoch unless a wall clock was wrong; [`StampedEvent::at`] is the time to show.
    pub number: u64,
    /// Wall clock, RFC 3339, UTC.
    pub time: String,
    /// In the history: the node that logged it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<NodeId>,
    pub event: Event,
}

impl StampedEvent {
    /// The wall clock time of an entry of the history, since the Unix epoch.
    #[must_use]
    pub fn at(&self) -> Duration {
        let precise = Duration::from_micros(self.number);
        let differs = |wall: &Duration| wall.abs_diff(precise) > Duration::from_millis(2);
        crate::moment(&self.time).filter(differs).unwrap_or(precise)
    }
}

/// Why a request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub kind: Refusal,
    /// The cause of the error: the expected and the actual value.
    pub reason: String,
    /// Advice for the operator; may be empty.
    pub hint: String,
}

/// Kinds of [`Problem`]; each has an exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Refusal {
    /// The line was not understood.
    BadRequest,
    /// This user may only read.
    NotPermitted,
    /// Too many connections, or a line too long.
    Limit,
    /// The daemon did not get an answer in time.
    TimedOut,
    /// The daemon is starting or ending.
    NotReady,
}

/// A request on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestLine {
    pub v: u32,
    pub request: Request,
    /// The client passes the reply on to other readers, so its messages are masked as for a restricted user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub masked: bool,
}

/// A reply on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplyLine {
    pub v: u32,
    pub reply: Reply,
}

/// Encodes a message as one line, including the newline.
///
/// # Errors
/// [`ApiError::Protocol`] if it cannot be written as JSON.
pub fn encode<T: Serialize>(line: &T) -> Result<Vec<u8>, ApiError> {
    let mut bytes = serde_json::to_vec(line)
        .map_err(|error| ApiError::Protocol(format!("cannot be written as JSON: {error}")))?;
    bytes.push(b'\n');
    Ok(bytes)
}

/// The version field of a line, without the other fields.
#[derive(Deserialize)]
struct VersionOnly {
    v: u32,
}

/// Decodes one line. Its version is checked first, so that a newer peer gets a clear answer.
///
/// # Errors
/// [`ApiError::Version`] for another version, [`ApiError::Protocol`] for anything not understood.
pub fn decode<T: DeserializeOwned>(line: &[u8]) -> Result<T, ApiError> {
    let version: VersionOnly = serde_json::from_slice(line).map_err(|error| {
        ApiError::Protocol(format!("expected one JSON object with `v`, found: {error}"))
    })?;
    if version.v != PROTOCOL_VERSION {
        return Err(ApiError::Version { found: version.v, known: PROTOCOL_VERSION });
    }
    serde_json::from_slice(line)
        .map_err(|error| ApiError::Protocol(format!("not understood: {error}")))
}

impl RequestLine {
    /// The request in the present version.
    #[must_use]
    pub fn new(request: Request) -> RequestLine {
        RequestLine { v: PROTOCOL_VERSION, request, masked: false }
    }

    /// Its line.
    ///
    /// # Errors
    /// [`ApiError::TooLong`] if the daemon would refuse it for its length.
    pub fn to_line(&self) -> Result<Vec<u8>, ApiError> {
        let line = encode(self)?;
        if line.len() > LINE_BYTES_MAX {
            return Err(ApiError::TooLong { bytes: line.len(), most: LINE_BYTES_MAX });
        }
        Ok(line)
    }
}

impl ReplyLine {
    /// The reply in the present version.
    #[must_use]
    pub fn new(reply: Reply) -> ReplyLine {
        ReplyLine { v: PROTOCOL_VERSION, reply }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::{Digest, Incarnation};

    fn there_and_back(request: Request) {
        let line = RequestLine::new(request);
        let bytes = line.to_line().expect("encodes");
        assert_eq!(bytes.iter().filter(|b| **b == b'\n').count(), 1, "one line");
        assert_eq!(decode::<RequestLine>(&bytes).expect("decodes"), line);
    }

    #[test]
    fn requests_survive_the_wire() {
        there_and_back(Request::Status);
        there_and_back(Request::Events { since: Some(7), follow: true });
        there_and_back(Request::Command(Box::new(Command::Stop { group: GroupId::new("db") })));
        there_and_back(Request::Command(Box::new(Command::Apply {
            options: None,
            text: "a\nb\u{0}\"".to_owned(),
            base: Some(Digest(u128::MAX)),
        })));
    }

    #[test]
    fn a_status_with_128_bit_numbers_survives_the_wire() {
        let status = Status {
            incarnation: Incarnation(u128::MAX - 1),
            config: Digest(u128::MAX),
            ..Status::default()
        };
        let line = ReplyLine::new(Reply::Status(Box::new(status)));
        let bytes = encode(&line).expect("encodes");
        assert_eq!(decode::<ReplyLine>(&bytes).expect("decodes"), line);
    }

    #[test]
    fn another_version_is_named_before_anything_else_is_judged() {
        let error = decode::<RequestLine>(br#"{"v":2,"request":{"fly":{}}}"#).expect_err("refused");
        assert!(matches!(error, ApiError::Version { found: 2, known: 1 }), "{error:?}");
    }

    #[test]
    fn who_may_only_operate_changes_no_configuration() {
        let right = |command| Request::Command(Box::new(command)).right();
        assert_eq!(
            right(Command::Apply { text: String::new(), base: None, options: None }),
            Right::Configure
        );
        assert_eq!(right(Command::Stop { group: GroupId::new("db") }), Right::Operate);
        assert_eq!(Request::RotateKeys { to: None, witness: false }.right(), Right::Configure);
        assert!(Request::Keep.changes() && !Request::Config.changes());
    }

    #[test]
    fn a_name_that_steers_a_terminal_is_nobodys() {
        let stop = |name: &str| Request::Command(Box::new(Command::Stop { group: name.into() }));
        for name in ["", "a b", "a\nb", "\u{1b}[2J", "a\u{202e}b", &"x".repeat(256)] {
            assert_eq!(stop(name).impossible_name(), Some(name));
        }
        assert_eq!(stop("web-1.example").impossible_name(), None);
        assert_eq!(Request::Status.impossible_name(), None);
    }

    #[test]
    fn nonsense_is_a_protocol_error() {
        for line in [&b""[..], b"[]", b"{}", br#"{"v":1}"#, br#"{"v":1,"request":"fly"}"#, b"\xff"]
        {
            assert!(matches!(decode::<RequestLine>(line), Err(ApiError::Protocol(_))), "{line:?}");
        }
    }

    #[test]
    fn a_request_that_is_too_long_is_refused_before_it_is_sent() {
        let command =
            Command::Apply { text: "x".repeat(LINE_BYTES_MAX), base: None, options: None };
        let line = RequestLine::new(Request::Command(Box::new(command)));
        assert!(matches!(line.to_line(), Err(ApiError::TooLong { .. })));
    }
}
