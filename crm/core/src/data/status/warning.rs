//! Conditions of a node or its cluster that the operator should know about.
//!
//! [`Warning`] travels in packets: append new variants, and never change the fields of one.
//! `thiserror` only derives `Display` here.

use super::reason::join;
use crate::data::witness_store::StoreFault;
use crate::model::WITNESS;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

/// The serialised name of a variant is its stable code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Warning {
    #[error("{reason}")]
    HistoriesDiverged { reason: String },
    #[error("{reason}")]
    ConfigUnreadable { reason: String },
    #[error(
        "the disk with this node's state directory has not answered for {waited:#}, so this node \
         does not vote or apply changes, and its daemon exits after {limit}. Check the kernel log \
         for disk errors"
    )]
    DiskStalled { waited: Span, limit: Span },
    #[error(
        "this node, {node}, is not in the configuration of cluster {cluster} ({}), so it runs \
         nothing. If it was removed on purpose, run `systemctl disable --now crmd`. Otherwise add \
         it to cluster.yaml on one of those nodes and run `crm apply` there, or use `crmd --node \
         NAME` if it has another name there",
        join(.members, ", ")
    )]
    Removed { node: NodeId, cluster: String, members: Vec<NodeId> },
    #[error(
        "the cluster has continued without this node: node {by}, which this node does not know, \
         has a newer cluster state. Restore this node's links to the other nodes. If it does not \
         catch up then, stop crmd here, empty the state directory and run `crm join`, which \
         discards the changes made on this node"
    )]
    Outdated { by: NodeId },
    #[error("this node has not joined a cluster yet: {reason}")]
    NotJoined { reason: String },
    #[error("{reason}")]
    AwaitsSuccessors { reason: String },
    #[error("no coordinator is elected yet")]
    NoCoordinator,
    #[error("no quorum: no heartbeats from {}", join(.nodes, ", "))]
    NodesUnreachable { nodes: Vec<NodeId> },
    #[error(
        "node {node} is back with a new or emptied disk, so it cannot vote, and there is no quorum \
         until its old installation is known to be gone{}",
        regain_vote(.node, *.pair, *.fencing_devices)
    )]
    VoteLostWithDisk { node: NodeId, pair: bool, fencing_devices: bool },
    #[error(
        "this node starts nothing until it has reached {}, which may hold newer data",
        join(.nodes, ", ")
    )]
    AwaitsNewerState { nodes: Vec<NodeId> },
    #[error("the cluster cannot prove that the silent nodes are off; {}", confirm_dead(.nodes))]
    NeedsConfirmation { nodes: Vec<NodeId> },
    #[error("group {group} is blocked: a stop failed ({reason})")]
    StopFailed { group: GroupId, reason: String },
    #[error("node {node} is lost, which does not prove it dead")]
    NodeLost { node: NodeId },
    #[error("fencing of node {node} failed: {reason}")]
    FencingFailed { node: NodeId, reason: String },
    #[error("link {link} to node {node} ({address}) is silent")]
    LinkDown { node: NodeId, link: u8, address: String },
    #[error("service {service} has more than one {role}, on {}", join(.nodes, " and "))]
    RoleDisputed { service: ServiceId, role: String, nodes: Vec<NodeId> },
    #[error(
        "node {node} has the key of this cluster and is not in its configuration: name it in \
         cluster.yaml and run `crm apply`, or stop crmd on it"
    )]
    UnknownNode { node: NodeId },
    #[error(
        "node {node} is reachable but does not accept the cluster state: `{}` there shows why",
        if .node.as_str() == WITNESS { "crm witness status" } else { "crm status" }
    )]
    NotFollowing { node: NodeId },
    #[error(
        "node {node} was restored from a backup or a snapshot, so its vote no longer counts. Once \
         its data are resynchronised, stop crmd there, move its state directory (/var/lib/crm) \
         away, run `crm join` and start crmd"
    )]
    StateRolledBack { node: NodeId },
    #[error(
        "the witness at {address} is running, but receives no heartbeats from node {node}: {}",
        margin(*.spare_votes)
    )]
    WitnessOneWay { node: NodeId, address: String, spare_votes: Option<usize> },
    #[error("the witness at {address} does not vote yet: {}", margin(*.spare_votes))]
    WitnessNotVoting { address: String, spare_votes: Option<usize> },
    #[error(
        "node {node} has not reached the witness at {address} {}: {}; run `crm witness status` on \
         the witness's machine",
        .silence.map_or("yet".to_owned(), |span| format!("for {span:#}")), margin(*.spare_votes)
    )]
    WitnessLost { node: NodeId, address: String, silence: Option<Span>, spare_votes: Option<usize> },
    #[error(
        "cluster.yaml on node {node} differs from the configuration in force; it has no effect \
         until you run `crm apply` there"
    )]
    ConfigNotApplied { node: NodeId },
    #[error("fencing: none; nothing proves a silent node dead")]
    NoFencing,
    #[error(
        "the key file of node {node} is unusable, and crmd cannot restart there until it is \
         fixed: {reason}"
    )]
    KeyFileRefused { node: NodeId, reason: String },
    /// The daemon found a wrong key, address or port.
    #[error("{reason}")]
    ConnectionFault { reason: String },
    /// Stands in for a warning that some node could not decode.
    #[error("{text}")]
    Other { text: String },
    #[error("packets of node {node} arrive, but this node cannot open them")]
    PacketsRejected { node: NodeId },
    #[error(
        "node {node} cannot use the witness store ({location}): {fault}: {detail}; {}",
        margin(*.spare_votes)
    )]
    WitnessStoreLost {
        node: NodeId,
        location: String,
        fault: StoreFault,
        detail: String,
        spare_votes: Option<usize>,
    },
    #[error(
        "node {node} refuses to use the witness store ({location}): {fault}: {detail}; {}",
        margin(*.spare_votes)
    )]
    WitnessStoreRefused {
        node: NodeId,
        location: String,
        fault: StoreFault,
        detail: String,
        spare_votes: Option<usize>,
    },
    #[error(
        "the witness store ({location}) was emptied or restored, or the witness key has changed, \
         so its vote does not count: {}",
        margin(*.spare_votes)
    )]
    WitnessStoreReset { location: String, spare_votes: Option<usize> },
    #[error(
        "node {node} has not reached the witness store ({location}), so it could not take over \
         with that vote"
    )]
    WitnessStoreNotReached { node: NodeId, location: String },
    #[error(
        "this node has no quorum without the witness store's vote: {}",
        awaited_vote(.holder.as_ref())
    )]
    WitnessStoreAwaited { holder: Option<NodeId> },
    #[error("cluster.yaml on node {node} is outdated, because crmd could not rewrite it")]
    ConfigNotWritten { node: NodeId },
    /// `group` follows the primary. `is_serving`: such groups have run on the node since before
    /// the other promotion, and stay there.
    #[error(
        "node {node} is a stale primary of service {service}: {} replaced it",
        .promoted.as_ref().map_or("another node may have".to_owned(), |it| format!("{it} has"))
    )]
    StalePrimary {
        service: ServiceId,
        node: NodeId,
        promoted: Option<NodeId>,
        group: Option<GroupId>,
        is_serving: bool,
    },
}

/// The commands that let the cluster continue without these nodes.
pub(super) fn confirm_dead(nodes: &[NodeId]) -> String {
    let commands: Vec<_> = nodes.iter().map(|node| format!("`crm confirm-dead {node}`")).collect();
    let which = if nodes.len() == 1 { "that machine is" } else { "those machines are" };
    format!("if {which} certainly off: {}", commands.join(" and "))
}

/// A node that sends heartbeats cannot be proved dead, and one node of a pair needs that proof.
fn regain_vote(node: &NodeId, pair: bool, fencing_devices: bool) -> String {
    match (pair, fencing_devices) {
        (false, _) => String::new(),
        (true, true) => {
            format!("; switch {node} off until it is shown as proved dead here, then on again")
        }
        (true, false) => format!(
            "; switch {node} off, run `crm confirm-dead {node}` when `crm status` shows it \
             as lost, then switch it on again"
        ),
    }
}

fn awaited_vote(holder: Option<&NodeId>) -> String {
    match holder {
        Some(holder) => {
            format!("node {holder} holds that vote, and keeps it while it can reach the store")
        }
        None => "it has started alone, and takes the vote within half a minute unless another \
                 node answers there"
            .into(),
    }
}

fn margin(spare_votes: Option<usize>) -> String {
    match spare_votes {
        None => "there is no quorum without it".into(),
        Some(0) => "groups keep running, but if one more vote is lost nothing is taken over".into(),
        Some(spare) => format!("{spare} more votes may be lost before there is no quorum"),
    }
}
