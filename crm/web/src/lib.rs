//! `crm web`: the state of the cluster for browsers, Prometheus and load balancers.
//!
//! It reads the control socket like any user of the group `crm`, and can change nothing. It is a
//! separate process, so that visitors cost the daemon at most one query a second.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod access;
mod clients;
mod dashboard;
mod health;
mod http;
mod metrics;
mod past;
mod refused_logins;
mod routes;
mod status_cache;

pub use access::{Access, AccessError};

use status_cache::Source;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;

/// The bound socket.
#[derive(Debug)]
pub struct Web {
    listener: TcpListener,
    source: Arc<Source>,
}

impl Web {
    /// Binds `listen`, and begins to follow the history of the daemon behind that control socket.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn bind(listen: SocketAddr, control: PathBuf) -> io::Result<Web> {
        let listener = TcpListener::bind(listen)?;
        Ok(Web { listener, source: Source::start(control)? })
    }

    /// Where it listens.
    ///
    /// # Errors
    /// The socket's address cannot be read.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Serves until the process ends, to the clients that `access` admits. `log` gets the refusals.
    ///
    /// # Errors
    /// The event loop cannot be set up.
    pub fn serve(self, access: Access, log: fn(&str)) -> io::Result<()> {
        http::serve(self.listener, access, log, move |target| routes::answer(target, &self.source))
    }
}
