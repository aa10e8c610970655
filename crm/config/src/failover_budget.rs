//! The failover budget: how long a group may be down after its node died, and what proves the node
//! dead.

use crate::fence_agent_waits::{unavoidable_wait, untried_acting};
use crate::fence_classes::reads_power;
use crm_core::model::{Cluster, FenceDevice, Fencing, Group};
use crm_core::types::id::{GroupId, NodeId};
use crm_core::types::time::Span;
use std::fmt;

/// What prevents a group from running on two nodes at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// A fencing device powers the unreachable node off.
    Device,
    /// The unreachable node's watchdog resets it, and a quorum waits for that time.
    Watchdog,
    /// No proof: the group moves as soon as its node is unreachable (H36).
    Silence,
    /// No proof, and the group has data: an operator must confirm the death (H4, H36).
    Operator,
    /// There is no second node for it.
    NoOtherNode,
}

/// How long a group may be down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupBudget {
    pub group: GroupId,
    pub protection: Protection,
    /// Time from the node's death until the group begins to start elsewhere; the resources' start
    /// time is extra. `None` if it needs an operator or cannot move.
    pub failover: Option<Span>,
    /// How long the node with fewer groups waits before it fences (`fencing_delay`). Zero if a
    /// third vote decides.
    pub pause: Span,
    /// The parts of the failover time when the device takes its usual time.
    pub usual: Option<Usual>,
    /// Replaces `failover` while the standby's copy guards the owner (R46).
    pub early: Option<Span>,
    /// `failover` plus every possible delay: an election, and `pause`.
    pub at_worst: Option<Span>,
}

/// The parts of a failover whose device takes no longer than usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usual {
    pub deadtime: Span,
    /// `tolerated_pause`.
    pub tolerated: Span,
    /// The wait in a tie, during which the node with more groups may fence first.
    pub wait: Span,
    pub device: Span,
    /// How long a status check takes, if a device can report that the power is off. Such a report
    /// ends the wait.
    pub status: Option<Span>,
}

impl Usual {
    #[must_use]
    pub fn sum(self) -> Span {
        self.deadtime + self.tolerated + self.wait + self.device
    }
}

/// The usual time for a BMC to prove a machine off, and the power-off time assumed for a device
/// that was never measured.
const DEVICE: Span = Span::secs(2);
const UNTRIED: Span = Span::millis(1_250);

/// The budget of each group, in the order of the file.
#[must_use]
pub fn budget(cluster: &Cluster) -> Vec<GroupBudget> {
    budget_by(cluster, None)
}

/// Like [`budget`], with `acting` as the devices' measured power-off time.
#[must_use]
pub fn budget_by(cluster: &Cluster, acting: Option<Span>) -> Vec<GroupBudget> {
    let acting = acting.unwrap_or_else(|| assumed_acting(cluster));
    cluster.groups.iter().map(|group| group_budget(cluster, group, acting)).collect()
}

/// The power-off time that the nodes assume for the slowest device before any drill. A device
/// without a status check counts with its timeout.
#[must_use]
pub fn assumed_acting(cluster: &Cluster) -> Span {
    let acts = |device: &FenceDevice| {
        if device.can_be_asked() {
            untried_acting(device).unwrap_or(UNTRIED)
        } else {
            device.timeout
        }
    };
    cluster.fencing.all_devices().map(acts).max().unwrap_or(UNTRIED)
}

/// The nodes that may run `group`.
pub(crate) fn candidates<'a>(cluster: &'a Cluster, group: &'a Group) -> Vec<&'a NodeId> {
    let mut nodes: Vec<&NodeId> = if group.only_preferred {
        group.prefer.iter().collect()
    } else {
        cluster.nodes.iter().map(|node| &node.id).collect()
    };
    nodes.retain(|node| cluster.service_missing_on(group, node).is_none());
    nodes
}

/// Whether a majority remains when one node is silent: only then time may count as proof (H4). The
/// witness votes too.
pub(crate) fn keeps_quorum(cluster: &Cluster) -> bool {
    voters(cluster) >= 3
}

/// Whether half of the voters can lose the other half, so that the two sides take turns to fence.
pub(crate) fn may_tie(cluster: &Cluster) -> bool {
    voters(cluster).is_multiple_of(2)
}

fn voters(cluster: &Cluster) -> usize {
    cluster.nodes.iter().filter(|node| node.voter).count() + usize::from(cluster.has_witness())
}

/// The protection of `group` if it runs on `node` and that node becomes unreachable.
pub(crate) fn protection_on(cluster: &Cluster, group: &Group, node: &NodeId) -> Protection {
    if cluster.has_device(node) {
        return Protection::Device;
    }
    // The groups of a node with a watchdog always wait for its reset, even stateless ones.
    if cluster.node(node).is_some_and(|node| node.watchdog.is_some()) && keeps_quorum(cluster) {
        return Protection::Watchdog;
    }
    if cluster.fencing == Fencing::None && group.moves_on_silence() {
        return Protection::Silence;
    }
    Protection::Operator
}

fn group_budget(cluster: &Cluster, group: &Group, acting: Span) -> GroupBudget {
    let nodes = candidates(cluster, group);
    if nodes.len() < 2 {
        return GroupBudget {
            group: group.id.clone(),
            protection: Protection::NoOtherNode,
            failover: None,
            pause: Span::ZERO,
            usual: None,
            early: None,
            at_worst: None,
        };
    }
    // The slowest of its nodes counts, and one that cannot be proved dead is the slowest.
    nodes
        .iter()
        .map(|node| node_budget(cluster, group, node, acting))
        .max_by_key(|budget| budget.at_worst.map_or((1, Span::ZERO), |span| (0, span)))
        .unwrap_or(GroupBudget {
            group: group.id.clone(),
            protection: Protection::NoOtherNode,
            failover: None,
            pause: Span::ZERO,
            usual: None,
            early: None,
            at_worst: None,
        })
}

fn node_budget(cluster: &Cluster, group: &Group, node: &NodeId, acting: Span) -> GroupBudget {
    let timing = &cluster.timing;
    let protection = protection_on(cluster, group, node);
    let failover = match protection {
        Protection::Device => {
            Some(timing.deadtime + timing.tolerated_pause + device_time(cluster, node))
        }
        Protection::Watchdog => Some(timing.deadtime + timing.reset_bound()),
        Protection::Silence => Some(timing.deadtime),
        Protection::Operator | Protection::NoOtherNode => None,
    };
    let pause = match (&cluster.fencing, protection) {
        (Fencing::Devices { delay, fixed, .. }, Protection::Device) if !keeps_quorum(cluster) => {
            if *fixed {
                *delay
            } else {
                cluster.fencing.worst_case()
            }
        }
        _ => Span::ZERO,
    };
    let usual = (protection == Protection::Device).then(|| Usual {
        deadtime: timing.deadtime,
        tolerated: timing.tolerated_pause,
        wait: match &cluster.fencing {
            Fencing::Devices { fixed: false, .. } => timing.tie_wait(acting).min(pause),
            _ => pause,
        },
        device: usual_device_time(cluster, node, acting),
        status: devices(cluster, node).any(reads_power).then(|| status_time(cluster, node, acting)),
    });
    // An election through a store takes two requests, each of which may take a quarter of the
    // lease.
    let store = Span(if cluster.witness_store.is_some() { timing.lease.0 / 2 } else { 0 });
    let extra = timing.keepalive + timing.election.max(store) + pause;
    GroupBudget {
        group: group.id.clone(),
        protection,
        failover,
        pause,
        usual,
        early: group.early_takeover.then(|| timing.deadtime + timing.tolerated_pause),
        at_worst: failover.map(|span| span + extra),
    }
}

/// The time of a status check alone: half of a power-off plus check. The agent's waits only apply
/// to the power-off.
fn status_time(cluster: &Cluster, node: &NodeId, acting: Span) -> Span {
    let waits = |device| unavoidable_wait(device) > Span::ZERO || untried_acting(device).is_some();
    let both = match devices(cluster, node).any(waits) {
        true => DEVICE,
        false => usual_device_time(cluster, node, acting),
    };
    Span(both.0 / 2)
}

/// The time from sending the power-off until a status check confirms it.
fn usual_device_time(cluster: &Cluster, node: &NodeId, acting: Span) -> Span {
    let usual = match cluster.fencing.is_measured(acting) {
        true => (acting * 2).min(DEVICE.max(acting)),
        false => DEVICE,
    };
    let with_waits = |device: &FenceDevice| {
        let sleeps = Some(unavoidable_wait(device)).filter(|wait| *wait > Span::ZERO);
        // Once a power-off was measured, the nodes report less than the agent's limit.
        let untried = untried_acting(device).filter(|untried| acting >= *untried);
        Some(sleeps.map(|wait| wait + DEVICE).max(untried)?.min(device.timeout))
    };
    let first_level = cluster.fencing.levels(node).take(1).flatten();
    first_level.filter_map(with_waits).fold(usual, Span::max).min(device_time(cluster, node))
}

/// The sum of the timeouts of all devices of `node`.
pub(crate) fn device_time(cluster: &Cluster, node: &NodeId) -> Span {
    devices(cluster, node).fold(Span::ZERO, |sum, method| sum + method.timeout)
}

fn devices<'a>(cluster: &'a Cluster, node: &NodeId) -> impl Iterator<Item = &'a FenceDevice> {
    let methods = match &cluster.fencing {
        Fencing::Devices { devices, .. } => devices.get(node),
        Fencing::None => None,
    };
    methods.into_iter().flatten()
}

impl fmt::Display for GroupBudget {
    /// `db1: down for about 3s when its node dies (dead time 1s, fencing 2s), 22s at worst
    /// (fencing 20s)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.group)?;
        if let Some(early) = self.early {
            write!(f, "moves {early:#} after its node's death (early takeover); otherwise ")?;
        }
        let how = match self.protection {
            Protection::Device => return self.by_device(f),
            Protection::Watchdog => "a quorum waits until the watchdog has reset it",
            Protection::Silence => "no fencing: if the links are cut, two nodes may run it at once",
            Protection::Operator => {
                return f.write_str(
                    "waits for the operator when its node becomes unreachable: nothing proves that node dead",
                );
            }
            Protection::NoOtherNode => return f.write_str("cannot move: no other node may run it"),
        };
        let (failover, at_worst) = (rounded_up(self.failover), rounded_up(self.at_worst));
        write!(f, "moves within {failover:#} of its node's death ({how}), {at_worst:#} at worst")
    }
}

/// A limit as a message shows it. Rounding it down would promise too much.
fn rounded_up(limit: Option<Span>) -> Span {
    let limit = limit.unwrap_or_default();
    let unit = if limit < Span::secs(10) { Span::millis(100) } else { Span::secs(1) };
    unit * limit.0.div_ceil(unit.0)
}

impl GroupBudget {
    fn by_device(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(usual) = self.usual else { return Ok(()) };
        let Usual { deadtime, tolerated, wait, device, status } = usual;
        let about = |time: Span| time.0.div_ceil(1_000_000);
        let spares_wait = status.filter(|_| wait + tolerated > Span::ZERO);
        let fault = if spares_wait.is_some() { "hangs" } else { "dies" };
        write!(f, "down for about {}s when its node {fault} ", about(usual.sum()))?;
        write!(f, "(dead time {deadtime}, ")?;
        if tolerated > Span::ZERO {
            write!(f, "tolerated pause {tolerated}, ")?;
        }
        if wait > Span::ZERO {
            write!(f, "wait in a tie {wait:#}, ")?;
        }
        write!(f, "fencing {device:#})")?;
        if let Some(status) = spares_wait {
            let off = about(deadtime + status);
            write!(f, ", about {off}s when its device reports that the power is off")?;
        }
        let slowest = self.failover.unwrap_or_default().saturating_sub(deadtime + tolerated);
        write!(f, ", {:#} at worst (fencing {slowest}", rounded_up(self.at_worst))?;
        if self.pause > Span::ZERO {
            write!(f, ", wait in a tie {:#}", self.pause)?;
        }
        f.write_str(")")
    }
}
