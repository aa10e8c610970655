//! The verdict of a check, and why a probe failed.

use crate::types::id::ResourceId;
use crate::types::time::Span;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The verdict of a check on one node. It travels in packets like [`CheckFailure`]: append new
/// variants, and never change the fields of one.
///
/// `Pending` and `Unknown` are neither healthy nor failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Health {
    /// The check has only just begun.
    #[default]
    Pending,
    Passing,
    Failing(CheckFailure),
    /// This node cannot run the probe, which says nothing about the service.
    Unknown {
        reason: String,
    },
}

/// Why a probe failed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckFailure {
    TimedOut {
        after: Span,
    },
    /// The command exited with this code; `output` is the end of what it printed.
    Exited {
        code: i32,
        output: String,
    },
    Signalled {
        signal: i32,
    },
    /// The connection was refused or broke, there is no route, or TLS or HTTP failed.
    Connection {
        error: String,
    },
    HttpStatus {
        status: u16,
    },
    /// The body lacks the text of `expect`.
    TextMissing,
    /// Waiting does not cure this failure. It stays on its node: see `Health::for_report`.
    CertificateExpired,
}

/// A resource whose check fails or cannot be run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckFault {
    pub resource: ResourceId,
    pub health: Health,
}

impl Health {
    #[must_use]
    pub fn is_passing(&self) -> bool {
        *self == Health::Passing
    }

    #[must_use]
    pub fn is_failing(&self) -> bool {
        matches!(self, Health::Failing(_))
    }

    /// The verdict in the terms that nodes of all releases understand.
    pub(crate) fn for_report(&self) -> Health {
        match self {
            Health::Failing(failure @ CheckFailure::CertificateExpired) => {
                Health::Failing(CheckFailure::Connection { error: failure.to_string() })
            }
            other => other.clone(),
        }
    }
}

/// The predicate of a sentence whose subject is the check.
impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Health::Pending => f.write_str("has no result yet"),
            Health::Passing => f.write_str("passes"),
            Health::Failing(failure) => write!(f, "fails: {failure}"),
            Health::Unknown { reason } => write!(f, "cannot be run: {reason}"),
        }
    }
}

impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CheckFailure::TimedOut { after } => write!(f, "no answer within {after}"),
            CheckFailure::Exited { code, output } if output.is_empty() => {
                write!(f, "exit code {code}")
            }
            CheckFailure::Exited { code, output } => write!(f, "exit code {code}: {output}"),
            CheckFailure::Signalled { signal } => write!(f, "killed by signal {signal}"),
            CheckFailure::Connection { error } => f.write_str(error),
            CheckFailure::HttpStatus { status } => write!(f, "HTTP status {status}"),
            CheckFailure::TextMissing => f.write_str("the response lacks the expected text"),
            CheckFailure::CertificateExpired => f.write_str("the server's certificate has expired"),
        }
    }
}
