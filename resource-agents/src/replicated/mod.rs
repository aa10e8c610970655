//! What the built-in agents of replicated databases share.
//!
//! `certificates` serves all of them. The other files carry out the actions of a
//! managed service for a [`Database`], which ranks its copies by score: MariaDB and Redis.

pub(crate) mod actions;
pub(crate) mod certificates;
pub(crate) mod fields;
pub(crate) mod markers;
mod status;

use std::io;
use std::os::unix::fs::{DirBuilderExt, chown};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::contract::deadline::Deadline;
use crate::contract::silence::Silent;
use crate::contract::{Failure, Outcome};
use crate::shared::syscall::{self, Credentials};
use crate::supervised::untrusted_paths;
use crm_metadata::replica::Position;

/// The identifier that clusters have recorded for every service that ranks by score.
pub(crate) const SYSTEM: &str = "ocf-service";
/// How long a primary that stops waits for its replicas.
pub(crate) const CATCH_UP: Duration = Duration::from_secs(10);
/// A link counts as broken when the primary's heartbeat is this much overdue.
pub(crate) const SILENCE: Duration = Duration::from_secs(3);
const MAX_PASSWORD_BYTES: u64 = 4096;

/// This node's server of a managed service.
pub(crate) trait Database {
    /// The server's main process, whoever started it.
    fn process(&self) -> Result<Option<i32>, Failure>;

    /// Fails if this node lacks something that the service needs.
    fn validate(&self) -> Outcome;

    /// Reports the attributes that the files hold.
    fn report_files(&self) -> Files;

    /// Asks the running server for its state.
    fn check(&self, deadline: Deadline) -> Result<State, QueryError>;

    /// Asks the running server for any answer.
    fn ping(&self, deadline: Deadline) -> Result<(), QueryError>;

    /// Replaces the data of a stopped replica, if they are unusable or an operator has asked for it.
    fn renew_data(&self, primary: &str) -> Outcome;

    /// Starts a server that neither takes writes nor replicates, or waits for one that runs.
    fn launch(&self) -> Outcome;

    /// Makes the running server a replica of this node.
    fn follow(&self, primary: &str) -> Outcome;

    fn promote(&self) -> Outcome;

    /// Stops the server. A primary first gives its replicas time to receive its last writes.
    fn shut_down(&self) -> Outcome;

    /// Reports what the successor of the stopped primary must have.
    fn report_final_position(&self);
}

/// The contents of the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Files {
    Usable,
    Missing,
    /// A new copy has replaced only some of them.
    Incomplete,
}

/// The state of a running server. Each fault is a message for the operator.
pub(crate) enum State {
    Primary {
        position: Option<Position>,
        fault: Option<String>,
    },
    /// It does not follow the node that is the primary now.
    Detached,
    /// A replica with a fault that the primary's death would not explain.
    Faulty {
        fault: String,
        /// [`Database::follow`] can repair it.
        is_repairable: bool,
    },
    Replica(Replication),
}

/// A replica's view of its primary.
pub(crate) struct Replication {
    pub(crate) streams: bool,
    /// How much of the primary's log it has received.
    pub(crate) position: Position,
    /// Identifies that log, if each start of the primary begins a new one.
    pub(crate) history: Option<u64>,
    /// It has all that it had received before its last restart.
    pub(crate) is_caught_up: bool,
    /// The server's own settings forbid its promotion.
    pub(crate) is_excluded: bool,
}

/// Why a query has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueryError {
    /// The server did not answer in time, or says that it is busy.
    Silent(String),
    /// The server works, but turns the agent away: it is full, or the login is wrong.
    Refused(String),
    Failed(String),
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Failure {
        match error {
            QueryError::Silent(why) => Failure::generic(why).silent(Silent::Server),
            QueryError::Refused(why) | QueryError::Failed(why) => Failure::generic(why),
        }
    }
}

/// Works on files that the server's user controls, with no more than that user's rights.
pub(crate) fn as_owner<T>(
    owner: &Credentials,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    if nix::unistd::geteuid().is_root() { syscall::with_rights_of(owner, work)? } else { work() }
}

/// Creates the directory of a socket, pid file or log, as the distribution's unit would.
pub(crate) fn create_parent(file: &Path, owner: &Credentials) -> Outcome {
    let Some(directory) = file.parent().filter(|it| !it.exists()) else { return Ok(()) };
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(directory)
        .and_then(|()| untrusted_paths::check_directory(directory))
        .and_then(|()| chown(directory, Some(owner.uid.as_raw()), Some(owner.gid.as_raw())))
        .map_err(|error| Failure::system(format!("cannot create {}", directory.display()), &error))
}

/// The first line of a `password_file`.
pub(crate) fn read_password(file: &Path) -> Result<String, Failure> {
    let bytes = untrusted_paths::read(file, MAX_PASSWORD_BYTES, None).map_err(|error| {
        Failure::installed(format!("cannot read `password_file`, {}: {error}", file.display()))
    })?;
    crm_text::password(&bytes)
        .map_err(|fault| Failure::installed(format!("{} {fault}", file.display())))
}

pub(crate) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
