//! The servers of the managed services on ideal nodes. A standby that works has caught up at once.

use super::ideal_node::IdealNode;
use super::{Log, Step};
use crate::data::packet::{Report, RoleReport};
use crate::data::record::Record;
use crate::data::replication::{
    CopyReport, Data, Ledger, PRIMARY, Position, STANDBY, Server, Stream,
};
use crate::local_groups::replicas::follows_only;
use crate::model::{Cluster, Service};
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::{SortedMap, SortedSet};

/// Beyond all that has been acknowledged.
const CAUGHT_UP: Option<Position> = Some(Position(u64::MAX / 2));
/// The last record of a stopped primary. Only a standby that has caught up has it.
const LAST_RECORD: Position = Position(u64::MAX / 2 - 1);

/// The services of which this node should have a standby that keeps up, and has none.
pub(super) fn broken_servers(
    node: &NodeId,
    report: &Report,
    record: &Record,
    cluster: &Cluster,
) -> SortedSet<ServiceId> {
    let is_broken = |service: &&Service| {
        let follows = |it: &Ledger| it.primary != *node && it.is_served();
        let is_held_back = record.intents.in_maintenance(&service.group_id())
            || has_writers(report, cluster, service);
        record.ledgers.get(&service.id).is_some_and(follows)
            && !is_held_back
            && wants_standby(record, service, node)
            && report.copies.get(&service.id).is_none_or(|it| it.staleness(service).is_some())
    };
    cluster.managed().filter(is_broken).map(|service| service.id.clone()).collect()
}

/// I7: no standby starts while the node has an address of the primary.
fn has_writers(report: &Report, cluster: &Cluster, service: &Service) -> bool {
    let mut writers = cluster.groups.iter().filter(|it| follows_only(it, &service.id, PRIMARY));
    writers.any(|it| report.groups.get(&it.id).is_some_and(|it| !it.phase.is_stopped()))
}

fn wants_standby(record: &Record, service: &Service, node: &NodeId) -> bool {
    let (id, intents) = (service.group_id(), &record.intents);
    service.nodes.contains(node)
        && !intents.empties(node)
        && (!intents.stops(&id) || record.owner(&id).is_some())
        && !intents.rolling.get(&id).is_some_and(|restart| restart.stops(node))
}

pub(super) fn follow(
    nodes: &mut SortedMap<NodeId, IdealNode>,
    record: &Record,
    cluster: &Cluster,
    log: &mut Log,
) {
    for (node, ideal) in nodes.iter_mut().filter(|_| record.intents.maintenance.is_none()) {
        for (id, copy) in ideal.report.copies.extract_if(.., |id, _| cluster.service(id).is_none())
        {
            let step = Step { name: GroupId::new(id.as_str()), node: node.clone(), stops: true };
            log.services.extend((copy.server == Server::Standby).then_some(step));
        }
    }

    for service in cluster.managed().filter(|it| !record.intents.in_maintenance(&it.group_id())) {
        let mut streams = SortedMap::new();
        let has_primary = record.ledgers.get(&service.id).is_some_and(|ledger| {
            ledger.is_served()
                && nodes.get(&ledger.primary).is_none_or(|it| it.runs(&service.group_id()))
        });
        for (node, ideal) in nodes.iter_mut() {
            let no_role = RoleReport { role: None, attributes: SortedMap::new() };
            ideal.report.services.entry(service.id.clone()).or_insert(no_role);
            if let Some(ledger) = record.ledgers.get(&service.id) {
                let stream =
                    follow_on(node, ideal, record, cluster, service, ledger, has_primary, log);
                streams.extend(stream.map(|stream| (node.clone(), stream)));
                withhold_role(node, ideal, record, cluster, service, log);
            }
        }

        let primary = record.ledgers.get(&service.id).and_then(|it| nodes.get_mut(&it.primary));
        if let Some(copy) = primary.and_then(|it| it.report.copies.get_mut(&service.id)) {
            copy.standbys.extend(streams);
        }
    }
}

/// A primary that restarts has no role meanwhile, so the coordinator stops its followers.
fn withhold_role(
    node: &NodeId,
    ideal: &mut IdealNode,
    record: &Record,
    cluster: &Cluster,
    service: &Service,
    log: &mut Log,
) {
    let name = service.group_id();
    if !ideal.restarted_primaries.remove(&name) {
        return;
    }
    let is_free = |id: &GroupId| !record.intents.in_maintenance(id);
    let runs_here = |id: &GroupId| record.owner(id) == Some(node) && is_free(id);
    for id in cluster.followers(name.as_str()).map(|it| &it.id).filter(|id| is_free(id)) {
        if runs_here(id) {
            log.follower_reasons.insert(id.clone(), format!("it follows {name}, which restarts"));
        }
        // The groups that run with a follower stop too, even if it is between two grants.
        let mut dependents = cluster.groups.iter().filter(|group| group.runs_with.contains(id));
        if runs_here(id) || (record.owner(id).is_none() && dependents.any(|it| runs_here(&it.id))) {
            ideal.restarted_primaries.insert(name.clone());
            ideal.report.services.entry(service.id.clone()).and_modify(|it| it.role = None);
        }
    }
}

/// A standby keeps its role without a primary only for `max_lag_age`.
pub(super) fn end_stale_roles(ideal: &mut IdealNode, record: &Record) {
    for (id, report) in &mut ideal.report.services {
        if record.ledgers.get(id).is_some_and(|ledger| ledger.vacancy().is_some()) {
            report.role.take_if(|role| role == STANDBY);
        }
    }
}

/// Returns what the primary would report about this node, if that is new.
fn follow_on(
    node: &NodeId,
    ideal: &mut IdealNode,
    record: &Record,
    cluster: &Cluster,
    service: &Service,
    ledger: &Ledger,
    has_primary: bool,
    log: &mut Log,
) -> Option<Stream> {
    let (name, is_named) = (service.group_id(), ledger.primary == *node);
    let has_writers = has_writers(&ideal.report, cluster, service);
    let can_start = ideal.report.copies.get(&service.id).is_none_or(|it| {
        it.server == Server::Standby || (!has_writers && ledger.lets_standby_start(it))
    });
    let server = match is_named {
        true if ideal.runs(&name) => Server::Primary,
        false if can_start && wants_standby(record, service, node) => Server::Standby,
        _ => Server::Stopped,
    };
    let copy = ideal.report.copies.entry(service.id.clone()).or_default();
    copy.under = record.stamp;
    if server == Server::Standby && ideal.broken_servers.contains(&service.id) {
        return None;
    }
    ideal.broken_servers.remove(&service.id);

    let (was_standby, streams) = (copy.server == Server::Standby, server == Server::Standby);
    if !is_named && was_standby != streams {
        log.services.push(Step { name, node: node.clone(), stops: was_standby });
    }
    let timeline = ledger
        .promotions
        .last()
        .map(|last| last.timeline.saturating_add(u32::from(last.node != ledger.primary)));
    let (data, role) = match server {
        Server::Primary => (Data::Primary, Some(PRIMARY)),
        Server::Standby => (Data::Standby, Some(STANDBY)),
        _ => (copy.data, None),
    };
    let has_run = copy.server != Server::Stopped;
    *copy = CopyReport {
        server,
        data,
        streams,
        timeline: timeline.or(copy.timeline),
        position: CAUGHT_UP,
        end: CAUGHT_UP,
        // A stopped server reports one only if its files were replaced.
        data_position: copy.data_position.filter(|_| server != Server::Stopped || !has_run),
        stopped_at: (is_named && role.is_none()).then_some(LAST_RECORD),
        ..std::mem::take(copy)
    };
    if server != Server::Standby || has_primary {
        ideal.report.services.get_mut(&service.id)?.role = role.map(str::to_owned);
    }

    (!is_named).then(|| Stream {
        streams,
        missing: !streams,
        awaited: true,
        caught_up: ledger.standbys.get(node).map(|standby| standby.since),
        passed: ledger.quorum.as_ref().map(|quorum| quorum.since),
        near: Some(streams),
        ..Stream::default()
    })
}
