//! Unknown nodes have the cluster's key but are not in this node's configuration (R19, R20). Such a
//! node was either removed without knowing it, or belongs to a cluster that has continued without
//! this node.
//!
//! A node that was off or unreachable when the configuration dropped it keeps a record that still
//! counts its vote. In a pair, `crm confirm-dead` on that node would elect it beside the node that
//! removed it. So every member answers an unknown node:
//!
//! - The member sends a Hello, so that the unknown node counts it as reachable. A reachable node
//!   cannot be confirmed dead (R20).
//! - The member sends the record that omits the node, once it has applied that record, so the
//!   record is committed. The node takes it like any newer record. It may apply it at once, because
//!   a committed record that omits it can only stop its groups. The node neither votes for the
//!   record nor has a vote in it, so no quorum changes.
//!
//! A node that asks to join gets the same answers if the configuration omits it or lists it under
//! another name. The record shows that node and its operator which names exist.
//!
//! A member keeps no session for an unknown node. Each answer echoes the daemon instance and the
//! packet that it answers, so the node drops the answer to a replayed packet.

use crate::consensus::record::Record;
use crate::consensus::stored_state::After;
use crate::model::{Cluster, WITNESS};
use crate::node::Node;
use crate::protocol::packet::{MINOR_HIGHEST, MINOR_LOWEST, Message, Packet};
use crate::rules::Rules;
use crate::status::Warning;
use crate::status::event::EventData;
use crate::types::id::{Incarnation, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crate::{Destination, Output};
use std::collections::BTreeMap;

/// The most unknown nodes that are remembered at one time.
const UNKNOWN_NODES_MAX: usize = 64;
/// A record can be large, so it is resent only after this long.
const TELL_AGAIN: Span = Span::secs(2);

/// The unknown nodes that have sent packets recently, and the answers that they got.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct UnknownNodes(BTreeMap<NodeId, UnknownNode>);

#[derive(Clone, Debug, Hash)]
struct UnknownNode {
    /// The stamp of its newest record.
    stamp: Stamp,
    heard: Time,
    /// When it last showed that it receives this node, with a message other than a Join.
    speaks: Option<Time>,
    answered: Option<Time>,
    told: Option<Time>,
}

impl UnknownNodes {
    fn meet(&mut self, name: &NodeId, stamp: Stamp, now: Time) {
        if !self.0.contains_key(name) && self.0.len() >= UNKNOWN_NODES_MAX {
            let oldest = self.0.iter().min_by_key(|(_, stranger)| stranger.heard);
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.0.remove(&oldest);
            }
        }
        let fresh = UnknownNode { stamp, heard: now, speaks: None, answered: None, told: None };
        let stranger = self.0.entry(name.clone()).or_insert(fresh);
        (stranger.stamp, stranger.heard) = (stamp, now);
    }
}

impl<R: Rules> Node<R> {
    /// Handles an authentic packet of a node that is not configured. Only its presence and the
    /// stamp of its record are believed.
    pub(crate) fn on_unknown_node(
        &mut self,
        from: &NodeId,
        incarnation: Incarnation,
        packet: &Packet,
    ) {
        let stamp = match &packet.message {
            Message::Heartbeat(beat) => beat.stamp,
            // A joining node has no record yet.
            Message::Join { .. } => Stamp::default(),
            _ => return,
        };
        if self.config.is_none() || !self.is_plausible(&packet.message) {
            return;
        }
        self.strangers.meet(from, stamp, self.now);
        // A node with a newer record has nothing to learn here.
        if stamp > self.stamp() {
            return;
        }
        let (now, keepalive) = (self.now, self.timing.keepalive);
        let hears_this_run = packet.echo == Some(self.incarnation);
        let record = self.record_without(from, stamp).filter(|_| hears_this_run);
        let deadtime = self.timing.deadtime;
        let Some(stranger) = self.strangers.0.get_mut(from) else { return };
        match &packet.message {
            // The answers to its heartbeats prove more to the node than an answer to its Join
            // (H29).
            Message::Join { .. } if stranger.speaks.is_some_and(|at| now.since(at) < deadtime) => {
                return;
            }
            Message::Join { .. } => {}
            _ => stranger.speaks = Some(now),
        }
        let tell = stranger.told.is_none_or(|at| now.since(at) >= TELL_AGAIN);
        let message = match record {
            Some(record) if tell => {
                stranger.told = Some(now);
                Message::Removed { record: Box::new(record) }
            }
            _ if stranger.answered.is_none_or(|at| now.since(at).0 >= keepalive.0 / 2) => {
                Message::Hello
            }
            _ => return,
        };
        stranger.answered = Some(now);
        let (number, highest) = (self.next_number, packet.minor_highest);
        self.next_number += 1;
        let packet = Packet {
            to: from.clone(),
            number,
            echo: Some(incarnation),
            seen: packet.number,
            minor_lowest: MINOR_LOWEST,
            minor_highest: MINOR_HIGHEST,
            message,
            lock: None,
            refused: false,
        };
        let minor = crate::protocol::versions::common(highest);
        let to = Destination::Node(from.clone());
        self.push(Output::Send { to, packet: Box::new(packet), minor });
    }

    /// The applied record, if it is newer than `known` and omits that node.
    fn record_without(&self, name: &NodeId, known: Stamp) -> Option<Record> {
        let obeyed = self.authority.obeyed.as_ref()?;
        let tells =
            obeyed.record.stamp > known && has_no_place(&obeyed.record, &obeyed.cluster, name);
        tells.then(|| Record::clone(&obeyed.record))
    }

    /// A member reports that this node was removed. Only a record newer than this node's counts. So
    /// neither a late packet nor a lagging member removes a node that was added again since.
    pub(crate) fn on_removed(&mut self, from: &NodeId, record: Record) {
        let Ok(cluster) = (self.parse)(&record.config.text) else { return };
        if record.stamp <= self.stamp()
            || self.authority.fork().is_some()
            || !has_no_place(&record, &cluster, &self.id)
        {
            return;
        }
        if let Some(mine) = self.has_diverged_from(&record) {
            self.found_fork(from, mine, record.stamp);
            return;
        }
        self.step_down("it was removed from the cluster");
        // A promise made for a higher epoch still holds: this node learns the record and does not
        // accept it as a voter.
        if record.stamp.epoch > self.store.newest.epoch {
            self.adopt_epoch(record.stamp.epoch);
        }
        let stamp = record.stamp;
        self.store.newest.record = Some(record);
        self.joining = false;
        self.use_newest_config();
        self.authority.committed_hint = Some((self.store.newest.epoch, stamp));
        self.persist(After::Learnt);
    }

    /// Whether this node's own newest record omits it.
    pub(crate) fn is_removed(&self) -> bool {
        let (Some(record), Some(cluster)) = (self.record(), &self.config) else { return false };
        has_no_place(record, cluster, &self.id)
    }

    /// The warning on a node that was removed.
    pub(crate) fn removal(&self) -> Option<Warning> {
        let cluster = self.config.as_ref().filter(|_| self.is_removed())?;
        let members = cluster.nodes.iter().map(|node| node.id.clone()).collect();
        Some(Warning::Removed { node: self.id.clone(), cluster: cluster.name.clone(), members })
    }

    pub(crate) fn notify_of_removal(&mut self) {
        if let Some(removal) = self.removal() {
            self.event(EventData::Removed { message: removal.to_string() });
        }
    }

    /// A recently seen unknown node that has a newer record.
    pub(crate) fn newer_unknown_node(&self) -> Option<(&NodeId, Stamp)> {
        let mine = self.stamp();
        let lately =
            |stranger: &UnknownNode| self.now.since(stranger.heard) <= self.timing.deadtime;
        let newer = self.strangers.0.iter().find(|(_, s)| s.stamp > mine && lately(s));
        newer.map(|(name, stranger)| (name, stranger.stamp))
    }

    /// A warning for each recently seen unknown node that has no newer record.
    pub(crate) fn unnamed(&self) -> Vec<Warning> {
        let (mine, deadtime) = (self.stamp(), self.timing.deadtime);
        let lately = |stranger: &UnknownNode| self.now.since(stranger.heard) <= deadtime;
        let unnamed = self.strangers.0.iter().filter(|(_, s)| s.stamp <= mine && lately(s));
        unnamed.map(|(node, _)| Warning::UnknownNode { node: node.clone() }).collect()
    }

    /// The warning that an unknown node has a newer record.
    pub(crate) fn outdated_by(&self) -> Option<Warning> {
        self.newer_unknown_node().map(|(node, _)| Warning::Outdated { by: node.clone() })
    }
}

/// True if the node is not configured, has no vote and owns nothing in that record.
fn has_no_place(record: &Record, cluster: &Cluster, name: &NodeId) -> bool {
    let configured =
        cluster.node(name).is_some() || (name.as_str() == WITNESS && cluster.has_witness());
    !configured
        && !record.voters.contains_key(name)
        && !record.old_voters.contains_key(name)
        && !record.grants.values().any(|grant| grant.owner == *name)
        && !record.roles.values().any(|roles| roles.contains_key(name))
}
