//! Finds the addresses whose owner would not notice the loss of the clients' network.

use crm_core::model::{Cluster, Group, Resource};

/// Advice for the operator, if a group with an address needs no named check.
#[must_use]
pub fn uncovered_uplinks(cluster: &Cluster) -> Option<String> {
    let is_check = |need: &String| cluster.checks.iter().any(|it| it.id.as_str() == need);
    let is_unchecked = |group: &&Group| {
        let service = group.follow.as_ref().and_then(|it| cluster.service(&it.service));
        group.resources.iter().any(Resource::is_like_an_address)
            && service.is_none_or(|it| it.is_managed())
            && !group.needs.iter().any(is_check)
    };

    let names = Vec::from_iter(cluster.groups.iter().filter(is_unchecked).map(|it| it.id.as_str()));
    (cluster.nodes.len() > 1 && !names.is_empty()).then(|| {
        format!(
            "a node that loses the clients' network but not its carrier keeps {}. Add \
             `checks: {{uplink: {{ping: ROUTER, timeout: 1s}}}}`, and `needs: [uplink]`",
            names.join(", ")
        )
    })
}
