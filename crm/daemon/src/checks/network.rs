//! The probes `tcp` and `ping`. They start no process and never block their thread.

use super::full_proxy::{FullProxy, NoAnswer};
use crate::system::icmp::{self, PingError};
use crm_agents::health_checks::http::is_local_shortage;
use crm_core::data::checks::{CheckFailure, Health};
use crm_core::types::time::Span;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;

pub(super) async fn tcp(address: SocketAddr, timeout: Span, full_proxy: &FullProxy) -> Health {
    let limit = Duration::from_micros(timeout.as_micros());
    let connection = tokio::time::timeout(limit, TcpStream::connect(address)).await;
    let no_answer = connection.is_err().then_some(NoAnswer::TimedOut);
    let result = match connection {
        // A connection to a free local port can connect to itself (TCP simultaneous open).
        Ok(Ok(stream)) if stream.local_addr().is_ok_and(|own| own == address) => {
            failed(&ErrorKind::ConnectionRefused.into())
        }
        Ok(Ok(_)) => Health::Passing,
        Ok(Err(error)) => failed(&error),
        Err(_) => Health::Failing(CheckFailure::TimedOut { after: timeout }),
    };
    full_proxy.review(address, result, no_answer).await
}

/// Passes as soon as one address answers, and fails only if every one was tried.
pub(super) async fn ping(addresses: &[IpAddr], timeout: Span) -> Health {
    let limit = Duration::from_micros(timeout.as_micros());
    let mut pings: FuturesUnordered<_> =
        addresses.iter().map(|address| icmp::ping(*address, limit)).collect();
    let mut result = Health::Failing(CheckFailure::TimedOut { after: timeout });
    while let Some(ping) = pings.next().await {
        match ping {
            Ok(true) => return Health::Passing,
            Err(PingError::NoSocket(reason)) => result = Health::Unknown { reason },
            Err(PingError::NotSent(error)) if result.is_failing() => result = failed(&error),
            Ok(false) | Err(PingError::NotSent(_)) => {}
        }
    }
    result
}

fn failed(error: &Error) -> Health {
    match is_local_shortage(error) {
        true => Health::Unknown { reason: error.to_string() },
        false => Health::Failing(CheckFailure::Connection { error: error.to_string() }),
    }
}
