//! The state of a service on each node, as a rollout or a restart judges it.

use crate::data::packet::{GroupPhase, Report};
use crate::data::record::Record;
use crate::data::replication::{Server, SyncState};
use crate::data::status::NeedState;
use crate::model::Cluster;
use crate::placement::NodeSituation;
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::SortedMap;

/// The state of a service on one online node, in the order in which nodes are restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CopyHealth {
    Stopped,
    Unhealthy,
    Healthy,
    /// It has not been checked yet, or its stop has failed.
    Unknown,
}

pub(super) fn copy_state(
    next: &Record,
    id: &GroupId,
    node: &NodeId,
    report: &Report,
) -> CopyHealth {
    let service = ServiceId::new(id.as_str());
    if let Some(ledger) = next.ledgers.get(&service) {
        let phase = report.groups.get(id).map(|group| group.phase);
        let Some(copy) = report.copies.get(&service) else { return CopyHealth::Unknown };
        let is_joining = ledger.standing(node) == Some(SyncState::Joining);
        return match copy.server {
            Server::Stopped => CopyHealth::Stopped,
            Server::Primary if phase == Some(GroupPhase::Running) => CopyHealth::Healthy,
            Server::Standby if copy.streams && !is_joining => CopyHealth::Healthy,
            _ => CopyHealth::Unhealthy,
        };
    }
    let Some(need) = report.needs.get(id.as_str()) else { return CopyHealth::Unknown };
    match (need.phase.unwrap_or_default(), need.state) {
        (GroupPhase::Unknown | GroupPhase::StopFailed, _) => CopyHealth::Unknown,
        (GroupPhase::Stopped | GroupPhase::Failed, _) => CopyHealth::Stopped,
        (GroupPhase::Running, NeedState::Pending | NeedState::Unknown) => CopyHealth::Unknown,
        (_, NeedState::Healthy) if !need.wavering => CopyHealth::Healthy,
        _ => CopyHealth::Unhealthy,
    }
}

/// The state of the service on each node that is joining, or is online and has reported.
pub(super) fn copy_states(
    scene: Scene<'_>,
    next: &Record,
    id: &GroupId,
    nodes: &SortedMap<NodeId, NodeSituation>,
) -> SortedMap<NodeId, CopyHealth> {
    let mut states = SortedMap::new();
    for (node, situation) in nodes {
        let state = match situation {
            NodeSituation::Online => {
                let Some(report) = scene.report_of(node) else { continue };
                let is_held_up = added_services(next, scene.cluster, id, node)
                    .any(|added| copy_state(next, added, node, report) != CopyHealth::Healthy);
                match copy_state(next, id, node, report) {
                    CopyHealth::Healthy if is_held_up => CopyHealth::Unhealthy,
                    state => state,
                }
            }
            NodeSituation::Joining => CopyHealth::Unknown,
            _ => continue,
        };
        states.insert(node.clone(), state);
    }
    states
}

/// The services that have waited for this rollout on the node, and have to work there now.
pub(super) fn added_services<'a>(
    next: &'a Record,
    cluster: &Cluster,
    id: &GroupId,
    node: &NodeId,
) -> impl Iterator<Item = &'a GroupId> {
    let handovers = next.handovers.values().filter(|handover| handover.from.contains(id));
    handovers.flat_map(|handover| &handover.to).filter(|added| {
        cluster.has_service_on(added, node)
            && !next.intents.stops(added)
            && !next.intents.in_maintenance(added)
            && !next.awaits_former_service(added, node)
    })
}

/// On how many nodes the service is healthy with the new definition.
pub(super) fn working_updated_copies(
    next: &Record,
    cluster: &Cluster,
    id: &GroupId,
    states: &SortedMap<NodeId, CopyHealth>,
) -> usize {
    let working = states.iter().filter(|(node, state)| {
        cluster.has_service_on(id, node)
            && next.earlier_definition(id, node).is_none()
            && **state == CopyHealth::Healthy
    });
    working.count()
}

/// How often the service was restarted after a failure, on the nodes that have the new definition.
pub(super) fn crashes<'a>(
    scene: Scene<'_>,
    next: &Record,
    id: &GroupId,
    nodes: impl Iterator<Item = &'a NodeId>,
) -> SortedMap<NodeId, u32> {
    let updated = nodes.filter(|node| next.earlier_definition(id, node).is_none());
    let counts = updated.filter_map(|node| {
        Some((node.clone(), scene.report_of(node)?.needs.get(id.as_str())?.restarts))
    });
    counts.filter(|(_, restarts)| *restarts > 0).collect()
}
