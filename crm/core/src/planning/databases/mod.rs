//! Managed services: which standbys count, which node may become the primary, and when.
//!
//! This folder writes `ledgers` in the record. It also ends the rename of a service in `rollouts`,
//! and forgets the failures of a standby that is in sync again.

mod data_positions;
mod managed_services;
mod primary_report;
mod replica_lag;
mod switchovers;

pub(crate) use managed_services::{
    elect_primaries, ledgers_differ, note_chosen_positions, note_grants,
};

use crate::data::record::Record;
use crate::data::replication::{CopyReport, Position};
use crate::placement::NodeSituation;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;
use replica_lag::{ReplicaLag, Replicas};

type Situations = SortedMap<NodeId, NodeSituation>;
/// The online nodes of a service, each with its last report.
type CopyReports<'a> = SortedMap<&'a NodeId, Option<&'a CopyReport>>;

/// What the coordinator remembers about the managed services, beyond their ledgers.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Databases {
    replica_lag: ReplicaLag,
    /// The position that a successor must receive before a primary leaves an emptied node.
    switchovers: SortedMap<GroupId, Position>,
}

impl Databases {
    /// The replicas that exceed a limit of lag, for [`elect_primaries`].
    pub(crate) fn lagging_replicas(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        wake_up: &mut WakeUp,
    ) -> Replicas {
        let lagging = self.replica_lag.update(scene, next);
        wake_up.at(self.replica_lag.next_due(scene.now()));
        lagging
    }
}
