//! The warnings in the status.

use super::Snapshot;
use crate::data::packet::GroupPhase;
use crate::data::status::{NodeState, Protection, Status, Warning};
use crate::membership::peer::Peer;
use crate::types::id::NodeId;

impl Snapshot<'_> {
    pub(super) fn warnings(&self, status: &Status) -> Vec<Warning> {
        let mut warnings = Vec::from_iter(self.view.histories_diverged());
        warnings.extend(self.view.config_unreadable());
        warnings.extend(self.view.store_warning());

        if let Some(excluded) = self.view.removal().or_else(|| self.view.outdated_by()) {
            warnings.push(excluded);
        } else if !status.quorum {
            warnings.push(self.view.why_no_coordinator());
            // The only voter has given this reason above.
            if self.view.silent_successors().is_empty() {
                let reason = self.view.why_not_alone();
                warnings.extend(reason.map(|reason| Warning::AwaitsSuccessors { reason }));
            }
            warnings.extend(self.votes_lost_with_disks());
            let voters = self.view.record().into_iter().flat_map(|record| record.voters.keys());
            let silent =
                voters.filter(|voter| self.view.peers().get(*voter).is_some_and(|p| !p.alive));
            let store = self.view.reachable_store();
            let nodes: Vec<NodeId> =
                silent.filter(|it| store.as_ref() != Some(*it)).cloned().collect();
            let mut wanted = status.groups.iter().filter(|group| !group.stopped_by_operator);
            let goes_on = !status.groups.is_empty() && wanted.all(|g| g.without_quorum.is_some());
            if !nodes.is_empty() && !self.view.tie_authority() && !goes_on {
                warnings.push(Warning::AwaitsNewerState { nodes });
            }
            let confirm = self.view.useful_confirmations();
            warnings.extend(confirm.map(|nodes| Warning::NeedsConfirmation { nodes }));
        }

        for group in status.groups.iter().filter(|group| group.phase == GroupPhase::StopFailed) {
            let (group, reason) = (group.id.clone(), group.reason.clone());
            warnings.push(Warning::StopFailed { group, reason });
        }

        for peer in &status.nodes {
            let node = || peer.id.clone();
            if peer.state == NodeState::Lost {
                warnings.push(Warning::NodeLost { node: node() });
            }
            // A failed fencing no longer matters once the node is back.
            let silent = matches!(peer.state, NodeState::Lost | NodeState::Unseen);
            if let Some(reason) = peer.fencing_failure().filter(|_| silent) {
                warnings.push(Warning::FencingFailed { node: node(), reason: reason.to_owned() });
            }
            for link in peer.links.iter().filter(|it| !it.up && peer.state == NodeState::Online) {
                let (link, address) = (link.link, link.address.clone());
                warnings.push(Warning::LinkDown { node: node(), link, address });
            }
        }

        warnings.extend(self.role_changes.disputes(self.view));
        warnings.extend(self.role_changes.stale_primaries(self.view));
        warnings.extend(self.view.members.unnamed(self.view.env, self.view.stamp()));
        warnings.extend(self.not_following());
        let restored = self.view.peers().iter().filter(|(_, peer)| peer.rolled_back);
        warnings.extend(restored.map(|(node, _)| Warning::StateRolledBack { node: node.clone() }));
        warnings.extend(self.witness_warning(status));
        warnings.extend(self.witness_store.warnings(
            self.view,
            self.watchdog,
            status.witness.as_ref(),
        ));

        let own = (&self.view.env.id, self.draft.differs().is_some(), self.draft.is_outdated());
        let others = self.view.peers().iter().filter_map(|(node, peer)| {
            let beat = peer.heartbeat.as_ref().filter(|_| peer.alive)?;
            Some((node, beat.config_differs, beat.config_outdated))
        });
        for (node, differs, is_outdated) in std::iter::once(own).chain(others) {
            if is_outdated {
                warnings.push(Warning::ConfigNotWritten { node: node.clone() });
            } else if differs {
                warnings.push(Warning::ConfigNotApplied { node: node.clone() });
            }
        }

        if matches!(status.protection_kind, Some(Protection::None | Protection::WatchdogsNotArmed))
            && self.view.env.config.as_ref().is_some_and(|cluster| cluster.nodes.len() > 1)
        {
            warnings.push(Warning::NoFencing);
        }
        warnings
    }

    /// The reachable peers that have accepted no record from this coordinator, although there was
    /// time. They may have a history of their own.
    fn not_following(&self) -> Vec<Warning> {
        let Some(coordinator) = self.view.coordinating().filter(|c| c.committed.is_some()) else {
            return Vec::new();
        };
        let patience = self.view.env.timing.deadtime * 3;
        let stays_behind = |peer: &&Peer| {
            let since = coordinator.elected.max(peer.alive_since).max(peer.run_since);
            let apart = peer
                .heartbeat
                .as_ref()
                .is_some_and(|beat| beat.stamp.epoch < coordinator.epoch || beat.leading.is_some());
            peer.alive && apart && self.view.env.now.since(since) > patience
        };
        let behind = self
            .view
            .peers()
            .iter()
            .filter(|(node, peer)| stays_behind(peer) || self.view.is_refused_by(node));
        behind.map(|(node, _)| Warning::NotFollowing { node: node.clone() }).collect()
    }
}
