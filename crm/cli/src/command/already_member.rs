//! `--if-needed` of `crm init` and `crm join`: whether this node is in the intended cluster already.

use crate::args::NodePaths;
use crate::output::{Failure, Output};
use crate::steps::this_machine::own_name;
use crm_core::model::Cluster;
use crm_daemon::OwnName;
use std::net::{IpAddr, SocketAddr};

/// True if the node belongs to the cluster that `name`, or else its cluster.yaml, names. Membership in another one is refused.
pub(super) fn of_named_cluster(
    place: &NodePaths,
    name: Option<&str>,
    node: Option<&str>,
    output: &mut Output,
) -> Result<bool, Failure> {
    let Some(cluster) = stored(place)? else { return Ok(false) };
    let on_disk = std::fs::read_to_string(place.cluster_file()).ok();
    let on_disk = on_disk.and_then(|text| crate::agent_catalog::read_cluster(&text));
    let wanted = name.or(on_disk.as_ref().map(|cluster| cluster.name.as_str()));
    if let Some(wanted) = wanted.filter(|wanted| *wanted != cluster.name) {
        let reason = format!("this node belongs to cluster {}, not to {wanted}", cluster.name);
        return Err(Failure::refused(reason, another_cluster(place)));
    }
    confirm(place, &cluster, node, output)
}

/// True if the node belongs to a cluster with a node at one of these addresses. Membership in another one is refused.
pub(super) fn of_cluster_at(
    place: &NodePaths,
    contacts: &[SocketAddr],
    output: &mut Output,
) -> Result<bool, Failure> {
    let Some(cluster) = stored(place)? else { return Ok(false) };
    let links = cluster.nodes.iter().flat_map(|node| &node.links);
    let mut links = links.filter_map(|link| link.split('%').next()?.parse::<IpAddr>().ok());
    if !links.any(|link| contacts.iter().any(|contact| contact.ip() == link)) {
        let name = &cluster.name;
        let reason = format!("this node belongs to cluster {name}, which has no such address");
        return Err(Failure::refused(reason, another_cluster(place)));
    }
    confirm(place, &cluster, std::env::var("CRM_NODE").ok().as_deref(), output)
}

fn stored(place: &NodePaths) -> Result<Option<Cluster>, Failure> {
    let text = place.report_source().config_in_force().map_err(Failure::refusal)?;
    text.map(|text| crm_config::parse_for_core(&text)).transpose().map_err(Failure::failed)
}

fn confirm(
    place: &NodePaths,
    cluster: &Cluster,
    given: Option<&str>,
    output: &mut Output,
) -> Result<bool, Failure> {
    let node = OwnName::new(given).and_then(|name| name.node(Some(cluster)));
    let (node, name) = (node.or_else(|_| own_name(place, given))?, &cluster.name);
    if cluster.node(&node).is_none() {
        let reason =
            format!("this machine has the state of cluster {name}, which has no node {node}");
        return Err(Failure::refused(reason, another_cluster(place)));
    }
    output.line(format!("nothing to change: node {node} belongs to cluster {name}"))?;
    Ok(true)
}

fn another_cluster(place: &NodePaths) -> String {
    let state = place.state.display();
    format!("to start anew, remove this node from that cluster, stop crmd and empty {state}")
}
