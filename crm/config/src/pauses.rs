//! How long a machine may pause, as virtual machines do, before the cluster acts on it (R40).

use crate::failover_budget::{candidates, keeps_quorum};
use crate::fence_classes::{DeviceKind, FenceTraits};
use crm_core::model::{Cluster, FenceDevice, Fencing, NodeSpec, Timing};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;
use std::fmt;

const AZURE: &str = "fence_azure_arm";
const ON_HARDWARE: Span = Span::secs(3);

/// The default of `tolerated_pause`. A file that sets its own times keeps those times.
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

/// The consequence of a longer pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterPause {
    PowerOff,
    /// The node's lease expires before the renewal, so the node stops its groups (R13).
    WatchdogStopsGroups,
    /// The node's watchdog expires, unless the watchdog is paused too.
    WatchdogResets,
    UnfencedTakeover,
    /// The standby takes a group over without waiting for the watchdog (R46).
    EarlyTakeover,
}

/// The shortest limit of each node. Leaves out the nodes whose silence has no consequence.
#[must_use]
pub fn pause_limits(cluster: &Cluster) -> Vec<PauseLimit> {
    let limit = |node: &NodeSpec| {
        let (longest, then) = limits_of(cluster, node).min_by_key(|(longest, _)| *longest)?;
        Some(PauseLimit { node: node.id.clone(), longest, then })
    };
    cluster.nodes.iter().filter(|_| cluster.nodes.len() > 1).filter_map(limit).collect()
}

/// Everything that a pause of this node can lead to, each with the longest pause that does not.
fn limits_of(cluster: &Cluster, node: &NodeSpec) -> impl Iterator<Item = (Span, AfterPause)> {
    let timing = cluster.timing;
    // The last heartbeat may be a keepalive older than the pause.
    let unnoticed = timing.deadtime.saturating_sub(timing.keepalive);
    let leased = timing.lease.saturating_sub(lease_reserve(&timing));
    let fed = timing.watchdog.saturating_sub(timing.feeding_interval(timing.watchdog));

    let has_watchdog = node.watchdog.is_some();
    // The groups of such a node wait for its reset, even stateless ones.
    let needs_lease = has_watchdog && keeps_quorum(cluster);
    let moves_unfenced =
        cluster.fencing == Fencing::None && cluster.groups.iter().any(|it| it.moves_on_silence());
    let mut early_groups = cluster.groups.iter().filter(|it| it.early_takeover);
    let moves_early = early_groups.any(|it| candidates(cluster, it).contains(&&node.id));
    let tolerated = unnoticed + timing.tolerated_pause;
    let limits = [
        (needs_lease, leased, AfterPause::WatchdogStopsGroups),
        (has_watchdog, fed, AfterPause::WatchdogResets),
        (cluster.has_device(&node.id), tolerated, AfterPause::PowerOff),
        // A device sets the same limit, and its advice is the longer one.
        (moves_early && !cluster.has_device(&node.id), tolerated, AfterPause::EarlyTakeover),
        (moves_unfenced && !needs_lease, unnoticed, AfterPause::UnfencedTakeover),
    ];
    limits.into_iter().filter_map(|(applies, longest, then)| applies.then_some((longest, then)))
}

/// The part of a lease that a pause cannot use.
fn lease_reserve(timing: &Timing) -> Span {
    // Each of these may be a keepalive old when the pause begins: the last renewal, the heartbeat
    // that it answered, and the coordinator's own lease, which bounds the follower's (H9).
    let used = timing.keepalive * 3;
    // Afterwards the node waits for the coordinator's next heartbeat, and then needs the newest
    // record and a renewal. If it was the coordinator, it needs an election.
    used + (timing.keepalive * 2).max(timing.election)
}

impl PauseLimit {
    /// Warns if the node is virtual and an ordinary pause of its platform would harm it.
    /// `is_virtual` is used if the fencing devices do not show whether the node is virtual.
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

        // Every limit that is too short is named, or the advice would lead to the next warning.
        let limits = limits_of(cluster, cluster.node(&self.node)?);
        let settings = limits.filter(|(longest, _)| *longest < usual).filter_map(|(_, then)| {
            let timing = &cluster.timing;
            let seconds = |span: Span| Span::secs(span.as_micros().div_ceil(1_000_000));
            Some(match then {
                AfterPause::PowerOff => format!("tolerated_pause: {advised}"),
                AfterPause::EarlyTakeover => format!("tolerated_pause: {usual}"),
                AfterPause::WatchdogStopsGroups => {
                    format!("lease: {}", seconds(usual + lease_reserve(timing)))
                }
                AfterPause::WatchdogResets => {
                    format!("watchdog: {}", seconds(usual + timing.feeding_interval(usual * 2)))
                }
                AfterPause::UnfencedTakeover => return None,
            })
        });
        let settings = Vec::from_iter(settings).join(", ");
        (is_virtual && !settings.is_empty()).then(|| {
            let PauseLimit { node, longest, .. } = self;
            format!(
                "node {node} is a virtual machine, which may pause for {usual}, but it survives \
                 only {longest:#}; set `heartbeat: {{{settings}}}`"
            )
        })
    }
}

impl fmt::Display for PauseLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let then = match self.then {
            AfterPause::PowerOff => "it is switched off",
            AfterPause::WatchdogStopsGroups => "its lease may end, and it then stops its groups",
            AfterPause::WatchdogResets => "its watchdog may reset it",
            AfterPause::UnfencedTakeover => "its groups are taken over without fencing",
            AfterPause::EarlyTakeover => "its groups are taken over early, and it is reset",
        };
        // Rounded down, so that it promises no more than the node survives.
        let seconds = (self.longest.as_millis() / 100) as f64 / 10.0;
        write!(f, "{}: {seconds}s; after a longer one {then}", self.node)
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

    fn armed_trio(fencing: &str, heartbeat: &str) -> Cluster {
        let node = |n| format!("  n{n}: {{links: [10.0.0.{n}], watchdog: /dev/watchdog}}\n");
        let nodes = String::from_iter((1..=3).map(node));
        let rest = format!("fencing: {fencing}\nheartbeat: {{{heartbeat}}}\n");
        let stateless = "groups: {web: {resources: [{vip: 10.0.0.9/24}]}}\n";
        crate::parse(&format!("cluster: x\nnodes:\n{nodes}{rest}{stateless}")).unwrap()
    }

    const OUTLETS: &str = "{n1: {agent: fence_apc, plug: 1}, n2: {agent: fence_apc, plug: 2}, \
                           n3: {agent: fence_apc, plug: 3}}";

    #[test]
    fn a_node_with_a_watchdog_has_the_shortest_of_its_limits() {
        for (fencing, heartbeat, millis, then) in [
            ("none", "", 1900, AfterPause::WatchdogStopsGroups),
            (OUTLETS, "", 1900, AfterPause::WatchdogStopsGroups),
            ("none", "keepalive: 300ms, lease: 5s", 3500, AfterPause::WatchdogStopsGroups),
            (OUTLETS, "lease: 20s", 3800, AfterPause::PowerOff),
            ("none", "lease: 20s", 8750, AfterPause::WatchdogResets),
        ] {
            let limit = &pause_limits(&armed_trio(fencing, heartbeat))[0];
            assert_eq!((limit.longest, limit.then), (Span::millis(millis), then), "{heartbeat}");
        }
    }

    #[test]
    fn the_advice_for_a_virtual_machine_with_a_watchdog_ends_the_warning() {
        for (fencing, heartbeat, advice) in [
            ("none", "", "lease: 6s"),
            ("none", "lease: 5s, watchdog: 4s", "lease: 6s, watchdog: 5s"),
            (OUTLETS, "", "lease: 6s, tolerated_pause: 10s"),
        ] {
            let warning = |heartbeat| {
                let cluster = armed_trio(fencing, heartbeat);
                pause_limits(&cluster)[0].warning(&cluster, true)
            };
            let found = warning(heartbeat).unwrap();
            assert!(found.ends_with(&format!("set `heartbeat: {{{advice}}}`")), "{found}");
            assert_eq!(warning(advice), None);
        }
    }

    #[test]
    fn an_early_takeover_limits_the_pause_and_the_layout_survives_a_snapshot() {
        let layout = include_str!("../../../docs/layouts/two-virtual-machines.yaml");
        let warning = |text: &str| {
            let cluster = crate::parse(text).unwrap();
            pause_limits(&cluster)[0].warning(&cluster, true)
        };
        assert_eq!(warning(layout), None);

        let impatient = layout.replace("tolerated_pause: 4s, ", "");
        let found = warning(&impatient).unwrap();
        assert!(found.ends_with("only 3.8s; set `heartbeat: {tolerated_pause: 4s}`"), "{found}");
        assert_eq!(warning(&impatient.replace("early_takeover: true", "")), None);
    }
}
