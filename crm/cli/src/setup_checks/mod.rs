//! Finds the slips of a set-up that a valid file can still have. All findings are warnings.

mod addresses;
pub(crate) mod drbd_host;
pub(crate) mod fence_wiring;
mod volumes;

use crate::args::NodePaths;
use crate::machine::networks::own_addresses;
use crm_config::Mismatch;
use crm_core::model::Cluster;
use crm_core::types::id::NodeId;

/// `me` is the node that this machine is, if it is one.
pub(crate) fn mismatches(
    place: &NodePaths,
    cluster: &Cluster,
    me: Option<&NodeId>,
) -> Vec<Mismatch> {
    let drbd = me.and_then(|_| drbd_host::configuration().ok()).unwrap_or_default();
    let mut all = volumes::check(cluster, &drbd);
    all.extend(addresses::check(cluster, me, &own_addresses()));
    if let Some(me) = me {
        all.extend(volumes::confined(cluster));
        all.extend(lacks_nftables(cluster));
        all.extend(fence_wiring::check(place, cluster, me));
    }
    all
}

fn lacks_nftables(cluster: &Cluster) -> Option<Mismatch> {
    let group = cluster.planned.drains.keys().next()?;
    let slip =
        ("`drain` needs `nft`, which is missing".into(), "install nftables on every node".into());
    at(
        format!("groups/{group}/drain"),
        crm_linux::child::find_tool("nft").is_none().then_some(slip),
    )
}

/// What is wrong, and what to do.
type Slip = (String, String);

fn at(path: String, slip: Option<Slip>) -> Option<Mismatch> {
    slip.map(|(what, help)| Mismatch { path, what, help })
}
