//! A precheck: the readiness checks, made on demand before an edit or a move.

use super::{ReadinessFault, Subject};
use crate::model::Cluster;
use crate::types::id::{GroupId, ResourceId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The protocol version that knows prechecks.
pub const PRECHECK_MINOR: u8 = 6;
/// After this time a node answers with the results that it has.
pub const PRECHECK_LIMIT: Span = Span::secs(25);

/// What one node is asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Precheck {
    /// A configuration that is about to be applied. `None` stands for the one in force.
    pub text: Option<String>,
    /// Could these groups and services start there?
    pub starts: SortedSet<GroupId>,
    /// Could these groups stop there?
    pub stops: SortedSet<GroupId>,
}

/// One start or stop of a precheck. [`crate::Node::precheck_order`] makes its order when its turn
/// comes, because to make hundreds of them at once would delay the heartbeats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrecheckTask {
    pub(crate) subject: Subject,
    /// The parsed [`Precheck::text`].
    pub(crate) edited: Option<Arc<Cluster>>,
    /// The group is to run on this node afterwards.
    pub(crate) stays: bool,
}

impl PrecheckTask {
    #[must_use]
    pub fn group(&self) -> Option<&GroupId> {
        self.subject.group()
    }
}

/// A group is missing if its checks have not ended.
pub type PrecheckAnswer = SortedMap<GroupId, PrecheckFindings>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct PrecheckFindings {
    pub faults: Vec<ReadinessFault>,
    pub unverified: SortedMap<ResourceId, String>,
    /// The new resources that run already, although the cluster has not started them.
    pub running: Vec<ResourceId>,
    /// What would make the stop fail.
    pub in_use: Option<String>,
}
