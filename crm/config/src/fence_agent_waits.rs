//! The waits inside a fence agent, and how they fit into the device's timeout and a node's turn in a tie.

use crate::duration::parse_duration;
use crate::failover_budget::may_tie;
use crate::fence_classes::{DeviceKind, FenceTraits};
use crate::positions::Places;
use crm_core::model::{Cluster, FenceDevice, Fencing};
use crm_core::types::time::Span;

/// The time allowed for starting the agent and confirming the result.
const MARGIN: Span = Span::secs(5);
/// A longer wait is taken to be this long, so that sums cannot overflow.
const LONGEST: Span = Span::secs(86_400);

/// One wait, named as the agent's parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) name: &'static str,
    pub(crate) length: Span,
}

/// The waits of a fencing device: the waits that its parameters set, and the agent's long defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AgentWaits {
    /// The agent sleeps for these in every power-off.
    pub(crate) sleeps: Vec<Wait>,
    /// The agent waits at most this long for the device.
    pub(crate) limits: Vec<Wait>,
}

impl AgentWaits {
    pub(crate) fn of(device: &FenceDevice) -> AgentWaits {
        if device.agent == "command" {
            return AgentWaits::default();
        }
        let waits = |names: &[&'static str]| {
            let wait = |name: &&'static str| Some(Wait { name, length: length(device, name)? });
            names.iter().filter_map(wait).filter(|wait| wait.length > Span::ZERO).collect()
        };
        AgentWaits {
            sleeps: waits(&["delay", "power_wait"]),
            limits: waits(&["login_timeout", "shell_timeout", "power_timeout"]),
        }
    }

    pub(crate) fn shortest(&self) -> Span {
        sum(&self.sleeps)
    }

    pub(crate) fn longest(&self) -> Span {
        self.shortest() + sum(&self.limits)
    }

    /// A timeout that leaves room for every wait.
    pub(crate) fn fitting_timeout(&self) -> Span {
        self.longest() + MARGIN
    }
}

fn sum(waits: &[Wait]) -> Span {
    waits.iter().fold(Span::ZERO, |sum, wait| sum + wait.length)
}

/// The agents accept `-` for `_`, and count in seconds.
fn length(device: &FenceDevice, name: &str) -> Option<Span> {
    let given = device.params.iter().find(|(given, _)| given.replace('-', "_") == name);
    let Some((_, text)) = given else {
        return FenceTraits::of(device).default_wait(name).map(Span::secs);
    };
    parse_duration(text).ok().map(|length| length.min(LONGEST))
}

/// How long the agent sleeps before it sends a power-off.
#[must_use]
pub fn agent_delay(device: &FenceDevice) -> Span {
    let waits = AgentWaits::of(device);
    waits.sleeps.iter().find(|wait| wait.name == "delay").map_or(Span::ZERO, |wait| wait.length)
}

/// The assumed power-off time of a cloud device, until one has been measured. A cloud API answers `status` at once but may take much longer to shut
/// the machine down.
#[must_use]
pub fn untried_acting(device: &FenceDevice) -> Option<Span> {
    let is_cloud = FenceTraits::of(device).kind == DeviceKind::Cloud;
    length(device, "power_timeout").filter(|_| is_cloud).map(|limit| limit.min(device.timeout))
}

/// The part of a successful power-off that is spent waiting, however quick the device is. The `msgwait` of SBD is stored on the
/// disk, and the configuration only says that it is shorter than the timeout.
#[must_use]
pub fn unavoidable_wait(device: &FenceDevice) -> Span {
    match FenceTraits::of(device).kind {
        DeviceKind::Sbd => device.timeout,
        _ => AgentWaits::of(device).shortest().min(device.timeout),
    }
}

/// Removes `delay` where the nodes take turns, and extends each timeout that was left at its default.
///
/// `delay` is meant to decide a tie. The turns do that already, and a power-off that sleeps through its turn is never carried out. The lengths of the
/// turns are left as the reader computed them, because all nodes must compute the same.
pub(crate) fn fit(cluster: &mut Cluster, places: &Places) {
    let may_tie = may_tie(cluster);
    let Fencing::Devices { devices, fixed, .. } = &mut cluster.fencing else { return };
    for (node, devices) in devices {
        for (index, device) in devices.iter_mut().enumerate() {
            if may_tie && !*fixed && agent_delay(device) > Span::ZERO {
                device.params.remove("delay");
                if agent_delay(device) > Span::ZERO {
                    // The agent has one by default.
                    device.params.insert("delay".to_owned(), "0".to_owned());
                }
            }
            if !places.has(&format!("fencing/{node}/{index}/timeout")) {
                let after_delay = device.timeout + agent_delay(device);
                device.timeout = after_delay.max(AgentWaits::of(device).fitting_timeout());
            }
        }
    }
}
