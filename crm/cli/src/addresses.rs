//! The IP addresses of the groups. The status lacks them, so they come from the configuration.

use crate::daemon_client::Session;
use crm_agents::metadata::ClaimKind;
use crm_collections::SortedMap;
use crm_core::model::Group;
use crm_core::types::id::GroupId;

/// The addresses of each group that has any, separated by commas.
pub(crate) type Addresses = SortedMap<GroupId, String>;

/// Empty if the node has no readable configuration, because the status is useful without them.
pub(crate) fn addresses(session: &mut Session) -> Addresses {
    let cluster = session.config().ok().flatten().and_then(|text| crm_config::parse(&text).ok());
    let of_group = |group: &Group| {
        let all = group.resources.iter().flat_map(|resource| resource.claimed(ClaimKind::Address));
        let all = Vec::from_iter(all);
        (!all.is_empty()).then(|| (group.id.clone(), all.join(", ")))
    };
    cluster.iter().flat_map(|cluster| &cluster.groups).filter_map(of_group).collect()
}
