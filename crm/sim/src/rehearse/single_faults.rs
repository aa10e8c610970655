//! Every single fault that one configuration can meet.

use super::Subject;
use super::fault::Fault;
use crm_config::loses_power_with;
use crm_core::model::{Cluster, Fencing};

/// All of them, in the order in which a report shows them.
#[must_use]
pub fn single(subject: &Subject) -> Vec<Fault> {
    let cluster = &subject.cluster;
    let nodes = cluster.nodes.len();
    let mut faults = Vec::new();
    type OfNode = fn(usize) -> Fault;
    let of_each: [OfNode; 10] = [
        |node| Fault::Dies { node },
        |node| Fault::Reboots { node },
        |node| Fault::Hangs { node },
        |node| Fault::Paused { node },
        |node| Fault::DaemonDies { node },
        |node| Fault::DaemonHangs { node },
        |node| Fault::ClockJumps { node },
        |node| Fault::DiskFull { node },
        |node| Fault::DiskSlow { node },
        |node| Fault::DiskHangs { node },
    ];
    for of_node in of_each {
        faults.extend((0..nodes).map(of_node));
    }
    let shares_power = |node: &usize| loses_power_with(cluster, &cluster.nodes[*node].id).is_some();
    faults.extend((0..nodes).filter(shares_power).map(|node| Fault::Unplugged { node }));
    if nodes > 1 {
        faults.push(Fault::Blackout);
        cuts(subject, &mut faults);
    }
    if cluster.has_witness() {
        faults.push(Fault::WitnessGone);
    }
    if cluster.tiebreak_ping.is_some() {
        faults.push(Fault::PingsFail);
    }
    if let Fencing::Devices { devices, .. } = &cluster.fencing {
        let have = |node: &usize| devices.contains_key(&cluster.nodes[*node].id);
        let of_each: [OfNode; 4] = [
            |node| Fault::DeviceGone { node },
            |node| Fault::DeviceSlow { node },
            |node| Fault::DeviceUnreported { node },
            |node| Fault::DeviceLies { node },
        ];
        for of_node in of_each {
            faults.extend((0..nodes).filter(have).map(of_node));
        }
    }
    for group in cluster.groups.iter().filter(|group| group.follow.is_none()) {
        for resource in &group.resources {
            let (group, resource) = (|| group.id.clone(), || resource.id.clone());
            faults.extend([
                Fault::ResourceDies { group: group(), resource: resource() },
                Fault::StartFails { group: group(), resource: resource() },
                Fault::StartHangs { group: group(), resource: resource() },
                Fault::StartsNowhere { group: group(), resource: resource() },
                Fault::StopFails { group: group(), resource: resource() },
                Fault::StopHangs { group: group(), resource: resource() },
            ]);
        }
    }
    health(&subject.cluster, &mut faults);
    faults
}

/// Failing checks, dead copies of everywhere services, and nodes that are not ready.
fn health(cluster: &Cluster, faults: &mut Vec<Fault>) {
    let nodes = cluster.nodes.len();
    for group in &cluster.groups {
        let checked = group.resources.iter().filter(|resource| resource.check.is_some());
        faults.extend(
            checked.map(|it| Fault::ResourceHangs {
                group: group.id.clone(),
                resource: it.id.clone(),
            }),
        );
    }
    for check in 0..cluster.checks.len() {
        let places = (0..nodes).map(Some).chain((nodes > 1).then_some(None));
        faults.extend(places.map(|node| Fault::CheckFails { check, node }));
    }
    for (service, spec) in cluster.everywhere.iter().enumerate() {
        let is_checked = spec.resources.iter().any(|resource| resource.check.is_some());
        for node in (0..nodes).filter(|node| spec.may_run_on(&cluster.nodes[*node].id)) {
            faults.extend([
                Fault::ServiceDies { service, node },
                Fault::ServiceStaysDown { service, node },
            ]);
            faults.extend(is_checked.then_some(Fault::ServiceHangs { service, node }));
        }
    }
    if nodes > 1 {
        faults.extend((0..nodes).map(|node| Fault::Unready { node }));
    }
}

fn cuts(subject: &Subject, faults: &mut Vec<Fault>) {
    let nodes = &subject.cluster.nodes;
    let links = nodes.first().map_or(1, |node| node.links.len()).max(1);
    // With one link, that one and all of them are the same.
    let each = if links > 1 { links as u8 } else { 0 };
    let choices: Vec<Option<u8>> = (0..each).map(Some).chain([None]).collect();
    for a in 0..nodes.len() {
        for b in a + 1..nodes.len() {
            for &link in &choices {
                faults.push(Fault::Cut { a, b, link });
                faults.push(Fault::CutOneWay { from: a, to: b, link });
                faults.push(Fault::CutOneWay { from: b, to: a, link });
            }
        }
    }
    if nodes.len() > 2 || subject.cluster.has_witness() {
        faults.extend((0..nodes.len()).map(|node| Fault::Isolated { node }));
        faults.extend((0..each).map(|link| Fault::LinkGone { link }));
    }
}
