//! Keeps the primary of a managed service from flapping between a preferred node and another one.
//!
//! A node that is in sync has its failures forgotten, so that it can take over. A fault that shows
//! only on a primary would therefore cause an outage after every `failback_delay`. So the delay
//! doubles with each failback to a node, until that node has stayed the primary for an hour.

use crate::consensus::View;
use crate::data::record::Record;
use crate::data::status::event::GrantChange;
use crate::model::Cluster;
use crate::placement::{Placement, StepCause};
use crate::planning::Planner;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;
use crm_collections::SortedMap;

/// The protocol version that knows the ledger's fields for a failback.
const KNOWS_FAILBACKS: u8 = 4;
/// A shorter `failback_delay` doubles as if it were this long.
const SHORTEST: Span = Span::secs(5);
/// The delay grows up to this, and a failback that has lasted this long is forgotten.
const LONGEST: Span = Span::secs(3600);

/// The delays that replace `failback_delay` for the nodes that have had a failback.
pub(crate) fn longer_delays(
    next: &Record,
    cluster: &Cluster,
) -> SortedMap<(GroupId, NodeId), Span> {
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

impl Planner {
    /// Counts the failbacks that begin with these decisions, and forgets those that have lasted.
    pub(crate) fn count_failbacks(
        &mut self,
        view: View<'_>,
        next: &mut Record,
        cluster: &Cluster,
        placement: &Placement,
        decided: &[(GroupId, GrantChange)],
    ) {
        for service in cluster.managed() {
            let group = service.group_id();
            let Some(ledger) = next.ledgers.get_mut(&service.id) else { continue };
            ledger.failbacks.retain(|node, _| service.policy.prefer.contains(node));

            let key = (group.clone(), ledger.primary.clone());
            if ledger.failbacks.contains_key(&ledger.primary)
                && let Some(fit_since) = self.needs.fit_since.get(&key).copied()
            {
                let forgotten_at = fit_since + LONGEST;
                if forgotten_at <= view.env.now {
                    ledger.failbacks.remove(&ledger.primary);
                } else {
                    self.plan_again_at(Some(forgotten_at));
                }
            }

            let stops = decided.iter().any(|(id, change)| {
                *id == group && matches!(change, GrantChange::StopOrdered { .. })
            });
            if !stops || !view.all_understand(KNOWS_FAILBACKS) {
                continue;
            }
            let Some(choice) = placement.groups.get(&group) else { continue };
            // Without this, the old primary would be elected again. A migration has its pin.
            ledger.failing_back |= !matches!(choice.step, None | Some(StepCause::Migration(_)));
            if let (Some(StepCause::Failback), Some(node)) = (&choice.step, &choice.node) {
                let count = ledger.failbacks.entry(node.clone()).or_default();
                *count = count.saturating_add(1);
            }
        }
    }
}
