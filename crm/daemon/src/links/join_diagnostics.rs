//! Explains to the operator why a node cannot join or reach its cluster, based on rejected
//! datagrams and unanswered join requests.
//!
//! Anybody can send a datagram, and a rejected one has no other effect. So little is stored, it is
//! attributed only to an address, and only configured or contact addresses are logged.

use super::Links;
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::WITNESS;
use crm_core::types::id::NodeId;
use crm_core::types::time::{Span, Time};
use crm_wire::Reject;
use std::net::{IpAddr, SocketAddr};

/// How many addresses are tracked, and how many unknown ones among them are reported.
const KEPT_MAX: usize = 32;
const UNKNOWN_MAX: usize = 4;
/// A symptom that has not recurred for this long has ended.
const EXPIRY: Span = Span::secs(15);
/// A single packet may be damaged in transit or sealed during a key rotation.
const COUNT_MIN: u32 = 4;
/// Joining takes less time than this, so a contact that stays silent is reported.
const JOIN_TIMEOUT: Span = Span::secs(3);
/// Time between two checks for new diagnoses to log.
const CHECK_INTERVAL: Span = Span::secs(1);
/// The most diagnoses that one daemon instance logs.
const LOGGED_MAX: usize = 64;

/// The warning for a witness that has no key of its own.
const WITNESS_HAS_NODE_KEYS: &str = "the witness has the keys of the nodes: whoever controls its machine can run anything as root on every node. `crm keygen --witness` gives it a key that can only vote";

/// What is wrong with the packets from one address.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Symptom {
    /// The packets cannot be decrypted or authenticated.
    Refused(Reject),
    /// The sender is a node that has no cluster either.
    JoinsToo(NodeId),
    /// The sender is this configured node, whose links have other addresses.
    Elsewhere(NodeId),
}

#[derive(Debug)]
struct Observation {
    symptom: Symptom,
    from: SocketAddr,
    count: u32,
    first: Time,
    last: Time,
}

impl Observation {
    fn is_certain(&self) -> bool {
        self.count >= COUNT_MIN && self.last.since(self.first) >= JOIN_TIMEOUT
    }
}

#[derive(Debug, Default)]
pub(super) struct JoinDiagnostics {
    seen: SortedMap<IpAddr, Observation>,
    /// Why the last packet to a contact was not sent.
    unsent: SortedMap<SocketAddr, String>,
    /// When the first join request was sent.
    asked: Option<Time>,
    logged: SortedSet<String>,
    next_check: Time,
}

/// A message for the operator, and whether its address is a configured node or a contact.
struct Diagnosis {
    text: String,
    known: bool,
}

impl JoinDiagnostics {
    pub(super) fn refused(&mut self, now: Time, from: SocketAddr, reject: Reject) {
        let is_relevant = matches!(
            reject,
            Reject::Version
                | Reject::Cluster
                | Reject::UnknownKey
                | Reject::Authentication
                | Reject::Own
                | Reject::Namesake
        );
        if is_relevant {
            self.observe(now, from, Symptom::Refused(reject));
        }
    }

    pub(super) fn joins_too(&mut self, now: Time, from: SocketAddr, node: NodeId) {
        self.observe(now, from, Symptom::JoinsToo(node));
    }

    pub(super) fn elsewhere(&mut self, now: Time, from: SocketAddr, node: NodeId) {
        self.observe(now, from, Symptom::Elsewhere(node));
    }

    /// Clears the symptom of an address whose datagrams are now understood.
    pub(super) fn understood(&mut self, from: IpAddr) {
        self.seen.remove(&from);
    }

    pub(super) fn asked(&mut self, now: Time, to: SocketAddr, sent: std::io::Result<()>) {
        self.asked.get_or_insert(now);
        match sent {
            Ok(()) => self.unsent.remove(&to),
            Err(error) => self.unsent.insert(to, error.to_string()),
        };
    }

    /// The address that a wrongly configured node has recently sent from.
    pub(super) fn actual_address(&self, now: Time, node: &NodeId) -> Option<SocketAddr> {
        let speaks =
            |seen: &Observation| matches!(&seen.symptom, Symptom::Elsewhere(who) if who == node);
        self.recent(now).find(|(_, seen)| speaks(seen)).map(|(_, seen)| seen.from)
    }

    fn observe(&mut self, now: Time, from: SocketAddr, symptom: Symptom) {
        let again =
            |seen: &&mut Observation| seen.symptom == symptom && now.since(seen.last) <= EXPIRY;
        if let Some(seen) = self.seen.get_mut(&from.ip()).filter(again) {
            seen.count = seen.count.saturating_add(1);
            (seen.last, seen.from) = (now, from);
            return;
        }
        if self.seen.len() >= KEPT_MAX && !self.seen.contains_key(&from.ip()) {
            let oldest = self.seen.iter().min_by_key(|(_, seen)| seen.last);
            if let Some(oldest) = oldest.map(|(from, _)| *from) {
                self.seen.remove(&oldest);
            }
        }
        self.seen.insert(from.ip(), Observation { symptom, from, count: 1, first: now, last: now });
    }

    fn recent(&self, now: Time) -> impl Iterator<Item = (&IpAddr, &Observation)> {
        self.seen.iter().filter(move |(_, seen)| now.since(seen.last) <= EXPIRY)
    }
}

impl Links {
    /// The current diagnoses, for the status.
    pub(crate) fn problems(&self, now: Time) -> Vec<String> {
        self.all_problems(now).into_iter().map(|diagnosis| diagnosis.text).collect()
    }

    /// The configured nodes whose packets keep arriving and cannot be opened.
    pub(crate) fn rejected_nodes(&self, now: Time) -> SortedSet<NodeId> {
        use Reject::{Authentication, Cluster, UnknownKey, Version};
        let rejected = self.diagnostics.recent(now).filter(|(_, seen)| {
            let Symptom::Refused(reject) = &seen.symptom else { return false };
            seen.is_certain() && matches!(reject, Authentication | Cluster | UnknownKey | Version)
        });
        rejected.filter_map(|(from, _)| self.addresses.node_at(*from).cloned()).collect()
    }

    /// The first contact whose packets this node rejects.
    pub(crate) fn incompatible_contact(&self) -> Option<IpAddr> {
        let is_incompatible = |from: &IpAddr| {
            let symptom = self.diagnostics.seen.get(from).map(|seen| &seen.symptom);
            matches!(symptom, Some(Symptom::Refused(reject)) if *reject != Reject::Own)
        };
        self.contacts.iter().map(SocketAddr::ip).find(is_incompatible)
    }

    /// The diagnoses that were not logged yet. Packets from unknown addresses never cause one.
    pub(crate) fn new_problems(&mut self, now: Time) -> Vec<String> {
        if now < self.diagnostics.next_check || self.diagnostics.logged.len() >= LOGGED_MAX {
            return Vec::new();
        }
        self.diagnostics.next_check = now + CHECK_INTERVAL;
        let mut new = self.all_problems(now);
        new.retain(|diagnosis| {
            diagnosis.known && !self.diagnostics.logged.contains(&diagnosis.text)
        });
        let new: Vec<String> = new.into_iter().map(|diagnosis| diagnosis.text).collect();
        self.diagnostics.logged.extend(new.iter().cloned());
        new
    }

    fn all_problems(&self, now: Time) -> Vec<Diagnosis> {
        let mut problems = Vec::new();
        let mut explained = SortedSet::new();
        let (mut unknown, mut reported) = (0, Vec::new());
        for (from, seen) in self.diagnostics.recent(now) {
            let node = self.addresses.node_at(*from);
            let asked = self.contacts.iter().any(|contact| contact.ip() == *from);
            let known = node.is_some() || asked;
            unknown += usize::from(!known);
            if !seen.is_certain() || (!known && unknown > UNKNOWN_MAX) {
                continue;
            }
            // All links of a node show the same.
            if node.is_some_and(|node| reported.contains(&(node, &seen.symptom))) {
                explained.insert(*from);
                continue;
            }
            reported.extend(node.map(|node| (node, &seen.symptom)));
            let who = match node {
                Some(node) => format!("node {node} ({from})"),
                None => from.to_string(),
            };
            if let Some(text) = self.describe(&seen.symptom, &who) {
                explained.insert(*from);
                problems.push(Diagnosis { text, known });
            }
        }
        let keys = self.keyring.problems(|node| self.addresses.is_node(node));
        let ours = self.addresses.is_witness(&NodeId::new(WITNESS))
            && self.keyring.witness_has_node_keys() == Some(true);
        let keys = keys.into_iter().chain(ours.then(|| WITNESS_HAS_NODE_KEYS.to_owned()));
        problems.extend(keys.map(|text| Diagnosis { text, known: true }));
        let waits = self.diagnostics.asked.is_some_and(|at| now.since(at) >= JOIN_TIMEOUT);
        if !self.entered && waits {
            let silent = self.contacts.iter().filter(|contact| !explained.contains(&contact.ip()));
            problems.extend(silent.map(|to| Diagnosis { text: self.unanswered(to), known: true }));
        }
        problems
    }

    fn describe(&self, symptom: &Symptom, who: &str) -> Option<String> {
        let me = &self.me;
        let rejoin = "on the node that is to join the other, stop crmd, empty the state directory and run `crm join`";
        Some(match symptom {
            Symptom::Refused(Reject::UnknownKey | Reject::Authentication) if self.entered => {
                format!(
                    "{who} sends with a key that this node does not have: the file authkeys must be the same on all nodes, so copy it from a node that has a quorum. If `crm init` was run there too, there are two clusters: {rejoin}, using that cluster's authkeys"
                )
            }
            Symptom::Refused(Reject::UnknownKey | Reject::Authentication) => format!(
                "{who} sends with a key that this node does not have: copy the file authkeys from there, mode 0600"
            ),
            Symptom::Refused(Reject::Cluster) => format!(
                "{who} belongs to a cluster of another name but sends to this node: either an address is wrong, or `crm init` was run on both. In that case {rejoin}"
            ),
            Symptom::Refused(Reject::Namesake) => format!(
                "{who} is called {me} too: each node needs a unique name; change its host name or use `crmd --node NAME`"
            ),
            Symptom::Refused(Reject::Version) => {
                format!("{who} uses an incompatible protocol version: upgrade the older node")
            }
            Symptom::Refused(Reject::Own) if !self.entered => format!(
                "{who} is this node itself: give `crm join` the address of a node of the cluster"
            ),
            Symptom::Refused(_) => return None,
            Symptom::JoinsToo(node) => format!(
                "{who}, which calls itself {node}, belongs to no cluster either: run `crm init` on one of the two"
            ),
            Symptom::Elsewhere(node) => format!(
                "node {node} sends from {who}, which is not among its `links` in cluster.yaml, so it gets no replies: correct them and run `crm apply`, unless that is a second machine with the same name"
            ),
        })
    }

    fn unanswered(&self, to: &SocketAddr) -> String {
        match self.diagnostics.unsent.get(to) {
            Some(error) => {
                format!("{to}, which this node is to join, cannot be reached from here: {error}")
            }
            None => format!(
                "{to}, which this node is to join, does not answer: check that crmd runs there on that UDP port, that no firewall blocks it, and that the file authkeys is the same on both nodes"
            ),
        }
    }
}
