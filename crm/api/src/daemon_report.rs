//! The daemon's own reports, besides the core's status.

use crm_collections::SortedMap;
use crm_core::data::status::Status;
use crm_core::types::id::{Digest, Incarnation, NodeId, Stamp, StoreId};
use serde::{Deserialize, Serialize};

/// Which daemon answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionReport {
    /// The package version.
    pub version: String,
    pub node: NodeId,
    /// Event numbers count within one incarnation.
    pub incarnation: Incarnation,
    pub pid: u32,
    /// Seconds since the daemon started.
    pub uptime_secs: u64,
    /// Heap bytes in use, if the allocator reports them. The process size hides growth, because
    /// memory is reserved in advance.
    #[serde(default)]
    pub heap_bytes: Option<u64>,
    /// The longest time, in microseconds, that the event loop was busy without checking links and
    /// timers.
    #[serde(default)]
    pub longest_turn_us: Option<u64>,
}

/// The configuration in force; `text` is `None` while this node knows none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigReport {
    /// Of `text` before any secrets were removed, in hexadecimal.
    pub digest: Option<String>,
    pub text: Option<String>,
    /// The agents' meta-data that were committed with `text`, as JSON.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub meta_data: String,
    /// The ids of the alert recipients, if secrets were removed from `text` and it no longer gives them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recipient_ids: Vec<u32>,
}

impl ConfigReport {
    /// The text with its meta-data, as `crm_config::parse` needs it.
    #[must_use]
    pub fn committed(&self) -> Option<String> {
        Some(crm_core::model::join_committed(self.text.as_ref()?, &self.meta_data))
    }
}

/// The configuration that a node had in force before its present one.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreviousConfig {
    pub text: String,
    /// The newest record that the node has seen with this text.
    pub until: Stamp,
    /// The digest of the text that the node has now.
    pub replaced_by: Digest,
    /// The node has also applied the very next record, so it has missed no configuration in between.
    pub is_certain: bool,
}

/// The text may contain secrets.
impl std::fmt::Debug for PreviousConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the configuration until {}", self.until)
    }
}

/// The most bytes that the chunks of one node's part of `crm report` add up to.
pub const REPORT_PART_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A piece of one node's part of `crm report`. The pieces add up to a JSON object of files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportChunk {
    pub text: String,
    /// The offset to ask for next; `None` at the end.
    pub next: Option<usize>,
}

/// The progress of a key rotation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RotationReport {
    /// The number of the new key.
    pub key: u8,
    /// The step in progress on the nodes in `waits_for`. `None` once every node has only this key.
    pub step: Option<String>,
    pub waits_for: Vec<NodeId>,
}

/// The results of this node's checks of the other nodes' fencing devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DevicesReport {
    pub devices: Vec<DeviceCheck>,
}

/// The state of one fencing device, as checked from this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceCheck {
    /// Which node it powers off.
    pub node: NodeId,
    /// 1 is tried first.
    pub level: u32,
    pub agent: String,
    /// It can be asked without powering anything off: a fence agent, or a `command` with `check`.
    pub checkable: bool,
    /// Seconds since it was asked last.
    #[serde(rename = "looked_secs")]
    pub checked_secs: Option<u64>,
    /// Seconds since it last answered that it can be used.
    pub proved_secs: Option<u64>,
    /// The power state that it reported then.
    pub on: Option<bool>,
    /// Why it cannot be used now.
    pub problem: Option<String>,
    /// Within how many milliseconds it powers its machine off, as far as is known.
    #[serde(default)]
    pub acts_ms: Option<u64>,
    /// A power-off of it was measured.
    #[serde(default)]
    pub tried: bool,
    /// The device's position under an `all:`, from 1.
    #[serde(default)]
    pub part: Option<u32>,
}

impl DeviceCheck {
    /// `2`, or `2.1` under an `all:`.
    #[must_use]
    pub fn number(&self) -> String {
        crm_core::model::device_number(self.level, self.part)
    }

    #[must_use]
    pub fn name(&self) -> String {
        format!("fencing device {} ({}) of node {}", self.number(), self.agent, self.node)
    }

    /// The finding, if its last answer was "on" and it has not failed since.
    #[must_use]
    pub fn reports_on(&self) -> Option<String> {
        (self.problem.is_none() && self.on == Some(true))
            .then(|| format!("{} reports that the power is on", self.name()))
    }
}

/// The sockets of a node and what it refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinksReport {
    pub links: Vec<LinkCounters>,
    /// Datagrams dropped by the wire and authentic packets that nothing was done for, by reason (I9). Reasons that never came are not in it.
    pub rejected: SortedMap<String, u64>,
    /// Authentic payloads that this version cannot read.
    pub not_understood: u64,
    /// Packets for a node whose address is not known.
    pub no_address: u64,
}

/// One socket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCounters {
    pub link: u8,
    /// Address and port it is bound to, or is to be bound to.
    pub address: String,
    /// Why it is not bound, if it is not.
    pub problem: Option<String>,
    pub datagrams_in: u64,
    pub datagrams_out: u64,
    /// Sends and receives that the kernel refused.
    pub errors: u64,
}

/// A witness's report about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessReport {
    pub sockets: Vec<LinkCounters>,
    /// Datagrams that are not of this product, or name a cluster that is not served here.
    pub strange: u64,
    /// In the order of witness.yaml.
    pub clusters: Vec<WitnessCluster>,
}

/// A cluster that a witness votes in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessCluster {
    pub cluster: String,
    /// A fault of the witness's files or disk, with advice.
    pub problem: Option<String>,
    /// The file in which this witness stores its votes.
    pub state_file: String,
    /// The identity of that store; another one is another voter (R18). `None` while it does not
    /// vote.
    pub store: Option<StoreId>,
    /// The cluster as this voter sees it.
    pub status: Option<Box<Status>>,
    /// As [`LinksReport::rejected`].
    pub rejected: SortedMap<String, u64>,
}
