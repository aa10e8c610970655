//! Claims: the objects that a resource needs exclusively, such as an address or a mount point. The
//! agent's meta-data declare which parameters name such an object.

use crate::{Kind, MetaData, Parameter, parse_address};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The kind of thing that a parameter names. Claims of one kind conflict whatever their agents are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClaimKind {
    /// An IP address that the resource adds to its node.
    Address,
    /// A block device that it mounts or writes to.
    Device,
    /// A directory on which it mounts a filesystem.
    MountPoint,
    /// A directory in which the resource keeps data.
    Directory,
    /// A TCP port. It conflicts only between resources that can run on the same node.
    Port,
}

impl fmt::Display for ClaimKind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            ClaimKind::Address => "address",
            ClaimKind::Device => "device",
            ClaimKind::MountPoint => "mount point",
            ClaimKind::Directory => "directory",
            ClaimKind::Port => "port",
        })
    }
}

/// Something that only one resource in the cluster may use. It can be part of the cluster state, whose encoding omits empty fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    /// `None` for a claim that conflicts only with resources of the same agent.
    pub kind: Option<ClaimKind>,
    /// The value in a canonical spelling. Without a kind it starts with the agent's name.
    pub value: String,
    /// The parameter that it comes from, if there is exactly one.
    pub parameter: Option<String>,
}

impl Claim {
    /// Two claims conflict if their keys are equal.
    pub fn key(&self) -> (Option<ClaimKind>, &str) {
        (self.kind, &self.value)
    }
}

/// Details about the ports of a server, for cases that `"claim": "port"` on a parameter does not cover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Listens {
    /// The port that is opened if no parameter sets one.
    pub default_port: Option<u16>,
    /// If this parameter is given, the default port is unknown: it names a configuration file, for example.
    pub default_unless: Option<String>,
    /// The parameter that holds the listen addresses, separated by commas. Without a value the server listens on all.
    pub address: Option<String>,
    /// Parameters, each with the words that turn networking off if its value contains one.
    pub disabled_by: SortedMap<String, Vec<String>>,
}

/// A TCP port that a resource opens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Port {
    pub number: u16,
    /// Empty if it is opened on every address of the node.
    pub addresses: Vec<String>,
    /// The parameter that sets it; `None` for a default.
    pub parameter: Option<String>,
}

type Values = SortedMap<String, String>;

impl MetaData {
    /// The cluster-wide claims of a resource. `agent` is the agent's full name, as in `cluster.yaml`.
    pub fn claims(&self, agent: &str, values: &Values) -> Vec<Claim> {
        let mut claims = Vec::new();
        let mut groups: SortedMap<&str, Vec<String>> = SortedMap::new();
        for parameter in &self.parameters {
            let name = &parameter.name;
            let given = values.get(name).filter(|value| !value.is_empty());
            if let (Some(group), None) = (&parameter.unique_group, parameter.claim) {
                // Defaults are left out: OCF agents derive them from the resource's name.
                let part = given.map(|value| format!("{name} {}", parameter.canonical(value)));
                groups.entry(group).or_default().extend(part);
                continue;
            }
            let mut add = |kind, value| {
                claims.push(Claim { kind, value, parameter: Some(name.clone()) });
            };
            let value = given.or(parameter.default.as_ref());
            if let Some(kind) = parameter.claim
                && let Some(value) = value.and_then(|value| kind.canonical(value))
            {
                add(Some(kind), value);
            } else if let (true, Some(value)) = (parameter.unique, value) {
                add(None, format!("{agent} {name} {}", parameter.canonical(value)));
            } else if parameter.unique && !parameter.required && self.primary.as_ref() == Some(name)
            {
                add(None, format!("{agent} with its default {name}"));
            }
        }
        let groups = groups.into_values().filter(|parts| !parts.is_empty());
        claims.extend(groups.map(|parts| Claim {
            kind: None,
            value: format!("{agent} {}", parts.join(", ")),
            parameter: None,
        }));
        claims
    }

    /// The TCP ports that a resource opens, as far as its parameters show.
    pub fn ports(&self, values: &Values) -> Vec<Port> {
        let listens = self.listens.clone().unwrap_or_default();
        let given = |name: &String| values.get(name);
        let disabled = listens.disabled_by.iter().any(|(name, words)| {
            let mut found = given(name).into_iter().flat_map(|value| value.split_whitespace());
            found.any(|found| words.iter().any(|word| word == found))
        });
        if disabled {
            return Vec::new();
        }
        let addresses = listens.address.as_ref().and_then(given);
        let addresses = addresses.map(|text| listen_addresses(text)).unwrap_or_default();
        let port = |number, parameter| Port { number, addresses: addresses.clone(), parameter };
        let has_default = listens.default_unless.as_ref().and_then(given).is_none();
        let parameters = self.parameters.iter().filter(|it| it.claim == Some(ClaimKind::Port));
        let mut ports: Vec<Port> = parameters
            .filter_map(|parameter| {
                let written = given(&parameter.name);
                let text = written.or(parameter.default.as_ref().filter(|_| has_default))?;
                Some(port(text.parse().ok()?, written.map(|_| parameter.name.clone())))
            })
            .collect();
        if ports.is_empty() && has_default {
            ports.extend(listens.default_port.map(|number| port(number, None)));
        }
        ports
    }
}

impl ClaimKind {
    /// The canonical spelling of `value`; `None` if it names nothing that is exclusive in the whole cluster.
    fn canonical(self, value: &str) -> Option<String> {
        match self {
            // Heartbeat's scripts take `ADDRESS/PREFIX/INTERFACE`.
            ClaimKind::Address => Some(parse_address(value.split('/').next()?)?.0.to_string()),
            ClaimKind::Device => disk(value),
            ClaimKind::MountPoint | ClaimKind::Directory => Some(path(value)),
            ClaimKind::Port => None,
        }
    }
}

impl Parameter {
    fn canonical(&self, value: &str) -> String {
        let canonical = match self.kind {
            Kind::Address => ClaimKind::Address.canonical(value),
            Kind::Integer => value.parse::<i64>().ok().map(|number| number.to_string()),
            _ => value.starts_with('/').then(|| path(value)),
        };
        canonical.unwrap_or_else(|| value.to_owned())
    }
}

/// `None` for a tmpfs, a network export or a bind mount, which many resources may mount.
fn disk(value: &str) -> Option<String> {
    const LABEL: [&str; 4] = ["LABEL=", "-L", "--label", "/dev/disk/by-label/"];
    const UUID: [&str; 4] = ["UUID=", "-U", "--uuid", "/dev/disk/by-uuid/"];
    let after = |starts: [&str; 4]| {
        let rest = starts.iter().find_map(|start| value.strip_prefix(start))?;
        Some(rest.trim_start_matches([' ', '=']).trim_matches('"'))
    };
    let label = after(LABEL).map(|label| format!("LABEL={label}"));
    let uuid = || after(UUID).map(|uuid| format!("UUID={}", uuid.to_ascii_lowercase()));
    label.or_else(uuid).or_else(|| value.starts_with("/dev/").then(|| path(value)))
}

/// Removes repeated slashes, a trailing slash and `.` components.
fn path(value: &str) -> String {
    let parts: Vec<&str> = value.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    format!("{}{}", if value.starts_with('/') { "/" } else { "" }, parts.join("/"))
}

fn listen_addresses(text: &str) -> Vec<String> {
    let words = || text.split(',').map(str::trim).filter(|word| !word.is_empty());
    if words().any(|word| matches!(word, "*" | "0.0.0.0" | "::")) {
        return Vec::new();
    }
    words().map(|word| ClaimKind::Address.canonical(word).unwrap_or(word.to_owned())).collect()
}
