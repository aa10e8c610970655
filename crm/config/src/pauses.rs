//! How long a machine may pause, as virtual machines do, before the cluster acts on it (R40).

use crate::failover_budget::keeps_quorum;
use crate::fence_classes::{DeviceKind, FenceTraits};
use crm_core::model::{Cluster, FenceDevice, Fencing, NodeSpec, Timing};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::fmt;

const AZURE: &str = "fence_azure_arm";
const ON_HARDWARE: Span = Span::secs(3);

/// The default of `tolerated_pause`. A file with times of its own keeps them.
pub(crate) fn default_pause(cluster: &Cluster) -> Span {
    let has_own_times = cluster.timing.deadtime != Timing::default().deadtime
        || matches!(cluster.fencing, Fencing::Devices { fixed: true, .. });
    if has_own_times {
        return Span::ZERO;
    }
    cluster.fencing.all_devices().map(default_for).max().unwrap_or(ON_HARDWARE)
}

fn default_for(device: &FenceDevice) -> Span {
    match FenceTraits::of(device).kind {
        _ if device.agent == AZURE => Span::secs(35),
        DeviceKind::Bmc | DeviceKind::Chassis | DeviceKind::Pdu => ON_HARDWARE,
        _ => Span::secs(10),
    }
}

/// The longest pause that leaves a node and its groups alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PauseLimit {
    pub node: NodeId,
    pub longest: Span,
    pub then: AfterPause,
}

/// What a longer pause leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterPause {
    PowerOff,
    /// It has lost its lease, and stops its groups (R13).
    WatchdogStopsGroups,
    UnfencedTakeover,
}

/// Leaves out the nodes whose silence has no consequence.
#[must_use]
pub fn pause_limits(cluster: &Cluster) -> Vec<PauseLimit> {
    let timing = cluster.timing;
    // The last heartbeat may be a keepalive older than the pause.
    let unnoticed = timing.deadtime.saturating_sub(timing.keepalive);
    let moves_unfenced =
        cluster.fencing == Fencing::None && cluster.groups.iter().any(|it| it.moves_on_silence());

    let limit = |node: &NodeSpec| {
        let (longest, then) = if node.watchdog.is_some() && keeps_quorum(cluster) {
            (timing.keepalive * 3, AfterPause::WatchdogStopsGroups)
        } else if cluster.has_device(&node.id) {
            (unnoticed + timing.tolerated_pause, AfterPause::PowerOff)
        } else {
            moves_unfenced.then_some((unnoticed, AfterPause::UnfencedTakeover))?
        };
        Some(PauseLimit { node: node.id.clone(), longest, then })
    };
    cluster.nodes.iter().filter(|_| cluster.nodes.len() > 1).filter_map(limit).collect()
}

impl PauseLimit {
    /// A warning if the node is virtual, and an ordinary pause of its platform would harm it.
    /// `is_virtual` counts where its fencing devices do not tell.
    #[must_use]
    pub fn warning(&self, cluster: &Cluster, is_virtual: bool) -> Option<String> {
        let devices = cluster.fencing.devices_of(&self.node);
        let by_device = devices.iter().filter_map(|device| match FenceTraits::of(device).kind {
            DeviceKind::Hypervisor | DeviceKind::Cloud => Some(true),
            DeviceKind::Bmc | DeviceKind::Chassis => Some(false),
            _ => None,
        });
        let is_virtual = by_device.max().unwrap_or(is_virtual);
        let (usual, advised) = match devices.iter().any(|device| device.agent == AZURE) {
            true => (Span::secs(30), Span::secs(35)),
            false => (Span::secs(4), Span::secs(10)),
        };

        let advice = match self.then {
            AfterPause::PowerOff => format!("set `heartbeat: {{tolerated_pause: {advised}}}`"),
            AfterPause::WatchdogStopsGroups => {
                "use a fencing device in place of its watchdog, or raise `keepalive`".to_owned()
            }
            AfterPause::UnfencedTakeover => return None,
        };
        (is_virtual && self.longest < usual).then(|| {
            let PauseLimit { node, longest, .. } = self;
            format!(
                "node {node} is a virtual machine, which may pause for {usual}, but it survives \
                 only {longest}; {advice}"
            )
        })
    }
}

impl fmt::Display for PauseLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = match self.then {
            AfterPause::PowerOff => "it is switched off",
            AfterPause::WatchdogStopsGroups => "it stops its groups, because it has a watchdog",
            AfterPause::UnfencedTakeover => "its groups are taken over without fencing",
        };
        write!(f, "{}: {}; after a longer one {then}", self.node, self.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(agent: &str, rest: &str) -> Cluster {
        let text = format!(
            "cluster: x\nnodes: {{a: {{links: [10.0.0.1]}}, b: {{links: [10.0.0.2]}}}}\n\
             fencing: {{a: {{agent: fence_apc, plug: 1}}, b: {{agent: {agent}, plug: 2}}}}\n\
             groups: {{}}\n{rest}\n"
        );
        crate::parse(&text).unwrap()
    }

    #[test]
    fn the_default_follows_the_devices_unless_the_file_has_times_of_its_own() {
        for (agent, rest, seconds) in [
            ("fence_ipmilan", "", 3),
            ("fence_pve", "", 10),
            ("fence_unheard_of", "", 10),
            (AZURE, "heartbeat: {deadtime: 1s}", 35),
            (AZURE, "heartbeat: {deadtime: 2s}", 0),
            (AZURE, "fencing_delay: 5s", 0),
            (AZURE, "heartbeat: {tolerated_pause: 0s}", 0),
            (AZURE, "heartbeat: {deadtime: 2s, tolerated_pause: 7s}", 7),
        ] {
            let pause = pair(agent, rest).timing.tolerated_pause;
            assert_eq!(pause, Span::secs(seconds), "{agent} {rest}");
        }
    }

    #[test]
    fn only_a_virtual_machine_with_a_short_limit_is_warned_of() {
        for (agent, rest, is_virtual, warns) in [
            ("fence_ipmilan", "", true, false),
            ("fence_unheard_of", "fencing_delay: 5s", false, false),
            ("fence_unheard_of", "fencing_delay: 5s", true, true),
            ("fence_pve", "", true, false),
            ("fence_pve", "fencing_delay: 5s", false, true),
            (AZURE, "heartbeat: {tolerated_pause: 10s}", false, true),
        ] {
            let cluster = pair(agent, rest);
            let warning = pause_limits(&cluster)[1].warning(&cluster, is_virtual);
            assert_eq!(warning.is_some(), warns, "{agent} {rest}");
        }
    }
}
