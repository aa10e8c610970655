//! A readiness check has found a resource running on a node that does not own its group (AS6).
//!
//! The check itself stops nothing. It hands the group to the executor, which checks all of it again
//! and stops what runs in reverse order (I2). Where a stop could do harm, the copy is only reported,
//! and no other node is granted the group until it is gone.

use super::ReadinessFault;
use crate::consensus::record::GrantState;
use crate::model::{AgentClass, Cluster, Group, Resource, Service};
use crate::node::Node;
use crate::protocol::packet::{GroupPhase, Message, OtherCopy, Report};
use crate::rules::Rules;
use crate::types::id::{GroupId, NodeId, ResourceId};

/// The first protocol version with [`Message::CopyStopped`].
const COPY_STOPPED_SINCE: u8 = 4;

impl<R: Rules> Node<R> {
    /// Whether the group is this node's, or is in the record that it is about to apply.
    pub(super) fn owns(&self, group: &GroupId) -> bool {
        let obeyed = self.authority.obeyed.as_ref().map(|obeyed| obeyed.record.as_ref());
        obeyed.into_iter().chain(self.record()).any(|record| record.owner(group) == Some(&self.id))
    }

    /// Has a second copy stopped if that is safe, and returns the fault to report.
    pub(super) fn on_found_running(
        &mut self,
        cluster: &Cluster,
        id: &GroupId,
        running: &[ResourceId],
    ) -> Option<ReadinessFault> {
        let group = cluster.group(id).filter(|_| !running.is_empty())?;
        if self.owns(id) {
            return None;
        }
        let rightful = self.rightful_resources(cluster, id);
        let unshared = |resource: &&Resource| !rightful.iter().any(|it| it.clashes_with(resource));
        let (doubtful, own): (Vec<&Resource>, Vec<&Resource>) =
            group.resources.iter().filter(unshared).partition(|resource| {
                has_own_status(resource) || rightful.iter().any(|it| may_depend_on(it, resource))
            });
        let runs = |resource: &&&Resource| running.contains(&resource.id);
        let found = doubtful.iter().chain(&own).find(runs)?.id.clone();
        if !doubtful.iter().any(|it| runs(&it)) && self.may_stop_copy(cluster, group) {
            let own: Vec<ResourceId> = own.iter().map(|resource| resource.id.clone()).collect();
            self.local.executor.recheck(self.now, id, &own);
            self.local.report_again();
        }
        Some(ReadinessFault::SecondCopy { resource: Some(found) })
    }

    /// On the coordinator: a reachable node whose reported copy forbids a grant to `successor`.
    ///
    /// An owner's restarts do not wait for it, because the supposed copy may be the owner's own,
    /// seen through a `check`. Such a report ends once the group runs nowhere.
    pub(crate) fn reported_copy(&self, group: &GroupId, successor: &NodeId) -> Option<OtherCopy> {
        self.config.as_ref()?.group(group).filter(|group| !group.is_stateless())?;
        let peers = self.peers.iter().filter(|(_, peer)| peer.alive && !peer.is_proved_dead());
        let reports = peers.filter_map(|(node, peer)| Some((node, peer.report.as_ref()?)));
        let (node, _) =
            reports.chain([(&self.id, &self.local.report)]).find(|(node, report)| {
                let found = report.readiness.as_ref().and_then(|checks| checks.groups.get(group));
                let mut faults = found.into_iter().flat_map(|found| &found.faults);
                *node != successor && faults.any(ReadinessFault::is_copy_left_running)
            })?;
        Some(OtherCopy { node: node.clone(), phase: GroupPhase::Running })
    }

    /// Clients may have learnt a second copy's address, and keep it for many minutes. So the owner
    /// has to announce its own again. `next` is the report that replaces the present one.
    pub(crate) fn report_stopped_copies(&mut self, next: &Report) {
        let obeyed = self.authority.obeyed.as_ref().filter(|_| self.readiness.report.is_some());
        let Some(obeyed) = obeyed else { return };
        let stopped = self.local.report.groups.iter().filter(|(id, before)| {
            before.phase == GroupPhase::Stopping
                && next.groups.get(*id).is_some_and(|now| now.phase.is_stopped())
        });
        let owners = stopped.filter_map(|(id, _)| {
            let owner = obeyed.record.owner(id).filter(|owner| **owner != self.id)?;
            let understands = *self.versions.get(owner)? >= COPY_STOPPED_SINCE;
            understands.then(|| (owner.clone(), id.clone()))
        });
        for (owner, group) in owners.collect::<Vec<_>>() {
            self.send(&owner, Message::CopyStopped(group));
        }
    }

    pub(crate) fn on_copy_stopped(&mut self, group: &GroupId) {
        if self.owns(group) {
            self.local.executor.announce(self.now, [group]);
        }
    }

    /// What this node runs or may run for the other groups, and for the services.
    fn rightful_resources(&self, cluster: &Cluster, except: &GroupId) -> Vec<Resource> {
        let is_here = |group: &&Group| {
            group.id != *except
                && (self.owns(&group.id) || !self.local.executor.phase(&group.id).is_stopped())
        };
        let groups = cluster.groups.iter().filter(is_here).flat_map(|it| it.resources.clone());
        let services =
            cluster.services.iter().filter(|it| it.nodes.is_empty() || it.nodes.contains(&self.id));
        let everywhere = cluster.everywhere.iter().filter(|it| it.may_run_on(&self.id));
        let everywhere = everywhere.flat_map(|service| service.resources.clone());
        groups.chain(everywhere).chain(services.map(Service::server)).collect()
    }

    /// Not in maintenance, not on outdated knowledge, and not if the group is on its way here: then
    /// this node adopts the copy.
    fn may_stop_copy(&self, cluster: &Cluster, group: &Group) -> bool {
        let Some(record) = self.authority.obeyed.as_ref().map(|obeyed| &obeyed.record) else {
            return false;
        };
        let intents = &record.intents;
        let is_settled = intents.cluster_stopped
            || intents.stopped.contains(&group.id)
            || record.grants.get(&group.id).is_some_and(|grant| {
                grant.state == GrantState::Held
                    && self.peers.get(&grant.owner).is_some_and(|owner| owner.alive)
            });
        // Where a third node may get the group, a copy that is left here would run beside it.
        let comes_here = intents.pins.get(&group.id) == Some(&self.id)
            || (!is_settled && cluster.nodes.len() <= 2);
        intents.maintenance.is_none() && record.stamp == self.stamp() && !comes_here
    }
}

/// Whether the administrator's `check` replaces a script's status. It may ask the group's address, or match another
/// process. It would then report a copy after the stop too, and that failed stop would get this node fenced.
fn has_own_status(resource: &Resource) -> bool {
    is_script(resource) && resource.params.contains_key("check")
}

fn is_script(resource: &Resource) -> bool {
    matches!(resource.agent.class, AgentClass::Lsb | AgentClass::Heartbeat)
}

/// Whether stopping `found` might harm `rightful`, although their definitions differ. A unit may require any other unit.
/// A script may hand its work to a unit, or ignore its arguments.
fn may_depend_on(rightful: &Resource, found: &Resource) -> bool {
    let may_be_unit = |it: &Resource| {
        it.agent.class == AgentClass::Systemd
            || (is_script(it) && it.claims().iter().all(|claim| claim.kind.is_none()))
    };
    may_be_unit(rightful) && may_be_unit(found)
}
