//! The causes and decisions that events name.

use crate::data::command::Command;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Why a node is fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum FenceCause {
    #[error("it is silent, and there is no quorum until it is known to be off")]
    Tie,
    #[error("it is silent and may have taken over while this machine was down")]
    PossibleSuccessor,
    #[error("it is silent and owns something that must not run twice")]
    Lost,
    #[error("a stop failed there, so the resource may still be running")]
    StopFailed,
    #[error("an operator asked for it")]
    Operator,
    #[error("it has lost the other copy and can serve no clients, and cannot stop without writing")]
    CannotServe,
}

/// Why one of a node's own links cannot work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum LinkFault {
    #[error("the machine does not have its address {address}")]
    AddressMissing { address: String },
    #[error("interface {interface} is switched off")]
    InterfaceDown { interface: String },
    /// `offline`: no other interface of the machine has one either.
    #[error("interface {interface} has no carrier")]
    NoCarrier { interface: String, offline: bool },
    #[error("its socket cannot be bound to {error}")]
    Unbound { error: String },
}

/// What a node has found out about a silent one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum SilenceFinding {
    #[error("its packets reach this machine, but a firewall here drops them (UDP port {port})")]
    DroppedHere { port: u16 },
    #[error("its machine still answers ping")]
    AnswersPing,
    #[error("its machine does not answer ping either")]
    NoAnswer,
}

/// One step in handing a group from node to node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(tag = "step", rename_all = "kebab-case")]
pub enum GrantChange {
    #[error("assigned to {to}")]
    Assigned { to: NodeId },
    #[error("ordered to stop on {on}")]
    StopOrdered { on: NodeId },
    /// It has stopped, and is wanted on the same node again.
    #[error("given back to {to}")]
    Returned { to: NodeId },
    #[error("moved from {from} to {to} after {from} {proof}")]
    Moved { from: NodeId, to: NodeId, proof: StopProof },
    #[error("taken from {from}, which {proof}")]
    Released { from: NodeId, proof: StopProof },
}

/// How the coordinator knows that a node no longer runs a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum StopProof {
    #[error("was fenced")]
    Fenced,
    #[error("was confirmed dead by an operator")]
    ConfirmedDead,
    #[error("was reset by its watchdog")]
    WatchdogReset,
    #[error("stopped it")]
    Stopped,
    /// The configuration lets this group move without a proof.
    #[error("fell silent (no fencing is required for this group)")]
    Silence,
    /// Only where the simulator has switched a safety rule off.
    #[error("gave no proof of a stop")]
    Missing,
    #[error("fell silent, and could complete no write without the standby (early takeover)")]
    Guarded,
}

/// Who wanted a group to stop or move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MoveMotive {
    /// `crm stop GROUP`.
    OperatorStop,
    /// `crm migrate`.
    OperatorMove,
    Placement,
}

/// Why a node loses its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Error)]
#[serde(rename_all = "kebab-case")]
pub enum VoteLoss {
    #[error("the configuration does not let it vote")]
    NotConfigured,
    #[error("it came back with an older disk")]
    OlderDisk,
    #[error("it came back with another disk")]
    AnotherDisk,
    #[error("the store does not hold the value that it voted with")]
    AnotherValue,
    #[error("the store could give its vote to two nodes")]
    UnsafeStore,
    #[error("a node is leaving, and the other one cannot reach the witness")]
    UnreachableWitness,
}

/// A restart in place, counted against the group's limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartCount {
    pub number: usize,
    pub allowed: u32,
    pub window: Span,
}

/// The commands for which the status reports who gave them and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OperatorAction {
    Standby(NodeId),
    Maintenance(bool),
    Fence(NodeId),
    ConfirmDead(NodeId),
    Stop(GroupId),
    StopCluster,
}

impl OperatorAction {
    #[must_use]
    pub fn of(command: &Command) -> Option<OperatorAction> {
        Some(match command {
            Command::Standby { node } => OperatorAction::Standby(node.clone()),
            Command::Maintenance { on, .. } => OperatorAction::Maintenance(*on),
            Command::Fence { node } | Command::SwitchOff { node } => {
                OperatorAction::Fence(node.clone())
            }
            Command::ConfirmDead { node } | Command::OverrideQuorum { node } => {
                OperatorAction::ConfirmDead(node.clone())
            }
            Command::Stop { group } => OperatorAction::Stop(group.clone()),
            Command::StopCluster => OperatorAction::StopCluster,
            _ => return None,
        })
    }
}
