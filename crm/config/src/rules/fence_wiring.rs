//! Whether the fencing devices can be connected as the configuration says: one BMC or outlet switches one machine, and a
//! machine on two outlets needs both switched off.

use super::Rulebook;
use crate::{DeviceKind, FenceTraits};
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::{FenceDevice, Fencing};
use crm_core::types::id::NodeId;

/// The names, new and old, under which the agents take the device's address.
const ADDRESS: [&str; 2] = ["ip", "ipaddr"];
/// The same for the outlet, blade or virtual machine.
const PLUG: [&str; 2] = ["plug", "port"];
/// Parameters that only concern the login or a timeout. Any other parameter may select a machine,
/// as `ipport`, `systems_uri` and `switch` do.
const ACCESS: [&str; 20] = [
    "username",
    "login",
    "password_file",
    "password_script",
    "passwd_script",
    "identity_file",
    "community",
    "lanplus",
    "cipher",
    "auth",
    "privlvl",
    "method",
    "delay",
    "action",
    "secure",
    "ssh",
    "ssl",
    "ssl_secure",
    "ssl_insecure",
    "verbose",
];
/// The default ports of fence agents.
const USUAL_PORTS: [&str; 6] = ["22", "23", "80", "161", "443", "623"];

/// The target that a fencing device switches, as far as the parameters show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Switch {
    address: Option<String>,
    plug: Option<String>,
    /// The other parameters that may select a machine.
    selectors: SortedMap<String, String>,
}

/// One for each plug, since the agents take a list. None where the agent finds the machine by the node's name.
fn switches(device: &FenceDevice) -> Vec<Switch> {
    if device.agent == "command" {
        return Vec::new();
    }
    let params = device.params.iter().map(|(name, value)| (name.replace('-', "_"), value.trim()));
    let params: SortedMap<String, &str> = params.collect();
    let given = |names: [&str; 2]| names.iter().find_map(|name| params.get(*name).copied());
    let selects = |(name, value): &(&String, &&str)| {
        let name = name.as_str();
        let is_wait = name.ends_with("_timeout") || name.ends_with("_wait");
        let is_usual_port = name == "ipport" && USUAL_PORTS.contains(value);
        !(is_wait
            || is_usual_port
            || ADDRESS.iter().chain(&PLUG).chain(&ACCESS).any(|it| *it == name))
    };
    let selectors: SortedMap<String, String> = params
        .iter()
        .filter(selects)
        .map(|(name, value)| (name.clone(), (*value).to_owned()))
        .collect();
    let switch = |address: Option<&str>, plug: Option<&str>| Switch {
        address: address.map(str::to_lowercase),
        plug: plug.map(|plug| plug.trim().to_owned()),
        selectors: selectors.clone(),
    };
    match (FenceTraits::of(device).kind, given(ADDRESS), given(PLUG)) {
        (DeviceKind::Bmc, Some(address), _) => vec![switch(Some(address), None)],
        (_, address, Some(plugs)) => {
            plugs.split(',').map(|plug| switch(address, Some(plug))).collect()
        }
        _ => Vec::new(),
    }
}

/// The addresses of two devices that would switch the same machine, if those were the same host.
#[must_use]
pub fn addresses_of_alike_devices(one: &FenceDevice, other: &FenceDevice) -> Option<[String; 2]> {
    let others = switches(other);
    switches(one).into_iter().find_map(|own| {
        let alike =
            others.iter().find(|it| it.plug == own.plug && it.selectors == own.selectors)?;
        Some([own.address?, alike.address.clone()?])
    })
}

/// Whether a word of the command ends with the node's name, as in `off alpha` or `off-alpha`.
fn names(command: &str, node: &NodeId) -> bool {
    let mut starts = command.split_whitespace().filter_map(|it| it.strip_suffix(node.as_str()));
    starts.any(|start| start.is_empty() || start.ends_with(['-', '_', '=', '/', '@']))
}

impl Rulebook<'_> {
    pub(super) fn fence_wiring(&mut self) {
        let Fencing::Devices { devices, .. } = &self.cluster.fencing else { return };
        let mut owners: SortedMap<(Option<&str>, Switch), (&NodeId, String)> = SortedMap::new();
        for (node, devices) in devices {
            for (index, device) in devices.iter().enumerate() {
                let path = format!("fencing/{node}/{index}");
                // A plug without an address identifies a machine only for these; other agents may go by the node's name.
                let is_global = matches!(
                    FenceTraits::of(device).kind,
                    DeviceKind::Cloud | DeviceKind::Hypervisor | DeviceKind::Sbd
                );
                for switch in
                    switches(device).into_iter().filter(|it| is_global || it.address.is_some())
                {
                    // Without an address, only the agent identifies the device.
                    let agent = switch.address.is_none().then_some(device.agent.as_str());
                    let key = (agent, switch.clone());
                    let (owner, first) = owners.entry(key).or_insert((node, path.clone()));
                    if *owner != node {
                        self.shared_switch([(owner, first), (node, &path)], &switch);
                        break;
                    }
                }
            }
            self.alternative_outlets(node, devices);
            self.repeated_outlet(node, devices);
            self.copied_command(node, devices);
        }
    }

    /// Nodes may share a `command` that reads its target from the environment, but not one that
    /// names one of them.
    fn copied_command(&mut self, node: &NodeId, devices: &[FenceDevice]) {
        for (index, device) in devices.iter().enumerate() {
            let command = device.params.get("command").filter(|_| device.agent == "command");
            let Some(command) = command.filter(|it| !it.contains("CRM_FENCE_TARGET")) else {
                continue;
            };
            let is_its_own = |other: &&NodeId| {
                let theirs = self.cluster.fencing.devices_of(other);
                names(command, other) && theirs.iter().any(|it| it.params == device.params)
            };
            let mut nodes = self.cluster.nodes.iter().map(|it| &it.id);
            let Some(other) = nodes.find(is_its_own).filter(|_| !names(command, node)) else {
                continue;
            };
            self.findings
                .new_error(
                    self.places.find(&format!("fencing/{node}/{index}")),
                    format!("nodes `{other}` and `{node}` are fenced by the same command"),
                )
                .label("it names the other node, and would switch that one off")
                .help("give each node its own command, or use `$CRM_FENCE_TARGET`");
        }
    }

    fn shared_switch(&mut self, users: [(&NodeId, &str); 2], switch: &Switch) {
        let [(first, first_path), (second, path)] = users;
        let (what, help) = match switch.plug {
            None => ("BMC", "give each node the address of its own BMC"),
            Some(_) => ("plug", "give each node its own `plug`"),
        };
        self.findings
            .new_error(
                self.places.find(path),
                format!("nodes `{first}` and `{second}` are fenced by the same {what}"),
            )
            .label("fencing one of them would switch off the other")
            .also(self.places.find(first_path), format!("the device of `{first}`"))
            .help(help);
    }

    /// Levels of outlets that do not switch the same outlets. The same outlet may be reached in two ways.
    fn alternative_outlets(&mut self, node: &NodeId, devices: &[FenceDevice]) {
        let is_outlet = |device: &FenceDevice| FenceTraits::of(device).kind == DeviceKind::Pdu;
        let outlets = |level: &[FenceDevice]| -> SortedSet<_> {
            let plugs = |device: &FenceDevice| {
                let address = ADDRESS.iter().find_map(|name| device.params.get(*name)).cloned();
                let mut plugs: Vec<_> = switches(device).into_iter().map(|it| it.plug).collect();
                plugs.resize(plugs.len().max(1), None);
                plugs.into_iter().map(move |plug| (address.clone(), plug))
            };
            level.iter().flat_map(plugs).collect()
        };
        let mut levels =
            self.cluster.fencing.levels(node).filter(|level| level.iter().all(is_outlet));
        let Some(first) = levels.next() else { return };
        let Some(other) = levels.find(|level| outlets(level) != outlets(first)) else { return };
        let index = devices.iter().position(|device| other.contains(device)).unwrap_or_default();
        self.findings
            .risk(
                self.places.find(&format!("fencing/{node}/{index}")),
                format!("two PDU outlets of node `{node}` are listed as alternatives"),
            )
            .label("a machine with two power supplies keeps running when only one is switched off")
            .help("put the outlets into one level, `- all: [{agent: …}, {agent: …}]`, so that all of them are switched off");
    }

    /// A copied line in which the address was not changed leaves the other supply on.
    fn repeated_outlet(&mut self, node: &NodeId, devices: &[FenceDevice]) {
        let repeats = |(index, device): &(usize, &FenceDevice)| {
            devices.iter().take(*index).filter(|it| it.level == device.level).any(|earlier| {
                earlier.id() == device.id()
                    || switches(earlier).iter().any(|it| switches(device).contains(it))
            })
        };
        let Some((index, _)) = devices.iter().enumerate().find(repeats) else { return };
        self.findings
            .error(
                self.places.find(&format!("fencing/{node}/{index}")),
                format!("`all` of node `{node}` lists the same device twice"),
            )
            .label("the other power supply would stay on")
            .help("give each device the address and `plug` of its own outlet");
    }
}
