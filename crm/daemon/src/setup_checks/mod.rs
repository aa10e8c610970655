//! Finds the mistakes of a set-up that a valid file can still have. `crm check` warns about all of
//! them. The readiness checks also report the mistakes that lose data or make a takeover fail.

mod addresses;
pub mod drbd_host;
pub mod fence_wiring;
mod nfs_exports;
mod volumes;

use crate::machine::networks::own_addresses;
use crm_config::Mismatch;
use crm_core::data::readiness::SetupFault;
use crm_core::model::{Cluster, Group};
use crm_core::types::id::NodeId;
use crm_drbd::conf::Configuration;
use std::path::Path;

/// `me` names this machine if it is a node of the cluster. `state` is the daemon's state directory.
pub fn mismatches(state: &Path, cluster: &Cluster, me: Option<&NodeId>) -> Vec<Mismatch> {
    let drbd = me.and_then(|_| drbd_host::configuration().ok()).unwrap_or_default();
    let mut all = volumes::check(cluster, &drbd);
    all.extend(addresses::check(cluster, me, &own_addresses()));
    if let Some(me) = me {
        all.extend(drbd_host::missing_piece(cluster, me));
        all.extend(volumes::confined(cluster));
        all.extend(lacks_nftables(cluster));
        all.extend(fence_wiring::check(state, cluster, me, &fence_wiring::bmc_settings()));
        all.extend(fence_wiring::shared_under_two_names(cluster));
    }
    all
}

/// The first fault of each of these groups on this machine. It may block on a filesystem that
/// hangs.
pub(crate) fn group_faults<'a>(
    cluster: &Cluster,
    groups: impl IntoIterator<Item = &'a Group>,
) -> Vec<SetupFault> {
    let drbd = drbd_host::configuration().unwrap_or_default();
    groups.into_iter().filter_map(|group| first_fault(cluster, group, &drbd)).collect()
}

fn first_fault(cluster: &Cluster, group: &Group, drbd: &Configuration) -> Option<SetupFault> {
    // Each node has its own copy of a managed service.
    if cluster.managed_by(&group.id).is_some() {
        return None;
    }
    group.resources.iter().enumerate().find_map(|(index, resource)| {
        let name = (group.id.clone(), resource.id.clone());
        if cluster.readiness.no_validate.contains(&name) {
            return None;
        }
        let (reason, help) = volumes::of_resource(cluster, group, index, drbd)
            .or_else(|| drbd_host::of_promoted(drbd, resource))
            .or_else(|| nfs_exports::of_resource(cluster, group, resource))?;
        Some(SetupFault { resource: Some(name), reason, help })
    })
}

/// Why this node could not fence another one. `bmc` is the output of [`fence_wiring::BMC_QUERY`].
pub(crate) fn fencing_faults(
    state: &Path,
    cluster: &Cluster,
    me: &NodeId,
    bmc: &str,
) -> Vec<SetupFault> {
    let found = fence_wiring::check(state, cluster, me, bmc).into_iter();
    found.map(|slip| SetupFault { resource: None, reason: slip.what, help: slip.help }).collect()
}

/// Why this machine could not drain the groups that it may run. `nft_error` is from a dry run of
/// the drain's rules.
pub(crate) fn drain_faults(
    cluster: &Cluster,
    me: &NodeId,
    nft_error: Option<&str>,
) -> Vec<SetupFault> {
    let failing = nft_error.map(|error| {
        let help = "check that the running kernel has its nftables modules".to_owned();
        (format!("`drain` needs `nft`, which fails: {error}"), help)
    });
    let missing = lacks_nftables(cluster).map(|it| (it.what, it.help));
    let Some((what, help)) = missing.or(failing) else { return Vec::new() };
    let drained = cluster.planned.drains.keys().filter_map(|id| cluster.group(id));
    let faults = drained.filter(|group| group.may_run_on(me)).filter_map(|group| {
        let resource = Some((group.id.clone(), group.resources.last()?.id.clone()));
        Some(SetupFault { resource, reason: what.clone(), help: help.clone() })
    });
    faults.collect()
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
pub type Slip = (String, String);

fn at(path: String, slip: Option<Slip>) -> Option<Mismatch> {
    slip.map(|(what, help)| Mismatch { path, what, help })
}
