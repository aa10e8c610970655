//! Tells the executor whether a group whose health check fails could move. If it could not, giving
//! it up would only turn a partial outage into a complete one.

use super::LocalGroups;
use crate::consensus::View;
use crate::data::record::Record;
use crate::execution::Alternative;
use crate::model::{Cluster, Group};
use crate::types::id::NodeId;

impl LocalGroups {
    /// Returns whether anything has changed.
    pub(super) fn update_alternatives(&mut self, view: View<'_>) -> bool {
        let Some((record, cluster)) = view.last_known_state() else { return false };
        let has_check = |group: &&Group| group.resources.iter().any(|it| it.check.is_some());
        let mut has_changed = false;
        for group in cluster.all_groups().filter(has_check) {
            // Only the coordinator can decide whether a standby can be promoted.
            if cluster.managed_by(&group.id).is_some() {
                continue;
            }
            let alternative = alternative(view, record, cluster, group);
            has_changed |= self.executor.set_alternative(&group.id, alternative);
        }
        has_changed
    }
}

fn alternative(view: View<'_>, record: &Record, cluster: &Cluster, group: &Group) -> Alternative {
    let id = &group.id;
    if cluster.everywhere_service(id.as_str()).is_some() {
        return Alternative::Exhausted;
    }

    let has_failed =
        |node: &NodeId| record.failures.get(id).is_some_and(|it| it.contains_key(node));
    let is_available = |node: &NodeId| {
        let peer = view.peers().get(node).filter(|peer| peer.alive);
        let Some(report) = peer.and_then(|peer| peer.report.as_ref()) else { return false };
        let has_role = group.follow.as_ref().is_none_or(|follow| {
            let role = report.services.get(&follow.service).and_then(|it| it.role.as_ref());
            role.is_some_and(|it| *it == follow.role || Some(it) == follow.otherwise.as_ref())
        });
        has_role
            && !report.leaving
            && !record.intents.standby.contains(node)
            && !record.is_stale(id, node)
            && cluster.service_missing_on(group, node).is_none()
            && report.eligible.get(id).is_none_or(|it| it.eligible == Some(true))
    };

    let others = cluster.nodes.iter().map(|node| &node.id).filter(|node| **node != view.env.id);
    let mut others = others.filter(|node| group.may_run_on(node));
    if others.clone().any(|node| !has_failed(node) && is_available(node)) {
        Alternative::Available
    } else if others.any(has_failed) {
        Alternative::Exhausted
    } else {
        Alternative::NotNow
    }
}
