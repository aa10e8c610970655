//! The node's part in elections: whether it leads, stands or follows, and which coordinator it
//! follows.

use crate::consensus::election::Role;
use crate::types::id::{Epoch, NodeId};
use crate::types::time::Time;

#[derive(Clone)]
pub(super) struct ElectionState {
    pub(super) role: Role,
    highest_epoch: Epoch,
    /// When the node stands for election, unless a coordinator's heartbeat arrives first.
    pub(super) stand_at: Option<Time>,
    /// The coordinator whose last heartbeat showed a valid lease.
    pub(super) leader: Option<Leader>,
}

impl ElectionState {
    pub(super) fn new(highest_epoch: Epoch) -> ElectionState {
        ElectionState { role: Role::Follower, highest_epoch, stand_at: None, leader: None }
    }

    /// The highest epoch that the node has seen. It only grows.
    pub(super) fn highest_epoch(&self) -> Epoch {
        self.highest_epoch
    }

    pub(super) fn hear_of(&mut self, epoch: Epoch) {
        self.highest_epoch = self.highest_epoch.max(epoch);
    }

    /// R1: a node that can reach a live coordinator does not stand.
    pub(super) fn follow(&mut self, leader: Leader) {
        (self.leader, self.stand_at) = (Some(leader), None);
    }
}

/// A coordinator as others see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) node: NodeId,
    pub(crate) epoch: Epoch,
    pub(crate) heard: Time,
    pub(crate) report_seen: u64,
}
