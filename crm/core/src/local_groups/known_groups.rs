//! The groups that this node's executor must know, which can differ from the configured ones.

use super::LocalGroups;
use crate::consensus::View;
use crate::data::record::Record;
use crate::model::{Cluster, Group};
use crate::placement::removed_resources;
use crate::types::id::NodeId;
use std::sync::Arc;

impl LocalGroups {
    /// When the daemon starts, it probes every resource that may run here before anything is
    /// granted (R17). It then stops the resources that a group no longer has, as if this instance
    /// had seen the group change.
    pub(crate) fn probe_running_groups(&mut self, view: View<'_>) {
        let Some(cluster) = view.env.config.clone() else { return };
        let known = known_groups(view, &cluster);
        if let Some(record) = view.record() {
            let mut before = with_leftovers(&known, record);
            let is_removed = cluster.node(&view.env.id).is_none()
                && record.grants.values().all(|it| it.owner != view.env.id);
            if is_removed && !view.env.is_witness() {
                // The last daemon instance may have ended before it acted on the node's removal.
                let left = cluster.everywhere.iter().filter(|it| {
                    it.may_run_on(&view.env.id)
                        && record.earlier_definition(&it.id, &view.env.id).is_none()
                        && !record.intents.in_maintenance(&it.id)
                });
                before.everywhere.extend(left.cloned());
            }
            self.executor.configure(view.env.now, &Arc::new(before));
            record.retired.values().for_each(|old| self.executor.recall_definition(old));
            for (group, nodes) in record.failures.iter().filter(|_| !self.first_since_boot) {
                if nodes.get(&view.env.id).is_some_and(|failures| failures.stop_failed) {
                    self.executor.recall_failed_stop(group);
                }
            }
        }
        self.executor.configure(view.env.now, &known);
        self.controllers.configure(view.env.now, &known);
    }

    /// A restart that was asked for while no daemon ran here is still to be made (I5).
    pub(crate) fn recall_restarts(&mut self, view: View<'_>) {
        if let Some(record) = view.record() {
            self.executor.restarts(view.env.now, &record.intents.restarts);
        }
    }

    /// Follows the record that has just been applied.
    pub(crate) fn on_applied(&mut self, view: View<'_>, new_config: bool) {
        let Some(applied) = view.applied() else { return };
        self.silence.settle(&view.env.id, &applied.record);
        self.executor.force_edits(applied.record.is_edit_forced());
        self.executor.follow_edits(&applied.record);
        if new_config {
            // The executor acts on a new definition at once, so it must know what has to wait.
            let waiting = applied.record.handovers.values().flat_map(|it| &it.to);
            self.executor.hold(waiting.chain(applied.record.intents.maintained.keys()));
            let known = known_groups(view, &applied.cluster);
            self.executor.configure(view.env.now, &known);
            // A group that is new to the executor may have to wait too.
            self.executor.follow_edits(&applied.record);
            self.controllers.configure(view.env.now, &known);
        }
        self.report_again();
        self.reconsider();
    }
}

/// The groups that this node's executor must know: those of the configuration, and those that
/// it dropped before their stop was proved. A witness knows none. A new group is left out while
/// an old one may still run one of its resources. Otherwise a mount would be stopped by its new
/// name, underneath resources that the old group still stops (I2).
pub(super) fn known_groups(view: View<'_>, cluster: &Arc<Cluster>) -> Arc<Cluster> {
    if view.env.is_witness() {
        let (groups, everywhere) = (Vec::new(), Vec::new());
        return Arc::new(Cluster { groups, everywhere, ..Cluster::clone(cluster) });
    }
    match view.record() {
        Some(record) => groups_of(cluster, record, &view.env.id),
        None => with_services_of(cluster, &view.env.id),
    }
}

/// Like [`known_groups`], for any node that has this record.
pub(crate) fn groups_of(cluster: &Arc<Cluster>, record: &Record, node: &NodeId) -> Arc<Cluster> {
    let cluster = &with_earlier_services(&with_services_of(cluster, node), record, node);
    with_retired(&without_waiting_groups(cluster, record), record)
}

/// The configuration without the everywhere services that do not run on this node.
fn with_services_of(cluster: &Arc<Cluster>, node: &NodeId) -> Arc<Cluster> {
    let runs_here = |service: &Group| cluster.node(node).is_some() && service.may_run_on(node);
    if cluster.everywhere.iter().all(runs_here) {
        return cluster.clone();
    }
    let mut own = Cluster::clone(cluster);
    own.everywhere.retain(runs_here);
    Arc::new(own)
}

/// R35: the configuration with the earlier definitions of services that this node still uses.
fn with_earlier_services(cluster: &Arc<Cluster>, record: &Record, node: &NodeId) -> Arc<Cluster> {
    let mut own = cluster.clone();
    for (id, rollout) in &record.rollouts {
        let Some(mut earlier) = record.earlier_definition(id, node).cloned() else { continue };
        let Some(resource) = earlier.resources.first_mut() else { continue };
        let present = cluster.service_group(id).and_then(|service| service.resources.first());
        if let Some(present) = present.filter(|_| !rollout.check_changed) {
            (resource.check, resource.may_rest) = (present.check.clone(), present.may_rest);
            resource.options.short_status_timeout = present.options.short_status_timeout;
        }

        let own = Arc::make_mut(&mut own);
        let mut managed = own.services.iter_mut().filter(|service| service.is_managed());
        if let Some(service) = managed.find(|service| service.group_id() == *id) {
            (service.agent, service.params) = (resource.agent.clone(), resource.params.clone());
            for group in own.groups.iter_mut().filter(|group| group.id == *id) {
                group.resources.clone_from(&earlier.resources);
            }
        } else {
            own.everywhere.retain(|service| service.id != *id);
            own.everywhere.push(earlier);
        }
    }
    own
}

/// The configuration without the groups whose resources another group may still run.
fn without_waiting_groups(cluster: &Arc<Cluster>, record: &Record) -> Arc<Cluster> {
    let leftovers = removed_resources::Leftovers::default();
    let waits = |group: &Group| {
        !record.grants.contains_key(&group.id)
            && leftovers.may_run_elsewhere(cluster, &group.id, record)
    };
    let is_settled = record.retired.is_empty() && record.handovers.is_empty();
    if is_settled || !cluster.groups.iter().any(waits) {
        return cluster.clone();
    }
    let groups = cluster.groups.iter().filter(|group| !waits(group)).cloned().collect();
    Arc::new(Cluster { groups, ..Cluster::clone(cluster) })
}

fn with_retired(cluster: &Arc<Cluster>, record: &Record) -> Arc<Cluster> {
    let dropped = record.retired.values().filter(|group| cluster.group(&group.id).is_none());
    let dropped: Vec<_> = dropped.map(|group| Group::clone(group)).collect();
    if dropped.is_empty() {
        return cluster.clone();
    }
    let mut cluster = Cluster::clone(cluster);
    cluster.groups.extend(dropped);
    Arc::new(cluster)
}

/// The configuration plus the removed resources that an earlier daemon instance may have left
/// running.
fn with_leftovers(cluster: &Arc<Cluster>, record: &Record) -> Cluster {
    let mut cluster = Cluster::clone(cluster);
    for group in &mut cluster.groups {
        if let Some(old) = record.retired.get(&group.id) {
            *group = old.followed_by(group);
        }
    }
    cluster
}
