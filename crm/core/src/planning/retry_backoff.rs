//! A group that failed wherever it could run is tried again by itself, after growing pauses.
//!
//! The coordinator clears the group's failures in the record, as `crm clear` does. Their cause may
//! be gone, and a retry costs nothing while the group runs nowhere.

use super::{Effect, Planner};
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{Failures, Record};
use crate::data::status::event::EventData;
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::is_exclusive;
use crate::rules::Rule;
use crate::types::id::GroupId;
use crate::types::time::Time;
use crm_collections::SortedSet;

impl Planner {
    /// Forgets the failures of groups whose pause is over.
    pub(super) fn try_again(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
        out: &mut Outbox<Effect>,
    ) {
        let now = view.env.now;
        let reports = local.reports(view);
        let runs = |group: &GroupId| {
            let report = next.owner(group).and_then(|owner| reports.get(owner));
            let state = report.and_then(|report| report.groups.get(group));
            state.is_some_and(|state| state.phase == GroupPhase::Running)
        };
        let groups: Vec<(&GroupId, bool)> =
            cluster.groups.iter().map(|group| (&group.id, runs(&group.id))).collect();
        self.retries.retain(|group, _| cluster.group(group).is_some());

        let intents = &next.intents;
        let mut tried = Vec::new();
        for (group, runs) in groups {
            // The last placement says where the group stands.
            let choice = self.placement.groups.get(group);
            let nowhere = choice.is_some_and(|choice| choice.node.is_none() && !choice.wait);
            let wanted = !intents.in_maintenance(group) && !intents.stops(group);
            let failed = next.failures.get(group).is_some_and(|nodes| nodes.values().any(passes));
            if nowhere && wanted && failed && !next.grants.contains_key(group) {
                let retry = self.retries.entry(group.clone()).or_default();
                if retry.is_due(now) {
                    tried.push((group.clone(), retry.pause()));
                }
            } else if let Some(retry) = self.retries.get_mut(group) {
                if runs { retry.works(now) } else { retry.rests() }
            }
        }

        let times = self.retries.values().flat_map(|retry| [retry.at, retry.trusted_at()]);
        let look_again = times.flatten().filter(|at| *at > now).min();
        for (group, pause) in tried {
            // A follower is tried where the primary is. Its other failures keep the primary there.
            let follow = cluster.group(&group).and_then(|it| it.follow.as_ref());
            let ledger = follow.filter(|it| is_exclusive(&it.role));
            let primary = ledger.and_then(|it| next.ledgers.get(&it.service)).map(|it| &it.primary);
            if let Some(nodes) = next.failures.get_mut(&group) {
                nodes.retain(|node, it| !passes(it) || primary.is_some_and(|it| it != node));
            }
            next.failures.retain(|_, nodes| !nodes.is_empty());
            out.event(EventData::Retrying { group, next_in: pause });
        }
        self.plan_again_at(look_again);
    }

    /// The groups that have failed wherever they could run, and have not worked for long since.
    pub(super) fn retried(&self, now: Time) -> SortedSet<GroupId> {
        let retried =
            self.retries.iter().filter(|(_, it)| it.trusted_at().is_none_or(|at| now < at));
        retried.filter(|_| Rule::RetryMovesNothing.holds()).map(|(id, _)| id.clone()).collect()
    }

    /// Begins every pause anew. A dry run would assume that a retry succeeds.
    pub(crate) fn postpone_retries(&mut self) {
        self.retries.values_mut().for_each(|retry| retry.rests());
    }

    /// When a group that has failed everywhere is tried again.
    pub(crate) fn retry_at(&self, group: &GroupId) -> Option<Time> {
        self.retries.get(group)?.at
    }

    /// `crm clear` resets the pause of one group, or of all. It is no proof of a repair, so the next
    /// attempt displaces no more than a retry does.
    pub(crate) fn reset_retries(&mut self, group: Option<&GroupId>) {
        let named = self.retries.iter_mut().filter(|(id, _)| group.is_none_or(|it| it == *id));
        named.for_each(|(_, retry)| retry.shorten());
    }
}

/// Whether a retry may clear it: it is no failed stop, and does not wait for the operator.
fn passes(failures: &Failures) -> bool {
    !failures.stop_failed && !failures.is_blocked()
}
