//! How the cluster is protected now, and what the loss of one more vote would cost.

use crate::model::Fencing;
use crate::node::{Node, whole};
use crate::rules::Rules;
use crate::status::{NodeState, Status, Warning};
use crate::types::id::NodeId;
use serde::{Deserialize, Serialize};

/// How a silent node is proved dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    #[error("nothing proves a silent node dead; only groups that allow it move without fencing")]
    None,
    #[error(
        "watchdogs are configured, but they need three voters and must be armed on every node; only groups that allow it move without fencing"
    )]
    WatchdogsNotArmed,
    #[error("a silent node's groups move when its watchdog has reset it")]
    Watchdogs,
    #[error("a silent node's groups move when the device has proved it dead")]
    FencingDevice,
}

impl<R: Rules> Node<R> {
    pub(crate) fn protection(&self) -> Option<Protection> {
        let cluster = self.config.as_ref()?;
        // The watchdog wait is a proof only with at least three voters (R13).
        let armed = self.record().is_some_and(|record| {
            record.voters.len() >= 3
                && cluster.nodes.iter().all(|node| record.armed.contains_key(&node.id))
        });
        Some(match &cluster.fencing {
            Fencing::Devices { .. } => Protection::FencingDevice,
            Fencing::None if armed => Protection::Watchdogs,
            Fencing::None if cluster.nodes.iter().any(|node| node.watchdog.is_some()) => {
                Protection::WatchdogsNotArmed
            }
            Fencing::None => Protection::None,
        })
    }

    /// An unreachable witness moves no group, but it is a risk.
    pub(crate) fn witness_warning(&self, status: &Status) -> Option<Warning> {
        let witness = status.witness.as_ref().filter(|_| !self.is_witness())?;
        let address = self.config.as_ref()?.witness.as_ref()?.address.clone();
        let (node, spare_votes) = (self.id.clone(), self.spare_votes());
        let beat = self.peers.get(&witness.id).and_then(|peer| peer.heartbeat.as_ref());
        if !matches!(witness.state, NodeState::Online | NodeState::Joining) {
            let silence = witness.silent_for.map(whole);
            Some(Warning::WitnessLost { node, address, silence, spare_votes })
        } else if beat.is_some_and(|beat| !beat.hears.contains(&node)) {
            Some(Warning::WitnessOneWay { node, address, spare_votes })
        } else {
            (!witness.voter).then_some(Warning::WitnessNotVoting { address, spare_votes })
        }
    }

    /// Reachable voters that have lost their vote together with their disk (R18).
    pub(crate) fn votes_lost_with_disks(&self) -> Vec<Warning> {
        let Some(record) = self.record() else { return Vec::new() };
        let fencing_devices = self.protection() == Some(Protection::FencingDevice);
        let pair = record.voters.len() == 2;
        let lost = record.voters.iter().filter(|(name, store)| {
            let peer = self.peers.get(*name).filter(|peer| peer.alive);
            let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
            beat.is_some_and(|beat| beat.store != **store)
        });
        lost.map(|(node, _)| Warning::VoteLostWithDisk {
            node: node.clone(),
            pair,
            fencing_devices,
        })
        .collect()
    }

    /// How many more voters may fail before the quorum is lost. `None`: it is lost already.
    pub(crate) fn spare_votes(&self) -> Option<usize> {
        let record = self.record()?;
        let store = self.reachable_store();
        // A voter counts only if heartbeats pass in both directions.
        let reachable = |voter: &&NodeId| {
            let peer = self.peers.get(*voter).filter(|peer| peer.alive);
            let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
            **voter == self.id
                || store.as_ref() == Some(*voter)
                || beat.is_some_and(|beat| beat.hears.contains(&self.id))
        };
        record.voters.keys().filter(reachable).count().checked_sub(record.voters.len() / 2 + 1)
    }
}
