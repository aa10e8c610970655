//! This node's view of a peer: its session, its links, its liveness and its last messages.

pub(crate) use crate::membership::daemon_instances::{Instance, Instances};

use crate::data::packet::{Heartbeat, Report};
use crate::membership::link_quality::Link;
use crate::membership::session::Session;
use crate::types::hashing::hash_by;
use crate::types::id::{Incarnation, LinkId, NodeId, StoreId};
use crate::types::time::{Span, Time};

#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) session: Session,
    pub(crate) instances: Instances,
    pub(crate) links: Vec<Link>,
    /// The peer sends but receives nothing, so it counts as lost and its packets are ignored (R28).
    pub(crate) cut_off: bool,
    /// Last packet that proved both directions, on any link.
    pub(crate) heard: Option<Time>,
    /// When this node sent the newest heartbeat that the peer is known to have received.
    pub(crate) acknowledged: Option<Time>,
    /// The failure detector's verdict: a packet has arrived within the deadtime.
    pub(crate) alive: bool,
    pub(crate) late: bool,
    /// What the peer's fencing device has reported during the present silence. The report only ends
    /// waits (R40).
    pub(crate) reported_off: Option<ReportedOff>,
    /// Since when it has been alive without a break.
    pub(crate) alive_since: Time,
    /// Since when its current daemon instance is live.
    pub(crate) run_since: Time,
    /// Of the live incarnation only.
    pub(crate) heartbeat: Option<Heartbeat>,
    pub(crate) report: Option<Report>,
    pub(crate) proof: Option<Proof>,
    /// The proof of an earlier epoch. It decides nothing, and is kept to report if it was false.
    pub(crate) past_proof: Option<Proof>,
    /// When `heartbeat` arrived.
    pub(crate) heartbeat_at: Time,
    /// The arrival of the newest heartbeat for which this node renewed the peer's lease, in any
    /// term. The lease counts from before that (H9). Initially the time when the peer became
    /// known, because its lease may have been renewed earlier.
    pub(crate) renewed: Time,
    /// The daemon instance that this coordinator has given authority to in this term (R12).
    pub(crate) authority_to: Option<Incarnation>,
    /// Whether its history has diverged from this node's (H35).
    pub(crate) forked: bool,
    /// Its store and the highest write counter that any of its instances has reported (H20).
    pub(crate) writes: Option<(StoreId, u64)>,
    /// The write counter went back: the peer's disk was restored, and the peer may have forgotten
    /// its vote (H20).
    pub(crate) rolled_back: bool,
    /// Its unsupported protocol version has been reported.
    pub(crate) version_refused: bool,
    /// When the newest record was last sent to it.
    pub(crate) proposed_at: Option<Time>,
    /// When a heartbeat was last sent to it.
    pub(crate) beat_sent: Option<Time>,
    /// The daemon instance that has sent its farewell.
    pub(crate) ended: Option<Incarnation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReportedOff {
    pub(crate) since: Time,
    /// The device can prove it without switching anything.
    pub(crate) is_provable: bool,
}

/// A proof that an incarnation of a peer is dead, good for one epoch (R12).
#[derive(Clone, Debug)]
pub(crate) struct Proof {
    pub(crate) incarnation: Option<Incarnation>,
    /// A packet that has seen this packet number of ours was sent after the proof.
    pub(crate) mark: u64,
    pub(crate) by: ProofBy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ProofBy {
    Device,
    Operator,
}

impl Peer {
    pub(crate) fn new(now: Time, links: usize) -> Peer {
        Peer {
            session: Session::new(),
            instances: Instances::default(),
            links: vec![Link::default(); links],
            cut_off: false,
            heard: None,
            acknowledged: None,
            alive: false,
            late: false,
            reported_off: None,
            alive_since: now,
            run_since: now,
            heartbeat: None,
            report: None,
            proof: None,
            past_proof: None,
            heartbeat_at: now,
            renewed: now,
            authority_to: None,
            forked: false,
            writes: None,
            rolled_back: false,
            version_refused: false,
            proposed_at: None,
            beat_sent: None,
            ended: None,
        }
    }

    /// A fresh packet came: the path works in both directions.
    /// Returns whether the peer counted as silent until now.
    pub(crate) fn hear(&mut self, now: Time, link: LinkId) -> bool {
        if let Some(link) = self.links.get_mut(usize::from(link.0)) {
            link.hear(now);
        }
        self.heard = Some(now);
        self.late = false;
        self.reported_off = None;
        let silent = !self.alive;
        if silent {
            self.alive = true;
            self.alive_since = now;
        }
        silent
    }

    /// The peer's daemon has restarted, so the old instance's messages are void.
    pub(crate) fn forget_instance(&mut self, now: Time) {
        self.heartbeat = None;
        self.report = None;
        self.cut_off = false;
        self.alive_since = now;
        self.run_since = now;
        for link in &mut self.links {
            link.forget_instance();
        }
    }

    /// Notes the peer's reports about its store, in the order sent. Returns true for the first
    /// report that shows a rollback of the store (H20). A different store is no rollback: it counts
    /// as a different voter (R18).
    pub(crate) fn note_writes(&mut self, store: StoreId, writes: u64) -> bool {
        // This instance has written nothing to its disk yet.
        if writes == 0 {
            return false;
        }
        let before = self.writes.replace((store, writes)).filter(|(known, _)| *known == store);
        let Some((_, highest)) = before else {
            self.rolled_back = false;
            return false;
        };
        self.writes = Some((store, highest.max(writes)));
        writes < highest && !std::mem::replace(&mut self.rolled_back, true)
    }

    pub(crate) fn silent_for(&self, now: Time) -> Option<Span> {
        self.heard.map(|heard| now.since(heard))
    }

    /// When the peer will count as lost, if it stays silent.
    pub(crate) fn dead_at(&self, deadtime: Span) -> Option<Time> {
        if self.alive { self.heard.map(|heard| heard + deadtime) } else { None }
    }

    /// When the peer will count as late, if it stays silent.
    pub(crate) fn late_at(&self, warntime: Span) -> Option<Time> {
        if self.alive && !self.late { self.heard.map(|heard| heard + warntime) } else { None }
    }

    /// Whether a device or the operator has proved the current instance dead.
    pub(crate) fn is_proved_dead(&self) -> bool {
        self.proof.is_some()
    }
}

hash_by!(Proof: incarnation by; without mark);

/// Omits the times that only serve as starting points: whether those matter depends on the
/// configuration ([`crate::node::state_hash`]).
impl std::hash::Hash for Peer {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (&self.session, &self.links, self.heard, self.alive).hash(state);
        (&self.heartbeat, &self.report, &self.proof, self.heartbeat_at).hash(state);
        (self.authority_to, self.forked, self.rolled_back).hash(state);
        (&self.instances, self.cut_off, self.reported_off).hash(state);
    }
}

/// Names of peers and their state, in a fixed order.
pub(crate) type Peers = crm_collections::SortedMap<NodeId, Peer>;
