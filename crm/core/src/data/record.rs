//! The record: the one small document that the cluster agrees on.
//!
//! Replicated whole, ordered by [`Stamp`], committed by a coordinator of one epoch (R7, R8).

use super::config_change::{Handover, Rollout};
use super::encoding;
use super::guard::Guard;
use super::packet::GroupPhase;
use crate::data::planned_move::PlannedMove;
use crate::data::primary_history::PrimaryHistory;
use crate::data::reboot::RebootRun;
use crate::data::replication::Ledger;
use crate::data::revision::{Probation, Revision};
use crate::model::{Cluster, Group, LeaseTimes, WITNESS, split_committed};
use crate::rules::Rule;
use crate::types::hashing::hash_by;
use crate::types::id::{Digest, GroupId, Incarnation, NodeId, ServiceId, Stamp, StoreId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::Arc;

/// How many committed (stamp, digest) pairs a record remembers, to find forks (H35).
pub const HISTORY_MAX: usize = 64;

/// Voters, each bound to the store it votes with (H22).
pub type Voters = SortedMap<NodeId, StoreId>;

/// The state that the cluster agrees on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub stamp: Stamp,
    /// V: the voters.
    pub voters: Voters,
    /// Vold: the voters of the last committed version; both sets decide while they differ (H10).
    pub old_voters: Voters,
    pub config: ConfigText,
    pub intents: Intents,
    /// Failures of a group on a node, until cleared or expired.
    pub failures: SortedMap<GroupId, SortedMap<NodeId, Failures>>,
    /// The newest failure of each node that has been counted, so that none counts twice.
    pub failures_counted: SortedMap<NodeId, (Incarnation, u64)>,
    /// Nodes whose replica of a group's data lacks acknowledged writes (H24), with the reason.
    #[serde(rename = "bans")]
    pub stale_marks: SortedMap<GroupId, SortedMap<NodeId, String>>,
    pub grants: SortedMap<GroupId, Grant>,
    /// Always empty. It keeps its place, because fields are encoded by their positions.
    pub roles: SortedMap<ServiceId, SortedMap<NodeId, RoleGrant>>,
    /// Daemon instances that reported an armed watchdog. Lease proofs apply only to these (H16).
    pub armed: SortedMap<NodeId, Armed>,
    /// Resources that owners may still run although the configuration dropped them or their group.
    /// They are granted to no one else, and a daemon that starts meanwhile must probe them.
    pub retired: SortedMap<GroupId, Arc<Group>>,
    /// The last committed records, oldest first.
    pub history: VecDeque<(Stamp, u64)>,
    /// The lowest protocol version that understands all of this record. It may be stored as 0.
    #[serde(default)]
    pub needs: u8,
    /// Lets the nodes recognise a record that they gave the witness to keep. Their shells set it,
    /// for the witness alone.
    #[serde(default)]
    pub seal: Vec<u8>,
    /// How long the side with fewer groups waits in a tie, unless the configuration sets that.
    #[serde(default)]
    pub tie_wait: TieWait,
    /// The primary and the standbys of each managed service.
    #[serde(default)]
    pub ledgers: SortedMap<ServiceId, Ledger>,
    /// By the present name of the service.
    #[serde(default)]
    pub rollouts: SortedMap<GroupId, Rollout>,
    /// The keys only tell the entries apart.
    #[serde(default)]
    pub handovers: SortedMap<String, Handover>,
    /// Oldest first.
    #[serde(default)]
    pub revisions: Vec<Revision>,
    #[serde(default)]
    pub probation: Option<Box<Probation>>,
    #[serde(default)]
    pub moves: SortedMap<GroupId, PlannedMove>,
    /// The run of `crm reboot`. It is kept for a short time after its end, and a failed run until
    /// it is acknowledged.
    #[serde(default)]
    pub reboot: Option<Box<RebootRun>>,
    /// The copies that nodes have reported of groups that they do not own (R22).
    #[serde(default)]
    pub second_copies: SortedMap<GroupId, SortedMap<NodeId, SecondCopy>>,
    /// The last definition that ran, for each group whose edit has failed its checks.
    #[serde(default)]
    pub last_ran: SortedMap<GroupId, Arc<Group>>,
    #[serde(default)]
    pub guards: SortedMap<GroupId, Guard>,
    /// For a replicated group without a grant: the nodes that shut down with every write (R48).
    #[serde(default)]
    pub complete_copies: SortedMap<GroupId, SortedSet<NodeId>>,
    /// Of the observed services (R49). A node that is not upgraded yet may drop them.
    #[serde(default)]
    pub primaries: SortedMap<ServiceId, PrimaryHistory>,
}

/// The last known state of a group on a node that does not own it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SecondCopy {
    /// The node stops it, unless it is in maintenance.
    Running,
    StopFailed,
    /// Only a readiness check sees it. It may be the owner's own, seen through a `check`.
    Reported,
}

impl SecondCopy {
    pub(crate) fn phase(self) -> GroupPhase {
        match self {
            SecondCopy::Running | SecondCopy::Reported => GroupPhase::Running,
            SecondCopy::StopFailed => GroupPhase::StopFailed,
        }
    }
}

/// The length of the first turn in a tie (R6). Two nodes that lose contact may hold consecutive
/// versions of the record, so each respects both values. Zero means the devices' worst-case time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TieWait {
    #[serde(default)]
    pub now: Span,
    #[serde(default)]
    pub before: Span,
}

/// A daemon instance that stops its groups when its lease ends, or else is reset by its watchdog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Armed {
    pub run: Incarnation,
    /// The lease and watchdog times that it uses.
    pub times: LeaseTimes,
}

/// The configuration inside the record.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigText {
    pub digest: Digest,
    /// Empty in a packet to a node that already has this digest.
    pub text: Arc<str>,
}

impl std::fmt::Debug for ConfigText {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "config {} ({} bytes)", self.digest, self.text.len())
    }
}

impl ConfigText {
    #[must_use]
    pub fn new(text: &str) -> ConfigText {
        ConfigText { digest: crate::types::digest::digest(text.as_bytes()), text: Arc::from(text) }
    }

    /// The digest of `cluster.yaml`, which does not contain the agents' meta-data.
    #[must_use]
    pub fn file_digest(&self) -> Digest {
        match split_committed(&self.text) {
            (_, "") => self.digest,
            (text, _) => crate::types::digest::digest(text.as_bytes()),
        }
    }
}

/// The operators' requests. They survive reboots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Intents {
    /// Groups that must not run anywhere.
    pub stopped: SortedSet<GroupId>,
    /// Nodes that must run nothing.
    pub standby: SortedSet<NodeId>,
    pub maintenance: Option<Maintenance>,
    /// The target of a group's migration. It is removed when the group has arrived or failed.
    pub pins: SortedMap<GroupId, NodeId>,
    /// Nodes that shut down and want their groups moved (R14).
    pub leaving: SortedSet<NodeId>,
    /// Everything is to stop and stay down (R15).
    pub cluster_stopped: bool,
    /// Counts the restarts asked for; a node that sees it rise restarts the group in place.
    pub restarts: SortedMap<GroupId, u64>,
    /// Groups whose owner must reset its count of restarts in place. Each is removed once that is
    /// done.
    #[serde(default)]
    pub forget: SortedSet<GroupId>,
    /// The services that `crm restart` or a rollout takes through their nodes.
    #[serde(default)]
    pub rolling: SortedMap<GroupId, RollingRestart>,
    /// The groups and services that are in a maintenance of their own.
    #[serde(default)]
    pub maintained: SortedMap<GroupId, Maintenance>,
    /// The groups that are down because a maintenance began during their start or move.
    #[serde(default)]
    pub interrupted: SortedSet<GroupId>,
}

impl Intents {
    /// Whether this group or service is in maintenance, alone or with the whole cluster.
    #[must_use]
    pub fn in_maintenance(&self, id: &GroupId) -> bool {
        self.maintenance.is_some() || self.maintained.contains_key(id)
    }

    /// Whether an operator has stopped this group or service, alone or with the whole cluster.
    pub(crate) fn stops(&self, id: &GroupId) -> bool {
        self.cluster_stopped || self.stopped.contains(id)
    }

    /// Whether both intents agree on the stopped groups and services, the emptied nodes and the
    /// maintenances.
    pub(crate) fn allows_the_same(&self, other: &Intents) -> bool {
        (&self.stopped, self.cluster_stopped) == (&other.stopped, other.cluster_stopped)
            && (self.maintenance, &self.maintained) == (other.maintenance, &other.maintained)
            && self.standby == other.standby
    }

    /// Whether this node is to run nothing.
    pub(crate) fn empties(&self, node: &NodeId) -> bool {
        self.standby.contains(node) || self.leaving.contains(node)
    }
}

/// How far the restart of a service has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct RollingRestart {
    /// The nodes that are not done yet. `step` is about the first.
    pub nodes: Vec<NodeId>,
    pub step: RestartStep,
    /// The version that began this step.
    pub since: Stamp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RestartStep {
    /// The groups that need the service leave the node.
    #[default]
    MoveGroups,
    Stop,
    Start,
}

impl RollingRestart {
    /// Whether the service is to be stopped on this node now.
    pub(crate) fn stops(&self, node: &NodeId) -> bool {
        self.step == RestartStep::Stop && self.nodes.first() == Some(node)
    }
}

/// Maintenance: the cluster starts, stops, moves and fences nothing by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Maintenance {
    /// It ends by itself after this long, as counted by the current coordinator, and never
    /// earlier.
    pub lasts: Option<Span>,
}

/// Failures of one group on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Failures {
    /// The number of failures that made the group move or stop.
    pub count: u32,
    /// The last failure, for display.
    pub reason: String,
    /// The last stop failed or hung: nothing may be assumed stopped (R21).
    pub stop_failed: bool,
}

impl Failures {
    /// True if the only failure is a resource left as it is for the operator (`on_fail: block`).
    /// That excludes no node, and does not expire.
    #[must_use]
    pub fn is_blocked(&self) -> bool {
        self.count == 0 && !self.stop_failed
    }

    /// The resource that failed last, and why. Both are stored as `RESOURCE: REASON`.
    #[must_use]
    pub fn last(&self) -> (&str, &str) {
        self.reason.split_once(": ").unwrap_or(("its resources", &self.reason))
    }
}

/// Permission to run a group (R11).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Grant {
    /// Stays until its stop is reported under the ending record, or it is proved dead (H12).
    pub owner: NodeId,
    pub state: GrantState,
    /// The version that set `state`. Only a stop report for this version or a later one is a proof
    /// (H13).
    pub since: Stamp,
    /// Daemon instances that a device or the operator had proved dead when this was granted. While
    /// the grant exists, nothing that needs it was given to a later instance on those nodes.
    pub deaths: SortedMap<NodeId, Incarnation>,
}

impl Grant {
    /// A grant that is held from the version `since` on, with no deaths recorded.
    #[must_use]
    pub fn held(owner: NodeId, since: Stamp) -> Grant {
        Grant { owner, state: GrantState::Held, since, deaths: SortedMap::new() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum GrantState {
    Held,
    Ending,
}

/// Permission to hold a role of a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RoleGrant {
    pub role: String,
    pub state: GrantState,
    pub since: Stamp,
}

/// Everything that a node must find again after a power cut. It is written atomically (AS1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    pub store: StoreId,
    /// Rises with every write; a voter whose counter went back was rolled back (H20).
    pub writes: u64,
    pub epoch: crate::types::id::Epoch,
    /// The candidate that this node voted for in `epoch`.
    pub vote: Option<NodeId>,
    /// `None` until this node joined or founded a cluster.
    pub record: Option<Record>,
    /// Newest record this node knows to be committed, to find forks (H35).
    pub committed: Option<(Stamp, u64)>,
    /// Configured voters that have ever reported a record of this cluster. The stamp is set if
    /// this node is the only voter and the peer's record is newer than its own (R16).
    pub company: SortedMap<NodeId, Stamp>,
    /// Set while this node gives way to another side (H35).
    #[serde(default)]
    pub fork: Option<Fork>,
    /// The daemon instance that the cluster has admitted in place of this machine's (R27).
    #[serde(default)]
    pub refused_for: Option<Incarnation>,
    /// Set if the record differs from this earlier one only by this node's own shutdown (H35).
    #[serde(default)]
    pub before_shutdown: Option<(Stamp, u64)>,
}

/// Why a node gives way to another side.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fork {
    pub reason: String,
    /// The node of the other side that showed the divergence.
    pub node: NodeId,
    /// The epoch of the other side's newest known record.
    pub winner: crate::types::id::Epoch,
    /// That record has arrived, and lacks changes that were committed here.
    pub refused: bool,
}

impl Stored {
    /// An empty store.
    #[must_use]
    pub fn new(store: StoreId) -> Stored {
        Stored {
            store,
            writes: 0,
            epoch: crate::types::id::Epoch(0),
            vote: None,
            record: None,
            committed: None,
            company: SortedMap::new(),
            fork: None,
            refused_for: None,
            before_shutdown: None,
        }
    }

    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.record.as_ref().map_or(Stamp::default(), |record| record.stamp)
    }
}

impl Record {
    /// The first record of a new cluster: its founder is the only voter (`crm init`, H22).
    #[must_use]
    pub fn founding(config: &str, founder: &NodeId, store: StoreId) -> Record {
        let voters: Voters = [(founder.clone(), store)].into();
        Record {
            voters: voters.clone(),
            old_voters: voters,
            config: ConfigText::new(config),
            ..Record::default()
        }
    }

    /// A successor that remembers this record as its ancestor. R8: its Vold is this V.
    #[must_use]
    pub fn successor(&self, epoch: crate::types::id::Epoch) -> Record {
        let mut next = self.restamped(epoch);
        next.old_voters = next.voters.clone();
        next
    }

    /// The same content under a new stamp (R7); Vold stays.
    #[must_use]
    pub fn restamped(&self, epoch: crate::types::id::Epoch) -> Record {
        let mut next = self.clone();
        next.stamp = Stamp { epoch, version: self.stamp.version + 1 };
        if self.stamp != Stamp::default() {
            next.history.push_back((self.stamp, self.fingerprint()));
        }
        next
    }

    /// Whether the committed record `other` can be an ancestor of this one. True also if it is
    /// older than the history reaches back.
    #[must_use]
    pub fn descends_from(&self, other: (Stamp, u64)) -> bool {
        if other.0 == self.stamp || self.history.contains(&other) {
            return true;
        }
        match self.history.front() {
            Some((oldest, _)) => self.history.len() >= HISTORY_MAX && other.0 < *oldest,
            None => other.0 == Stamp::default(),
        }
    }

    /// Like `descends_from`, for a committed record whose digest is not known.
    #[must_use]
    pub fn may_descend_from(&self, stamp: Stamp) -> bool {
        let known = stamp == self.stamp || self.history.iter().any(|(past, _)| *past == stamp);
        known || self.history.front().is_none_or(|(oldest, _)| stamp < *oldest)
    }

    /// The node that holds the group's grant, or has not yet proved its stop.
    #[must_use]
    pub fn owner(&self, group: &GroupId) -> Option<&NodeId> {
        self.grants.get(group).map(|grant| &grant.owner)
    }

    pub(crate) fn second_copy(&self, group: &GroupId, node: &NodeId) -> Option<SecondCopy> {
        self.second_copies.get(group)?.get(node).copied()
    }

    /// R35: the definition of a service that this node uses in place of the configured one.
    pub(crate) fn earlier_definition(&self, service: &GroupId, node: &NodeId) -> Option<&Group> {
        self.rollouts.get(service)?.earlier.get(node).map(Arc::as_ref)
    }

    /// The names under which nodes may still run an earlier definition of this service. They differ
    /// from its own after a rename.
    pub(crate) fn earlier_names(&self, service: &GroupId) -> impl Iterator<Item = &GroupId> {
        let rollout = self.rollouts.get(service).into_iter();
        rollout.flat_map(|rollout| rollout.earlier.values()).map(|earlier| &earlier.id)
    }

    /// The nodes on which a service may still run by an earlier definition. A primary counts until it
    /// has stopped, although it has been given the new one.
    pub(crate) fn outdated_nodes(&self, service: &GroupId) -> SortedSet<&NodeId> {
        let waiting = self.rollouts.get(service).into_iter().flat_map(|it| it.earlier.keys());
        waiting.chain(self.owner(service).filter(|_| self.retired.contains_key(service))).collect()
    }

    /// Whether that node's copy of the group's data is marked as stale.
    #[must_use]
    pub fn is_stale(&self, group: &GroupId, node: &NodeId) -> bool {
        self.stale_marks.get(group).is_some_and(|nodes| nodes.contains_key(node))
    }

    /// Whether silence alone may move this group in a cluster with `fencing: none` (H36): the
    /// resources that its owner may still run of earlier definitions also have to be stateless.
    #[must_use]
    pub fn moves_on_silence(&self, group: &Group) -> bool {
        group.moves_on_silence_with(self.retired.get(&group.id).map(Arc::as_ref))
    }

    /// How many groups a node holds or is ending; decides which side waits in a tie.
    #[must_use]
    pub fn groups_run_by(&self, node: &NodeId) -> usize {
        self.grants.values().filter(|grant| &grant.owner == node).count()
    }

    /// Whether a stop has failed on the group's owner, and is not settled yet (R21).
    pub(crate) fn has_failed_to_stop(&self, group: &GroupId) -> bool {
        let failures = self.owner(group).and_then(|owner| self.failures.get(group)?.get(owner));
        failures.is_some_and(|failures| failures.stop_failed)
    }

    /// Whether the others count on this node's watchdog, or may come to once it is armed (R13).
    #[must_use]
    pub fn may_rely_on_watchdog(&self, node: &NodeId) -> bool {
        self.armed.contains_key(node) || self.voters.len().max(self.old_voters.len()) >= 3
    }

    /// Whether both records agree on which nodes may be fenced, and on who has the first turn in a
    /// tie. [`TieWait`] is left out, because successive values are compatible.
    pub(crate) fn fences_like(&self, other: &Record) -> bool {
        fn owners(record: &Record) -> impl Iterator<Item = (&GroupId, &NodeId)> {
            record.grants.iter().map(|(group, grant)| (group, &grant.owner))
        }
        (&self.voters, &self.old_voters) == (&other.voters, &other.old_voters)
            && self.config.digest == other.config.digest
            && self.intents.maintenance == other.intents.maintenance
            && self.intents.maintained == other.intents.maintained
            && self.intents.cluster_stopped == other.intents.cluster_stopped
            && self.failures == other.failures
            && self.second_copies == other.second_copies
            && owners(self).eq(owners(other))
    }
}

hash_by!(ConfigText: digest; without text);
hash_by!(Record: stamp voters old_voters config intents failures failures_counted stale_marks grants roles
    armed retired tie_wait ledgers rollouts handovers revisions probation moves reboot
    second_copies last_ran guards complete_copies primaries;
    without history needs seal);

/// Fingerprints are left out of the hash: they only show whether histories have diverged.
impl std::hash::Hash for Stored {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (self.store, self.epoch, &self.vote, &self.record, &self.company).hash(state);
        (self.fork.as_ref().map(|it| (it.winner, it.refused)), self.refused_for).hash(state);
        [self.committed, self.before_shutdown].map(|it| it.map(|(stamp, _)| stamp)).hash(state);
        let one = |record: &Record| self.committed.is_none_or(|known| record.descends_from(known));
        self.record.as_ref().is_none_or(one).hash(state);
    }
}

/// I10: bounds the history of a record.
pub(crate) fn bound_history(record: &mut Record) {
    if Rule::HistoryIsBounded.holds() {
        while record.history.len() > HISTORY_MAX {
            record.history.pop_front();
        }
    }
}

impl Record {
    /// Notes which version it takes to understand this record.
    pub(crate) fn note_needs(&mut self) {
        // Every part of a record can be written.
        self.needs = encoding::needs(self).unwrap_or(encoding::MINOR_HIGHEST);
    }
}

/// True if the node is not configured, has no vote and owns nothing in that record.
pub(crate) fn has_no_place(record: &Record, cluster: &Cluster, name: &NodeId) -> bool {
    let configured =
        cluster.node(name).is_some() || (name.as_str() == WITNESS && cluster.has_witness());
    !configured
        && !record.voters.contains_key(name)
        && !record.old_voters.contains_key(name)
        && !record.grants.values().any(|grant| grant.owner == *name)
        && !record.roles.values().any(|roles| roles.contains_key(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::id::Epoch;

    #[test]
    fn h35_a_record_knows_its_ancestors_and_no_others() {
        let mut first = Record::founding("x", &NodeId::new("a"), StoreId(1));
        first.stamp = Stamp { epoch: Epoch(1), version: 1 };
        let second = first.successor(Epoch(1));
        let third = second.restamped(Epoch(2));
        assert!(third.descends_from((first.stamp, first.fingerprint())));
        assert!(third.descends_from((second.stamp, second.fingerprint())));
        let mut other = first.successor(Epoch(1));
        other.intents.cluster_stopped = true;
        assert!(!third.descends_from((other.stamp, other.fingerprint())));
    }
}
