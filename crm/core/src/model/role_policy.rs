//! Which nodes of a managed service should be its primary, and for which standbys its commits wait.

use super::Failback;
use crate::types::id::NodeId;
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

/// The keys of a managed service that tell its nodes apart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolePolicy {
    /// The nodes that should be the primary, best first.
    pub prefer: Vec<NodeId>,
    pub failback: Failback,
    /// How long a preferred node has to be in sync before the primary returns to it.
    pub failback_delay: Span,
    pub wait_for: WaitFor,
    /// Commits never wait for these standbys, so no failover promotes them. Empty with `sync:
    /// off`.
    pub asynchronous: Vec<NodeId>,
    pub never_promote: Vec<NodeId>,
}

impl Default for RolePolicy {
    fn default() -> RolePolicy {
        RolePolicy {
            prefer: Vec::new(),
            failback: Failback::Manual,
            failback_delay: Span::secs(60),
            wait_for: WaitFor::All,
            asynchronous: Vec::new(),
            never_promote: Vec::new(),
        }
    }
}

impl RolePolicy {
    /// Whether the configuration lets a failover promote this node.
    #[must_use]
    pub fn may_take_over(&self, node: &NodeId) -> bool {
        !self.asynchronous.contains(node) && !self.never_promote.contains(node)
    }
}

/// How many of the synchronous standbys must have a commit before it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WaitFor {
    #[default]
    All,
    One,
}
