//! When a group may return to its preferred node.
//!
//! The node must have been fit for the group's `failback_delay`. For the primary of a managed
//! service, that delay doubles with each failback to a node, until the node has stayed the primary
//! for an hour. Otherwise a fault that shows only on a primary would cause an outage after every
//! delay, because a node that is in sync has its failures forgotten.

use super::Moves;
use crate::consensus::View;
use crate::data::record::Record;
use crate::data::status::event::GrantChange;
use crate::env::Env;
use crate::model::{Cluster, Failback, Group};
use crate::placement::{NeedsSituation, Placement, StepCause};
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;
use crm_collections::SortedMap;

/// A shorter `failback_delay` doubles as if it were this long.
const SHORTEST: Span = Span::secs(5);
/// The delay grows up to this, and a failback that has lasted this long is forgotten.
const LONGEST: Span = Span::secs(3600);

/// The delays that replace `failback_delay` for the nodes that have had a failback.
fn longer_delays(next: &Record, cluster: &Cluster) -> SortedMap<(GroupId, NodeId), Span> {
    let mut delays = SortedMap::new();
    for service in cluster.managed() {
        let first = service.policy.failback_delay.max(SHORTEST);
        let Some(ledger) = next.ledgers.get(&service.id) else { continue };
        for (node, count) in &ledger.failbacks {
            let delay = first.doubled(*count, LONGEST.max(first));
            delays.insert((service.group_id(), node.clone()), delay);
        }
    }
    delays
}

impl Moves {
    /// The delays of the failbacks, and those that have ended. The result has no unmet needs yet.
    pub(crate) fn failback_situation(&self, scene: Scene<'_>, next: &Record) -> NeedsSituation {
        let longer_delays = longer_delays(next, scene.cluster);
        let mut situation = NeedsSituation { longer_delays, ..NeedsSituation::default() };
        for ((id, node), since) in &self.fit_since {
            let Some(group) = scene.cluster.group(id) else { continue };
            if *since + situation.failback_delay(group, node) <= scene.now() {
                situation.failback_due.insert((id.clone(), node.clone()));
            }
        }
        situation
    }

    /// Notes since when each node has been fit for the groups that have a `failback_delay`.
    pub(crate) fn time_failbacks(
        &mut self,
        env: &Env,
        cluster: &Cluster,
        needs: &NeedsSituation,
        placement: &Placement,
        wake_up: &mut WakeUp,
    ) {
        let now = env.now;
        let before = std::mem::take(&mut self.fit_since);
        let is_delayed = |group: &&Group| {
            let has_longer = needs.longer_delays.keys().any(|(id, _)| *id == group.id);
            group.failback == Failback::Auto && (group.failback_delay > Span::ZERO || has_longer)
        };

        let mut due_times = Vec::new();
        for group in cluster.groups.iter().filter(is_delayed) {
            let Some(choice) = placement.groups().get(&group.id) else { continue };
            let first_unmet = |node: &NodeId| needs.unmet.get(&group.id)?.get(node)?.first();
            for verdict in &choice.verdicts {
                if !verdict.possible || first_unmet(&verdict.node).is_some() {
                    continue;
                }
                let key = (group.id.clone(), verdict.node.clone());
                let since = before.get(&key).copied().unwrap_or(now);
                let due = since + needs.failback_delay(group, &verdict.node);
                if due > now {
                    due_times.push(due);
                }
                self.fit_since.insert(key, since);
            }
        }
        wake_up.at(due_times.into_iter().min());
    }

    /// Counts the failbacks that begin with these decisions, and forgets those that have lasted.
    pub(super) fn count_failbacks(
        &self,
        view: View<'_>,
        next: &mut Record,
        cluster: &Cluster,
        placement: &Placement,
        decided: &[(GroupId, GrantChange)],
        wake_up: &mut WakeUp,
    ) {
        for service in cluster.managed() {
            let group = service.group_id();
            let Some(ledger) = next.ledgers.get_mut(&service.id) else { continue };
            ledger.failbacks.retain(|node, _| service.policy.prefer.contains(node));

            let key = (group.clone(), ledger.primary.clone());
            if ledger.failbacks.contains_key(&ledger.primary)
                && let Some(fit_since) = self.fit_since.get(&key).copied()
            {
                let forgotten_at = fit_since + LONGEST;
                if forgotten_at <= view.env.now {
                    ledger.failbacks.remove(&ledger.primary);
                } else {
                    wake_up.at(Some(forgotten_at));
                }
            }

            let stops = decided.iter().any(|(id, change)| {
                *id == group && matches!(change, GrantChange::StopOrdered { .. })
            });
            if !stops {
                continue;
            }
            let Some(choice) = placement.groups().get(&group) else { continue };
            // Without this, the old primary would be elected again. A migration has its pin.
            if !matches!(choice.step, None | Some(StepCause::Migration(_))) {
                ledger.begin_failback();
            }
            if let (Some(StepCause::Failback), Some(node)) = (&choice.step, &choice.node) {
                let count = ledger.failbacks.entry(node.clone()).or_default();
                *count = count.saturating_add(1);
            }
        }
    }
}
