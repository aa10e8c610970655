//! Services with roles: which standbys count, which node may become the primary, and when.
//!
//! This folder writes `ledgers` and `primaries` in the record. It also ends the rename of a service
//! in `rollouts`, and forgets the failures of a standby that is in sync again.

mod data_positions;
mod managed_services;
mod observed_primaries;
mod primary_report;
mod replica_lag;
mod switchovers;

pub(crate) use managed_services::{
    elect_primaries, ledgers_differ, note_chosen_positions, note_grants,
};
pub(crate) use observed_primaries::{carry_primaries, discount_stale_primaries};

use crate::data::record::Record;
use crate::data::replication::{CopyReport, Position};
use crate::placement::NodeSituation;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;
use observed_primaries::Rivals;
use replica_lag::{ReplicaLag, Replicas};

type Situations = SortedMap<NodeId, NodeSituation>;
/// The online nodes of a service, each with its last report.
type CopyReports<'a> = SortedMap<&'a NodeId, Option<&'a CopyReport>>;

/// What the coordinator remembers about the services, beyond the record.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Databases {
    replica_lag: ReplicaLag,
    rivals: Rivals,
    /// The position that a successor must receive before a primary leaves an emptied node.
    switchovers: SortedMap<GroupId, Position>,
}

impl Databases {
    /// R49: notes the promotions of observed services in `next`.
    pub(crate) fn observe_primaries(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        wake_up: &mut WakeUp,
    ) {
        self.rivals.update_primaries(scene, next, wake_up);
    }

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
