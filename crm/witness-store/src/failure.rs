//! Why a call to a store has failed.

use crm_http::ApiError;
use std::fmt;

/// How much of a server's message is kept.
const MESSAGE_CHARS_MAX: usize = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The name is unknown, or the connection failed.
    Unreachable,
    TimedOut,
    /// The store answers but cannot serve, for example because it has no leader.
    Unavailable,
    /// The store limits the rate of requests, or is full.
    Throttled,
    /// The credentials are wrong or expired, or lack a permission.
    Denied,
    /// One side does not accept the other's certificate.
    Certificate,
    /// A local file with credentials or certificates is unusable.
    File,
    /// There is no such bucket, or no such API, at this URL.
    NotFound,
    /// The store does not refuse a conflicting write, or returns an outdated value.
    NoCompareAndSwap,
    /// The answer is not what the service's documentation specifies.
    BadAnswer,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: FailureKind,
    /// One line for the operator.
    pub detail: String,
}

impl FailureKind {
    pub(crate) fn because(self, detail: impl Into<String>) -> Failure {
        Failure { kind: self, detail: detail.into() }
    }

    /// Whether the same request to the same server may succeed a moment later.
    pub(crate) fn is_transient(self) -> bool {
        matches!(self, Self::Unreachable | Self::TimedOut | Self::Unavailable | Self::Throttled)
    }

    /// The meaning of an HTTP status that comes without a more precise code.
    pub(crate) fn of_status(status: u16) -> FailureKind {
        match status {
            401 | 403 => FailureKind::Denied,
            300..=399 | 404 => FailureKind::NotFound,
            429 => FailureKind::Throttled,
            408 | 500..=599 => FailureKind::Unavailable,
            _ => FailureKind::BadAnswer,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.detail)
    }
}

impl std::error::Error for Failure {}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Failure {
        match error {
            ApiError::TimedOut => FailureKind::TimedOut.because("no answer in time"),
            ApiError::Unreachable(text) => FailureKind::Unreachable.because(quoted(&text)),
            ApiError::Certificate(text) => FailureKind::Certificate.because(quoted(&text)),
            ApiError::Protocol(text) => FailureKind::BadAnswer.because(quoted(&text)),
        }
    }
}

/// A server's text as one short line of printable characters.
pub(crate) fn quoted(text: &str) -> String {
    let printable = |c: char| if c.is_ascii_graphic() { c } else { ' ' };
    text.trim().chars().take(MESSAGE_CHARS_MAX).map(printable).collect()
}
