//! R35: a healthy copy of a service is not restarted while groups start, stop or move.
//!
//! A group that fails on its new node can then return to a service that still runs. And the order
//! of the nodes does not depend on how long a start takes, so a preview can tell it.

use super::Planner;
use super::handovers::held_up_by_maintenance;
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{Grant, GrantState, Record};
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::placement::{Choice, NodeSituation, Placement};
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Span;
use crm_collections::SortedMap;

/// A group may be waiting for the very restart that waits for it.
const WAIT_MAX: Span = Span::secs(10);

impl Planner {
    /// Whether restarts of services have to wait now.
    pub(super) fn awaits_groups(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        cluster: &Cluster,
        nodes: &SortedMap<NodeId, NodeSituation>,
        placement: &Placement,
    ) -> bool {
        // R34: such a service starts only after the restart.
        let needs_successor = |id: &GroupId| {
            let needs = cluster.group(id).into_iter().flat_map(|group| &group.needs);
            needs
                .map(|need| GroupId::new(need))
                .any(|need| nodes.keys().any(|node| next.awaits_former_service(&need, node)))
        };
        let is_under_way = |(id, grant): (&GroupId, &Grant)| {
            let is_online = nodes.get(&grant.owner) == Some(&NodeSituation::Online);
            let Some(report) = local.report_of(view, &grant.owner).filter(|_| is_online) else {
                return false;
            };
            let phase = report.groups.get(id).map(|group| group.phase);
            let mut bases = cluster.group(id).into_iter().flat_map(|group| &group.starts_after);
            let may_lack_base = bases.any(|base| next.intents.in_maintenance(base));
            // If its base is under way, that one counts.
            let awaits_base = grant.state == GrantState::Ending
                && phase.is_some_and(GroupPhase::is_stopped)
                && placement.groups.get(id).is_some_and(|it| it.wait && !it.move_is_delayed);
            let is_held_up = next.intents.in_maintenance(id)
                || awaits_base
                || phase == Some(GroupPhase::StopFailed)
                || report.eligible.get(id).is_some_and(|it| it.eligible == Some(false))
                || next.awaited_handover(id).is_some();
            let is_undecided = placement.groups.get(id).is_some_and(|choice| choice.is_undecided);
            let runs = grant.state == GrantState::Held && phase == Some(GroupPhase::Running);
            !is_held_up && !needs_successor(id) && (is_undecided || !(runs || may_lack_base))
        };

        // Such a group is granted as soon as the nodes have checked that it is stopped.
        let is_about_to_start = |(id, choice): (&GroupId, &Choice)| {
            let is_held_up = (choice.wait && !choice.move_is_delayed)
                || next.intents.in_maintenance(id)
                || next.awaited_handover(id).is_some()
                || held_up_by_maintenance(next, cluster).contains_key(id);
            !is_held_up && choice.node.is_some() && !next.grants.contains_key(id)
        };
        let is_busy = || {
            next.grants.iter().any(is_under_way) || placement.groups.iter().any(is_about_to_start)
        };

        let has_restarts = !next.rollouts.is_empty() || !next.intents.rolling.is_empty();
        if !has_restarts || !is_busy() {
            self.awaits_groups_until = None;
            return false;
        }
        let now = view.env.now;
        let until = Some(*self.awaits_groups_until.get_or_insert(now + WAIT_MAX));
        self.plan_again_at(until.filter(|at| *at > now));
        until > Some(now)
    }
}
