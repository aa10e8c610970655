//! The ledger: the record's facts about one managed service.

use super::SOME_DATA;
use super::progress::{LogPoint, Progress, Rollback};
use super::replica_report::{CopyReport, Data, Position};
use super::restart_run::RestartRun;
use super::sync_quorum::SyncQuorum;
use crate::model::{Service, SyncMode};
use crate::types::id::{NodeId, Stamp};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// How many promotions the record remembers.
const PROMOTIONS_MAX: usize = 16;

/// The committed facts of one service. A service has none until an operator has named its first
/// primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// The node whose data count: the last one that was granted the role.
    pub primary: NodeId,
    /// The identifier that all copies of this database share. It is empty from an adoption until
    /// that primary has opened.
    pub system: String,
    /// No node has held the grant since this record at the latest. Only a position that was read
    /// under this record, or a later one, is final.
    pub vacant: Option<Stamp>,
    /// The primary has reported that it takes writes. Until then no other copy is changed to
    /// follow it.
    pub opened: bool,
    /// The primary before this one, until this one has opened.
    pub former: Option<NodeId>,
    /// The standbys that count. No other one is in sync, whatever a server says.
    pub standbys: SortedMap<NodeId, Standby>,
    /// Oldest first. The first one tells how the cluster found the service.
    pub promotions: Vec<Promotion>,
    /// Nodes that are to set their data aside and take a new copy, each with the record in which
    /// an operator asked for it.
    pub renew: SortedMap<NodeId, Stamp>,
    /// The service has had a standby. Before that not even `sync: required` makes commits wait, so
    /// that the first copy stops no client.
    pub paired: bool,
    /// R29: the record in which each node got the name under which its standby connects. A node
    /// without an entry uses its own name.
    pub names: SortedMap<NodeId, Stamp>,
    /// `None` while a node is too old to know it, and from an operator's choice until that primary
    /// has opened.
    pub progress: Option<Progress>,
    pub rollback: Option<Rollback>,
    /// R32: `None` while every standby that is in sync has every acknowledged commit.
    pub quorum: Option<SyncQuorum>,
    /// How often a failback to each node has begun since that node last stayed the primary for
    /// long.
    pub failbacks: SortedMap<NodeId, u32>,
    /// The primary was told to stop for a failback, and the role has not been granted since.
    pub failing_back: bool,
    /// Standbys that are to restart, each with the record in which an operator asked for it.
    pub restart: SortedMap<NodeId, Stamp>,
    /// The first text that this primary's agent has published for its standbys. A restart of the
    /// primary does not replace it: a standby that was away must still begin where the primary did.
    /// Only [`CopyReport::republished`] does.
    pub published: Option<String>,
    /// With `sync: off` or a score: standbys that count but have stopped streaming, each with the
    /// record that noted it. The cause may be the primary's death, until it passes a later check.
    pub interrupted: SortedMap<NodeId, Stamp>,
    /// With `sync: off` or a score: where the log of a primary ends that was stopped on purpose.
    /// Its successor must have all of it, also after the primary's node has left. It is the start
    /// of the log if the end is unknown.
    pub final_position: Option<LogPoint>,
    /// For each other node: the primary's data position in the last record in which that node's
    /// standby counted. Empty unless the agent reports data positions.
    pub data_positions: SortedMap<NodeId, u64>,
    /// The data position with which the primary may open after its start, because no standby has
    /// a later one.
    pub verified: Option<u64>,
    pub restart_run: Option<Box<RestartRun>>,
    /// The data position for which the cluster has chosen this primary, until it has opened.
    pub chosen_position: Option<u64>,
    /// The end of the log of a primary that has stopped cleanly, and whose node has left. A standby
    /// that has reached this point has every commit.
    pub shutdown_point: Option<LogPoint>,
    /// The primary's node has left before its promotion took effect, so the former primary still
    /// has every commit.
    pub left_unpromoted: bool,
}

/// One promotion: which node wrote this timeline, and where the timeline left the one before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Promotion {
    pub node: NodeId,
    pub timeline: u32,
    pub fork: Option<Position>,
}

/// How much of the data a standby is known to have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SyncState {
    /// The primary waits for it, and it may still lack older commits.
    #[default]
    Joining,
    /// The primary waits for it, and it has every acknowledged commit that no other member of a
    /// [`SyncQuorum`] has.
    InSync,
    /// With `sync: off`: it was connected and within the limits of lag at the primary's last check.
    Near,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Standby {
    pub standing: SyncState,
    /// The record that took it in.
    pub since: Stamp,
}

impl Ledger {
    /// A service whose data are those on this node.
    #[must_use]
    pub fn new(primary: NodeId, system: &str) -> Ledger {
        Ledger { primary, system: system.to_owned(), ..Ledger::default() }
    }

    /// The standbys for which the primary's commits wait, each with the record that took it in.
    #[must_use]
    pub fn awaited(&self) -> SortedMap<NodeId, Stamp> {
        let awaited = self.standbys.iter().filter(|(_, one)| one.standing != SyncState::Near);
        awaited.map(|(node, one)| (node.clone(), one.since)).collect()
    }

    #[must_use]
    pub fn standing(&self, node: &NodeId) -> Option<SyncState> {
        self.standbys.get(node).map(|standby| standby.standing)
    }

    /// The standbys that have this standing.
    pub fn all(&self, standing: SyncState) -> impl Iterator<Item = &NodeId> {
        self.standbys.keys().filter(move |node| self.standing(node) == Some(standing))
    }

    /// Whether the primary has opened and holds the grant.
    #[must_use]
    pub fn is_served(&self) -> bool {
        self.opened && self.vacant.is_none()
    }

    /// A standby also starts while there is no primary, because it may have to become one.
    pub(crate) fn lets_standby_start(&self, copy: &CopyReport) -> bool {
        self.is_served() || copy.data == Data::Standby
    }

    /// Why no primary can open this copy.
    #[must_use]
    pub fn defect(&self, copy: &CopyReport) -> Option<&'static str> {
        match copy.data {
            Data::Empty => Some("its data directory is empty"),
            Data::Rewinding => Some("the rewind of its data has not ended"),
            _ if self.system.is_empty() => None,
            _ if copy.system.as_ref().is_some_and(|system| *system != self.system) => {
                Some("its data are those of another database")
            }
            _ => None,
        }
    }

    /// Whether a check made after the primary's stop shows that this standby lacks some of its log.
    #[must_use]
    pub fn lacks_final_writes(&self, copy: &CopyReport) -> bool {
        self.vacant.is_some_and(|vacant| copy.under >= vacant)
            && self.final_position.is_some_and(|end| copy.ends_before(&end))
    }

    /// R30: an operator may have restored the primary's data, so older ones are no sign of a crash.
    pub(crate) fn allow_for_restore(&mut self) {
        self.final_position.get_or_insert_default();
    }

    /// Whether a standby that no longer counts has yet to regain the data that it once had.
    pub(crate) fn has_fallen_back(&self, node: &NodeId, copy: &CopyReport) -> bool {
        let found = copy.data_position.filter(|found| *found != SOME_DATA);
        let positions = found.zip(self.data_positions.get(node));
        self.standing(node).is_none() && positions.is_some_and(|(found, known)| found < *known)
    }

    /// The name under which each standby connects. PostgreSQL keeps only 63 bytes of it.
    #[must_use]
    pub fn connection_names(&self) -> SortedMap<NodeId, String> {
        let name =
            |(node, since): (&NodeId, _)| (node.clone(), format!("{:.40}@{since}", node.as_str()));
        self.names.iter().map(name).collect()
    }

    /// An operator has decided that the data on `node` count, whatever they lack.
    pub(crate) fn force(&mut self, node: &NodeId, service: &Service, since: Stamp) {
        let restored = self.rollback.take().map(|_| self.primary.clone());
        let has_positions = !self.data_positions.is_empty() || self.chosen_position.is_some();
        self.hand_to(node, service, since);
        (self.progress, self.chosen_position) = (None, None);
        // If this promotion fails, no position is left to check the former primary's data against.
        self.former.take_if(|_| has_positions);
        let Some(restored) = restored else { return };
        // A restore forks the history within one timeline, which no rewind can undo.
        self.former = None;
        let others = service.nodes.iter().filter(|other| *other != node);
        for other in others.filter(|other| restored == *node || restored == **other) {
            self.renew.insert(other.clone(), since);
            self.names.insert(other.clone(), since);
        }
    }

    /// An operator has replaced the data on `node`, and every other node has to copy them. The last
    /// report may be older than that work, so the system identifier is taken from the primary
    /// when it opens.
    pub(crate) fn adopt(&mut self, node: &NodeId, service: &Service, since: Stamp) {
        self.hand_to(node, service, since);
        self.system.clear();
        (self.former, self.progress, self.rollback) = (None, None, None);
        self.chosen_position = None;
        for other in service.nodes.iter().filter(|other| *other != node) {
            self.renew.insert(other.clone(), since);
            self.names.insert(other.clone(), since);
        }
    }

    /// The data on `node` count from now on. Every standby has to catch up with them anew.
    pub(crate) fn hand_to(&mut self, node: &NodeId, service: &Service, since: Stamp) {
        self.former = Some(std::mem::replace(&mut self.primary, node.clone()));
        (self.opened, self.published) = (false, None);
        self.forget_last_report();
        let acknowledged = self.progress.take().and_then(|mut old| old.acknowledged.remove(node));
        self.progress = acknowledged.map(|written| Progress::new(since, written));
        self.renew.remove(node);
        self.standbys.clear();
        self.interrupted.clear();
        self.data_positions.clear();
        (self.quorum, self.final_position, self.verified) = (None, None, None);
        self.require_a_standby(service, since);
    }

    /// Drops what the primary's node reported when it left, because its data may change again.
    pub(crate) fn forget_last_report(&mut self) {
        (self.shutdown_point, self.left_unpromoted) = (None, false);
    }

    /// Whether these data are those of a primary that stopped cleanly, and whose successor has
    /// continued from their end.
    pub(crate) fn was_handed_over(&self, copy: &CopyReport) -> bool {
        let next = self.promotions.iter().find(|it| Some(it.timeline) > copy.timeline);
        let ends = copy.timeline.and(copy.stopped_at).zip(next.and_then(|it| it.fork));
        copy.data == Data::Primary && ends.is_some_and(|(last, fork)| last < fork)
    }

    /// With `sync: required`, commits always wait for some standby. Until one streams, they wait
    /// for all other nodes.
    pub(crate) fn require_a_standby(&mut self, service: &Service, since: Stamp) {
        self.paired |= !self.standbys.is_empty();
        if service.sync == SyncMode::Required && self.paired && self.standbys.is_empty() {
            let others = service.nodes.iter().filter(|other| **other != self.primary);
            let others = others.filter(|other| !service.policy.asynchronous.contains(other));
            let joining = Standby { standing: SyncState::Joining, since };
            self.standbys.extend(others.map(|other| (other.clone(), joining)));
        }
    }

    /// Whether the previous primary had reached this timeline number. PostgreSQL uses a number
    /// again if it is promoted without having seen that timeline.
    pub(crate) fn is_timeline_taken(&self, timeline: u32) -> bool {
        self.promotions.last().is_some_and(|it| it.timeline >= timeline && it.node != self.primary)
    }

    /// Notes that the primary takes writes, and on which timeline.
    pub(crate) fn open(&mut self, timeline: u32, fork: Option<Position>) {
        (self.opened, self.former, self.chosen_position) = (true, None, None);
        let promotion = Promotion { node: self.primary.clone(), timeline, fork };
        if self.promotions.last() != Some(&promotion) {
            self.promotions.push(promotion);
        }
        if self.promotions.len() > PROMOTIONS_MAX {
            self.promotions.remove(0);
        }
    }
}
