//! Nodes whose fencing fails together with them: a BMC has no power once its machine's plug is pulled.

use crate::failover_budget::keeps_quorum;
use crate::fence_classes::{DeviceKind, FenceClass, FenceTraits};
use crm_core::model::{Cluster, FenceDevice};
use crm_core::types::id::NodeId;

/// The kind of device that loses power together with `node`, so that the node cannot be proved dead. `None` if something else provides the proof, or
/// if the node has no device.
#[must_use]
pub fn loses_power_with(cluster: &Cluster, node: &NodeId) -> Option<DeviceKind> {
    let has_watchdog = cluster.node(node).is_some_and(|node| node.watchdog.is_some());
    if cluster.nodes.len() < 2 || (has_watchdog && keeps_quorum(cluster)) {
        return None;
    }
    let usable = |level: &&[FenceDevice]| {
        level.iter().all(|device| FenceTraits::of(device).class != FenceClass::ProvesNothing)
    };
    // A level needs all of its devices, so a single device without power makes the level fail.
    let dark = |level: &[FenceDevice]| {
        let mut kinds = level.iter().map(|device| FenceTraits::of(device).kind);
        kinds.find(|kind| matches!(kind, DeviceKind::Bmc | DeviceKind::Hypervisor))
    };
    let kinds: Option<Vec<DeviceKind>> =
        cluster.fencing.levels(node).filter(usable).map(dark).collect();
    kinds?.first().copied()
}

/// The notes that `crm check` and `crm verify` print below the failover budget: the power losses
/// that the budget does not cover, and the remedies.
#[must_use]
pub fn uncovered_power_loss(cluster: &Cluster) -> Vec<String> {
    let nodes = |kind| {
        let all = cluster.nodes.iter().map(|node| &node.id);
        let affected = all.filter(|node| loses_power_with(cluster, node) == Some(kind));
        affected.map(NodeId::as_str).collect::<Vec<_>>().join(" or ")
    };
    let (bmc, guests) = (nodes(DeviceKind::Bmc), nodes(DeviceKind::Hypervisor));
    let watchdog = match keeps_quorum(cluster) {
        true => "a `watchdog` on each node",
        false => "a `watchdog` on each node and a third vote (`witness`)",
    };
    let mut lines = Vec::new();
    if !bmc.is_empty() {
        lines.push(format!(
            "a BMC loses power with its machine: if the plug of {bmc} is pulled, its groups wait for `crm confirm-dead`. \
             To cover a loss of power, add a switched PDU or `fence_sbd` as a second fencing level, or {watchdog}"
        ));
    }
    if !guests.is_empty() {
        lines.push(format!(
            "a hypervisor's agent needs the host: if the host of {guests} loses power, its groups may wait for `crm confirm-dead`. \
             To cover that, add `fence_sbd` as a second fencing level, or {watchdog}"
        ));
    }
    lines
}
