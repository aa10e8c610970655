//! A precheck: the readiness checks, made on demand before an edit or a move.

use super::{ReadinessFault, Subject};
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, ResourceId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The time that a precheck has, besides the timeouts of its slowest group.
const PRECHECK_MARGIN: Span = Span::secs(5);

/// The least time for a precheck.
const PRECHECK_LIMIT_MIN: Span = Span::secs(25);
const PRECHECK_LIMIT_MAX: Span = Span::secs(3600);

impl Precheck {
    #[must_use]
    pub fn limit(&self) -> Span {
        self.limit.clamp(PRECHECK_LIMIT_MIN, PRECHECK_LIMIT_MAX)
    }
}

/// The time that the checks may take, if each `validate` of one group uses its whole timeout.
#[must_use]
pub fn precheck_limit(cluster: &Cluster) -> Span {
    let of_group = |group: &Group| {
        let needed = group.needs.iter().filter_map(|need| cluster.everywhere_service(need));
        let resources = needed.chain([group]).flat_map(|group| &group.resources);
        resources.fold(PRECHECK_MARGIN, |sum, resource| {
            let calls = 1 + u64::from(resource.options.validate.is_some());
            sum + resource.timeouts.status * calls
        })
    };
    cluster.all_groups().map(of_group).max().unwrap_or(PRECHECK_MARGIN)
}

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
    /// After this time the node answers with the results that it has.
    pub limit: Span,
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
