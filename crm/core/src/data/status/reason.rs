//! Why a group is on its node or on none, and why a node cannot run it.
//!
//! These types travel in packets: append new variants, and never change the fields of one.
//! `thiserror` only derives `Display` here.

use super::Warning;
use super::warning::confirm_dead;
use crate::data::packet::OtherCopy;
use crate::data::record::Failures;
use crate::data::status::UnmetNeed;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};
use std::fmt;
use thiserror::Error;

/// How many nodes a sentence names before it only counts them.
const NAMED_MAX: usize = 4;

/// An explanation in several clauses, the main one first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, Error)]
#[error("{}", join(.0, "; "))]
pub struct Reasons(pub Vec<Reason>);

/// One clause of the explanation of a group's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    #[error("maintenance is on: nothing is changed")]
    Maintenance,
    #[error("the cluster is stopped by an operator")]
    ClusterStopped,
    #[error("it is stopped by an operator")]
    Stopped,
    #[error("node {node} {state}, so it may still run there")]
    MayStillRun { node: NodeId, state: Obstacle },
    #[error("node {node} {state} and nothing proves it dead, so the group cannot be taken from it")]
    OwnerNotProvedDead { node: NodeId, state: Obstacle },
    #[error("node {node} is rejoining the cluster and keeps it")]
    OwnerJoining { node: NodeId },
    #[error("blocked on node {node}: a stop failed there, so it may still run")]
    StopFailed { node: NodeId },
    #[error("it must run with {group}, which cannot be moved now")]
    ColocatedCannotMove { group: GroupId },
    #[error("it must run with {group}, which is down")]
    ColocatedDown { group: GroupId },
    #[error("no node can run it together with its colocated groups{}", list(.excluded))]
    NoCommonNode { excluded: Vec<Exclusion> },
    #[error("node {node} is silent, and no other node can run it{}", list(.excluded))]
    NoSuccessor { node: NodeId, excluded: Vec<Exclusion> },
    #[error("no node can run it{}", list(.excluded))]
    NoNode { excluded: Vec<Exclusion> },
    #[error("it is tried again after a while, or at once by `crm clear {group}`")]
    RetriedLater { group: GroupId },
    #[error(
        "if the newer copy is lost for good, `crm promote --stale NODE GROUP` serves an older one"
    )]
    OnlyStaleCopies,
    #[error("waiting for node {node}, which it prefers (initdead)")]
    AwaitsPreferred { node: NodeId },
    #[error("it starts after group {group}, {state}")]
    StartsAfter { group: GroupId, state: String },
    #[error("group {group}, which starts after it, stops first")]
    StopsAfter { group: GroupId },
    /// `group` is this group, or one that it runs with.
    #[error("an operator asked to move {group} to {node}")]
    Migrated { group: GroupId, node: NodeId },
    #[error("it stays until `crm clear {group}` (failback: auto)")]
    Pinned { group: GroupId },
    #[error("it stays where it is")]
    Stays,
    #[error("it stays where it is, though it prefers node {preferred}")]
    StaysAway { preferred: NodeId },
    #[error("it waits on its node for an external fault to end: {fault}")]
    AwaitsExternalFault { fault: String },
    #[error("it joins its colocated groups")]
    JoinsColocated,
    #[error("it prefers node {node} (failback: auto)")]
    Failback { node: NodeId },
    #[error("it leaves {}, which {}{}", .0.node, .0.for_group(), .0.obstacle)]
    Leaves(Exclusion),
    #[error("it leaves {node} to join its colocated groups")]
    LeavesForColocated { node: NodeId },
    #[error("it leaves {node} to {group}, which it avoids")]
    Yields { node: NodeId, group: GroupId },
    #[error("node {node} is silent, and this group may move without fencing")]
    MovesUnfenced { node: NodeId },
    #[error("{node} has one (on_disk_error: move)")]
    GoodCopy { node: NodeId },
    #[error("{node} has role {role} of {service}")]
    FollowsRole { node: NodeId, service: ServiceId, role: String },
    #[error("{node} is its first choice")]
    FirstChoice { node: NodeId },
    #[error("{node} is the best of its preferred nodes that can run it")]
    BestPreferred { node: NodeId },
    #[error("{node} is the only node that can run it")]
    OnlyNode { node: NodeId },
    #[error("{node} runs the fewest groups of the nodes that can run it")]
    FewestGroups { node: NodeId },
    #[error("no preferred node is available, and {node} can run it")]
    NoPreferredNode { node: NodeId },
    #[error("it shares its node with {group}, which it avoids: no other node is free")]
    SharesNode { group: GroupId },
    #[error("started here because node {node} fell silent (fencing: none)")]
    TookOverUnfenced { node: NodeId },
    #[error("this node owns it and keeps repairing it without a quorum")]
    MaintainedAlone,
    #[error("{}", .0.reason())]
    OtherCopy(OtherCopy),
    #[error(
        "it waits until node {node} has stopped what an edit has removed from {group}; if \
         that stop failed: `crm clear {group}`"
    )]
    AwaitsFormerGroup { node: NodeId, group: GroupId },
    #[error("granted to node {node}")]
    Granted { node: NodeId },
    #[error("{0}")]
    NoCoordinator(Warning),
    #[error("{}", confirm_dead(.nodes))]
    ConfirmDead { nodes: Vec<NodeId> },
    #[error("node {node} is being switched off for that")]
    OwnerIsFenced { node: NodeId },
    #[error("the watchdog of node {node} resets it for that")]
    OwnerIsReset { node: NodeId },
    #[error(
        "stop {resource} by hand on {node}, then `crm clear {group}`: {node} repeats the stop, \
         and if that succeeds {group} may run again"
    )]
    StopByHand { node: NodeId, group: GroupId, resource: String },
    /// What the owner reports of the group's resources.
    #[error("{text}")]
    Reported { text: String },
    /// A clause on which nothing decides.
    #[error("{text}")]
    Other { text: String },
    #[error(
        "{node} {unmet}, but no other node that could run it is known to have all that it needs"
    )]
    NoBetterNode { node: NodeId, unmet: UnmetNeed },
    #[error("its start waits for {need}: {reason}")]
    AwaitsNeed { need: String, reason: String },
    #[error("it returns to node {node} once that has been fit for {delay} (failback_delay)")]
    FailbackDelayed { node: NodeId, delay: Span },
}

/// A node that cannot run a group, and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[error("{node} {}{obstacle}", self.for_group())]
pub struct Exclusion {
    pub node: NodeId,
    pub obstacle: Obstacle,
    /// The obstacle concerns this other group, with which the group must run.
    pub colocated: Option<GroupId>,
}

impl Exclusion {
    fn for_group(&self) -> String {
        self.colocated.as_ref().map(|group| format!("(for {group}) ")).unwrap_or_default()
    }
}

/// What keeps a group off a node. The text follows the node's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    #[error("is joining and not ready yet")]
    Joining,
    #[error("has not come up yet")]
    Awaited,
    #[error("is silent")]
    Silent,
    #[error("is proved dead")]
    Dead,
    #[error("is in standby")]
    Standby,
    #[error("is leaving")]
    Leaving,
    #[error("has left the cluster")]
    Left,
    #[error("is no longer configured")]
    Unconfigured,
    #[error("failed to stop it")]
    StopFailed,
    #[error("has a stale copy of the data: {reason}")]
    #[serde(rename = "banned")]
    Stale { reason: String },
    #[error("has no good copy any more: {reason}")]
    BadCopy { reason: String },
    #[error("{}", failed(.group, .failures))]
    Failed { group: GroupId, failures: Failures },
    #[error("is not in `prefer` of {group}, which has `only_preferred`")]
    NotPreferred { group: GroupId },
    #[error("has role {held} of {service}, not {wanted}")]
    OtherRole { service: ServiceId, wanted: String, held: String },
    #[error("has no known role of {service}, and the group follows {wanted}")]
    NoRole { service: ServiceId, wanted: String },
    #[error("is not alone in claiming role {role} of {service}")]
    RoleDisputed { service: ServiceId, role: String },
    #[error("is not eligible: {reason}")]
    NotEligible { reason: String },
    #[error("may not be eligible: {reason}")]
    EligibilityUnknown { reason: String },
    #[error("has not reported that it is eligible")]
    EligibilityNotReported,
    #[error("cannot run it now: {fault}")]
    ExternalFault { fault: String },
    #[error("cannot run it together with its colocated groups")]
    Colocation,
    /// Never made. It keeps its place, because kinds are encoded by their positions.
    #[error("{text}")]
    Other { text: String },
    /// Unless it is `binding`, the node is still used when no better one is left.
    #[error("{unmet}")]
    Need { unmet: UnmetNeed, binding: bool },
    #[error("is not in `nodes` of service {service}, which the group needs")]
    ServiceNotHere { service: ServiceId },
}

pub(super) fn join(all: &[impl fmt::Display], separator: &str) -> String {
    all.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}

fn list(excluded: &[Exclusion]) -> String {
    match excluded.split_at(excluded.len().min(NAMED_MAX)) {
        ([], _) => String::new(),
        (named, []) => format!(": {}", join(named, "; ")),
        (named, others) => format!(": {}; and {} more", join(named, "; "), others.len()),
    }
}

fn failed(group: &GroupId, Failures { count, reason, stop_failed }: &Failures) -> String {
    let verb = if *stop_failed { "stop" } else { "run" };
    match count {
        0 | 1 => format!("failed to {verb} {group}: {reason}"),
        _ => format!("failed to {verb} {group} {count} times, last: {reason}"),
    }
}
