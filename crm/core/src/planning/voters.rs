//! The coordinator chooses the voters of the next record (R14, R18, R19).

use crate::consensus::quorum::{Weight, weigh};
use crate::consensus::record::Record;
use crate::model::{Cluster, WITNESS};
use crate::node::Node;
use crate::protocol::packet::Heartbeat;
use crate::rules::{Rule, Rules};
use crate::status::event::{EventData, VoteLoss};
use crate::types::id::{NodeId, StoreId};
use crate::types::time::Time;
use std::collections::BTreeSet;

impl<R: Rules> Node<R> {
    /// R19: a voter is removed if it was fenced in a tie, or has left a pair cleanly. R18: a node
    /// that is configured to vote, follows and is stable is added, one at a time.
    pub(super) fn change_voters(&mut self, next: &mut Record, cluster: &Cluster) {
        let proved = self.proved();
        // A node that is proved dead is off, even if its last heartbeat is recent enough to count
        // as alive.
        let heard = self.peers.iter().filter(|(_, peer)| peer.alive && !peer.is_proved_dead());
        let mut present: BTreeSet<NodeId> = heard.map(|(name, _)| name.clone()).collect();
        present.insert(self.id.clone());
        present.extend(self.confirming_store());
        let tied = |record: &Record| {
            matches!(weigh::<R>(record, &present, &BTreeSet::new(), false), Weight::Tie(_))
        };
        let dead: Vec<NodeId> =
            next.voters.keys().filter(|voter| proved.contains(*voter)).cloned().collect();
        let may = tied(next) || !R::holds(Rule::VotesStay);
        if !dead.is_empty() && may && self.tie_authority() {
            for node in dead {
                next.voters.remove(&node);
            }
            return;
        }
        if next.voters.len() == 2 {
            let leaver =
                next.voters.keys().find(|voter| self.has_left(next, voter, &present)).cloned();
            if let Some(leaver) = leaver {
                next.voters.remove(&leaver);
                return;
            }
        }
        if let Some((node, cause)) = self.voter_to_drop(next, cluster, &present) {
            self.event(EventData::VoterDropped { node: node.clone(), cause });
            next.voters.remove(&node);
            return;
        }
        let mut look_again: Option<Time> = None;
        let mut added = None;
        for (name, peer) in &self.peers {
            let Some(beat) = &peer.heartbeat else { continue };
            let wants = cluster.is_voter(name)
                && next.voters.get(name) != Some(&beat.store)
                && !next.voters.contains_key(name)
                && !next.intents.leaving.contains(name);
            let doubted = peer.forked || peer.rolled_back;
            if !wants || !peer.alive || peer.is_proved_dead() || doubted {
                continue;
            }
            let follows = self.coordinating().and_then(|c| c.committed).is_some_and(|committed| {
                beat.obeyed == committed
                    && beat.stamp == committed
                    && beat.epoch == self.store.newest.epoch
            });
            let clean = peer.report.as_ref().is_some_and(|report| {
                report.groups.iter().all(|(group, state)| {
                    state.phase.is_stopped() || next.owner(group) == Some(name)
                })
            });
            let stable_at = peer.alive_since + self.timing.rejoin_after;
            if self.now < stable_at {
                look_again = Some(look_again.map_or(stable_at, |at| at.min(stable_at)));
            } else if follows && clean {
                added = Some((name.clone(), beat.store));
                break;
            }
        }
        self.plan_again_at(look_again);
        if added.is_none() && cluster.witness_store.is_some() {
            added = self.store_to_admit(next).map(|identity| (NodeId::new(WITNESS), identity));
        }
        if let Some((name, store)) = added {
            self.event(EventData::VoterAdded { node: name.clone() });
            next.voters.insert(name, store);
        }
    }

    /// R19, H28: a voter that the configuration does not list as one, or that came back with
    /// another store (H22). One at a time, and only if the reachable nodes can commit the change.
    fn voter_to_drop(
        &self,
        next: &Record,
        cluster: &Cluster,
        present: &BTreeSet<NodeId>,
    ) -> Option<(NodeId, VoteLoss)> {
        if next.voters != next.old_voters {
            return None;
        }
        // A witness that cannot be asked any more goes first, or a node's loss would leave no quorum.
        let witness = next.voters.get_key_value(&NodeId::new(WITNESS));
        let silent = witness.filter(|(name, _)| !present.contains(*name));
        let mut voters =
            silent.into_iter().chain(&next.voters).filter(|(name, _)| **name != self.id);
        let dropped = voters.find_map(|(name, store)| {
            if !cluster.is_voter(name) {
                return Some((name, VoteLoss::NotConfigured));
            }
            if self.is_witness_store(name) {
                return self.store_has_lost(*store).then_some((name, VoteLoss::AnotherValue));
            }
            let peer = self.peers.get(name).filter(|peer| peer.alive && !peer.forked)?;
            if peer.rolled_back {
                return Some((name, VoteLoss::OlderDisk));
            }
            let other = peer.heartbeat.as_ref().is_some_and(|beat| beat.store != *store);
            other.then_some((name, VoteLoss::AnotherDisk))
        });
        let (name, why) = dropped?;
        let mut without = next.clone();
        without.voters.remove(name);
        let decide: BTreeSet<NodeId> = present
            .iter()
            .filter(|node| {
                // Its old store no longer acknowledges anything, or cannot be trusted (H20).
                **node != *name || why == VoteLoss::NotConfigured
            })
            .cloned()
            .collect();
        let weight = weigh::<R>(&without, &decide, &self.proved(), self.tie_authority());
        (weight == Weight::Decisive).then(|| (name.clone(), why))
    }

    /// R14: the node asked to leave, and reported under the present record that it runs nothing.
    /// The remaining voter must be able to lead. A witness never does (R4), so beside one the
    /// leaving node keeps its vote for its return.
    fn has_left(&self, record: &Record, node: &NodeId, present: &BTreeSet<NodeId>) -> bool {
        record.intents.leaving.contains(node)
            && !record.grants.values().any(|grant| grant.owner == *node)
            && self.reports().get(node).is_some_and(|report| {
                report.leaving && report.groups.values().all(|group| group.phase.is_stopped())
            })
            && record.voters.iter().any(|(other, store)| {
                other != node
                    && other.as_str() != WITNESS
                    && present.contains(other)
                    && (*other == self.id || self.has_the_record(other, *store))
            })
    }

    /// Whether the voting store has the newest record. With a proof, a record that makes a node a
    /// voter can be committed without that node. Left alone it could not stand, because it would
    /// not know of its vote (R4).
    fn has_the_record(&self, name: &NodeId, store: StoreId) -> bool {
        self.peers.get(name).is_some_and(|peer| {
            let has = |beat: &Heartbeat| beat.store == store && beat.stamp == self.stamp();
            !peer.forked && !peer.rolled_back && peer.heartbeat.as_ref().is_some_and(has)
        })
    }
}
