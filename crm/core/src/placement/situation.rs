//! The input of placement.

use crate::data::packet::{Eligibility, GroupPhase};
use crate::data::readiness::Readiness;
use crate::data::record::{Failures, Grant, Intents};
use crate::data::status::UnmetNeed;
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};

/// The input of the placement.
#[derive(Clone, Debug)]
pub struct Situation<'a> {
    pub cluster: &'a Cluster,
    pub nodes: &'a SortedMap<NodeId, NodeSituation>,
    pub intents: &'a Intents,
    pub failures: &'a SortedMap<GroupId, SortedMap<NodeId, Failures>>,
    pub stale_marks: &'a SortedMap<GroupId, SortedMap<NodeId, String>>,
    pub grants: &'a SortedMap<GroupId, Grant>,
    /// The resources that a group's owner may still run of earlier definitions.
    pub retired: &'a SortedMap<GroupId, std::sync::Arc<Group>>,
    /// R46: the groups that their standby may take from a silent owner now.
    pub guarded: &'a SortedSet<GroupId>,
    /// R34: groups that cannot start until another one has stopped a resource, after a maintenance.
    pub held_up: &'a SortedMap<GroupId, GroupId>,
    /// Phase of a group on its owner, as last reported.
    pub phases: &'a SortedMap<GroupId, GroupPhase>,
    /// The nodes' reports on whether they could run a group. For replicated data, no report means
    /// no.
    pub eligible: &'a SortedMap<GroupId, SortedMap<NodeId, Eligibility>>,
    /// Groups that have waited long enough on their owner for an external fault to end.
    pub external_faults: &'a SortedMap<GroupId, FaultDuration>,
    /// The nodes on which a group had failed when it was left without one. They stay here after a
    /// retry and after `crm clear`, until the group has worked for a while.
    pub retried: &'a SortedMap<GroupId, SortedSet<NodeId>>,
    /// The nodes that are not online, but are expected back at any moment.
    pub paused: &'a SortedSet<NodeId>,
    /// The services that are being restarted node by node.
    pub restarting: &'a SortedSet<GroupId>,
    /// The nodes that get no group until they have rebooted (R45) or their update has ended (R44),
    /// each with the reason.
    pub to_reboot: &'a SortedMap<NodeId, String>,
    /// Groups that may run on a node although it is in standby, leaves or needs a reboot, because
    /// no other node can take them yet (R45, R47).
    pub kept: &'a SortedMap<GroupId, NodeId>,
    pub needs: &'a NeedsSituation,
    /// The nodes that are not known to be ready for a group (I11).
    pub unready: &'a SortedMap<GroupId, SortedMap<NodeId, Readiness>>,
    /// Role of each service on each node, as last reported; missing is unknown.
    pub roles: &'a SortedMap<ServiceId, SortedMap<NodeId, String>>,
    /// [`Placement::steps`](super::Placement::steps) of the last answer.
    pub steps: &'a Steps,
}

/// A node's state, as placement needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeSituation {
    /// Reachable, and has applied a record of this cluster. It may be given groups.
    Online,
    /// Reachable, but not ready to be given anything.
    Joining,
    /// Silent, and a fresh quorum still waits for it (`initdead`).
    Awaited,
    /// Silent, not proved dead: keeps its groups, gets nothing.
    Lost,
    /// Proved dead, or left: its groups are free.
    Gone,
}

/// For how long a group's owner has been unable to run it, though nothing failed there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultDuration {
    /// Long enough to move to a node that reports that it could run it.
    Awhile,
    /// Long enough to try a node that has reported nothing.
    Long,
}

/// What the caller knows about needs, and about the time that nodes have been fit.
#[derive(Clone, Debug, Default)]
pub struct NeedsSituation {
    /// What each online node lacks for each group.
    pub unmet: SortedMap<GroupId, SortedMap<NodeId, Vec<UnmetNeed>>>,
    /// The nodes that have been fit for a group for its `failback_delay`.
    pub failback_due: SortedSet<(GroupId, NodeId)>,
    /// Replaces `failback_delay` for a node to which the group has failed back before.
    pub longer_delays: SortedMap<(GroupId, NodeId), Span>,
}

impl NeedsSituation {
    pub(crate) fn failback_delay(&self, group: &Group, node: &NodeId) -> Span {
        let longer = self.longer_delays.get(&(group.id.clone(), node.clone()));
        longer.copied().unwrap_or(group.failback_delay)
    }
}

/// The groups that are on their way to a node. This is all that placement remembers.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Steps(pub(super) SortedMap<GroupId, Target>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Target {
    pub(super) node: NodeId,
    /// The node that owned the group. It equals `node` if the group only stops for its base.
    pub(super) from: Option<NodeId>,
    /// `None` if the group had to stop anyway, or did not run. A better node may then replace this.
    pub(super) step: Option<StepCause>,
}

/// Why placement stops a group that could stay where it is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StepCause {
    /// It or a colocated group is down, has lost its copy of the data, or lacks a need.
    Rescue,
    /// A service that it needs is to restart on its node.
    ServiceRestart,
    /// An operator has asked to move this group.
    Migration(GroupId),
    /// It is with its `otherwise` role, and a node has the role that it follows.
    ReturnToRole,
    /// It makes room for this group, which it avoids.
    GivesWay(GroupId),
    Failback,
}
