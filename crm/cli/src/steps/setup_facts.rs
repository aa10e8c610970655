//! The field `setup` of `crm check --json`: what a tool needs to know before it sets a machine up.

use super::this_machine::this_machine;
use crate::args::NodePaths;
use serde_json::{Value, json};

/// `null` if the text does not describe a cluster.
pub(crate) fn setup_facts(place: &NodePaths, text: &str) -> Value {
    let stored = place.report_source().config_in_force();
    let in_force = stored.clone().ok().flatten().unwrap_or_default();
    let (here, Some(cluster)) = this_machine(place, text, &in_force, None) else {
        return Value::Null;
    };

    let nodes = cluster.nodes.iter();
    let nodes = nodes.map(|it| json!({"name": it.id, "links": it.links, "voter": it.voter}));
    json!({
        "cluster": cluster.name,
        "port": cluster.timing.port,
        "nodes": Vec::from_iter(nodes),
        "has_witness": cluster.has_witness(),
        "node": here.node,
        // A state that cannot be read is not an empty one.
        "has_state": stored != Ok(None),
        "member_of": crm_config::parse_for_core(&in_force).ok().map(|it| it.name),
    })
}
