//! The client of a health check. It is kept between requests, because loading certificates costs more than a request.

use crate::ca_file::{CaFileConnector, SeenExpiry};
use crate::{Expiry, Fixed, INVALID_URL, Response, Uri, config, explain, is_https};
use rustls::CertificateError;
use std::io::Read;
use std::net::SocketAddr;
use std::time::Duration;
use ureq::unversioned::transport::{Connector, TcpConnector};
use ureq::{Agent, Error};

/// How much of a body is read.
const BODY_BYTES_MAX: u64 = 1024 * 1024;
/// The headers of a request or a response must fit.
const BUFFER_BYTES: usize = 64 * 1024;

/// Which certificates of an `https` server are accepted.
#[derive(Clone, Copy, Debug)]
pub enum Trust<'a> {
    System,
    /// Those in this PEM file, and those that they have signed.
    File(&'a str),
    Any,
}

#[derive(Debug)]
pub enum CheckError {
    TimedOut,
    CertificateExpired,
    Io(std::io::Error),
    /// The server does not speak HTTP or TLS properly.
    Protocol(String),
}

/// Sends `GET` requests to one address, each over a new connection and never through a proxy.
#[derive(Debug, Clone)]
pub struct CheckClient {
    agent: Agent,
    url: Uri,
    seen: SeenExpiry,
}

impl CheckClient {
    /// # Errors
    /// The URL or the file of certificates is unusable.
    pub fn new(
        url: &str,
        address: SocketAddr,
        trust: Trust<'_>,
        timeout: Duration,
    ) -> Result<CheckClient, String> {
        let url: Uri = url.parse().map_err(|_| INVALID_URL)?;
        let config = config(&url, false, timeout)
            .proxy(None)
            .max_idle_connections(0)
            .input_buffer_size(BUFFER_BYTES)
            .output_buffer_size(BUFFER_BYTES / 4)
            .build();
        let seen = SeenExpiry::default();
        let trust = if is_https(&url) { trust } else { Trust::Any };
        let tls = CaFileConnector::of_check(trust, seen.clone())?;
        let connector = ().chain(TcpConnector::default()).chain(tls);
        Ok(CheckClient { agent: Agent::with_parts(config, connector, Fixed(address)), url, seen })
    }

    /// When the certificate expires that the server has presented since the last call.
    #[must_use]
    pub fn take_expiry(&self) -> Option<Expiry> {
        self.seen.replace(None)
    }

    /// Returns the response, whatever its status, with the first megabyte of its body.
    pub fn get(&self) -> Result<Response<Vec<u8>>, CheckError> {
        let request = crate::login::add(self.agent.get(&self.url)).header("Connection", "close");
        let (head, body) = request.call()?.into_parts();
        let mut bytes = Vec::new();
        body.into_reader().take(BODY_BYTES_MAX).read_to_end(&mut bytes).map_err(Error::from)?;
        Ok(Response::from_parts(head, bytes))
    }
}

impl From<Error> for CheckError {
    fn from(error: Error) -> CheckError {
        match error {
            Error::Timeout(_) => CheckError::TimedOut,
            Error::Io(error) if is_expiry(&error) => CheckError::CertificateExpired,
            Error::Io(error) => CheckError::Io(error),
            other => CheckError::Protocol(explain(other)),
        }
    }
}

fn is_expiry(error: &std::io::Error) -> bool {
    use CertificateError::{Expired, ExpiredContext};
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidCertificate(Expired | ExpiredContext { .. })))
}
