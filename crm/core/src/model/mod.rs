//! The configuration as the core sees it: validated, complete, without YAML.
//!
//! Every default is already filled in. `crm-config` makes it from text; the core receives that
//! function from its shell and never parses anything itself.

mod affected_groups;
mod check;
mod committed_text;
mod exclusive_claims;
mod group;
mod needs;
mod planned_work;
mod readiness;
mod replicated_groups;
mod reset_connections;
mod resource;
mod resource_index;
mod role_policy;
mod server_settings;
mod service;
mod timing;
mod witness_store;

pub use check::{Check, HttpProbe, NamedCheck, Probe};
pub use committed_text::{join_committed, split_committed};
pub use group::{Failback, Follow, Group, OnDiskError, RestartPolicy, StandbyHooks};
pub use planned_work::{Drain, PREPARE_TIMEOUT, PlannedWork, RebootSettings};
pub use readiness::ReadinessConfig;
pub use reset_connections::ResetConnections;
pub use resource::{AgentClass, AgentRef, OnFail, Resource, ResourceOptions, Timeouts};
pub(crate) use resource_index::ResourceIndex;
pub use role_policy::{RolePolicy, WaitFor};
pub use server_settings::ServerSettings;
pub use service::{SERVER, Service, ServiceKind, SyncMode};
pub(crate) use timing::slack;
#[cfg(test)]
pub(crate) use timing::{DEVICE_MARGIN, first_turn};
pub use timing::{LeaseTimes, Timing};
pub use witness_store::{EtcdStore, S3Store, WitnessStore};

use crate::types::id::{CheckId, Digest, GroupId, NodeId, ServiceId};
use crate::types::time::Span;
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// Turns a configuration text into a model; given to the core by its shell, so that the core
/// needs no YAML. Must be deterministic. The error is one line for the operator.
pub type ParseConfig = fn(&str) -> Result<Cluster, String>;

/// Name under which the witness votes.
pub const WITNESS: &str = "witness";

/// A whole cluster, as configured.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    pub name: String,
    /// In the order of the file.
    pub nodes: Vec<NodeSpec>,
    /// A witness process.
    pub witness: Option<WitnessSpec>,
    /// The store that holds the witness's vote in place of a process.
    #[serde(default)]
    pub witness_store: Option<WitnessStore>,
    pub timing: Timing,
    pub fencing: Fencing,
    /// A machine that was fenced automatically is switched on again after the takeover.
    #[serde(default)]
    pub power_on_after_fencing: bool,
    /// An address that must answer pings before this node may fence in a tie.
    pub tiebreak_ping: Option<String>,
    /// In the order of the file.
    pub groups: Vec<Group>,
    pub services: Vec<Service>,
    /// The services with `kind: everywhere`, each as a group of one resource. `prefer` lists its
    /// `nodes`.
    #[serde(default)]
    pub everywhere: Vec<Group>,
    /// The checks that run on every node, in the order of the file.
    #[serde(default)]
    pub checks: Vec<NamedCheck>,
    /// Users who may change things, besides root: also the configuration, by which any program
    /// runs as root.
    pub operators: Vec<String>,
    /// Users who may start, stop and move the existing groups.
    #[serde(default)]
    pub operate_only: Vec<String>,
    /// The groups that set `reset_connections`. It is no part of [`Group`], which nodes store and
    /// exchange.
    #[serde(default)]
    pub reset_connections: SortedMap<GroupId, ResetConnections>,
    /// What is unsafe in the text but does not stop it from being in force.
    #[serde(default)]
    pub risks: Vec<ConfigRisk>,
    #[serde(default)]
    pub readiness: ReadinessConfig,
    #[serde(skip)]
    pub planned: PlannedWork,
}

/// Something unsafe in the configuration in force. `crm status` reports it until it is changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigRisk {
    /// Line in the text, from 1.
    pub line: u32,
    pub what: String,
    pub why: String,
    /// What to change.
    pub help: String,
}

/// A machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    pub id: NodeId,
    /// One address a link, same order on all nodes.
    pub links: Vec<String>,
    /// Whether it votes. Two to seven nodes vote by default, more only if configured.
    pub voter: bool,
    /// The watchdog device of this node, if one is to be armed.
    pub watchdog: Option<String>,
}

/// The witness: a voter that runs nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessSpec {
    pub address: String,
}

/// How a silent node is proved dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fencing {
    /// `fencing: none`: silence is the only evidence (H36).
    None,
    Devices {
        /// The devices of each node, ordered by level.
        devices: SortedMap<NodeId, Vec<FenceDevice>>,
        /// How long the side with fewer groups waits in a tie: as configured, or longer than the
        /// devices' worst case.
        delay: Span,
        /// The configuration sets the delay. Otherwise the measured times of the devices may
        /// shorten it.
        fixed: bool,
        /// The turns of a tie double up to this length. Like `delay`, it counts a timeout that is
        /// not written as 20 seconds, whatever the agent needs, because both sides must
        /// arrive at the same turns with any release. A longer turn is agreed through the
        /// record.
        #[serde(default)]
        longest_turn: Span,
    },
}

impl Fencing {
    /// The longest time that all levels of one node may take together, and a quarter more: by then
    /// the side that waits has seen that the other was faster.
    #[must_use]
    pub fn worst_case(&self) -> Span {
        let Fencing::Devices { devices, .. } = self else { return Span::ZERO };
        let longest = devices.keys().map(|node| self.longest(node)).max().unwrap_or_default();
        longest + Span(longest.0 / 4)
    }

    /// The longest time that the levels of `node` take, one after the other. The devices of one
    /// level work at the same time.
    #[must_use]
    pub fn longest(&self, node: &NodeId) -> Span {
        let slowest = |level: &[FenceDevice]| level.iter().map(|device| device.timeout).max();
        self.levels(node).filter_map(slowest).fold(Span::ZERO, |sum, timeout| sum + timeout)
    }

    /// The devices of `node`, ordered by level.
    #[must_use]
    pub fn devices_of(&self, node: &NodeId) -> &[FenceDevice] {
        match self {
            Fencing::Devices { devices, .. } => devices.get(node).map_or(&[], Vec::as_slice),
            Fencing::None => &[],
        }
    }

    /// The levels of `node`, in the order in which they are tried. A level succeeds if all of its
    /// devices do.
    pub fn levels(&self, node: &NodeId) -> impl Iterator<Item = &[FenceDevice]> {
        self.devices_of(node).chunk_by(|one, next| one.level == next.level)
    }

    /// Every method of every node.
    pub fn all_devices(&self) -> impl Iterator<Item = &FenceDevice> {
        let devices = match self {
            Fencing::Devices { devices, .. } => Some(devices),
            Fencing::None => None,
        };
        devices.into_iter().flat_map(SortedMap::values).flatten()
    }

    /// Whether a time that the nodes report of the devices is a measurement. For a device that
    /// never answered they report its timeout.
    #[must_use]
    pub fn is_measured(&self, acting: Span) -> bool {
        self.all_devices().all(|device| acting < device.timeout)
    }
}

/// One method to prove one node dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceDevice {
    /// Level 1 is tried first. The devices under one `all:` share their level.
    pub level: u32,
    /// `command`, or the name of a fence agent such as `fence_ipmilan`.
    pub agent: String,
    pub params: SortedMap<String, String>,
    /// After this long without an answer the request has failed.
    pub timeout: Span,
    /// It is known to switch the machine itself, as a BMC or a hypervisor does, and not an outlet.
    pub switches_machine: bool,
}

/// The fence agent that relies on a daemon on the machine that is to be fenced.
pub const SBD_AGENT: &str = "fence_sbd";

/// How operators name a device: `2` for level 2, and `2.1` for the first device under an `all:` on
/// that level.
#[must_use]
pub fn device_number(level: u32, part: Option<u32>) -> String {
    part.map_or_else(|| level.to_string(), |part| format!("{level}.{part}"))
}

impl FenceDevice {
    /// Identifies the device among those of its node, whatever its level and timeout. Daemons store
    /// and exchange it, so the formula must not change.
    #[must_use]
    pub fn id(&self) -> Digest {
        crate::types::digest::digest(format!("{} {:?}", self.agent, self.params).as_bytes())
    }

    /// Its position in its level, from 1; `None` if it is alone there. `devices` are all devices of
    /// its node.
    #[must_use]
    pub fn part_among(&self, devices: &[FenceDevice]) -> Option<u32> {
        let level = || devices.iter().filter(|device| device.level == self.level);
        let found = (1..).zip(level()).find(|(_, device)| device.id() == self.id());
        found.map(|(part, _)| part).filter(|_| level().count() > 1)
    }

    /// `device 2.1 (fence_apc)`
    #[must_use]
    pub fn name_among(&self, devices: &[FenceDevice]) -> String {
        format!("device {} ({})", device_number(self.level, self.part_among(devices)), self.agent)
    }

    /// Whether the device can be asked for the power without changing it. A `command` may switch
    /// off whatever it is asked, so only its `check` counts.
    #[must_use]
    pub fn can_be_asked(&self) -> bool {
        self.agent != "command" || self.params.contains_key("check")
    }
}

impl Cluster {
    /// The group of the managed service that this group follows.
    pub(crate) fn followed_primary(&self, group: &Group) -> Option<&Group> {
        let id = GroupId::new(group.follow.as_ref()?.service.as_str());
        self.managed_by(&id).and(self.group(&id))
    }

    #[must_use]
    pub fn node(&self, id: &NodeId) -> Option<&NodeSpec> {
        self.nodes.iter().find(|node| &node.id == id)
    }
    #[must_use]
    pub fn group(&self, id: &GroupId) -> Option<&Group> {
        self.groups.iter().find(|group| &group.id == id)
    }
    #[must_use]
    pub fn service(&self, id: &ServiceId) -> Option<&Service> {
        self.services.iter().find(|service| &service.id == id)
    }
    #[must_use]
    pub fn check(&self, id: &CheckId) -> Option<&NamedCheck> {
        self.checks.iter().find(|check| &check.id == id)
    }
    /// The `ping` checks that the group needs. They show whether a node has the clients' network.
    pub fn uplinks_of<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = &'a NamedCheck> {
        let pings = self.checks.iter().filter(|it| matches!(it.check.probe, Probe::Ping { .. }));
        pings.filter(|it| group.needs.iter().any(|need| need == it.id.as_str()))
    }
    /// For how long the group stays on an owner without a network. A move of data costs clients
    /// more than a short outage does.
    #[must_use]
    pub fn tolerated_outage(&self, group: &Group) -> Span {
        let has_data = |it: &Group| {
            let service = it.follow.as_ref().and_then(|it| self.service(&it.service));
            !it.is_stateless() || service.is_some_and(Service::is_managed)
        };
        let names = |one: &Group, other: &Group| {
            [&one.runs_with, &one.avoids, &one.requires].iter().any(|it| it.contains(&other.id))
        };
        let mut tied = self.groups.iter().filter(|it| names(group, it) || names(it, group));
        let moves_data = has_data(group) || tied.any(has_data);
        if moves_data { self.timing.tolerated_pause } else { Span::ZERO }
    }
    /// The services whose primary the cluster chooses.
    pub fn managed(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(|service| service.is_managed())
    }
    /// The managed service whose primary this group is.
    #[must_use]
    pub fn managed_by(&self, group: &GroupId) -> Option<&Service> {
        self.managed().find(|service| service.id.as_str() == group.as_str())
    }
    /// The nodes of a service, each with the address of its first link.
    #[must_use]
    pub fn peers_of(&self, service: &Service) -> SortedMap<NodeId, String> {
        let link = |id: &NodeId| Some((id.clone(), self.node(id)?.links.first()?.clone()));
        service.nodes.iter().filter_map(link).collect()
    }
    /// Whether `id` has at least one fencing device.
    #[must_use]
    pub fn has_device(&self, id: &NodeId) -> bool {
        match &self.fencing {
            Fencing::None => false,
            Fencing::Devices { devices, .. } => devices.get(id).is_some_and(|d| !d.is_empty()),
        }
    }
    /// Whether there is a witness, as a process or in a store.
    #[must_use]
    pub fn has_witness(&self) -> bool {
        self.witness.is_some() || self.witness_store.is_some()
    }
    /// Whether `id` votes when it is a member: voting nodes, and the witness.
    #[must_use]
    pub fn is_voter(&self, id: &NodeId) -> bool {
        if id.as_str() == WITNESS {
            return self.has_witness();
        }
        self.node(id).is_some_and(|node| node.voter)
    }
}
