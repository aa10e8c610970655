//! A readiness check has found a resource running on a node that does not own its group (AS6).
//!
//! The check itself stops nothing. It hands the group to the executor, which checks all of it again
//! and stops what runs in reverse order (I2). Where a stop could do harm, the copy is only
//! reported, and no other node is granted the group until it is gone.

use super::Effect;
use crate::consensus::View;
use crate::data::readiness::ReadinessFault;
use crate::data::record::GrantState;
use crate::local_groups::LocalGroups;
use crate::model::{AgentClass, Cluster, Group, Resource, Service};
use crate::outbox::Outbox;
use crate::types::id::{GroupId, ResourceId};

/// Has a second copy stopped if that is safe, and returns the fault to report.
pub(super) fn on_found_running(
    view: View<'_>,
    local: &LocalGroups,
    cluster: &Cluster,
    id: &GroupId,
    running: &[ResourceId],
    out: &mut Outbox<Effect>,
) -> Option<ReadinessFault> {
    let group = cluster.group(id).filter(|_| !running.is_empty())?;
    if view.owns(id) {
        return None;
    }
    let rightful = rightful_resources(view, local, cluster, id);
    let unshared = |resource: &&Resource| !rightful.iter().any(|it| it.clashes_with(resource));
    let (doubtful, own): (Vec<&Resource>, Vec<&Resource>) =
        group.resources.iter().filter(unshared).partition(|resource| {
            has_own_status(resource) || rightful.iter().any(|it| may_depend_on(it, resource))
        });
    let runs = |resource: &&&Resource| running.contains(&resource.id);
    let found = doubtful.iter().chain(&own).find(runs)?.id.clone();
    if !doubtful.iter().any(|it| runs(&it)) && may_stop_copy(view, cluster, group) {
        let own: Vec<ResourceId> = own.iter().map(|resource| resource.id.clone()).collect();
        out.push(Effect::StopCopy(id.clone(), own));
    }
    Some(ReadinessFault::SecondCopy { resource: Some(found) })
}

/// What this node runs or may run for the other groups, and for the services.
fn rightful_resources(
    view: View<'_>,
    local: &LocalGroups,
    cluster: &Cluster,
    except: &GroupId,
) -> Vec<Resource> {
    let is_here = |group: &&Group| {
        group.id != *except
            && (view.owns(&group.id) || !local.executor().phase(&group.id).is_stopped())
    };
    let groups = cluster.groups.iter().filter(is_here).flat_map(|it| it.resources.clone());
    let services =
        cluster.services.iter().filter(|it| it.nodes.is_empty() || it.nodes.contains(&view.env.id));
    let everywhere = cluster.everywhere.iter().filter(|it| it.may_run_on(&view.env.id));
    let everywhere = everywhere.flat_map(|service| service.resources.clone());
    groups.chain(everywhere).chain(services.map(Service::server)).collect()
}

/// Whether this node may stop a second copy. It may not during a maintenance, or by an outdated
/// record. Nor may it if the group is on its way here, because the node then adopts the copy.
fn may_stop_copy(view: View<'_>, cluster: &Cluster, group: &Group) -> bool {
    let Some(record) = view.applied().map(|applied| &applied.record) else {
        return false;
    };
    let intents = &record.intents;
    let is_settled = intents.cluster_stopped
        || intents.stopped.contains(&group.id)
        || record.grants.get(&group.id).is_some_and(|grant| {
            grant.state == GrantState::Held
                && view.peers().get(&grant.owner).is_some_and(|owner| owner.alive)
        });
    // Where a third node may get the group, a copy that is left here would run beside it.
    let comes_here = intents.pins.get(&group.id) == Some(&view.env.id)
        || (!is_settled && cluster.nodes.len() <= 2);
    !intents.in_maintenance(&group.id) && record.stamp == view.stamp() && !comes_here
}

/// Whether the administrator's `check` replaces a script's status. Such a check may query the
/// group's address, or match another process. It would then still report a copy after the stop, and
/// that failed stop would get this node fenced.
pub(super) fn has_own_status(resource: &Resource) -> bool {
    is_script(resource) && resource.params.contains_key("check")
}

fn is_script(resource: &Resource) -> bool {
    matches!(resource.agent.class, AgentClass::Lsb | AgentClass::Heartbeat)
}

/// Whether stopping `found` might harm `rightful`, although their definitions differ. A unit may
/// require any other unit. A script may hand its work to a unit, or ignore its arguments.
fn may_depend_on(rightful: &Resource, found: &Resource) -> bool {
    let may_be_unit = |it: &Resource| {
        it.agent.class == AgentClass::Systemd
            || (is_script(it) && it.claims().iter().all(|claim| claim.kind.is_none()))
    };
    may_be_unit(rightful) && may_be_unit(found)
}
