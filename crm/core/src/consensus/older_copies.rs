//! R20: `crm confirm-dead` proves that a machine is off, and accepts no loss of data.
//!
//! Without a coordinator, the survivors continue from their own record. If the dead nodes may have
//! gone on without them, that record cannot show which copies are current. So the first record of
//! the new term marks the survivors' copies as stale, whatever replicates them.
//!
//! The two halves of a tie that lose power together look like a half that was fenced. They count
//! as the former, or every power cut would need a second command.

use super::{Consensus, View};
use crate::data::primary_history::Standing;
use crate::data::record::Record;
use crate::data::replication::{Standby, SyncState};
use crate::data::stale_mark::MarkKind;
use crate::data::status::event::list;
use crate::model::{Cluster, Fencing, Group, SyncMode};
use crate::placement::primary_followers;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedSet;
use crm_metadata::ClaimKind;
use std::cmp::Ordering;

/// What this node knew when the operator confirmed a death.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct AtConfirmation {
    served_here: Vec<GroupId>,
    /// It had given way to another side (H35). The confirmations end that before the election.
    had_given_way: bool,
}

impl Consensus {
    /// Call this before a confirmation is noted.
    pub(crate) fn before_confirmation(&mut self, served_here: Vec<GroupId>) {
        let had_given_way = self.authority.fork().is_some()
            || (self.at_confirmation.had_given_way && !self.confirmations.is_empty());
        self.at_confirmation = AtConfirmation { served_here, had_given_way };
    }
}

impl View<'_> {
    /// `dead` are the confirmed nodes. They still have their votes in `first`.
    pub(super) fn mark_older_copies(self, first: &mut Record, dead: &SortedSet<NodeId>) {
        if dead.is_empty() {
            return;
        }
        let is_behind = self.is_known_to_be_behind(first, dead);
        if !is_behind && !could_go_on(first, dead) {
            return;
        }
        let Some(cluster) = self.config_of(first) else { return };

        for group in &cluster.groups {
            if !self.needs_consent(&cluster, first, group) {
                continue;
            }
            let holders = match cluster.managed_by(&group.id) {
                Some(service) => service.nodes.clone(),
                None => cluster.copy_holders(group).cloned().collect(),
            };
            let (mut writers, mut older): (Vec<_>, Vec<_>) =
                holders.into_iter().partition(|node| dead.contains(node));
            writers.retain(|node| is_behind || !first.is_stale(&group.id, node));
            if writers.is_empty() {
                continue;
            }

            let writers = list(&SortedSet::from_iter(writers));
            older.retain(|node| !first.is_stale(&group.id, node));
            for node in &older {
                let reason = format!("{writers} may have gone on without {node}");
                first.mark(&group.id, node, MarkKind::InDoubt, &reason);
                forget_sync_state(first, &cluster, &group.id, node);
            }
        }
        self.mark_observed_primaries(&cluster, first, dead);
    }

    /// R49: a dead node may have been promoted, so a survivor's claim to be the primary counts only
    /// if it has served all along, or has been a standby.
    fn mark_observed_primaries(
        self,
        cluster: &Cluster,
        first: &mut Record,
        dead: &SortedSet<NodeId>,
    ) {
        for service in
            cluster.services.iter().filter(|it| dead.iter().any(|node| it.is_observed_on(node)))
        {
            let is_served =
                primary_followers(cluster, &service.id).any(|group| self.is_served(first, group));
            let Some(history) = first.primaries.get_mut(&service.id).filter(|_| !is_served) else {
                continue;
            };
            for node in cluster.nodes.iter().map(|node| &node.id) {
                let is_survivor = service.is_observed_on(node) && !dead.contains(node);
                if is_survivor && history.of(node) != Some(Standing::Standby) {
                    history.nodes.insert(node.clone(), Standing::Stale);
                }
            }
        }
    }

    /// Whether a dead node has shown a newer record than the one that `first` continues.
    fn is_known_to_be_behind(self, first: &Record, dead: &SortedSet<NodeId>) -> bool {
        let continued = first.history.back().map(|(stamp, _)| *stamp).unwrap_or_default();
        let mut reported = dead.iter().filter_map(|node| self.stored().company.get(node));
        self.consensus.at_confirmation.had_given_way || reported.any(|stamp| *stamp > continued)
    }

    /// A group that a survivor still serves has had no other owner.
    fn is_served(self, first: &Record, group: &Group) -> bool {
        first.owner(&group.id).is_some_and(|owner| {
            let peer = self.peers().get(owner).filter(|peer| peer.alive);
            match peer.and_then(|peer| peer.heartbeat.as_ref()) {
                Some(beat) => beat.serving.contains(&group.id),
                None => self.consensus.at_confirmation.served_here.contains(&group.id),
            }
        })
    }

    fn needs_consent(self, cluster: &Cluster, first: &Record, group: &Group) -> bool {
        let has_copies = match cluster.managed_by(&group.id) {
            Some(service) => first.ledgers.contains_key(&service.id),
            // R24: with `unsafe_failover`, the configuration accepts an older copy.
            None if cluster.fencing == Fencing::None && first.moves_on_silence(group) => false,
            None => {
                // An address with `stateless: false` is observed like a copy, but has no data.
                let mut data = group.clone();
                data.resources.retain(|it| !it.claims_a(ClaimKind::Address));
                cluster.is_replicated(&data)
            }
        };
        has_copies && !self.is_served(first, group)
    }
}

/// Whether the dead nodes were a majority, or a half that the other half had left.
fn could_go_on(record: &Record, dead: &SortedSet<NodeId>) -> bool {
    let others = Vec::from_iter(record.voters.keys().filter(|node| !dead.contains(*node)));
    match (2 * others.len()).cmp(&record.voters.len()) {
        Ordering::Less => true,
        Ordering::Equal => others.into_iter().all(|node| record.intents.leaving.contains(node)),
        Ordering::Greater => false,
    }
}

/// The standby has to catch up anew with whichever primary serves next.
fn forget_sync_state(first: &mut Record, cluster: &Cluster, group: &GroupId, node: &NodeId) {
    let Some(service) = cluster.managed_by(group) else { return };
    let Some(ledger) = first.ledgers.get_mut(&service.id) else { return };
    ledger.forget_last_report();
    if ledger.standbys.remove(node).is_some() && service.sync != SyncMode::Off {
        let joining = Standby { standing: SyncState::Joining, since: first.stamp };
        ledger.standbys.insert(node.clone(), joining);
    }
}
