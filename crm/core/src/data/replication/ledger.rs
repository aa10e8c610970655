//! The ledger: the record's facts about one managed service.

use super::progress::{LogPoint, Progress, Rollback};
use super::replica_report::CopyReport;
use super::restart_run::RestartRun;
use super::sync_quorum::SyncQuorum;
use super::{Data, Position, SOME_DATA};
use crate::model::{Service, SyncMode};
use crate::types::id::{NodeId, Stamp};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// The committed facts of one service. A service has none until an operator has named its first
/// primary. The private fields make up its [`Term`](super::Term), and are explained there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Ledger {
    /// The node whose data count: the last one that was granted the role, or named to open next.
    pub primary: NodeId,
    /// The identifier that all copies of this database share. It is empty from an adoption until
    /// that primary has opened.
    pub system: String,
    pub(super) vacant: Option<Stamp>,
    pub(super) opened: bool,
    pub(super) former: Option<NodeId>,
    /// The standbys with an entry. No other one is in sync, whatever a server says.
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
    pub(super) rollback: Option<Rollback>,
    /// R32: `None` while every standby that is in sync has every acknowledged commit.
    pub quorum: Option<SyncQuorum>,
    /// How often a failback to each node has begun since that node last stayed the primary for
    /// long.
    pub failbacks: SortedMap<NodeId, u32>,
    pub(super) failing_back: bool,
    /// Standbys that are to restart, each with the record in which an operator asked for it.
    pub restart: SortedMap<NodeId, Stamp>,
    /// The first text that this primary's agent has published for its standbys. A restart of the
    /// primary does not replace it: a standby that was away must still begin where the primary did.
    /// Only [`CopyReport::republished`] does.
    pub published: Option<String>,
    /// With `sync: off` or a score: standbys that count but have stopped streaming, each with the
    /// record that noted it. The cause may be the primary's death, until it passes a later check.
    pub interrupted: SortedMap<NodeId, Stamp>,
    pub(super) final_position: Option<LogPoint>,
    /// For each other node: the primary's data position in the last record in which that node's
    /// standby counted. Empty unless the agent reports data positions.
    pub data_positions: SortedMap<NodeId, u64>,
    pub(super) verified: Option<u64>,
    pub restart_run: Option<Box<RestartRun>>,
    pub(super) chosen_position: Option<u64>,
    pub(super) shutdown_point: Option<LogPoint>,
    pub(super) left_unpromoted: bool,
}

/// One promotion: which node wrote this timeline, and where the timeline left the one before.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Promotion {
    pub node: NodeId,
    pub timeline: u32,
    pub fork: Option<Position>,
}

/// The cluster's view of a standby: how much of the data it is known to have. `settle` in
/// `replication/sync_standby.rs` makes the changes that are listed at each state.
///
/// A standby begins without an entry, and does not count. It gets one when it streams within the
/// limits of lag: `Near` with `sync: off`, otherwise `Joining`. One that is `asynchronous` gets
/// none. These changes apply in every state:
///
/// - No entry: there is a new primary, `sync` changes to or from `off`, or the node leaves the
///   service. Also if its stream was interrupted, and it has no position when the primary stops.
/// - `Joining`: an operator asks for a new copy, or `forget_sync_state` doubts its data.
/// - With `sync: required`, a service that was once paired and has no entry makes all standbys
///   `Joining` at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SyncState {
    /// The primary waits for it, and it may still lack older commits.
    ///
    /// - `InSync`: it has all that was written before the wait began, and its own node confirms
    ///   that it streams.
    /// - No entry: it is away. With `sync: required`, only if another standby streams.
    #[default]
    Joining,
    /// The primary waits for it, and it has every acknowledged commit that no other member of a
    /// [`SyncQuorum`] has. It may take over.
    ///
    /// - `Joining`: the primary's setting no longer names it, it lacks what was acknowledged in its
    ///   name, or another replica uses that name (R29).
    /// - No entry: as from `Joining`.
    InSync,
    /// With `sync: off`: it was connected and within the limits of lag at the primary's last check.
    /// It may take over, and lose the last commits.
    ///
    /// - No entry: it lags or is disconnected while the primary runs, or R29 refutes it as above.
    Near,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Standby {
    pub standing: SyncState,
    /// The version of the record in which it last became `Joining` or `Near`. This is no time.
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
        self.is_final(copy) && self.final_position.is_some_and(|end| copy.ends_before(&end))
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

    /// The same ledger without what changes with every write.
    pub(crate) fn without_positions(&self) -> Ledger {
        let mut ledger = Ledger { progress: None, ..self.clone() };
        for position in ledger.data_positions.values_mut() {
            *position = (*position).min(SOME_DATA + 1);
        }
        ledger
    }
}
