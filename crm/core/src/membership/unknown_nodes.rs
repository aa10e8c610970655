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

use super::{Effect, Membership};
use crate::data::encoding::{MINOR_HIGHEST, MINOR_UNTAGGED, common_minor};
use crate::data::output::{Destination, Output};
use crate::data::packet::{Message, Packet};
use crate::data::record::Record;
use crate::data::status::Warning;
use crate::env::Env;
use crate::outbox::Outbox;
use crate::types::id::{Incarnation, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::hash::Hash;

/// The most unknown nodes that are remembered at one time.
const UNKNOWN_NODES_MAX: usize = 64;
/// A record can be large, so it is resent only after this long.
const REPORT_AGAIN_AFTER: Span = Span::secs(2);

/// The unknown nodes that have sent packets recently, and the answers that they got.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct UnknownNodes(SortedMap<NodeId, UnknownNode>);

#[derive(Clone, Debug, Hash)]
struct UnknownNode {
    /// The stamp of its newest record.
    stamp: Stamp,
    heard: Time,
    /// When the node last sent a message other than a Join, which shows that it receives this
    /// node's packets.
    speaks: Option<Time>,
    answered: Option<Time>,
    reported: Option<Time>,
}

impl UnknownNodes {
    fn meet(&mut self, name: &NodeId, stamp: Stamp, now: Time) {
        if !self.0.contains_key(name) && self.0.len() >= UNKNOWN_NODES_MAX {
            let oldest = self.0.iter().min_by_key(|(_, unknown)| unknown.heard);
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.0.remove(&oldest);
            }
        }
        let fresh = UnknownNode { stamp, heard: now, speaks: None, answered: None, reported: None };
        let unknown = self.0.entry(name.clone()).or_insert(fresh);
        (unknown.stamp, unknown.heard) = (stamp, now);
    }
}

impl Membership {
    /// Handles an authentic packet of a node that is not configured. Only its presence and the
    /// stamp of its record are believed. `own` is the stamp of this node's record, and `removal`
    /// the applied record if that omits the sender.
    pub(crate) fn on_unknown_node(
        &mut self,
        env: &Env,
        from: &NodeId,
        incarnation: Incarnation,
        packet: &Packet,
        own: Stamp,
        removal: Option<&Record>,
        out: &mut Outbox<Effect>,
    ) {
        let stamp = match &packet.message {
            Message::Heartbeat(beat) => beat.stamp,
            // A joining node has no record yet.
            Message::Join { .. } => Stamp::default(),
            _ => return,
        };
        if env.config.is_none() {
            return;
        }

        self.unknown_nodes.meet(from, stamp, env.now);
        // A node with a newer record has nothing to learn here.
        if stamp > own {
            return;
        }

        let (now, keepalive) = (env.now, env.timing.keepalive);
        let hears_this_run = packet.echo == Some(env.incarnation);
        let record = removal.filter(|record| record.stamp > stamp && hears_this_run);
        let deadtime = env.timing.deadtime;
        let Some(unknown) = self.unknown_nodes.0.get_mut(from) else { return };
        match &packet.message {
            // The answers to its heartbeats prove more to the node than an answer to its Join
            // (H29).
            Message::Join { .. } if unknown.speaks.is_some_and(|at| now.since(at) < deadtime) => {
                return;
            }
            Message::Join { .. } => {}
            _ => unknown.speaks = Some(now),
        }

        let is_report_due = unknown.reported.is_none_or(|at| now.since(at) >= REPORT_AGAIN_AFTER);
        let message = match record {
            Some(record) if is_report_due => {
                unknown.reported = Some(now);
                Message::Removed { record: Box::new(record.clone()) }
            }
            _ if unknown.answered.is_none_or(|at| now.since(at).0 >= keepalive.0 / 2) => {
                Message::Hello
            }
            _ => return,
        };
        unknown.answered = Some(now);

        let (number, highest) = (self.next_number, packet.minor_highest);
        self.next_number += 1;
        let packet = Packet {
            to: from.clone(),
            number,
            echo: Some(incarnation),
            seen: packet.number,
            minor_lowest: MINOR_UNTAGGED,
            minor_highest: MINOR_HIGHEST,
            message,
            lock: None,
            refused: false,
        };
        let minor = common_minor(highest);
        let to = Destination::Node(from.clone());
        out.output(Output::Send { to, packet: Box::new(packet), minor });
    }

    /// A recently seen unknown node that has a newer record.
    pub(crate) fn newer_unknown_node(&self, env: &Env, mine: Stamp) -> Option<(&NodeId, Stamp)> {
        let lately = |unknown: &UnknownNode| env.now.since(unknown.heard) <= env.timing.deadtime;
        let newer = self.unknown_nodes.0.iter().find(|(_, s)| s.stamp > mine && lately(s));
        newer.map(|(name, unknown)| (name, unknown.stamp))
    }

    /// A warning for each recently seen unknown node that has no newer record.
    pub(crate) fn unnamed(&self, env: &Env, mine: Stamp) -> Vec<Warning> {
        let deadtime = env.timing.deadtime;
        let lately = |unknown: &UnknownNode| env.now.since(unknown.heard) <= deadtime;
        let unnamed = self.unknown_nodes.0.iter().filter(|(_, s)| s.stamp <= mine && lately(s));
        unnamed.map(|(node, _)| Warning::UnknownNode { node: node.clone() }).collect()
    }
}
