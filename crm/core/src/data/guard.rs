//! What the cluster knows about a group with `early_takeover`, whose standby is its fence (R46).

use super::record::Record;
use crate::types::id::{GroupId, Incarnation, NodeId, Stamp};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

/// The record's entry that says: the copy on `standby` guards `owner`. Until that copy is marked as
/// stale or gets another generation, it has every write that the owner has completed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Guard {
    pub owner: NodeId,
    pub standby: NodeId,
    pub copy: GuardedCopy,
    pub state: GuardState,
}

/// What is known of the standby's copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GuardedCopy {
    /// No generation is known from before the owner could write, so any may hide a resync.
    #[default]
    Unreported,
    Generation(String),
    /// The copy is marked as stale only because its generation has changed. The owner's copy need
    /// not be the newer one, because an owner without a disk writes to the standby alone.
    Doubtful,
    /// A stale mark has decided between the two copies.
    Decided,
}

impl GuardedCopy {
    pub(crate) fn generation(&self) -> Option<&str> {
        match self {
            GuardedCopy::Generation(generation) => Some(generation),
            GuardedCopy::Unreported | GuardedCopy::Doubtful | GuardedCopy::Decided => None,
        }
    }
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum GuardState {
    /// The watchdog wait applies.
    #[default]
    Unconfirmed,
    /// This daemon instance of the owner has found the copy current, and its own settings safe.
    Confirmed(Incarnation),
    /// The owner lost its grant in this version, and has not reported a stop since.
    Displaced(Stamp),
    /// The owner has stopped the group, for example by a reboot, and has not found the standby's
    /// copy current since. It may have written alone after a resync.
    Stopped,
}

impl Guard {
    pub(crate) fn is_displaced(&self) -> bool {
        matches!(self.state, GuardState::Displaced(_))
    }

    /// Whether the entry is about a former owner. The standby then starts only with a copy of the
    /// entry's generation.
    pub(crate) fn is_of_former_owner(&self) -> bool {
        self.is_displaced() || self.state == GuardState::Stopped
    }
}

impl Record {
    /// Whether the group may still run on this node, which has lost it.
    pub(crate) fn is_displaced(&self, group: &GroupId, node: &NodeId) -> bool {
        self.guards.get(group).is_some_and(|guard| guard.is_displaced() && guard.owner == *node)
    }

    /// Whether the node is a former owner that can complete no write. The new owner marks its copy
    /// only after the forced disconnect.
    pub(crate) fn is_cut_off(&self, group: &GroupId, node: &NodeId) -> bool {
        self.is_displaced(group, node) && self.is_stale(group, node)
    }
}

/// What a group's agents are told about its early takeover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub enum EarlyTakeover {
    #[default]
    Off,
    On,
    /// This node has the grant, and the former owner may still run the group. Unless `generation`
    /// is empty, that node has yet to be cut off, and this copy must be of that generation.
    FormerOwner {
        generation: String,
    },
}

/// How long a group with `early_takeover` would wait if its owner fell silent now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TakeoverTime {
    pub after: Span,
    /// Why `after` is the watchdog wait. `None` if the takeover would be early.
    pub not_early: Option<NotEarly>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum NotEarly {
    #[error("it is in maintenance")]
    Maintenance,
    #[error("a copy is stale")]
    StaleCopy,
    #[error("the owner's watchdog is not armed")]
    NotArmed,
    #[error("the standby does not report a copy that guards the owner")]
    Standby,
    #[error("the owner has not confirmed the standby's copy")]
    Unconfirmed,
    #[error("there would be no quorum without the owner")]
    NoSpareVote,
}

impl std::fmt::Display for TakeoverTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let after = self.after;
        match self.not_early {
            None => write!(f, "early, after {after} of silence"),
            Some(why) => write!(f, "not before the watchdog wait ({after}), because {why}"),
        }
    }
}
