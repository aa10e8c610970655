//! Planning: turns placement's choices into safe changes of the record (R11, R14, R18, R19).

pub(crate) mod data_checks;
mod evidence;
pub(crate) mod external_fault_timers;
mod external_fault_wait;
mod failback_backoff;
mod failures;
mod grants;
mod managed_services;
pub(crate) mod need_timers;
mod needs;
mod placement_input;
pub(crate) mod removed_resources;
mod retry_backoff;
mod rolling_restart;
mod stale_copies;
mod stop_proof;
#[cfg(test)]
mod tests;
mod tie_wait;
mod voters;
mod watchdog_proof;

pub(crate) use managed_services::forget_failures;

use crate::consensus::record::Record;
use crate::model::Cluster;
use crate::node::Node;
use crate::protocol::packet::Report;
use crate::rules::Rules;
use crate::types::id::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

impl<R: Rules> Node<R> {
    /// Makes the next record from commands, reports and placement, and proposes it if it differs.
    pub(crate) fn plan(&mut self) {
        let (Some(current), Some(cluster)) =
            (self.store.newest.record.clone(), self.config.clone())
        else {
            return;
        };
        let Some(epoch) = self.coordinating().map(|coordinator| coordinator.epoch) else { return };
        let mut next = current.successor(epoch);
        let replies = self.carry_out_commands(&mut next);
        let planned = self.planned_cluster(&current, &next);
        let same = planned.is_none();
        let cluster = match planned {
            Some(planned) => {
                removed_resources::keep(&mut next, &cluster, &planned);
                planned
            }
            None => {
                self.forget_what_ended(&current, &mut next, &cluster);
                cluster
            }
        };
        self.answer_cleared(&mut next);
        self.mark_stale_copies(&mut next);
        self.count_failures(&mut next, &cluster);
        self.forget_what_expired(&mut next, &cluster);
        self.try_again(&mut next, &cluster);
        self.note_armed(&mut next, &cluster);
        self.change_voters(&mut next, &cluster);
        self.reconcile_taken(&mut next, &cluster);
        self.measure_tie_wait(&mut next, &cluster);
        // A node that cannot read this configuration reports that once it has it, and must be given
        // nothing. So grants follow one round later.
        if same {
            self.change_grants(&mut next, &cluster);
        }
        let Record { retired, grants, .. } = &mut next;
        retired.retain(|group, _| grants.contains_key(group));
        if !replies.is_empty() || differs(&current, &next) || current.old_voters != current.voters {
            self.propose(next, replies);
        }
    }

    /// The configuration that `next` carries, when a command just changed it.
    fn planned_cluster(&self, current: &Record, next: &Record) -> Option<Arc<Cluster>> {
        if current.config.digest == next.config.digest {
            return None;
        }
        (self.parse)(&next.config.text).ok().map(Arc::new)
    }

    /// Newest report of every member, this node's own included.
    pub(crate) fn reports(&self) -> BTreeMap<&NodeId, &Report> {
        let mut reports: BTreeMap<&NodeId, &Report> = self
            .peers
            .iter()
            .filter_map(|(name, peer)| peer.report.as_ref().map(|report| (name, report)))
            .collect();
        reports.insert(&self.id, &self.local.report);
        reports
    }
}

/// Whether two records differ in more than their stamps and history.
fn differs(current: &Record, next: &Record) -> bool {
    current.voters != next.voters
        || current.config.digest != next.config.digest
        || current.intents != next.intents
        || current.failures != next.failures
        || current.failures_counted != next.failures_counted
        || current.bans != next.bans
        || current.grants != next.grants
        || current.roles != next.roles
        || managed_services::ledgers_differ(current, next)
        || current.armed != next.armed
        || current.retired != next.retired
        || current.tie_wait != next.tie_wait
}
