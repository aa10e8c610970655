//! What the rest of the node may ask the executor.

use super::Executor;
use crate::data::data_report::DataReport;
use crate::data::packet::{Eligibility, FailureReport, GroupPhase, GroupReport};
use crate::data::rollback::DataHistory;
use crate::data::status::{NeedReport, ResourceStatus};
use crate::execution::group::GroupState;
use crate::model::{Cluster, Resource};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl Executor {
    pub(crate) fn takes_connections(&self, group: &GroupId) -> bool {
        self.groups.get(group).is_some_and(|it| it.takes_connections())
    }

    /// Whether the groups have addresses, and none of those can work on this node.
    pub(crate) fn can_use_no_address(&self) -> bool {
        let resources = self.groups.values().flat_map(|group| &group.resources);
        let addresses = resources.filter(|it| it.spec.is_like_an_address());
        addresses.map(|it| it.is_unusable_address()).min() == Some(true)
    }

    /// The groups without the everywhere services.
    fn placed_groups(&self) -> impl Iterator<Item = (&GroupId, &GroupState)> {
        self.groups.iter().filter(|(id, _)| !self.services.contains(id))
    }

    /// The health of each everywhere service, given the reports before.
    pub(crate) fn service_reports(
        &self,
        before: &SortedMap<String, NeedReport>,
    ) -> SortedMap<String, NeedReport> {
        let health = |id: &GroupId| {
            let group = self.groups.get(id)?;
            let health = group.health(before.get(id.as_str()), group.maintenance);
            Some((id.to_string(), health))
        };
        self.services.iter().filter_map(health).collect()
    }

    /// The services that may not start yet, because a removed service is still stopping. Both
    /// may be the same program (R34).
    pub(crate) fn services_awaiting_a_stop(
        &self,
        is_removed: impl Fn(&GroupId) -> bool,
    ) -> Vec<&GroupId> {
        let services = || self.services.iter().filter_map(|id| self.groups.get(id));
        let is_stopping = services().any(|it| {
            (it.retiring || is_removed(&it.id))
                && !(it.all_stopped_from(0) || it.is_stuck() || it.maintenance)
        });
        let is_new = |it: &&GroupState| it.resources.iter().any(|new| !new.may_have_run);
        services()
            .filter(|service| is_stopping && is_new(service))
            .map(|service| &service.id)
            .collect()
    }

    /// The resources that may run here, by the definitions that they were started with.
    pub(crate) fn active_resources(&self) -> impl Iterator<Item = (&GroupId, &Resource)> {
        self.groups.iter().flat_map(|(id, group)| {
            group.resources.iter().filter(|it| !it.is_stopped()).map(move |it| (id, &*it.spec))
        })
    }

    pub(crate) fn knows(&self, group: &GroupId) -> bool {
        self.groups.contains_key(group)
    }

    /// Phase of one group here; `Unknown` for one that is not configured, or no longer.
    #[must_use]
    pub fn phase(&self, group: &GroupId) -> GroupPhase {
        self.groups.get(group).map_or(GroupPhase::Unknown, GroupState::phase)
    }

    /// The report of every group, including removed groups that have yet to stop.
    #[must_use]
    pub fn reports(&self) -> SortedMap<GroupId, GroupReport> {
        self.placed_groups().map(|(id, group)| (id.clone(), group.report())).collect()
    }

    /// Whether each group could run here, for the groups whose agents report that.
    #[must_use]
    pub fn eligibility(&self) -> SortedMap<GroupId, Eligibility> {
        let groups = self.placed_groups();
        groups.filter_map(|(id, group)| Some((id.clone(), group.eligibility()?))).collect()
    }

    /// Whether a group that was wanted here has failed, or cannot run because of an external fault.
    #[must_use]
    pub(crate) fn cannot_run(&self, group: &GroupId) -> bool {
        let group = self.groups.get(group);
        group.is_some_and(|group| group.gave_up.is_some() || group.external_fault().is_some())
    }

    /// The status of each resource, in the group's order.
    #[must_use]
    pub fn resources(&self, group: &GroupId) -> Vec<ResourceStatus> {
        self.groups.get(group).map(GroupState::statuses).unwrap_or_default()
    }

    /// Failures that the coordinator has not counted yet, numbered from 1 in this incarnation.
    #[must_use]
    pub fn failures(&self) -> &[FailureReport] {
        &self.outputs.failures
    }

    /// Whether every group is proved stopped and no operation could change that (H15).
    #[must_use]
    pub fn everything_stopped(&self) -> bool {
        self.placed_groups().all(|(_, group)| group.phase().is_stopped())
    }

    /// The same as [`Executor::reports`], with what node `own` knows about the groups' data.
    pub(crate) fn reports_with_data(
        &self,
        cluster: &Cluster,
        own: &NodeId,
    ) -> SortedMap<GroupId, GroupReport> {
        let mut reports = self.reports();
        for spec in &cluster.groups {
            let (Some(group), Some(report)) =
                (self.groups.get(&spec.id), reports.get_mut(&spec.id))
            else {
                continue;
            };
            // While an edit waits, a disk that it removes is still written.
            if !spec.has_copies() && !group.writes_alone() && report.held_edit().is_none() {
                continue;
            }

            let nodes: Vec<NodeId> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
            // A later edit may let the group run on any node that has a copy, so such a copy needs
            // a stale mark too.
            let has_copy = |node| spec.may_run_on(node) || group.has_copy_on(node, &nodes);
            let candidates = nodes.iter().filter(|node| *node != own && has_copy(node));
            let data = group.data_report(&nodes, candidates.cloned());
            report.data = (data != DataReport::default()).then(|| Box::new(data));
        }
        reports
    }

    /// Whether the group has an address and is not known to be stopped here.
    pub(crate) fn may_hold_address(&self, group: &GroupId) -> bool {
        self.groups.get(group).is_some_and(|it| it.has_address() && !it.all_stopped_from(0))
    }

    pub(crate) fn data_history(&self, group: &GroupId) -> DataHistory {
        self.groups.get(group).map(|it| it.data_facts.history).unwrap_or_default()
    }
}
