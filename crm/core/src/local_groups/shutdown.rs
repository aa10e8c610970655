//! Stops the local groups in order when the node leaves (R14).

use super::LocalGroups;
use super::known_groups::known_groups;
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::execution::Want;
use crate::model::{AgentClass, Cluster, Resource};
use crate::placement::stop_order;
use crate::types::id::GroupId;
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

impl LocalGroups {
    pub(crate) fn set_waits_for_copies(&mut self, waits: bool) {
        self.waits_for_copies = waits;
        self.report_again();
    }

    /// Stops all groups, including dropped ones, in order. A group is held until the groups that
    /// start after it have stopped. A group that has failed to stop holds only the groups that it
    /// requires (R38), and holds none if another machine may run them too.
    pub(super) fn stop_in_turn(
        &self,
        view: View<'_>,
        cluster: &Arc<Cluster>,
    ) -> SortedMap<GroupId, Want> {
        let cluster = &known_groups(view, cluster);
        let reports = self.executor.reports();
        let may_run_elsewhere = view.members.is_refused() || view.fork().is_some();
        let mut held: SortedSet<GroupId> = SortedSet::new();
        let mut wants = SortedMap::new();
        for group in stop_order(cluster).iter().filter_map(|id| cluster.group(id)) {
            let want = if held.contains(&group.id) { Want::Hold } else { Want::Stop };
            wants.insert(group.id.clone(), want);
            match reports.get(&group.id).map(|report| report.phase) {
                Some(GroupPhase::StopFailed) if may_run_elsewhere => {}
                Some(GroupPhase::StopFailed) => held.extend(group.requires.iter().cloned()),
                Some(phase) if !phase.is_stopped() => {
                    held.extend(group.starts_after.iter().cloned());
                }
                _ => {}
            }
        }
        wants
    }
}

/// A leaving node stops its groups by itself if there is no coordinator to move them, or if it
/// cannot read the configuration. So does any node whose name another machine has (R27), or whose
/// history has diverged (H35).
pub(super) fn shutdown_wants_stop(view: View<'_>) -> bool {
    let on_its_own = || {
        view.coordinator().is_none()
            || view.record().is_none()
            || view.unreadable_config().is_some()
    };
    view.members.is_refused()
        || view.fork().is_some()
        || (view.members.is_leaving() && on_its_own())
}

/// How long the groups may take to stop, including dropped ones. They stop in reverse start
/// order.
pub(crate) fn longest_stop(view: View<'_>) -> Span {
    let Some(cluster) = &view.env.config else { return Span::ZERO };
    let cluster = &known_groups(view, cluster);
    let mut begins: SortedMap<GroupId, Span> = SortedMap::new();
    let mut longest = Span::ZERO;
    for group in stop_order(cluster).iter().filter_map(|id| cluster.group(id)) {
        let own = group
            .resources
            .iter()
            .fold(cluster.planned.longest_wait(group), |sum, r| sum + stop_time(r));
        let drains =
            cluster.followers(group.id.as_str()).map(|it| cluster.planned.longest_wait(it));
        let stopped = drains.chain(begins.get(&group.id).copied()).max().unwrap_or_default() + own;
        longest = longest.max(stopped);
        for base in &group.starts_after {
            let begin = begins.entry(base.clone()).or_default();
            *begin = stopped.max(*begin);
        }
    }
    let services = cluster.everywhere.iter().flat_map(|service| &service.resources);
    let last = services.map(stop_time).max().unwrap_or_default();
    (longest + last).min(Span::secs(600))
}

/// A unit may get its own timeout. This allows for systemd's default.
pub(super) fn stop_time(resource: &Resource) -> Span {
    let is_extended =
        resource.agent.class == AgentClass::Systemd && !resource.options.fixed_stop_timeout;
    if is_extended { Span::secs(200) } else { resource.timeouts.stop }
}
