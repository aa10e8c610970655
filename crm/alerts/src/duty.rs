//! Decides which node sends. Every node derives that from the same status.

use crm_api::Snapshot;
use crm_core::data::status::{NodeState, NodeStatus, WithoutQuorum};
use crm_core::types::id::NodeId;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Duty {
    pub(crate) me: Option<NodeId>,
    /// The reachable nodes that can send: the coordinator, then the others by name. The first one
    /// is the sender.
    pub(crate) able: Vec<NodeId>,
    pub(crate) quorum: bool,
    /// The number of nodes whose heartbeats arrive, with this one.
    pub(crate) heard: usize,
    /// This node has just booted or is cut off, so the others may have a quorum and serve everything.
    pub(crate) is_blind: bool,
}

impl Duty {
    pub(crate) fn of(snapshot: &Snapshot) -> Duty {
        let status = &snapshot.status;
        let coordinator = status.coordinator.as_ref().filter(|_| status.quorum);
        let online = status.nodes.iter().filter(|node| node.state == NodeState::Online);
        let mut able: Vec<NodeId> = online.map(|node| node.id.clone()).collect();
        if able.is_empty() {
            able.extend(status.node.clone());
        }
        able.sort_by_key(|node| (Some(node) != coordinator, node.clone()));
        able.retain(|node| !snapshot.background.without_alert_service.contains(node));
        let voters = || status.nodes.iter().chain(&status.witness).filter(|node| node.voter);
        let reachable = voters().filter(|node| node.state == NodeState::Online).count();
        let is_heard =
            |it: &&NodeStatus| matches!(it.state, NodeState::Online | NodeState::Joining);
        let is_minority = reachable * 2 < voters().count();
        let is_new = status.nodes.iter().any(|node| node.state == NodeState::Unseen);
        let mut groups = status.groups.iter();
        let acts_alone = groups.any(|it| it.without_quorum == Some(WithoutQuorum::Maintained));
        Duty {
            me: status.node.clone(),
            able,
            quorum: status.quorum,
            heard: status.nodes.iter().chain(&status.witness).filter(is_heard).count(),
            is_blind: !status.quorum && (is_minority || is_new && !acts_alone),
        }
    }

    /// 0 for the sender.
    pub(crate) fn rank(&self) -> Option<usize> {
        self.able.iter().position(|node| Some(node) == self.me.as_ref())
    }

    pub(crate) fn is_sender(&self) -> bool {
        self.rank() == Some(0)
    }
}
