//! The results of readiness checks, as they appear in reports and in the status.
//!
//! The enums travel in packets: append new variants, and never change the fields of one.
//! `thiserror` only derives `Display` here.

use crate::data::certificate::ExpiringCertificate;
use crate::types::id::{Digest, GroupId, NodeId, ResourceId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Whether a node could take a group over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Readiness {
    /// It has passed every check within the interval. `unverified` names the resources that can be
    /// checked only where the group runs, each with what its agent has said.
    Ready { unverified: SortedMap<ResourceId, String> },
    /// It has no current result: it has just started, or the group has just changed or moved.
    Pending,
    /// It runs a release that makes no such checks.
    Unsupported,
    /// `faults` is not empty.
    NotReady { faults: Vec<ReadinessFault> },
}

impl Readiness {
    #[must_use]
    pub fn is_ready(&self) -> bool {
        matches!(self, Readiness::Ready { .. })
    }

    #[must_use]
    pub fn faults(&self) -> &[ReadinessFault] {
        match self {
            Readiness::NotReady { faults } => faults,
            _ => &[],
        }
    }

    /// Whether a check has found a copy that the node is not known to be stopping.
    #[must_use]
    pub fn has_copy(&self) -> bool {
        self.faults().iter().any(ReadinessFault::is_copy_left_running)
    }

    /// The first fault that speaks against starting the group there. A second copy is no such
    /// fault, because it stops being one when its node gets the group.
    #[must_use]
    pub fn obstacle(&self) -> Option<&ReadinessFault> {
        self.faults().iter().find(|fault| !matches!(fault, ReadinessFault::SecondCopy { .. }))
    }
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Readiness::Ready { unverified } => {
                f.write_str("ready")?;
                unverified.iter().try_for_each(|(resource, reason)| {
                    write!(f, "; {resource} cannot be checked here ({reason})")
                })
            }
            Readiness::Pending => f.write_str("not checked yet"),
            Readiness::Unsupported => f.write_str("not checked: it reports no results"),
            Readiness::NotReady { faults } => {
                let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
                write!(f, "not ready: {}", faults.join("; "))
            }
        }
    }
}

/// Why a node is not ready. The serialised name of a variant is its stable code.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum ReadinessFault {
    #[error("its readiness checks do not finish")]
    Overdue,
    #[error("the agent of {resource} is not installed: {reason}")]
    AgentMissing { resource: ResourceId, reason: String },
    /// The agent's `validate` has failed.
    #[error("{resource}: {reason}")]
    Invalid { resource: ResourceId, reason: String },
    /// `resource` is unknown once the node is stopping the copy.
    #[error("a second copy{} runs there", .resource.as_ref().map(|id| format!(" of {id}")).unwrap_or_default())]
    SecondCopy { resource: Option<ResourceId> },
    #[error("{path} differs from the file on {owner}")]
    FileDiffers { path: String, owner: NodeId },
    #[error("{path} cannot be read on {node}: {reason}")]
    FileUnreadable { path: String, node: NodeId, reason: String },
    #[error("{directory} cannot be written: {reason}")]
    NotWritable { directory: String, reason: String },
    #[error("no interface has {address}, its address on link {link}")]
    LinkAddressMissing { link: u8, address: String },
    /// The resource does not run there, but its disk is mounted.
    #[error("{detail}{}", if *.writable { "" } else { " (read-only)" })]
    DiskMounted { resource: ResourceId, writable: bool, detail: String },
    /// Its kernel can no longer be trusted. Its groups leave, and it gets none (R45).
    #[error("it needs a reboot, because {reason}")]
    NeedsReboot { reason: String },
}

impl ReadinessFault {
    /// Such a fault matters even on a node that may not run the group.
    #[must_use]
    pub fn is_second_copy(&self) -> bool {
        matches!(self, ReadinessFault::SecondCopy { .. } | ReadinessFault::DiskMounted { .. })
    }

    pub(crate) fn is_copy_left_running(&self) -> bool {
        matches!(self, ReadinessFault::SecondCopy { resource: Some(_) })
    }
}

/// What a node has found out about a link by sending full-size datagrams over it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkFinding {
    /// Small datagrams get through, and full-size ones do not.
    LargeDatagramsLost { from: NodeId, to: NodeId, link: u8 },
    /// The wall clocks differ. No decision depends on them.
    ClockSkew { ahead: NodeId, behind: NodeId, by: Span },
}

/// A file under `same_files`, as one node has found it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FileState {
    /// The digest of its content. It stays out of the status, where it would help to guess a
    /// secret.
    Content(Digest),
    Unreadable(String),
}

/// Why a node's configured watchdog could not prove that node dead.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WatchdogFault {
    /// The device cannot be armed or fed, for this reason.
    Unusable(String),
    /// The node has no fencing device, and the cluster has no third vote (R13).
    TooFewVotes,
}

/// A slip in a node's set-up that loses data or makes a takeover fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct SetupFault {
    /// `None` if it is about fencing.
    pub resource: Option<(GroupId, ResourceId)>,
    pub reason: String,
    pub help: String,
}

/// The findings that concern a node as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeFindings {
    pub faults: Vec<ReadinessFault>,
    pub links: SortedSet<LinkFinding>,
    /// A fault of the watchdog. It is not among the `faults`, because the node can still run
    /// groups.
    pub watchdog: Option<WatchdogFault>,
    /// Faults in the set-up of the node's fencing and of its own groups. These do not make the node
    /// unfit either.
    pub setup: Vec<SetupFault>,
    /// The certificates that the node's `https` checks have seen, if they expire soon.
    pub certificates: SortedSet<ExpiringCertificate>,
}

/// A node's findings about one group that it does not own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupFindings {
    pub faults: Vec<ReadinessFault>,
    pub unverified: SortedMap<ResourceId, String>,
}

/// A node's results. It has no times, so it changes only when a result does: the node itself takes
/// out each pass that has become too old.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ReadinessReport {
    pub node: NodeFindings,
    /// The checks of the node as a whole have a current result.
    pub node_checked: bool,
    /// A group that is not here has no current result.
    pub groups: SortedMap<GroupId, GroupFindings>,
    /// The answers to the coordinator's requests before a move, each with the obstacle if any.
    pub moves: SortedMap<GroupId, (crate::data::data_report::CheckRequest, Option<String>)>,
}

impl ReadinessReport {
    /// The fault, if the reporting node needs a reboot.
    pub(crate) fn needs_reboot(&self) -> Option<&ReadinessFault> {
        self.node.faults.iter().find(|it| matches!(it, ReadinessFault::NeedsReboot { .. }))
    }

    /// Why the reporting node could not take the group over.
    pub(crate) fn first_fault(&self, group: &GroupId) -> Option<&ReadinessFault> {
        let of_group = self.groups.get(group).into_iter().flat_map(|found| &found.faults);
        self.node.faults.iter().chain(of_group).next()
    }
}
