//! `fencing`: the devices that prove an unreachable node dead, or `none`.

use super::Reader;
use super::section::Section;
use crate::fence_classes::{DeviceKind, FenceTraits};
use crate::keys::{device, top};
use crate::yaml_tree::{Entry, Tree, Value};
use crm_collections::SortedMap;
use crm_core::model::{FenceDevice, Fencing};
use crm_core::types::id::NodeId;
use crm_core::types::time::Span;

const CHOICES: &str = "a device for each node (`fencing: {alpha: {agent: fence_ipmilan, …}}`), or `fencing: none` together with a watchdog on each node and three \
     votes (a third node's or a `witness`), or `fencing: none` alone: then groups with data wait for the operator when a node becomes unreachable";

impl Reader<'_> {
    /// `None` when the key is missing or wrong; that has been reported.
    pub(super) fn fencing(&mut self, top: &Section<'_>) -> Option<Fencing> {
        let Some(entry) = top.entry(top::FENCING) else {
            self.findings
                .error(
                    top.at.start..top.at.start,
                    "the configuration does not say how an unreachable node is fenced",
                )
                .label("`fencing` is missing")
                .help(format!("choose: {CHOICES}"));
            return None;
        };
        match &entry.value.value {
            Value::Scalar(word) if word == "none" => {
                if let Some(delay) = top.entry(top::FENCING_DELAY) {
                    self.findings
                        .error(delay.key_at.clone(), "`fencing_delay` without a fencing device")
                        .label("nothing to delay")
                        .help("remove it, or name a device for each node");
                }
                Some(Fencing::None)
            }
            Value::Map(entries) => Some(self.devices(entries, top)),
            _ => {
                self.findings
                    .error(entry.value.at.clone(), "invalid value for `fencing`")
                    .label(format!("expected `none` or a map, found {}", entry.value.found()))
                    .help(format!("choose: {CHOICES}"));
                None
            }
        }
    }

    fn devices(&mut self, entries: &[Entry], top: &Section<'_>) -> Fencing {
        let mut devices: SortedMap<NodeId, Vec<FenceDevice>> = SortedMap::new();
        for entry in entries {
            let path = format!("fencing/{}", entry.key);
            self.places.note(path.as_str(), &entry.key_at);
            let trees = match &entry.value.value {
                Value::List(items) => items.as_slice(),
                _ => std::slice::from_ref(&entry.value),
            };
            let mut methods = Vec::new();
            for (level, tree) in (1..).zip(trees) {
                for tree in self.level(tree, &entry.key) {
                    methods.extend(self.device(tree, &entry.key, methods.len(), level));
                }
            }
            devices.insert(NodeId::new(&entry.key), methods);
        }

        let written = top.entry(top::FENCING_DELAY).map(|entry| {
            self.places.note("fencing_delay", &entry.value.at);
            self.duration(entry).unwrap_or_default()
        });
        let fixed = written.is_some();
        let mut fencing =
            Fencing::Devices { devices, delay: Span::ZERO, fixed, longest_turn: Span::ZERO };
        let worst_case = fencing.worst_case();
        if let Fencing::Devices { delay, longest_turn, .. } = &mut fencing {
            *delay = written.unwrap_or(worst_case);
            *longest_turn = worst_case.max(*delay);
        }
        fencing
    }

    /// The devices of one level: a single device, or those under `all`.
    fn level<'t>(&mut self, tree: &'t Tree, node: &str) -> &'t [Tree] {
        let single = std::slice::from_ref(tree);
        let Value::Map(entries) = &tree.value else { return single };
        let what = format!("a fencing level of `{node}`");
        let section = Section { what, at: tree.at.clone(), entries };
        let (Some(all), None) = (section.entry("all"), section.entry(device::AGENT)) else {
            return single;
        };
        section.allow(&["all"], self);
        match &all.value.value {
            Value::List(devices) if !devices.is_empty() => devices,
            _ => {
                self.findings
                    .error(all.key_at.clone(), "`all` needs a list of fencing devices")
                    .label(format!("found {}", all.value.found()))
                    .help("write one device for each power supply: `all: [{agent: fence_apc, …}, {agent: fence_apc, …}]`");
                &[]
            }
        }
    }

    /// `index` is the device's position among all devices of the node.
    fn device(&mut self, tree: &Tree, node: &str, index: usize, level: u32) -> Option<FenceDevice> {
        let what = format!("the fencing device of `{node}`");
        let section = Section::open(tree, what.clone(), self)?;
        let example =
            "{agent: command, command: \"/usr/local/sbin/power-off alpha\", timeout: 20s}";
        let agent_entry = section.required(device::AGENT, example, self)?;
        let path = format!("fencing/{node}/{index}");
        self.places.note(path.as_str(), &agent_entry.value.at);
        let agent =
            self.text(&agent_entry.value, "`agent`", "`command` or the name of a fence agent")?;
        let is_fence_agent = agent.starts_with("fence_")
            && agent.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
        if agent != "command" && !is_fence_agent {
            self.findings
                .error(agent_entry.value.at.clone(), "this is not a fencing agent")
                .label(format!(
                    "expected `command` or `fence_…`, found {}",
                    agent_entry.value.found()
                ))
                .help("fence agents are programs such as fence_ipmilan; `command` runs your own");
        }

        if let Some(entry) = section.entry(device::TIMEOUT.name) {
            self.places.note(format!("{path}/timeout"), &entry.value.at);
        }
        let timeout = self.value(&section, device::TIMEOUT);

        let mut params = SortedMap::new();
        for entry in
            section.entries.iter().filter(|entry| !device::ALL.contains(&entry.key.as_str()))
        {
            let Some(text) = self.text(&entry.value, &format!("`{}`", entry.key), "a value") else {
                continue;
            };
            if matches!(entry.key.as_str(), "password" | "passwd") {
                self.findings
                    .error(entry.value.at.clone(), "a password in the configuration")
                    .label("every reader of this file and of `crm config` would see it")
                    .help("put it into a file of mode 0600 on every node and name that with `password_file`");
                self.findings.hide(&entry.value.at);
                continue;
            }
            self.places.note(format!("{path}/{}", entry.key), &entry.key_at);
            params.insert(entry.key.clone(), text.to_owned());
        }
        if agent == "command" && !params.contains_key("command") {
            self.findings
                .error(tree.at.start..tree.at.start, format!("{what} has no `command`"))
                .label("`command` is missing here")
                .help(format!("write for example `{example}`"));
        }

        let switches_machine = matches!(
            FenceTraits::of_agent(agent).kind,
            DeviceKind::Bmc
                | DeviceKind::Chassis
                | DeviceKind::Hypervisor
                | DeviceKind::Cloud
                | DeviceKind::Sbd
        );
        Some(FenceDevice { level, agent: agent.to_owned(), params, timeout, switches_machine })
    }
}
