//! How the cluster is protected now, and what the loss of one more vote would cost.

use super::Snapshot;
use crate::data::status::{NodeState, Protection, Status, Warning};
use crate::model::Fencing;
use crate::types::time::whole;

impl Snapshot<'_> {
    pub(super) fn protection(&self) -> Option<Protection> {
        let cluster = self.view.env.config.as_ref()?;
        // The watchdog wait is a proof only with at least three voters (R13).
        let armed = self.view.record().is_some_and(|record| {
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
    pub(super) fn witness_warning(&self, status: &Status) -> Option<Warning> {
        let witness = status.witness.as_ref().filter(|_| !self.view.env.is_witness())?;
        let address = self.view.env.config.as_ref()?.witness.as_ref()?.address.clone();
        let (node, spare_votes) = (self.view.env.id.clone(), self.view.spare_votes());
        let beat = self.view.peers().get(&witness.id).and_then(|peer| peer.heartbeat.as_ref());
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
    pub(super) fn votes_lost_with_disks(&self) -> Vec<Warning> {
        let Some(record) = self.view.record() else { return Vec::new() };
        let fencing_devices = self.protection() == Some(Protection::FencingDevice);
        let pair = record.voters.len() == 2;
        let lost = record.voters.iter().filter(|(name, store)| {
            let peer = self.view.peers().get(*name).filter(|peer| peer.alive);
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
}
