//! Fencing times measured by the running cluster, for commands that check a configuration file.

use crate::args::NodePaths;
use crate::daemon_client::Session;
use crm_api::Snapshot;
use crm_core::model::{Cluster, Fencing};
use crm_core::types::time::Span;

/// The local daemon's status, if it runs the same cluster with the same fencing devices.
pub(crate) fn snapshot(place: &NodePaths, cluster: &Cluster) -> Option<Snapshot> {
    let Fencing::Devices { devices, .. } = &cluster.fencing else { return None };
    let mut session = Session::open(place).ok()?;
    let running = crm_config::parse(&session.config().ok()??).ok()?;
    let Fencing::Devices { devices: in_force, .. } = &running.fencing else { return None };
    if running.name != cluster.name || in_force != devices {
        return None;
    }
    session.snapshot().ok()
}

/// The time that the slowest device needs to power its node off.
pub(crate) fn devices_act(snapshot: &Snapshot) -> Option<Span> {
    snapshot.status.fencing_times?.devices_act
}
