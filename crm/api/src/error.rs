//! Errors of the client, and the exit codes of `crm` that follow from them.

use crate::Hinted;
use crate::message::{Problem, Refusal};
use crm_core::data::command::Outcome;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

/// Exit codes of `crm`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    Refused = 3,
    TimedOut = 4,
    NoQuorum = 5,
    NoDaemon = 6,
    /// Only with `--exit-code`: something changes, or would change.
    Changed = 7,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

impl From<&Outcome> for Exit {
    fn from(outcome: &Outcome) -> Exit {
        match outcome {
            Outcome::Done { .. } => Exit::Done,
            Outcome::Refused { .. } => Exit::Refused,
            Outcome::NoQuorum { .. } => Exit::NoQuorum,
            Outcome::Unknown { .. } => Exit::TimedOut,
        }
    }
}

/// An error between a client and the daemon.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ApiError {
    /// No daemon listens on the socket.
    #[error("no daemon answers at {path}: {source}")]
    NoDaemon { path: PathBuf, source: io::Error },
    /// The user is not in the group of the socket.
    #[error("not allowed to open {path}")]
    NotAllowed { path: PathBuf },
    /// The daemon went away or did not answer in time.
    #[error("the daemon did not answer within {seconds} s")]
    TimedOut { seconds: u64 },
    #[error("the connection to the daemon broke: {0}")]
    Broken(#[source] io::Error),
    #[error("the daemon closed the connection without an answer")]
    Closed,
    #[error("protocol version {found}, this side speaks {known}: upgrade the older one")]
    Version { found: u32, known: u32 },
    #[error("{0}")]
    Protocol(String),
    #[error("the line has {bytes} bytes, at most {most} are allowed")]
    TooLong { bytes: usize, most: usize },
    /// The daemon refused the request, with its reason.
    #[error("{}", .0.reason)]
    Problem(Problem),
}

impl From<ApiError> for Hinted {
    fn from(error: ApiError) -> Hinted {
        let hint = match &error {
            ApiError::NoDaemon { .. } => {
                "is it running? `systemctl status crmd`; another socket is named by --socket or CRM_SOCKET"
            }
            ApiError::NotAllowed { .. } => {
                "only root and members of the group `crm` may open it; users under `operators:` and `operate_only:` need that group too"
            }
            ApiError::Problem(problem) => &problem.hint,
            _ => "",
        };
        Hinted::new(error.to_string(), hint)
    }
}

impl ApiError {
    pub(crate) fn unexpected_reply() -> ApiError {
        ApiError::Protocol("the daemon's reply does not fit the request".to_owned())
    }

    /// The exit code for this error.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            ApiError::NoDaemon { .. } | ApiError::Closed | ApiError::Broken(_) => Exit::NoDaemon,
            ApiError::NotAllowed { .. } => Exit::Refused,
            ApiError::TimedOut { .. } => Exit::TimedOut,
            ApiError::Version { .. } | ApiError::Protocol(_) => Exit::Failed,
            ApiError::TooLong { .. } => Exit::Usage,
            ApiError::Problem(problem) => match problem.kind {
                Refusal::BadRequest => Exit::Usage,
                Refusal::NotPermitted | Refusal::Limit => Exit::Refused,
                Refusal::TimedOut => Exit::TimedOut,
                Refusal::NotReady => Exit::NoDaemon,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::types::id::Stamp;

    #[test]
    fn every_outcome_has_the_exit_code_of_the_design() {
        let done = Outcome::Done { stamp: Stamp::default(), message: String::new() };
        let refused = Outcome::Refused { reason: String::new(), hint: String::new() };
        let no_quorum = Outcome::NoQuorum { reason: String::new() };
        let unknown = Outcome::Unknown { reason: String::new() };
        let codes =
            [&done, &refused, &no_quorum, &unknown].map(|outcome| Exit::from(outcome) as u8);
        assert_eq!(codes, [0, 3, 5, 4]);
    }
}
