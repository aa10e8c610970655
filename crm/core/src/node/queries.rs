//! What a shell can ask a node, or tell it, besides inputs and outputs.

use super::Node;
use crate::data::dropped_packets::DroppedPackets;
use crate::data::readiness::{ReadinessFault, ReadinessOrder, Subject};
use crate::data::record::Record;
use crate::data::rollback::DiskCounters;
use crate::data::status::Status;
use crate::data::witness_store::StoreValue;
use crate::maintenance::MaintenanceSeen;
use crate::status::Snapshot;
use crate::types::id::{GroupId, Incarnation, LockId, NodeId, Stamp, StoreId};
use crate::types::time::Time;
use crm_collections::SortedMap;

impl Node {
    /// Names this boot of the machine. Without it, `crm reboot` does not take this node.
    pub fn set_boot_id(&mut self, id: String) {
        self.local.set_boot_id(id);
    }

    /// The addresses of the groups with `drain` that are on their way from or to this node. Ask
    /// after each input, and act on the answer before the outputs.
    #[must_use]
    pub fn held_addresses(&self) -> Vec<crate::data::planned_move::HeldAddress> {
        self.local.held_addresses(self.base.view())
    }

    /// The addresses that any node holds back for a planned move. A failed probe of one of them
    /// shows no fault (R43).
    #[must_use]
    pub fn drained_addresses(&self) -> Vec<String> {
        crate::local_groups::planned_moves::drained_addresses(self.base.view())
    }

    /// This node's own view; complete if it coordinates.
    #[must_use]
    pub fn status(&self, now: Time) -> Status {
        self.snapshot().status(now)
    }

    /// Whether the last input was an accepted packet: a new one, from a daemon instance that has
    /// proved itself live. A shell may learn a sender's address only from such packets.
    #[must_use]
    pub fn accepted(&self) -> bool {
        self.base.members.accepted()
    }

    /// The last daemon instance of that node that this one has admitted.
    #[must_use]
    pub fn instance_of(&self, node: &NodeId) -> Option<Incarnation> {
        self.base.view().live_instance(node)
    }

    /// The counts of authentic packets that were ignored.
    #[must_use]
    pub fn refused(&self) -> DroppedPackets {
        self.base.members.dropped_packets()
    }

    /// Sets the wall clock, in seconds since 1970. It only dates revisions.
    pub fn set_date(&mut self, date: u64) {
        self.base.env.date = date;
    }

    /// Names the lock that this daemon holds on its state directory. A peer admits an instance at
    /// once if the previous one held the same lock.
    pub fn holds_lock(&mut self, lock: LockId) {
        self.base.members.note_lock(lock);
    }

    /// The shell announces this node's link addresses whenever this changes to another `Some`.
    ///
    /// A peer may be late because a machine with the same addresses has drawn its packets away.
    /// A clone announces too, because it must receive its refusal. One announcement can lose
    /// against the original's, so an instance that was never admitted repeats it each dead time,
    /// even if it has not received anything yet.
    #[must_use]
    pub fn link_announcement(&self) -> Option<u64> {
        self.base.members.announcement_round(&self.base.env, self.base.view().applied().is_some())
    }

    /// The peers that have been heard at some time, also by an earlier daemon instance.
    pub fn known_peers(&self) -> impl Iterator<Item = &NodeId> {
        let members = &self.base.members;
        members.peers().keys().filter(|node| members.versions().contains_key(*node))
    }

    /// The highest version that each other node has shown. A shell keeps it over restarts, for
    /// nodes that are down then.
    #[must_use]
    pub fn versions(&self) -> &SortedMap<NodeId, u8> {
        self.base.members.versions()
    }

    /// Restores the versions that an earlier daemon instance saw. Versions seen by this one replace
    /// them.
    pub fn recall_versions(&mut self, shown: SortedMap<NodeId, u8>) {
        self.base.members.restore_versions(shown);
    }

    /// Restores the counters of the last [`crate::Output::StoreCounters`], before the first input.
    /// Without this call the node keeps no counters.
    pub fn recall_counters(&mut self, counters: DiskCounters) {
        self.base.members.restore_counters(counters);
    }

    /// The check that has been due for longest, of those that the shell can begin now. It stays
    /// due until the shell answers it.
    #[must_use]
    pub fn readiness_due(
        &self,
        now: Time,
        can_begin: impl Fn(&Subject) -> bool,
    ) -> Option<ReadinessOrder> {
        self.readiness.readiness_due(self.base.view(), &self.local, now, can_begin)
    }

    /// Why this node could not take the group over, by its own checks.
    #[must_use]
    pub fn unready_here(&self, group: &GroupId) -> Option<&ReadinessFault> {
        self.readiness.report()?.first_fault(group)
    }

    /// The state to pass to the next daemon instance, if the machine has not rebooted.
    #[must_use]
    pub fn maintenance_seen(&self) -> Option<MaintenanceSeen> {
        self.maintenance.maintenance_seen()
    }

    /// The newest value that this node has seen in the store.
    #[must_use]
    pub fn witness_store_value(&self) -> Option<&StoreValue> {
        self.witness_store.witness_store_value()
    }

    /// The version of the newest record here, which may not be committed yet.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.base.view().stamp()
    }

    /// The committed record that this node has applied last.
    #[must_use]
    pub fn applied_record(&self) -> Option<&Record> {
        self.base.view().applied().map(|applied| &*applied.record)
    }

    /// The applied record, or until there is one, the record on the disk.
    #[must_use]
    pub fn newest_known_record(&self) -> Option<&Record> {
        self.applied_record().or(self.base.view().record())
    }

    /// The highest write counter that this node knows of each peer's store (H20).
    pub fn writes_known(&self) -> impl Iterator<Item = (StoreId, u64)> {
        self.base.view().peers().values().filter_map(|peer| peer.writes)
    }
}

impl Node {
    pub(super) fn snapshot(&self) -> Snapshot<'_> {
        Snapshot {
            view: self.base.view(),
            watchdog: &self.watchdog,
            witness_store: &self.witness_store,
            fences: &self.fences,
            local: &self.local,
            readiness: &self.readiness,
            planner: &self.planner,
            maintenance: &self.maintenance,
            draft: &self.draft,
            role_changes: &self.role_changes,
        }
    }
}
