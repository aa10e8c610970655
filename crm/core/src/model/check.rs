//! A health check: a test that a node repeats, and the numbers of results that change its verdict.

use crate::types::id::CheckId;
use crate::types::time::Span;
use core::net::{IpAddr, SocketAddr};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The `check` of a resource or service, or an entry of `checks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub probe: Probe,
    /// Time between the beginnings of two probes. Probes never overlap.
    pub interval: Span,
    /// A probe that takes longer has failed.
    pub timeout: Span,
    /// Consecutive successes after which a failing check passes again.
    pub rise: u32,
    /// Consecutive failures after which the check fails.
    pub fall: u32,
}

/// A check that runs on every node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedCheck {
    pub id: CheckId,
    pub check: Arc<Check>,
}

/// What a check does each time. No probe resolves a name, so a failure of DNS moves nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Probe {
    /// A shell command that must exit with 0.
    Command {
        command: String,
        user: Option<String>,
    },
    Http(HttpProbe),
    /// A port that must accept a connection.
    Tcp {
        address: SocketAddr,
    },
    /// One of these addresses must answer an ICMP echo request.
    Ping {
        addresses: Vec<IpAddr>,
    },
}

impl Probe {
    /// Whether it connects to this address, as far as its definition shows.
    #[must_use]
    pub fn connects_to(&self, ip: IpAddr) -> bool {
        match self {
            Probe::Tcp { address } | Probe::Http(HttpProbe { address, .. }) => address.ip() == ip,
            Probe::Ping { .. } => false,
            Probe::Command { command, .. } => {
                let is_part = |c: char| match ip {
                    IpAddr::V4(_) => c.is_ascii_digit() || c == '.',
                    IpAddr::V6(_) => c.is_ascii_hexdigit() || c == ':',
                };
                command.split(|c| !is_part(c)).any(|part| part.parse() == Ok(ip))
            }
        }
    }
}

/// A `GET` request. It never goes through a proxy and follows no redirect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpProbe {
    pub url: String,
    /// Where the request goes, whatever the URL's host is called.
    pub address: SocketAddr,
    /// The accepted status codes. If empty, 200 to 399 are accepted.
    pub status: Vec<u16>,
    /// Text that the body must contain.
    pub expect: Option<String>,
    /// Whether the certificate of an `https` server is verified.
    pub tls_verify: bool,
    /// A PEM file with the certificates to trust instead of the system's.
    pub ca_file: Option<String>,
}

impl HttpProbe {
    #[must_use]
    pub fn accepts(&self, status: u16) -> bool {
        match self.status.is_empty() {
            true => (200..400).contains(&status),
            false => self.status.contains(&status),
        }
    }
}

/// Names the probe without its command or URL, which may contain secrets.
impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Probe::Command { .. } => f.write_str("command"),
            Probe::Http(http) => write!(f, "http {}", http.address),
            Probe::Tcp { address } => write!(f, "tcp {address}"),
            Probe::Ping { addresses } => {
                f.write_str("ping")?;
                addresses.iter().try_for_each(|address| write!(f, " {address}"))
            }
        }
    }
}
