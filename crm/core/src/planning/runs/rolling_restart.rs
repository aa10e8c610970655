//! Restarts a service for `crm restart` or a rollout: one node at a time, after the groups that
//! need or follow the service have left it.
//!
//! Each step is in the record, so the restart outlives the command, a daemon's reload and a change
//! of the coordinator.

use super::copy_states::{CopyHealth, copy_state};
use super::rollout::update_node;
use crate::data::packet::{GroupPhase, Report};
use crate::data::record::{GrantState, Record, RestartStep, RollingRestart};
use crate::data::status::NeedState;
use crate::data::status::event::EventData;
use crate::model::{Cluster, Group};
use crate::outbox::Outbox;
use crate::placement::{NodeSituation, Placement};
use crate::planning::effect::Effect;
use crate::planning::node_situations::situations;
use crate::planning::scene::Scene;
use crate::types::id::{NodeId, ServiceId};
use crm_collections::{SortedMap, SortedSet};

/// What follows the present step on a node.
enum Next {
    Wait,
    Step(RestartStep),
    NodeDone,
    /// The remaining nodes keep the copies that work.
    Abort(String),
}

/// The nodes in the order of a restart. A fault in the service's new settings then shows first
/// where it costs least: on a node where the service is down anyway, or that has none of its
/// groups.
pub(crate) fn restart_order(scene: Scene<'_>, service: &Group, next: &Record) -> Vec<NodeId> {
    let (name, reports) = (service.id.as_str(), scene.reports());
    let online = situations(scene.view, next, scene.cluster).into_iter();
    let online = online.filter(|(_, situation)| *situation == NodeSituation::Online);
    let mut nodes: Vec<NodeId> = online.map(|(node, _)| node).collect();
    nodes.retain(|node| service.may_run_on(node) && !next.intents.standby.contains(node));
    nodes.sort_by_cached_key(|node| {
        let report = reports.get(node).and_then(|report| report.needs.get(name));
        let owned =
            scene.cluster.dependents(name).filter(|group| next.owner(&group.id) == Some(node));
        (report.is_some_and(|need| need.state == NeedState::Healthy), owned.count())
    });
    nodes
}

pub(super) fn advance_restarts(
    scene: Scene<'_>,
    next: &mut Record,
    nodes: &SortedMap<NodeId, NodeSituation>,
    placement: &Placement,
    awaits_groups: bool,
    out: &mut Outbox<Effect>,
) {
    let cluster = scene.cluster;
    for (id, mut restart) in std::mem::take(&mut next.intents.rolling) {
        if next.intents.in_maintenance(&id) {
            next.intents.rolling.insert(id, restart);
            continue;
        }
        let service = cluster.service_group(&id).filter(|_| !next.intents.stops(&id));
        let (Some(spec), Some(node)) = (service, restart.nodes.first().cloned()) else {
            continue;
        };
        let service = ServiceId::new(id.as_str());

        let is_managed = cluster.managed_by(&id).is_some();
        let primary = next.grants.get(&id).filter(|grant| grant.state == GrantState::Held);

        let progress = match nodes.get(&node) {
            _ if !cluster.has_service_on(&id, &node) || next.intents.standby.contains(&node) => {
                Next::NodeDone
            }
            // This standby may have to take over.
            _ if is_managed && primary.is_none_or(|grant| grant.owner == node) => Next::NodeDone,
            Some(NodeSituation::Online) if restart.step == RestartStep::MoveGroups => {
                let report = scene.report_of(&node);
                let state = report.map(|report| copy_state(next, &id, &node, report));
                // A primary that prepares its move still holds its grant.
                let target = placement.groups().get(&id).and_then(|choice| choice.node.as_ref());
                let waits =
                    (awaits_groups || target == Some(&node)) && state == Some(CopyHealth::Healthy);
                if !waits && groups_have_left(spec, &node, report, next, cluster, placement) {
                    Next::Step(RestartStep::Stop)
                } else {
                    Next::Wait
                }
            }
            Some(NodeSituation::Online) if is_managed => {
                let report = scene.report_of(&node);
                match report.filter(|report| report.applied >= restart.since) {
                    None => Next::Wait,
                    Some(report) if copy_state(next, &id, &node, report) == CopyHealth::Stopped => {
                        Next::Step(RestartStep::Start)
                    }
                    Some(report) => match report.refused_restart(&id) {
                        Some(reason) => Next::Abort(reason.clone()),
                        None => Next::Wait,
                    },
                }
            }
            Some(NodeSituation::Online) => after_report(scene, spec, &node, &restart),
            Some(NodeSituation::Joining | NodeSituation::Awaited) => Next::Wait,
            _ => Next::Abort("the node is no longer reachable".to_owned()),
        };

        if matches!(progress, Next::Step(RestartStep::Start)) {
            update_node(next, &id, &node);
            if is_managed {
                // Its node keeps trying to start it, and the rollout waits for that.
                continue;
            }
        }
        match progress {
            Next::Wait => {}
            Next::Step(step) => (restart.step, restart.since) = (step, next.stamp),
            Next::NodeDone => {
                restart.nodes.remove(0);
                (restart.step, restart.since) = (RestartStep::MoveGroups, next.stamp);
            }
            Next::Abort(reason) => {
                out.event(EventData::ServiceRestartAborted { node, service, reason });
                continue;
            }
        }
        if !restart.nodes.is_empty() {
            next.intents.rolling.insert(id, restart);
        }
    }
}

/// Only a report that was made under the present step counts.
fn after_report(
    scene: Scene<'_>,
    service: &Group,
    node: &NodeId,
    restart: &RollingRestart,
) -> Next {
    let report = scene.reports().remove(node).filter(|report| report.applied >= restart.since);
    let Some(report) = report.and_then(|report| report.needs.get(service.id.as_str())) else {
        return Next::Wait;
    };
    if let Some(reason) = &report.refused_restart {
        return Next::Abort(reason.clone());
    }
    match (restart.step, report.phase.unwrap_or_default()) {
        (RestartStep::Stop, phase) if phase.is_stopped() => Next::Step(RestartStep::Start),
        (RestartStep::Start, GroupPhase::Running) if report.state == NeedState::Healthy => {
            Next::NodeDone
        }
        (RestartStep::Start, GroupPhase::Running) if report.state != NeedState::Pending => {
            Next::Abort(report.reason.clone())
        }
        (_, GroupPhase::Failed | GroupPhase::StopFailed) => Next::Abort(report.reason.clone()),
        _ => Next::Wait,
    }
}

/// Whether the only dependent groups that are still on the node are those that can go nowhere else.
/// The groups that leave with them count too, or they would all turn back when the service returns.
fn groups_have_left(
    service: &Group,
    node: &NodeId,
    report: Option<&Report>,
    next: &Record,
    cluster: &Cluster,
    placement: &Placement,
) -> bool {
    let name = service.id.as_str();
    let mut groups = SortedSet::new();
    for user in cluster.dependents(name).chain(cluster.followers(name)) {
        if !groups.contains(&user.id) {
            groups.extend(cluster.colocated(&user.id));
        }
    }

    groups.into_iter().all(|id| {
        let Some(grant) = next.grants.get(id).filter(|grant| grant.owner == *node) else {
            return true;
        };
        let Some(choice) = placement.groups().get(id) else { return false };
        let stays = choice.node.as_ref() == Some(node) && !choice.move_is_delayed;

        // A group that waits for its base keeps a grant that has ended.
        let state = report.and_then(|report| report.groups.get(id));
        let only_waits = choice.wait && state.is_some_and(|state| state.phase.is_stopped());
        stays && (grant.state == GrantState::Held || only_waits)
    })
}
