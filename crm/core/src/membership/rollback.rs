//! Notices that a node went back in time, as after a revert to a snapshot (R39).
//!
//! Each node keeps a counter on its disk, and its peers remember the highest value that it has
//! reported. A node that is told of a higher value than its own has lost writes to its disk.

use super::{Effect, Membership};
use crate::data::output::Output;
use crate::data::packet::{Heartbeat, Packet};
use crate::data::record::Record;
use crate::data::rollback::{CounterReport, DataHistory, DiskCounters};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::model::WITNESS;
use crate::outbox::Outbox;
use crate::types::id::{NodeId, StoreId};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;

/// The counters are written at most this often.
const WRITE_INTERVAL: Span = Span::secs(1);
/// How many state directories of one peer are remembered.
const STORES_MAX: usize = 4;
/// After the dead time, the other nodes get this long to fence an owner whose memory was reverted.
const FENCING_WAIT: Span = Span::secs(30);

#[derive(Clone, Debug, Default)]
pub(super) struct Rollback {
    /// What the next write stores. `None` if the shell keeps no counters.
    counters: Option<DiskCounters>,
    /// This node's counter as it is on the disk.
    durable: u64,
    /// The highest value of this node's counter that a peer remembers.
    remembered: u64,
    next_write: Time,
    /// The peers that have confirmed the counter of this daemon instance while it was in service.
    confirmed_by: SortedSet<NodeId>,
    /// When this daemon instance found that its own memory is from a snapshot.
    memory_reverted: Option<Time>,
    history: DataHistory,
}

impl Membership {
    pub(crate) fn restore_counters(&mut self, counters: DiskCounters) {
        self.rollback.durable = counters.own;
        self.rollback.counters = Some(counters);
    }

    pub(crate) fn on_counters_stored(&mut self, own: u64) {
        self.rollback.durable = self.rollback.durable.max(own);
    }

    pub(crate) fn counter_report(&self, env: &Env, to: &NodeId) -> Option<Box<CounterReport>> {
        let is_wanted = env.has_replicated_groups && to.as_str() != WITNESS;
        let counters = self.rollback.counters.as_ref().filter(|_| is_wanted)?;
        Some(Box::new(CounterReport {
            own: self.rollback.durable,
            yours: counters.peers.get(to).cloned().unwrap_or_default(),
            went_back: self.went_back(env, &env.id),
        }))
    }

    /// Remembers a peer's counter. `is_restored`: its stored state has just shown a rollback (H20),
    /// which may be too short for the counter. The peer is then told of a higher value.
    pub(super) fn remember_counter(&mut self, from: &NodeId, beat: &Heartbeat, is_restored: bool) {
        let (Some(counters), Some(report)) = (&mut self.rollback.counters, &beat.counters) else {
            return;
        };
        counters.peers.retain(|node, _| self.peers.contains_key(node));
        let stores = counters.peers.entry(from.clone()).or_default();
        if stores.len() >= STORES_MAX && !stores.contains_key(&beat.store) {
            stores.pop_first();
        }
        let highest = stores.entry(beat.store).or_default();
        *highest = report.own.saturating_add(is_restored.into()).max(*highest);
    }

    /// Compares this node's counter with what a peer remembers, and advances it.
    pub(crate) fn compare_counter(
        &mut self,
        env: &Env,
        from: &NodeId,
        report: &CounterReport,
        store: StoreId,
        applied: Option<&Record>,
        out: &mut Outbox<Effect>,
    ) {
        let own = &mut self.rollback;
        let Some(counters) = &mut own.counters else { return };
        let remembered = report.yours.get(&store).copied().unwrap_or_default();
        if remembered > own.durable && own.confirmed_by.contains(from) {
            return self.note_reverted_memory(env, from, out);
        }
        if remembered > own.durable && own.remembered <= own.durable {
            let message = format!(
                "this node went back in time, as after a revert to a snapshot: {from} has seen a \
                 later state of its disk"
            );
            out.event(EventData::RolledBack { node: env.id.clone(), message });
        }
        own.remembered = own.remembered.max(remembered);

        // The counter advances only when a peer confirms it, so a reverted node cannot catch up
        // while alone. After a rollback the counter stays behind, as evidence, until the record has
        // the stale marks.
        if own.remembered > counters.own && applied.is_some_and(|it| has_marks(env, it)) {
            counters.own = own.remembered;
            own.next_write = env.now;
        }
        let is_confirmed = applied.is_some() && [remembered, own.remembered] == [own.durable; 2];
        if is_confirmed {
            own.confirmed_by.insert(from.clone());
        }
        if env.now >= own.next_write {
            if is_confirmed {
                counters.own = own.durable.saturating_add(1);
            }
            own.next_write = env.now + WRITE_INTERVAL;
            out.output(Output::StoreCounters(counters.clone()));
        }
    }

    /// Detects that this daemon was resumed from a snapshot: a peer has seen a packet number that
    /// this instance has not sent yet.
    pub(crate) fn compare_packet_number(
        &mut self,
        env: &Env,
        from: &NodeId,
        packet: &Packet,
        out: &mut Outbox<Effect>,
    ) {
        let is_between_nodes = !env.is_witness() && from.as_str() != WITNESS;
        if is_between_nodes
            && packet.echo == Some(env.incarnation)
            && packet.seen >= self.next_number
        {
            self.note_reverted_memory(env, from, out);
        }
    }

    fn note_reverted_memory(&mut self, env: &Env, from: &NodeId, out: &mut Outbox<Effect>) {
        self.rollback.memory_reverted = Some(env.now);
        let message = format!(
            "this machine was reverted to a snapshot with its memory: {from} has seen a later \
             state of it. It stops its groups and sends nothing until its daemon has restarted"
        );
        out.event(EventData::RolledBack { node: env.id.clone(), message });
        out.push(Effect::MemoryReverted);
    }

    /// Nothing that this daemon instance knows can be trusted, so it neither sends nor receives.
    pub(crate) fn is_memory_reverted(&self) -> bool {
        self.rollback.memory_reverted.is_some()
    }

    /// Whether an instance with a reverted memory is to make way for a new one. An owner first
    /// stays silent for long enough that another node takes its groups over.
    pub(crate) fn is_restart_due(&self, env: &Env, record: Option<&Record>) -> bool {
        self.rollback.memory_reverted.is_some_and(|since| {
            record.is_none_or(|record| record.groups_run_by(&env.id) == 0)
                || env.now >= since + env.timing.deadtime + FENCING_WAIT
        })
    }

    /// Whether this node, or a reachable peer, went back in time and may still lack its marks.
    pub(crate) fn went_back(&self, env: &Env, node: &NodeId) -> bool {
        let own = &self.rollback;
        if *node == env.id {
            return own.remembered > own.durable || self.is_memory_reverted();
        }

        // A clone's counter shows nothing about the original's disk (R27).
        let peer = self.peers.get(node).filter(|it| it.alive && !self.is_contested(env, node));
        let Some(beat) = peer.and_then(|it| it.heartbeat.as_ref()) else { return false };
        let Some(report) = &beat.counters else { return false };
        let highest = own.counters.as_ref().and_then(|it| it.peers.get(node)?.get(&beat.store));
        report.went_back || highest.is_some_and(|highest| report.own < *highest)
    }

    /// What the counters show about all copies on this node.
    pub(crate) fn data_history(&self) -> DataHistory {
        self.rollback.history
    }

    /// If a reverted owner and its peer connected at boot, the old data could overwrite the new.
    /// So both count as unchecked until the counters are compared, at most for `initdead`.
    pub(crate) fn review_history(
        &mut self,
        env: &Env,
        has_applied: bool,
        out: &mut Outbox<Effect>,
    ) {
        // A restarted daemon leaves its counter out until its first write.
        let is_complete = |beat: &Heartbeat| beat.counters.is_some() || beat.writes > 0;
        let is_compared = || {
            let mut nodes = self.peers.iter().filter(|(name, _)| name.as_str() != WITNESS);
            nodes.clone().any(|(_, peer)| peer.heartbeat.as_ref().is_some_and(is_complete))
                && !nodes.any(|(name, _)| self.went_back(env, name))
        };
        let is_starting = !has_applied && env.now.since(env.started) < env.timing.initdead;

        let history = if self.went_back(env, &env.id) {
            DataHistory::RolledBack
        } else if self.rollback.counters.is_some() && is_starting && !is_compared() {
            DataHistory::Unchecked
        } else {
            DataHistory::Intact
        };
        if std::mem::replace(&mut self.rollback.history, history) != history {
            out.push(Effect::ReviewGroups);
            out.push(Effect::Replan);
        }
    }
}

/// Whether the record demands a full resync between each copy on this node and the other copies.
fn has_marks(env: &Env, record: &Record) -> bool {
    let Some(cluster) = &env.config else { return false };
    cluster.replicated_groups().all(|group| {
        let is_marked = |node: &NodeId| record.needs_full_resync(&group.id, node);
        let (own, others): (Vec<&NodeId>, _) =
            cluster.copy_holders(group).partition(|node| **node == env.id);
        own.into_iter().all(is_marked)
            || (record.owner(&group.id) == Some(&env.id) && others.into_iter().all(is_marked))
    })
}
