//! Schedules the next plan for the waits that no report or commit ends.
//!
//! The coordinator plans only when an input changes. So each step that compares a time, or that
//! reads what a later step left behind in the previous plan, needs a timer. A step with a timer of
//! its own calls [`Planner::plan_again_at`] itself. The others are covered here.

use super::{Planner, differs};
use crate::consensus::View;
use crate::data::record::Record;
use crate::placement::{Choice, NodeSituation, Placement};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl Planner {
    /// The waits for nodes that this daemon instance has not reached yet.
    pub(super) fn plan_again_for_absent_nodes(
        &mut self,
        view: View<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
    ) {
        let (env, timing) = (view.env, view.env.timing);
        if nodes.values().any(|situation| *situation == NodeSituation::Awaited) {
            let ends = env.started + timing.initdead;
            self.plan_again_at(Some(ends.max(env.now + timing.keepalive)));
        }

        // An owner that has never sent a heartbeat counts as silent after the dead time (H36).
        let mut owners = next.grants.values().filter_map(|grant| view.peers().get(&grant.owner));
        if !env.startup_wait_is_over() && owners.any(|peer| peer.heard.is_none()) {
            self.plan_again_at(Some(env.started + timing.deadtime));
        }
    }

    /// Retries and placement itself read the previous placement, so a change needs another plan.
    /// If the record changes too, its commit causes that plan.
    pub(super) fn keep_placement(&mut self, view: View<'_>, next: &Record, placement: Placement) {
        let is_new = |(group, choice): (&GroupId, &Choice)| {
            self.choice(group)
                .is_none_or(|old| (&old.node, old.wait) != (&choice.node, choice.wait))
        };
        let has_changed =
            placement.steps != self.placement.steps || placement.groups.iter().any(is_new);
        if has_changed && view.record().is_some_and(|current| !differs(current, next)) {
            self.plan_again_at(Some(view.env.now + view.env.timing.keepalive));
        }
        self.placement = placement;
    }
}
