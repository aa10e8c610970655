//! Finds out which node this machine is, and the facts that a configuration is checked against.

use crate::agent_catalog::Installed;
use crate::args::NodePaths;
use crate::output::Failure;
use crate::started_at_boot::started_at_boot;
use crm_api::Exit;
use crm_config::Here;
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;
use crm_daemon::OwnName;
use std::path::Path;

/// This machine's node name, taken from its configuration file if there is one.
pub(crate) fn own_name(place: &NodePaths, given: Option<&str>) -> Result<NodeId, Failure> {
    let text = std::fs::read_to_string(place.cluster_file()).ok();
    let cluster = text.and_then(|text| crate::agent_catalog::read_cluster(&text));
    OwnName::new(given)
        .and_then(|name| name.node(cluster.as_ref()))
        .map_err(|error| Failure::of(Exit::Usage, error))
}

/// What `crm init` and `crm apply` compare a file with. `name` overrides the host name.
pub(crate) fn this_machine(
    place: &NodePaths,
    text: &str,
    in_force: &str,
    name: Option<&str>,
) -> (Here, Option<Cluster>) {
    let mut here = Here { in_force: in_force.to_owned(), ..Here::default() };
    let described = crm_config::with_meta_data(text, in_force, &Installed);
    let Ok(cluster) = crm_config::parse(&described) else { return (here, None) };

    let own = OwnName::new(name.or(std::env::var("CRM_NODE").ok().as_deref()));
    here.node =
        own.ok().and_then(|name| name.in_cluster(&cluster)).filter(|id| cluster.node(id).is_some());
    here.mismatches = crate::setup_checks::mismatches(&place.state, &cluster, here.node.as_ref());
    if let Some(node) = &here.node {
        here.unfit_drbd = crate::setup_checks::drbd_host::unfit_for_early_takeover(&cluster, node);
        here.started_at_boot = started_at_boot(Path::new("/"), &cluster);
    }
    (here, Some(cluster))
}
