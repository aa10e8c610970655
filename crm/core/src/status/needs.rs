//! The named checks and the everywhere services in the status.

use super::Snapshot;
use crate::data::packet::GroupPhase;
use crate::data::status::{NeedReport, NeedState, NeedStatus, Reason, RolloutStatus, UnmetNeed};
use crate::model::Group;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl Snapshot<'_> {
    pub(super) fn check_statuses(&self) -> Vec<NeedStatus> {
        let checks = self.view.env.config.iter().flat_map(|cluster| &cluster.checks);
        checks.filter_map(|check| self.need_status(check.id.as_str())).collect()
    }

    pub(super) fn everywhere_statuses(&self) -> Vec<NeedStatus> {
        let services = self.view.env.config.iter().flat_map(|cluster| &cluster.everywhere);
        services.filter_map(|service| self.need_status(service.id.as_str())).collect()
    }

    pub(super) fn rollout_statuses(&self) -> SortedMap<GroupId, RolloutStatus> {
        let services = self.view.record().into_iter().flat_map(|record| {
            let cluster = self.view.env.config.iter();
            let configured = cluster.flat_map(|it| it.service_groups()).map(|it| &it.id);
            record.rollouts.keys().chain(configured).map(move |id| (id, record.outdated_nodes(id)))
        });
        let statuses = services.filter(|(_, nodes)| !nodes.is_empty()).map(|(id, nodes)| {
            let outdated = nodes.into_iter().cloned().collect();
            let waits_for = self.planner.runs().rollout_waits_for(id);
            let report = waits_for.as_ref().and_then(|node| self.local.report_of(self.view, node));
            let refusal = report.and_then(|report| report.refused_restart(id)).cloned();
            let need = report.and_then(|report| report.needs.get(id.as_str()));
            let stuck = need.filter(|need| need.phase == Some(GroupPhase::StopFailed));
            let failed_stop = stuck.map(|need| need.reason.clone());
            (id.clone(), RolloutStatus { outdated, waits_for, refusal, failure: None, failed_stop })
        });
        statuses.chain(self.role_changes.rollouts(self.view)).collect()
    }

    fn need_status(&self, name: &str) -> Option<NeedStatus> {
        let (cluster, intents) = (self.view.env.config.as_ref()?, &self.view.record()?.intents);
        let service = cluster.everywhere_service(name);
        let nodes = cluster.nodes.iter().map(|node| &node.id);
        let nodes = nodes.filter(|node| service.is_none_or(|it| it.may_run_on(node)));
        let nodes = nodes.filter_map(|node| {
            let report = self.needs_of(node)?.get(name).cloned();
            Some((node.clone(), report.unwrap_or_else(NeedReport::missing)))
        });
        let id = GroupId::new(name);
        Some(NeedStatus {
            name: name.to_owned(),
            needed_by: cluster.dependents(name).map(|group| group.id.clone()).collect(),
            nodes: nodes.collect(),
            stopped_by_operator: service.is_some() && intents.stopped.contains(&id),
            restarting: intents.rolling.get(&id).map(|it| it.nodes.clone()).unwrap_or_default(),
        })
    }

    /// A node's current report. Only the coordinator receives those of other nodes.
    fn needs_of(&self, node: &NodeId) -> Option<&SortedMap<String, NeedReport>> {
        if *node == self.view.env.id {
            return Some(&self.local.report().needs);
        }
        let peer = self
            .view
            .peers()
            .get(node)
            .filter(|it| it.alive && self.view.coordinating().is_some())?;
        Some(&peer.report.as_ref()?.needs)
    }

    /// The needs of a group that its owner does not report as healthy.
    pub(super) fn unmet_on(&self, group: &Group, owner: Option<&NodeId>) -> Vec<UnmetNeed> {
        let Some(reports) = owner.and_then(|owner| self.needs_of(owner)) else { return Vec::new() };
        group.needs.iter().filter_map(|need| reports.get(need)?.unmet(need)).collect()
    }
}

/// Why an owner has not started its group yet, if a need is the cause.
pub(super) fn awaited_need(unmet: &[UnmetNeed]) -> Option<Reason> {
    let pending = unmet.iter().find(|unmet| unmet.state == NeedState::Pending)?;
    Some(Reason::AwaitsNeed { need: pending.need.clone(), reason: pending.reason.clone() })
}
