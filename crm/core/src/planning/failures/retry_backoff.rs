//! A group that failed wherever it could run is tried again by itself, after growing pauses.
//!
//! The coordinator clears the group's failures in the record, as `crm clear` does. Their cause may
//! be gone, and a retry costs nothing while the group runs nowhere.

use super::FailureHistory;
use crate::data::packet::GroupPhase;
use crate::data::record::{Failures, Record};
use crate::data::status::event::EventData;
use crate::outbox::Outbox;
use crate::planning::effect::Effect;
use crate::planning::last_placement::LastPlacement;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::rules::Rule;
use crate::types::backoff::Backoff;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Retry {
    backoff: Backoff,
    /// Where the group had failed while it ran nowhere, since it last worked for a while. A node on
    /// which it has run again does not count.
    failed_on: SortedSet<NodeId>,
}

impl FailureHistory {
    /// Forgets the failures of groups whose pause is over.
    pub(crate) fn try_again(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        last: &LastPlacement,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) {
        let now = scene.now();
        let reports = scene.reports();
        let runs = |group: &GroupId| {
            let report = next.owner(group).and_then(|owner| reports.get(owner));
            let state = report.and_then(|report| report.groups.get(group));
            state.is_some_and(|state| state.phase == GroupPhase::Running)
        };
        let groups: Vec<(&GroupId, bool)> =
            scene.cluster.groups.iter().map(|group| (&group.id, runs(&group.id))).collect();
        self.retries.retain(|group, _| scene.cluster.group(group).is_some());

        let intents = &next.intents;
        let mut tried = Vec::new();
        for (group, runs) in groups {
            // The last placement says where the group stands.
            let choice = last.choice(group);
            let nowhere = choice.is_some_and(|choice| choice.node.is_none() && !choice.wait);
            let wanted = !intents.in_maintenance(group) && !intents.stops(group);
            let failures = next.failures.get(group).into_iter().flatten();
            let failed_on = Vec::from_iter(
                failures
                    .filter(|(_, failure)| may_be_retried(failure))
                    .map(|(node, _)| node.clone()),
            );
            if nowhere && wanted && !failed_on.is_empty() && !next.grants.contains_key(group) {
                let retry = self.retries.entry(group.clone()).or_default();
                if retry.backoff.trusted_at().is_some_and(|at| at <= now) {
                    retry.failed_on.clear();
                }
                retry.failed_on.extend(failed_on);
                if retry.backoff.is_due(now) {
                    tried.push((group.clone(), retry.backoff.pause()));
                }
            } else if let Some(Retry { backoff, failed_on }) = self.retries.get_mut(group) {
                if runs {
                    backoff.works(now);
                    failed_on.retain(|node| next.owner(group) != Some(node));
                } else {
                    backoff.rests();
                }
            }
        }

        let backoffs = self.retries.values().map(|retry| &retry.backoff);
        let times = backoffs.flat_map(|backoff| [backoff.at, backoff.trusted_at()]);
        let next_check = times.flatten().filter(|at| *at > now).min();
        for (group, pause) in tried {
            if let Some(nodes) = next.failures.get_mut(&group) {
                nodes.retain(|_, failures| !may_be_retried(failures));
            }
            next.failures.retain(|_, nodes| !nodes.is_empty());
            out.event(EventData::Retrying { group, next_in: pause });
        }
        wake_up.at(next_check);
    }

    /// An edit may have repaired these groups, so their pauses begin anew.
    pub(crate) fn forget_retries(&mut self, edited: &[GroupId]) {
        self.retries.retain(|group, _| !edited.contains(group));
    }

    /// The groups that were retried and have not proved themselves yet, each with the nodes on
    /// which it had failed.
    pub(crate) fn retried(&self, now: Time) -> SortedMap<GroupId, SortedSet<NodeId>> {
        let is_doubted = |retry: &Retry| {
            retry.backoff.trusted_at().is_none_or(|at| now < at) && Rule::RetryMovesNothing.holds()
        };
        let retried = self.retries.iter().filter(|(_, retry)| is_doubted(retry));
        retried.map(|(id, retry)| (id.clone(), retry.failed_on.clone())).collect()
    }

    /// Begins every pause anew. A dry run would assume that a retry succeeds.
    pub(crate) fn postpone_retries(&mut self) {
        self.retries.values_mut().for_each(|retry| retry.backoff.rests());
    }

    /// When a group that has failed everywhere is tried again.
    pub(crate) fn retry_at(&self, group: &GroupId) -> Option<Time> {
        self.retries.get(group)?.backoff.at
    }

    /// `crm clear` resets the pause of one group, or of all. It is no proof of a repair, so the next
    /// attempt displaces no more than a retry does.
    pub(crate) fn reset_retries(&mut self, group: Option<&GroupId>) {
        for (id, retry) in &mut self.retries {
            if group.is_none_or(|named| named == id) {
                retry.backoff.shorten();
            }
        }
    }
}

/// Whether a retry may clear it: it is no failed stop, and does not wait for the operator.
fn may_be_retried(failures: &Failures) -> bool {
    !failures.stop_failed && !failures.is_blocked()
}
