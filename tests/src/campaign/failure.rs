//! What the judges can find.

use super::site::NAMES;
use std::time::Duration;

pub type Verdict<T = ()> = Result<T, Failure>;

/// It ends the work with a cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("clients are unserved, although {} has every acknowledged row", NAMES[*.0])]
    DownBesideGoodCopy(usize),
    #[error("clients are unserved, and the status of {} names no command for {:?}", NAMES[*.0], .1)]
    NoAdvice(usize, Vec<Excuse>),
    #[error("the service was stopped on {}, which could have kept it", NAMES[*.0])]
    ServingNodeStopped(usize),
    #[error("{} served and had no fault, but was switched off", NAMES[*.0])]
    ServingNodeSwitchedOff(usize),
    #[error("{} serves without {} acknowledged rows", NAMES[*.0], .1)]
    RowsLost(usize, usize),
    #[error("the cluster does not come to rest: {0}")]
    NoRest(String),
    #[error("waited in vain until {0}")]
    Overdue(String),
    #[error("`{0}` has failed on a healthy cluster")]
    CommandFailed(String),
    #[error("the nodes have recorded {recorded:.1?} without service, and the client {seen:.1?}")]
    WrongRecord { recorded: Duration, seen: Vec<Duration> },
    #[error("one fault has opened these pages: {0:?}")]
    TooManyPages(Vec<String>),
    /// This is no failure of crm, but the cluster has to be replaced.
    #[error("the operator has given up the changes of one node")]
    Diverged,
}

/// A fact that crm cannot know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The node has booted alone, and its peer may have continued without it.
    BootedAlone,
    /// Both nodes were shut down, and no device tells whether the peer is off or boots slowly.
    PeerMayBeBooting,
    /// The peer is off, and may have acknowledged writes that this copy lacks.
    PeerMayHaveNewerData,
}
