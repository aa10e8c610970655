//! Whether this node's copy is the newest, by DRBD's state and the cluster's stale marks together.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crate::setup_checks::drbd_host::promoted_by;
use crm_collections::SortedMap;
use crm_core::data::stale_mark::mark_reason;
use crm_drbd::eligibility::eligibility;
use crm_drbd::state::{Connection, Disk, Role};
use crm_drbd::{Eligibility, RecordWord, Resource};

/// What the cluster has recorded about this node's copy of a resource.
pub(super) enum Recorded {
    Stale {
        reason: String,
    },
    /// All other copies are stale.
    Freshest,
    /// This node owns the group.
    Owner,
}

/// By DRBD resource. `None` if the daemon cannot be asked.
pub(super) fn recorded(place: &NodePaths) -> Option<SortedMap<String, Recorded>> {
    let mut session = Session::open(place).ok()?;
    let status = session.status().ok()?;
    let cluster = crm_config::parse(&session.config().ok()??).ok()?;
    let own = status.node.as_ref()?;

    let mut all = SortedMap::new();
    for group in &status.groups {
        let Some(spec) = cluster.group(&group.id) else { continue };
        let nodes = cluster.nodes.iter().map(|node| &node.id);
        let others = nodes.filter(|node| *node != own && spec.may_run_on(node));
        for name in spec.resources.iter().filter_map(promoted_by) {
            let recorded = match group.stale_marks.get(own) {
                Some(mark) => Recorded::Stale { reason: mark_reason(mark).to_owned() },
                // Without a quorum, the cluster state here may be outdated itself.
                None if !status.quorum => continue,
                None if others.clone().all(|it| group.stale_marks.contains_key(it)) => {
                    Recorded::Freshest
                }
                None if group.owner.as_ref() == Some(own) => Recorded::Owner,
                None => continue,
            };
            all.insert(name.clone(), recorded);
        }
    }
    Some(all)
}

/// Yes only if no other copy can be newer.
pub(super) fn is_newest(resource: &Resource, recorded: Option<&Recorded>) -> Eligibility {
    let answer = eligibility(resource, RecordWord::Silent);
    match recorded {
        Some(Recorded::Freshest) => eligibility(resource, RecordWord::Freshest),
        _ if !answer.is_yes() => answer,
        Some(Recorded::Stale { reason }) => {
            Eligibility::No(format!("the cluster has marked its copy as stale: {reason}"))
        }
        Some(Recorded::Owner) if resource.role == Role::Primary => answer,
        _ if knows_the_other_copies(resource) => answer,
        _ => Eligibility::Unknown("a peer is not connected, and may have newer data".to_owned()),
    }
}

fn knows_the_other_copies(resource: &Resource) -> bool {
    let are_known = resource.data_peers().all(|(_, peer)| {
        peer.connection == Connection::Connected
            || peer.volumes.values().any(|it| it.disk == Disk::Outdated)
    });
    resource.primary_peer().is_some() || (are_known && resource.data_peers().next().is_some())
}
