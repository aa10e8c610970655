//! Explains why this node has no coordinator.

use super::View;
use crate::data::status::Warning;
use crate::types::id::NodeId;

impl View<'_> {
    pub(crate) fn why_no_coordinator(self) -> Warning {
        if self.record().is_none() {
            return Warning::NotJoined { reason: self.why_not_joined() };
        }
        let store = self.reachable_store();
        let silent =
            self.peers().iter().filter(|(name, peer)| !peer.alive && store.as_ref() != Some(*name));
        let nodes: Vec<NodeId> = silent.map(|(name, _)| name.clone()).collect();
        self.histories_diverged()
            .or_else(|| self.removal())
            .or_else(|| self.outdated_by())
            .or_else(|| self.config_unreadable())
            .or_else(|| Some(Warning::AwaitsSuccessors { reason: self.missing_successors()?.1 }))
            .or_else(|| (!nodes.is_empty()).then_some(Warning::NodesUnreachable { nodes }))
            .unwrap_or(Warning::NoCoordinator)
    }

    /// The reason why this node has no record yet.
    fn why_not_joined(self) -> String {
        match self.peers().iter().max_by_key(|(_, peer)| (peer.heartbeat.is_some(), peer.heard)) {
            None => "no node has answered".to_owned(),
            Some((name, peer)) => match peer.heartbeat.as_ref().map(|beat| &beat.coordinator) {
                None => format!(
                    "node {name} has answered, but its heartbeats do not arrive: check that \
                     cluster.yaml there has the address of this machine"
                ),
                Some(Some(leader)) => format!("it waits for the cluster state from node {leader}"),
                Some(None) => format!(
                    "node {name} answers, but has no coordinator: `crm status` there shows why"
                ),
            },
        }
    }

    pub(crate) fn histories_diverged(self) -> Option<Warning> {
        self.fork().map(|reason| Warning::HistoriesDiverged { reason: reason.clone() })
    }

    pub(crate) fn config_unreadable(self) -> Option<Warning> {
        self.unreadable_config().cloned().map(|reason| Warning::ConfigUnreadable { reason })
    }

    /// The warning that an unknown node has a newer record.
    pub(crate) fn outdated_by(self) -> Option<Warning> {
        self.members
            .newer_unknown_node(self.env, self.stamp())
            .map(|(node, _)| Warning::Outdated { by: node.clone() })
    }
}
