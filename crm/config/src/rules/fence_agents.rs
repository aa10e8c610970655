//! Checks that the fence agents are installed, accept their parameters and can prove a node off, according to their `metadata` on this machine.
//! Meta-data are often wrong, and `crm fence-drill` tests the real device, so the only error is an agent that cuts something other than the power.

use super::Rulebook;
use crate::agents::{AgentCatalog, FenceAgent, FenceParameter};
use crate::fence_classes::{FenceClass, FenceTraits};
use crate::yaml_tree::shorten;
use crm_collections::SortedMap;
use crm_core::model::{FenceDevice, Fencing};
use crm_text::nearest;

/// Parameters that `crmd` adds: the action and the target node.
const GIVEN: [&str; 2] = ["action", "nodename"];
/// Parameters that receive the content of `password_file`.
const SECRET: [&str; 2] = ["passwd", "password"];
/// Actions that `crmd` calls. Without `status`, nothing proves that the power is off (AS3).
const ORDERS: [&str; 2] = ["off", "status"];

/// Agents that cut off a disk or a network offer `off` and `on`, but no `reboot`.
fn has_no_reboot(actions: &[String]) -> bool {
    !actions.is_empty() && !actions.iter().any(|action| action == "reboot")
}

impl Rulebook<'_> {
    pub(super) fn fence_agents(&mut self, catalog: &dyn AgentCatalog) {
        let cluster = self.cluster;
        let Fencing::Devices { devices, .. } = &cluster.fencing else { return };
        // Query each agent only once, because running it is slow.
        let mut told: SortedMap<&str, FenceAgent> = SortedMap::new();
        for (node, levels) in devices {
            for (level, device) in levels.iter().enumerate() {
                self.check_of_a_command(&format!("fencing/{node}/{level}"), device);
            }
            let foreign = |(_, device): &(usize, &FenceDevice)| device.agent.starts_with("fence_");
            for (level, device) in levels.iter().enumerate().filter(foreign) {
                let path = format!("fencing/{node}/{level}");
                let traits = FenceTraits::of(device);
                if traits.class == FenceClass::ProvesNothing {
                    self.cuts_no_power(&path, &format!("`{}` {}", device.agent, traits.reason));
                    continue;
                }
                let new = !told.contains_key(device.agent.as_str());
                let agent =
                    told.entry(&device.agent).or_insert_with(|| catalog.fence_agent(&device.agent));
                match agent {
                    FenceAgent::Untold => {}
                    // The daemon runs `sbd` itself.
                    FenceAgent::Absent { .. } if crate::sbd::Sbd::of(device, "").is_some() => {}
                    // Once for all nodes.
                    FenceAgent::Absent { .. } if !new => {}
                    FenceAgent::Absent { remedy } => {
                        self.device_warning(
                            &path,
                            format!("`{}` is not installed on this machine", device.agent),
                            "not found here",
                            format!("a node without the agent cannot use this device; {remedy}"),
                        );
                    }
                    FenceAgent::Told { actions, .. } if has_no_reboot(actions) => {
                        let message = format!(
                            "`{}` has no `reboot` action, so it cuts something other than the power",
                            device.agent
                        );
                        self.cuts_no_power(&path, &message);
                    }
                    FenceAgent::Told { parameters, actions } => {
                        self.orders(&path, device, actions);
                        self.parameters(&path, device, parameters);
                    }
                }
            }
        }
    }

    /// The daemon refuses such an agent too, whatever it answers.
    fn cuts_no_power(&mut self, path: &str, message: &str) {
        self.findings
            .new_error(self.places.find(path), message)
            .label("this does not prove that the machine is off")
            .help("name a device that switches the machine off, such as `fence_ipmilan`, or a `watchdog` in the machine");
    }

    fn device_warning(&mut self, path: &str, message: String, label: &str, help: String) {
        let at = self.places.find(path);
        self.findings.warning(at, message).label(label).help(help);
    }

    /// A `command` device accepts any parameter, so a misspelt `check` would otherwise go unnoticed.
    fn check_of_a_command(&mut self, path: &str, device: &FenceDevice) {
        if device.agent != "command" || device.params.contains_key("check") {
            return;
        }
        if let Some(name) = device.params.keys().find(|name| nearest(name, ["check"]).is_some()) {
            self.device_warning(
                &format!("{path}/{name}"),
                format!("`{}` is only passed on to the command", shorten(name)),
                "did you mean `check`?",
                "without `check` the device is never tested, and `crm fence-drill` refuses it"
                    .to_owned(),
            );
        }
    }

    fn orders(&mut self, path: &str, device: &FenceDevice, actions: &[String]) {
        for order in ORDERS.iter().filter(|order| !actions.iter().any(|known| known == *order)) {
            self.device_warning(
                path,
                format!("`{}` has no `{order}` action", device.agent),
                "it would prove nothing",
                format!(
                    "a node counts as dead only after `off` succeeded and `status` confirms it; this agent supports {}",
                    actions.join(", ")
                ),
            );
        }
    }

    fn parameters(&mut self, path: &str, device: &FenceDevice, known: &[FenceParameter]) {
        let agent = &device.agent;
        let given = |name: &str| {
            device.params.contains_key(name)
                || GIVEN.contains(&name)
                || (SECRET.contains(&name) && device.params.contains_key("password_file"))
        };
        for (name, value) in device.params.iter().filter(|(name, _)| *name != "password_file") {
            let names = known.iter().map(|parameter| parameter.name.as_str());
            let Some(parameter) = known.iter().find(|parameter| parameter.name == *name) else {
                let help = match nearest(name, names) {
                    Some(meant) => format!("did you mean `{meant}`?"),
                    None => format!("`crm agents info {agent}` lists its parameters"),
                };
                let message = format!("`{agent}` has no parameter `{}`", shorten(name));
                self.device_warning(&format!("{path}/{name}"), message, "unknown parameter", help);
                continue;
            };
            if !parameter.values.is_empty() && !parameter.values.contains(value) {
                let message = format!("`{name}` of `{agent}` cannot be `{}`", shorten(value));
                let help = format!("allowed values: {}", parameter.values.join(", "));
                self.device_warning(&format!("{path}/{name}"), message, "unknown value", help);
            }
        }
        for parameter in known.iter().filter(|parameter| parameter.required) {
            let older = parameter.replaces.as_deref().is_some_and(given);
            if !given(&parameter.name) && !older {
                let name = &parameter.name;
                let help = format!("`crm agents info {agent}` describes `{name}`");
                let message = format!("`{agent}` needs `{name}`");
                self.device_warning(path, message, "missing here", help);
            }
        }
    }
}
