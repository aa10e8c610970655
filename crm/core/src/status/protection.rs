//! How the cluster is protected now, and what the loss of one more vote would cost.

use super::Snapshot;
use crate::data::guard::{NotEarly, TakeoverTime};
use crate::data::record::Record;
use crate::data::status::{NodeState, Protection, Status, Warning};
use crate::model::{Fencing, Group};
use crate::planning::Scene;
use crate::planning::copies::valid_guard;
use crate::types::time::{Span, whole};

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

    /// R46: which of its two times holds for a group now. Only the coordinator knows that.
    pub(super) fn takeover_time(&self, group: &Group, record: &Record) -> Option<TakeoverTime> {
        let view = self.view;
        let owner = record.owner(&group.id).filter(|_| group.early_takeover && view.leads())?;
        let counts_owner =
            record.voters.contains_key(owner) && view.members.is_reachable(view.env, owner);
        let lacks_vote = view.spare_votes() < Some(usize::from(counts_owner));

        let scene = Scene { view, local: self.local, cluster: view.env.config.as_deref()? };
        let not_early = valid_guard(scene, record, &group.id).err();
        let not_early = not_early.or(lacks_vote.then_some(NotEarly::NoSpareVote));
        let timing = view.env.timing;
        let after = match not_early {
            None => timing.deadtime + timing.tolerated_pause,
            Some(_) => Span::secs((timing.deadtime + timing.reset_bound()).0.div_ceil(1_000_000)),
        };
        Some(TakeoverTime { after, not_early })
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
