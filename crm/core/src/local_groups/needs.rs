//! This node's part of `needs`. The node runs the everywhere services, and reports their health and
//! that of the named checks. A group starts only when each of its needs has a result.
//!
//! A service needs neither a grant nor a lease, because it is meant to run on several nodes.

use super::LocalGroups;
use super::orders::{ServiceFacts, has_granted_user, service_want, users_of};
use super::repair_without_quorum::operator_forbids;
use crate::consensus::View;
use crate::data::checks::Health;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::data::status::{NeedReport, NeedState, UnmetNeed};
use crate::env::Env;
use crate::execution::Want;
use crate::model::{Cluster, Group};
use crate::types::id::GroupId;
use crm_collections::SortedMap;
use std::hash::Hash;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct LocalNeeds {
    pub(super) reports: SortedMap<String, NeedReport>,
    /// The wanted state of each service.
    services: SortedMap<GroupId, Want>,
    /// What replaces `Run` for a group because of its needs.
    limits: SortedMap<GroupId, Want>,
}

impl LocalNeeds {
    /// Whether this node keeps the group stopped without a coordinator, because a need fails.
    pub(super) fn stops(&self, group: &GroupId) -> bool {
        self.limits.get(group) == Some(&Want::Stop)
    }

    /// Adds the services to the wanted states of the groups, and holds back or stops groups.
    pub(super) fn amend(&self, wants: &mut SortedMap<GroupId, Want>) {
        for (group, limit) in &self.limits {
            let yields = |want: &&mut Want| **want == Want::Run || *limit == Want::Stop;
            if let Some(want) = wants.get_mut(group).filter(yields) {
                *want = *limit;
            }
        }
        wants.extend(self.services.iter().map(|(id, want)| (id.clone(), *want)));
    }
}

impl LocalGroups {
    /// Follows the checks, the services and the record. Returns whether the executor needs new
    /// wanted states.
    pub(super) fn update_needs(&mut self, view: View<'_>) -> bool {
        let has_news = self.update_alternatives(view) | self.validate_services(view);
        let mut reports = self.need_reports();
        let earlier_names = earlier_names(view);
        for (id, earlier) in &earlier_names {
            let report = reports.get(earlier.as_str()).cloned();
            reports.extend(report.map(|report| (id.to_string(), report)));
        }
        if reports != self.needs.reports {
            self.needs.reports = reports;
            self.report_again();
        }

        let Some((record, cluster)) = view.last_known_state() else { return false };
        let want = |it: &Group| (it.id.clone(), self.service_want(view, it, record, cluster));
        let mut services: SortedMap<GroupId, Want> = cluster.everywhere.iter().map(want).collect();
        for &(id, earlier) in &earlier_names {
            let want = services.get(id).filter(|_| cluster.has_service_on(id, &view.env.id));
            let removed = ServiceFacts {
                is_uninformed: view.applied().is_none(),
                node_leaves: view.members.is_leaving(),
                is_removed: true,
                stops_for_restart: false,
                is_in_use: self.is_in_use(id, record, cluster),
                ignores_standby: false,
            };
            let want = want.copied().unwrap_or(service_want(record, id, &view.env.id, removed));
            services.insert(earlier.clone(), want);
        }

        let is_removed = |name: &GroupId| {
            earlier_names.iter().any(|(id, it)| *it == name && cluster.service_group(id).is_none())
                && !record.awaits_replacement(name, &view.env.id)
        };
        for id in self.executor.services_awaiting_a_stop(is_removed) {
            if let Some(want @ Want::Run) = services.get_mut(id) {
                *want = Want::Hold;
            }
        }

        let all_healthy = self.needs.reports.values().all(|it| it.state == NeedState::Healthy);
        let groups = if all_healthy { &[] } else { cluster.groups.as_slice() };
        let limit =
            |group: &Group| Some((group.id.clone(), self.limit(view, group, record, &services)?));
        let limits: SortedMap<GroupId, Want> = groups.iter().filter_map(limit).collect();
        let needs = &mut self.needs;
        if !has_news && (&services, &limits) == (&needs.services, &needs.limits) {
            return false;
        }
        (needs.services, needs.limits) = (services, limits);
        self.reconsider();
        true
    }

    fn need_reports(&self) -> SortedMap<String, NeedReport> {
        let checks = self.checks.named().map(|(id, health, wavering)| {
            let (state, reason) = match health {
                Health::Passing => (NeedState::Healthy, String::new()),
                Health::Failing(failure) => (NeedState::Failed, failure.to_string()),
                Health::Pending => (NeedState::Pending, format!("it {health}")),
                Health::Unknown { .. } => (NeedState::Unknown, format!("it {health}")),
            };
            (id.to_string(), NeedReport { state, reason, wavering, ..NeedReport::default() })
        });
        let mut reports = self.executor.service_reports(&self.needs.reports);
        reports.extend(checks);
        reports
    }

    fn service_want(
        &self,
        view: View<'_>,
        service: &Group,
        record: &Record,
        cluster: &Cluster,
    ) -> Want {
        let id = &service.id;
        // The record on the disk may be outdated (R17). It is still good enough to start a service,
        // once no coordinator has answered.
        let goes_by_disk =
            || view.env.startup_wait_is_over() && !operator_forbids(view.env, id, record);
        let knows_enough = !view.has_diverged() && (view.applied().is_some() || goes_by_disk());

        let facts = ServiceFacts {
            is_uninformed: !knows_enough,
            node_leaves: view.members.is_leaving() || view.fork().is_some(),
            is_removed: false,
            // Without a coordinator, no node would order the start that follows.
            stops_for_restart: self.stops_for_restart(record, cluster, id, &view.env.id)
                && view.lease_holds(),
            is_in_use: self.is_in_use(id, record, cluster),
            ignores_standby: self.ignores_standby(view)
                || has_granted_user(record, cluster, id, &view.env.id),
        };
        service_want(record, id, &view.env.id, facts)
    }

    /// Whether a group that needs the service may run here. The executor does not know a new group
    /// while another one still has its resources.
    fn is_in_use(&self, service: &GroupId, record: &Record, cluster: &Cluster) -> bool {
        let mut groups = users_of(record, cluster, service).map(|group| &group.id);
        groups.any(|id| self.executor.knows(id) && !is_at_rest(self.executor.phase(id)))
    }

    /// A group starts only when each need has a result. With `on_need_failure: stop`, its owner
    /// stops it if no coordinator does.
    fn limit(
        &self,
        view: View<'_>,
        group: &Group,
        record: &Record,
        services: &SortedMap<GroupId, Want>,
    ) -> Option<Want> {
        let fails = group.stops_on_need_failure && self.has_need_in(group, NeedState::Failed);
        let decides_alone = || {
            !view.lease_holds()
                && view.env.startup_wait_is_over()
                && !record.intents.in_maintenance(&group.id)
        };
        if fails && decides_alone() {
            return Some(Want::Stop);
        }

        // After `crm start --all` one record asks for the service and for the group.
        let is_about_to_start = |(id, want): (&GroupId, &Want)| {
            *want == Want::Run
                && group.needs.iter().any(|need| need == id.as_str())
                && self.executor.phase(id) == GroupPhase::Stopped
        };

        let waits = fails
            || self.has_need_in(group, NeedState::Pending)
            || services.iter().any(is_about_to_start);
        let is_down =
            || matches!(self.executor.phase(&group.id), GroupPhase::Unknown | GroupPhase::Stopped);
        (waits && is_down()).then_some(Want::Hold)
    }

    fn has_need_in(&self, group: &Group, state: NeedState) -> bool {
        let mut reports = group.needs.iter().filter_map(|need| self.needs.reports.get(need));
        reports.any(|report| report.state == state)
    }

    /// The needs of the group that have failed on this node.
    pub(super) fn unmet_needs(&self, group: &Group) -> Vec<UnmetNeed> {
        let reports = &self.needs.reports;
        let unmet = group.needs.iter().filter_map(|need| reports.get(need)?.unmet(need));
        unmet.filter(|unmet| unmet.state == NeedState::Failed).collect()
    }

    /// Whether the needs let this node take a group from a silent peer.
    pub(super) fn needs_allow_takeover(&self, view: View<'_>, group: &Group) -> bool {
        let cluster = view.last_known_state().map(|(_, cluster)| cluster);
        cluster.is_some_and(|cluster| cluster.service_missing_on(group, &view.env.id).is_none())
            && !(group.stops_on_need_failure && self.has_need_in(group, NeedState::Failed))
    }

    /// The groups with a need that has failed on this node.
    pub(super) fn groups_lacking_needs(&self, env: &Env) -> Vec<GroupId> {
        let groups = env.config.iter().flat_map(|cluster| &cluster.groups);
        let lacking = groups.filter(|group| self.has_need_in(group, NeedState::Failed));
        lacking.map(|group| group.id.clone()).collect()
    }

    /// Whether a leaving node has finished with its services. A failed stop does not delay the
    /// node.
    pub(crate) fn services_are_at_rest(&self) -> bool {
        self.controllers.are_at_rest()
            && self.needs.reports.values().filter_map(|report| report.phase).all(is_at_rest)
    }
}

/// The everywhere services that this node runs by an earlier definition, each with its earlier
/// name.
fn earlier_names(view: View<'_>) -> Vec<(&GroupId, &GroupId)> {
    let Some((record, cluster)) = view.last_known_state() else { return Vec::new() };
    let services = record.rollouts.keys().filter(|id| cluster.managed_by(id).is_none());
    services.filter_map(|id| Some((id, &record.earlier_definition(id, &view.env.id)?.id))).collect()
}

fn is_at_rest(phase: GroupPhase) -> bool {
    phase.is_stopped() || phase == GroupPhase::StopFailed
}
