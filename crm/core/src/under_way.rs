//! Finds the groups and services that are in the middle of a start, a stop or a move.
//!
//! A maintenance waits for these. So whatever waits for an operator, for a silent node or for a
//! fault to end is not under way.

use crate::consensus::View;
use crate::data::packet::{GroupPhase, Report, RestartValidation};
use crate::data::record::{Grant, GrantState, Record, RestartStep};
use crate::data::status::NeedState;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::placement::{Choice, Placement, is_exclusive};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedSet;

/// What the coordinator knows about the steps of the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Progress<'a> {
    pub(crate) view: View<'a>,
    pub(crate) local: &'a LocalGroups,
    pub(crate) record: &'a Record,
    pub(crate) cluster: &'a Cluster,
    /// The result of the last plan, which may be older than the reports.
    pub(crate) placement: &'a Placement,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Resting,
    Changing,
    /// It starts as soon as the groups that it depends on run.
    Due,
}

impl<'a> Progress<'a> {
    pub(crate) fn under_way(self) -> SortedSet<GroupId> {
        let (mut found, mut due) = (SortedSet::from_iter(self.changing_services()), Vec::new());
        for group in &self.cluster.groups {
            match self.activity(group) {
                Activity::Resting => {}
                Activity::Changing => _ = found.insert(group.id.clone()),
                Activity::Due => due.push(group),
            }
        }

        loop {
            let will_start = |group: &mut &Group| {
                let primary = self.cluster.followed_primary(group).map(|it| &it.id);
                let mut bases = group.starts_after.iter().chain(primary);
                bases.all(|base| self.runs(base) || found.contains(base))
            };
            let next = Vec::from_iter(due.extract_if(.., will_start));
            if next.is_empty() {
                break;
            }
            found.extend(next.into_iter().map(|group| group.id.clone()));
        }

        // A dependent gets no grant beside a base in maintenance, so their move ends together.
        let is_held = |id: &GroupId| {
            self.record.grants.get(id).is_some_and(|grant| grant.state == GrantState::Held)
        };
        let moving = found.iter().filter(|id| !is_held(id)).filter_map(|id| self.cluster.group(id));
        let bases = moving.flat_map(|group| &group.runs_with);
        let bases = Vec::from_iter(bases.filter(|id| !self.record.intents.in_maintenance(id)));
        found.extend(bases.into_iter().cloned());
        found
    }

    /// Whether the group's owner has reported that all of it runs under the present grant.
    pub(crate) fn runs(self, id: &GroupId) -> bool {
        let grant = self.record.grants.get(id).filter(|it| it.state == GrantState::Held);
        let report = grant
            .and_then(|grant| self.report(&grant.owner).filter(|it| it.applied >= grant.since));
        report.and_then(|it| it.groups.get(id)).is_some_and(|it| it.phase == GroupPhase::Running)
    }

    pub(crate) fn choice(self, id: &GroupId) -> Option<&'a Choice> {
        self.placement.groups().get(id)
    }

    /// The last report of a reachable node.
    pub(crate) fn report(self, node: &NodeId) -> Option<&'a Report> {
        let is_reachable = self.view.members.is_reachable(self.view.env, node);
        self.local.last_report(self.view, node).filter(|_| is_reachable)
    }

    fn activity(self, group: &Group) -> Activity {
        if self.record.intents.in_maintenance(&group.id) {
            return Activity::Resting;
        }
        match self.record.grants.get(&group.id) {
            Some(grant) => self.activity_on_owner(group, grant),
            None => self.activity_while_down(group),
        }
    }

    fn activity_on_owner(self, group: &Group, grant: &Grant) -> Activity {
        let id = &group.id;
        let Some(report) = self.report(&grant.owner) else { return Activity::Resting };
        let Some(state) = report.groups.get(id).filter(|_| report.applied >= grant.since) else {
            return Activity::Changing;
        };

        let failures = self.record.failures.get(id).and_then(|it| it.get(&grant.owner));
        let is_blocked = failures.is_some_and(|it| it.is_blocked());
        let has_external_fault =
            report.eligible.get(id).is_some_and(|it| it.eligible == Some(false));
        let has_failed =
            |need: &String| report.needs.get(need).is_some_and(|it| it.state == NeedState::Failed);

        let restarts = self.record.intents.restarts.get(id).copied().unwrap_or(0);
        let is_edited = state.redefining || self.record.retired.contains_key(id);
        let will_restart = (is_edited || restarts > state.restarts_done)
            && !matches!(state.validation, Some(RestartValidation::Failed(_)));

        let is_ending = grant.state != GrantState::Held;
        // It is part of a move, and stops as soon as the groups that depend on it have.
        let is_next =
            self.first_to_stop(id).is_some_and(|first| !self.record.has_failed_to_stop(&first));
        match state.phase {
            GroupPhase::StopFailed => Activity::Resting,
            GroupPhase::Stopped | GroupPhase::Failed if is_ending => {
                self.activity_while_down(group)
            }
            _ if is_ending || is_next || will_restart => Activity::Changing,
            GroupPhase::Running => Activity::Resting,
            _ if is_blocked || has_external_fault => Activity::Resting,
            GroupPhase::Stopped if group.needs.iter().any(has_failed) => Activity::Resting,
            GroupPhase::Stopped => Activity::Due,
            _ => Activity::Changing,
        }
    }

    /// The end of the chain of groups that stop before this one.
    fn first_to_stop(self, id: &GroupId) -> Option<GroupId> {
        let earlier = |id: &GroupId| self.choice(id)?.stops_after.clone();
        std::iter::successors(earlier(id), earlier).take(self.cluster.groups.len()).last()
    }

    fn activity_while_down(self, group: &Group) -> Activity {
        let id = &group.id;
        if self.record.intents.stops(id) {
            return Activity::Resting;
        }
        match self.choice(id) {
            // It has not been placed yet.
            None => Activity::Changing,
            Some(Choice { node: Some(_), wait: false, .. }) => Activity::Changing,
            Some(Choice { node: Some(_), .. }) => Activity::Due,
            Some(_) if self.awaits_election(group) => Activity::Due,
            Some(_) => Activity::Resting,
        }
    }

    /// During a switchover, neither the primary nor the groups that follow it have a node.
    fn awaits_election(self, group: &Group) -> bool {
        let failures = self.record.failures.get(&group.id);
        let Some(service) = self.cluster.managed_by(&group.id) else {
            let follows_primary = group.follow.as_ref().is_some_and(|it| is_exclusive(&it.role));
            return follows_primary
                && failures.is_none()
                && self.cluster.followed_primary(group).is_some();
        };
        let is_candidate = |node: &NodeId| {
            !self.record.intents.empties(node) && failures.is_none_or(|it| !it.contains_key(node))
        };
        self.record.ledgers.contains_key(&service.id)
            && service.nodes.iter().all(|node| self.report(node).is_some())
            && service.nodes.iter().any(is_candidate)
    }

    /// The services of which a copy starts, stops or restarts.
    fn changing_services(self) -> impl Iterator<Item = GroupId> {
        let phase =
            move |id: &GroupId, node: &NodeId| self.report(node)?.needs.get(id.as_str())?.phase;
        let everywhere = self.cluster.everywhere.iter().map(|it| &it.id).filter(move |id| {
            let mut phases = self.cluster.nodes.iter().filter_map(|node| phase(id, &node.id));
            phases.any(|it| matches!(it, GroupPhase::Starting | GroupPhase::Stopping))
        });

        let restarting = self.record.intents.rolling.iter().filter_map(move |(id, restart)| {
            let node = restart.nodes.first().filter(|node| self.report(node).is_some())?;
            let has_failed =
                matches!(phase(id, node), Some(GroupPhase::Failed | GroupPhase::StopFailed));
            (restart.step != RestartStep::MoveGroups && !has_failed).then_some(id)
        });
        let all = everywhere.chain(restarting);
        all.filter(move |id| !self.record.intents.in_maintenance(id)).cloned()
    }
}
