//! A run of `crm service restart`, as the record keeps it.

use crate::types::id::{NodeId, Stamp};
use crate::types::time::Span;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartRun {
    /// The steps that are not done yet.
    pub steps: Vec<ServerRestart>,
    /// For each step.
    pub timeout: Span,
    /// The record that began the run.
    pub began: Stamp,
    /// The record in which the first of `steps` became due, or in which the run ended.
    pub since: Stamp,
    /// The record that gave the order for that step.
    pub ordered: Option<Stamp>,
    /// The standbys that streamed at that time.
    pub streaming: Vec<NodeId>,
    /// Why the run has ended before its last step was done.
    pub failure: Option<String>,
    pub has_timed_out: bool,
}

impl RestartRun {
    /// `None` once the run has ended.
    #[must_use]
    pub fn present_step(&self) -> Option<&ServerRestart> {
        self.steps.first().filter(|_| self.failure.is_none())
    }
}

/// One step of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerRestart {
    pub node: NodeId,
    pub method: RestartMethod,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartMethod {
    #[default]
    Standby,
    /// A standby that has to see the primary's lowered limits first.
    StandbyAfterPrimary,
    /// The primary hands its role to that node.
    Switchover(NodeId),
    InPlace,
}

impl RestartMethod {
    #[must_use]
    pub fn on(self, node: &NodeId) -> ServerRestart {
        ServerRestart { node: node.clone(), method: self }
    }
}

impl std::fmt::Display for ServerRestart {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let node = &self.node;
        match &self.method {
            RestartMethod::Standby => write!(out, "restart the standby on {node}"),
            RestartMethod::StandbyAfterPrimary => {
                write!(out, "restart the standby on {node} with the lowered limits")
            }
            RestartMethod::Switchover(to) => {
                write!(out, "switch over to {to}; {node} restarts as a standby")
            }
            RestartMethod::InPlace => {
                write!(out, "restart the primary on {node}, without a switchover")
            }
        }
    }
}
