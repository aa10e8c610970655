//! An agent's description of itself. Built-in, added and OCF agents share this one type.
//! [`replica`] has the report of a managed service's agent.
//!
//! The crate is pure and contains no agent, so that the core and the configuration can use it.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod check;
mod claims;
pub mod committed;
mod duration;
mod ocf;
pub mod replica;
mod settings_check;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

pub use check::{Problem, parse_address, parse_boolean};
pub use claims::{Claim, ClaimKind, Listens, Port};
pub use duration::parse_duration;
pub use ocf::read::parse_meta_data;
pub use settings_check::{SettingsCheck, SettingsFault, SettingsPlace};

/// Time between two status checks if neither the agent nor the configuration sets one.
pub const DEFAULT_INTERVAL_MS: u64 = 10_000;
/// Longer times in meta-data are cut to this.
const DAY_MS: u64 = 86_400_000;

/// Parameter names that an agent may not use: the contract's own variables (`CRM_GROUP` and its
/// siblings) and the words that `cluster.yaml` keeps for itself in every resource.
pub const RESERVED: &[&str] = &[
    "group",
    "interval",
    "name",
    "node",
    "on_fail",
    "resource",
    "state_dir",
    "timeout_ms",
    "timeouts",
];

/// The optional action that reports whether a stop would succeed, and which processes prevent it.
pub const CAN_STOP: &str = "can-stop";
/// The action of `filesystem` that reads the disk of an external agent's mount on a standby.
pub const READ_DISK: &str = "read-disk";
/// The action of `filesystem` that frees an external agent's mount from the kernel's NFS server.
pub const RELEASE_NFS: &str = "release-nfs";
/// The optional actions of a planned move.
pub const PREPARE: &str = "prepare";
pub const UNPREPARE: &str = "unprepare";
pub const DRAIN: &str = "drain";
/// The attribute in which `status` says why `prepare` or `drain` would fail.
pub const MOVE_FAULT: &str = "move_fault";

/// The optional action that keeps running and reports each change of role.
pub const EVENTS: &str = "events";

/// The action that makes a standby the primary.
pub const PROMOTE: &str = "promote";
/// The action that ends the primary role.
pub const DEMOTE: &str = "demote";
/// The action that sets the standbys for which commits wait.
pub const SYNC: &str = "sync";

/// An agent's description of itself (`meta-data`).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct MetaData {
    /// The agent's name, without its class.
    pub name: String,
    /// The agent's version, as it writes it.
    #[serde(default)]
    pub version: String,
    /// One line.
    #[serde(default)]
    pub short_description: String,
    /// Some paragraphs.
    #[serde(default)]
    pub long_description: String,
    /// The parameter that a scalar in `cluster.yaml` stands for (`- vip: 192.0.2.1/24`).
    #[serde(default)]
    pub primary: Option<String>,
    /// Every parameter, in the order in which people should read them.
    #[serde(default)]
    pub parameters: Vec<Parameter>,
    /// The resource holds no data, so two running copies destroy nothing.
    #[serde(default)]
    pub stateless: bool,
    /// Where `status` and the watches run.
    #[serde(default)]
    pub observe: Observe,
    /// The agent knows roles (`promote`, `demote`).
    #[serde(default)]
    pub roles: bool,
    /// In a managed service, the agent ranks its copies by score instead of by timelines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ranks_by_score: bool,
    /// The actions that the agent knows, with the times it suggests.
    #[serde(default)]
    pub actions: Vec<ActionSpec>,
    /// Two copies would destroy data, so the configuration may not declare the resource `stateless`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_stateless: bool,
    /// The agent starts and stops nothing and only reports one of these roles. An empty list allows any role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reports_roles: Option<Vec<String>>,
    /// The agent also accepts parameters that it does not list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other_parameters: bool,
    /// Details about the ports that the resource opens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listens: Option<Listens>,
    /// The systemd units with which distributions start the same server at boot. They must be disabled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub units: Vec<String>,
}

/// One parameter of an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parameter {
    /// The name, lower case, as in `cluster.yaml`.
    pub name: String,
    /// The resource cannot work without it.
    #[serde(default)]
    pub required: bool,
    /// The type of the value.
    #[serde(rename = "type", default)]
    pub kind: Kind,
    /// The value that counts when none is given.
    #[serde(default, deserialize_with = "optional_text")]
    pub default: Option<String>,
    /// The purpose of the parameter, in a sentence or two.
    #[serde(default)]
    pub description: String,
    /// No two resources of this agent may have the same value.
    #[serde(default)]
    pub unique: bool,
    /// Only the combination of all parameters with this group name must be unique.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unique_group: Option<String>,
    /// The value names something that no other resource may use, whatever its agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<ClaimKind>,
    /// The only values that are allowed, if the list is not empty.
    #[serde(default, deserialize_with = "texts", skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
    /// An older name of the same parameter, which is still understood (fence agents).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Still accepted, but replaced by another parameter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deprecated: bool,
}

/// Parameter values are text, but meta-data may write `8080` or `true` without quotes.
fn text(value: Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn optional_text<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(input)?.map(text).filter(|text| !text.is_empty()))
}

fn texts<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<String>, D::Error> {
    Ok(Vec::deserialize(input)?.into_iter().map(text).collect())
}

/// The type of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// An IPv4 or IPv6 address, with or without `/PREFIX`.
    Address,
    /// `true|false|yes|no|on|off|1|0`.
    Boolean,
    /// `200ms`, `5s`, `2m`, `1h`; a bare number counts seconds.
    Duration,
    /// A whole number.
    Integer,
    /// An absolute path.
    Path,
    /// Any text.
    #[default]
    String,
}

/// On which nodes `status` and the watches of a resource run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Observe {
    /// Where the resource runs, or is about to.
    #[default]
    Candidates,
    /// On every node that may ever run it (DRBD, services with roles).
    Everywhere,
}

/// One action that an agent knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionSpec {
    /// `start`, `stop`, `status` (OCF's `monitor` is read as `status`), ...
    pub name: String,
    /// The time after which the action counts as hung, in milliseconds.
    #[serde(default)]
    pub timeout_ms: Option<u64>,
    /// How often it should run, in milliseconds; only for `status`.
    #[serde(default)]
    pub interval_ms: Option<u64>,
}

impl MetaData {
    /// The actions of every agent, and these optional ones.
    pub fn usual_actions_and(optional: &[&str]) -> Vec<ActionSpec> {
        let optional = optional.iter().map(|name| ActionSpec::new(name, 60_000));
        MetaData::usual().actions.into_iter().chain(optional).collect()
    }

    /// The defaults of a built-in agent: this version, the five required actions and timeouts that suit a server.
    pub fn usual() -> MetaData {
        MetaData {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            actions: vec![
                ActionSpec::new("start", 60_000),
                ActionSpec::new("stop", 60_000),
                ActionSpec::new("status", 20_000).every(10_000),
                ActionSpec::new("validate", 20_000),
                ActionSpec::new("meta-data", 5_000),
            ],
            ..MetaData::default()
        }
    }

    /// The default timeout of `start`, `stop` or `status`; `None` for any other action.
    pub fn timeout_ms(&self, action: &str) -> Option<u64> {
        let usual = match action {
            "start" | "stop" => 60_000,
            "status" => 20_000,
            _ => return None,
        };
        let suggested = self.action(action).and_then(|action| action.timeout_ms);
        Some(suggested.filter(|timeout| *timeout > 0).map_or(usual, |timeout| timeout.min(DAY_MS)))
    }

    /// The default time between two status checks.
    pub fn interval_ms(&self) -> u64 {
        let suggested = self.action("status").and_then(|action| action.interval_ms);
        suggested.filter(|interval| *interval > 0).unwrap_or(DEFAULT_INTERVAL_MS).min(DAY_MS)
    }

    /// The parameter called `name`.
    pub fn parameter(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| parameter.name == name)
    }

    /// The action called `name`.
    pub fn action(&self, name: &str) -> Option<&ActionSpec> {
        self.actions.iter().find(|action| action.name == name)
    }

    /// The JSON that `meta-data` prints.
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_else(|_| "{}".to_owned())
    }

    /// Reads what `meta-data` printed: our JSON, or OCF's XML.
    ///
    /// # Errors
    /// The text is neither; the message says what was found.
    pub fn parse(text: &str) -> Result<MetaData, String> {
        let start = text.trim_start();
        if start.starts_with('<') {
            return parse_meta_data(text);
        }
        if !start.starts_with('{') {
            return Err(format!(
                "expected JSON or OCF XML, found {}",
                match start.chars().next() {
                    None => "nothing".to_owned(),
                    Some(_) => format!("{:?}", start.chars().take(40).collect::<String>()),
                }
            ));
        }
        serde_json::from_str(start).map_err(|error| format!("the JSON does not fit: {error}"))
    }
}

impl Parameter {
    /// An optional parameter. The methods below refine it.
    pub fn new(name: &str, kind: Kind, description: &str) -> Parameter {
        Parameter {
            name: name.to_owned(),
            required: false,
            kind,
            default: None,
            description: description.to_owned(),
            unique: false,
            unique_group: None,
            claim: None,
            values: Vec::new(),
            replaces: None,
            deprecated: false,
        }
    }

    pub fn required(mut self) -> Parameter {
        self.required = true;
        self
    }

    pub fn unique(mut self) -> Parameter {
        self.unique = true;
        self
    }

    pub fn claim(mut self, kind: ClaimKind) -> Parameter {
        self.claim = Some(kind);
        self
    }

    pub fn default(mut self, value: &str) -> Parameter {
        self.default = Some(value.to_owned());
        self
    }

    pub fn values(mut self, values: &[&str]) -> Parameter {
        self.values = values.iter().map(|value| (*value).to_owned()).collect();
        self
    }
}

impl ActionSpec {
    pub fn new(name: &str, timeout_ms: u64) -> ActionSpec {
        ActionSpec { name: name.to_owned(), timeout_ms: Some(timeout_ms), interval_ms: None }
    }

    pub fn every(mut self, interval_ms: u64) -> ActionSpec {
        self.interval_ms = Some(interval_ms);
        self
    }
}

impl Kind {
    /// The word in the JSON.
    pub fn word(self) -> &'static str {
        match self {
            Kind::Address => "address",
            Kind::Boolean => "boolean",
            Kind::Duration => "duration",
            Kind::Integer => "integer",
            Kind::Path => "path",
            Kind::String => "string",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_neither_json_nor_xml_is_an_error() {
        assert!(MetaData::parse("").unwrap_err().contains("nothing"));
        assert!(MetaData::parse("usage: foo").unwrap_err().contains("usage: foo"));
        assert!(MetaData::parse("{\"name\": 3}").unwrap_err().contains("does not fit"));
    }
}
