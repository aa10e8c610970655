//! The kinds of problems, each with its code, its headline and its gravity.

use super::{Gravity, NAMED};
use crate::formatting::{lasting, names};
use crm_core::data::checks::CheckFailure;
use crm_core::data::data_report::Resync;
use crm_core::data::readiness::ReadinessFault;
use crm_core::data::status::Warning;
use crm_core::data::status::event::LinkFault;
use crm_core::types::id::{GroupId, NodeId, ResourceId, ServiceId};
use serde::ser::{Error, SerializeMap};
use serde::{Serialize, Serializer};
use serde_json::Value;
use std::time::Duration;

/// The kind of a problem. The serialised name of a variant is its stable code;
/// docs/troubleshooting.md lists the codes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// `acts_alone` is the local node if it looks after groups without a quorum.
    #[error("there is no quorum, so {}", without_quorum(.acts_alone.as_ref(), .running))]
    NoQuorum { acts_alone: Option<NodeId>, running: Vec<GroupId>, all_served: bool },
    #[error("the cluster is stopped by an operator")]
    ClusterStopped,
    #[error("maintenance is on: nothing is started, stopped, moved or fenced{}", .by.as_ref().map(|by| format!("; {by} has had it on")).unwrap_or_default())]
    Maintenance { by: Option<String> },
    #[error("{0} is in maintenance: it is not started, stopped or moved, and raises no alerts")]
    GroupMaintenance(GroupId),
    #[error("{} down", subject(.0, "is", "are"))]
    GroupDown(Vec<GroupId>),
    #[error("{} may be down", names(.0, NAMED))]
    GroupMaybeDown(Vec<GroupId>),
    /// This node is at fault, or the group's node is known to be running.
    #[error("{} not visible from here, and probably still served", subject(.0, "is", "are"))]
    GroupOutOfSight(Vec<GroupId>),
    #[error("{} blocked", subject(.0, "is", "are"))]
    GroupBlocked(Vec<GroupId>),
    #[error("{} starting", subject(.0, "is", "are"))]
    GroupStarting(Vec<GroupId>),
    #[error("{} stopping", subject(.0, "is", "are"))]
    GroupStopping(Vec<GroupId>),
    #[error("{} in an unknown state", subject(.0, "is", "are"))]
    GroupUnknown(Vec<GroupId>),
    #[error("{} no other node to go to", subject(.0, "has", "have"))]
    NoOtherNode(Vec<GroupId>),
    #[error("{} stopped", subject(.0, "is", "are"))]
    GroupStopped(Vec<GroupId>),
    #[error("{} a node after a failure", subject(.0, "avoids", "avoid"))]
    FailedOnNode(Vec<GroupId>),
    #[error("{group} runs on {node} without {resource}")]
    ResourceFailed { group: GroupId, node: NodeId, resource: ResourceId },
    #[error("this node, {0}, is cut off from the cluster")]
    NodeIsolated(NodeId),
    #[error("a firewall on this node, {node}, drops the heartbeats of {}", names(.from, NAMED))]
    HeartbeatsDropped { node: NodeId, from: Vec<NodeId>, port: u16 },
    #[error("link {link} has a fault on node {node}")]
    LinkFault { node: NodeId, link: u8, fault: LinkFault },
    #[error("{group} is served on {node}, but degraded: {resource}: {reason}")]
    GroupDegraded { group: GroupId, node: NodeId, resource: ResourceId, reason: String },
    #[error("{} frozen", subject(.0, "is", "are"))]
    GroupFrozen(Vec<GroupId>),
    #[error("{resource} of {group} is at risk on {}", names(.nodes, NAMED))]
    DataRisk { group: GroupId, resource: ResourceId, nodes: Vec<NodeId>, finding: String },
    #[error("{resource} of {group} on {}", names(.nodes, NAMED))]
    DataNote { group: GroupId, resource: ResourceId, nodes: Vec<NodeId>, finding: String },
    #[error("the copy of {group} on {node} needs a full resync")]
    CopyRolledBack { group: GroupId, node: NodeId },
    #[error("{resource} of {group} is being resynchronised")]
    Resyncing { group: GroupId, resource: ResourceId, progress: Resync },
    /// `began` is a time in RFC 3339.
    #[error(
        "{} down for {bound}{} and {} again",
        subject(.groups, "was", "were"),
        lasting(Duration::from_millis(*.millis)),
        if .groups.len() == 1 { "runs" } else { "run" }
    )]
    GroupRecovered {
        groups: Vec<GroupId>,
        millis: u64,
        began: String,
        #[serde(skip)]
        bound: &'static str,
    },
    #[error("{group} is left running on {node}, but the check of {resource} fails")]
    CheckFailing { group: GroupId, node: NodeId, resource: ResourceId, failure: CheckFailure },
    #[error("the check of {resource} in {group} cannot be run on {node}")]
    CheckUnknown { group: GroupId, node: NodeId, resource: ResourceId },
    #[error("the check of service {service} does not pass on {node}")]
    ServiceCheck { service: ServiceId, node: NodeId },
    /// `finding` names the certificate, and `expires` is a time in RFC 3339.
    #[error(
        "{finding} on {} {} at {expires}",
        names(.nodes, NAMED),
        if *.has_expired { "expired" } else { "expires" }
    )]
    CertificateExpiry { finding: String, nodes: Vec<NodeId>, expires: String, has_expired: bool },
    #[error("{resource} of {group} was repaired {count} times")]
    RepeatedRepairs { group: GroupId, resource: ResourceId, count: u32 },
    #[error("the alert service is not running on node {0}")]
    AlertServiceStopped(NodeId),
    #[error("{recipient} has not taken {}", if *.count == 1 { "an alert".to_owned() } else { format!("{count} alerts") })]
    AlertsUndelivered { recipient: String, count: usize },
    #[error("{} cannot fail over to {node}", names(.groups, NAMED))]
    NotReady { groups: Vec<GroupId>, node: NodeId, fault: ReadinessFault },
    #[error("{node} is not known to be ready for {}", names(.groups, NAMED))]
    ReadinessUnknown { groups: Vec<GroupId>, node: NodeId, older_release: bool },
    #[error("a second copy of {}{} runs on {node}", names(.groups, NAMED), .resource.as_ref().map(|id| format!(" ({id})")).unwrap_or_default())]
    SecondCopy { groups: Vec<GroupId>, node: NodeId, resource: Option<ResourceId> },
    #[error("node {node} has a fault")]
    NodeUnfit { node: NodeId, fault: ReadinessFault },
    #[error("{} on {node} is set up wrongly", .group.as_ref().map_or("fencing", GroupId::as_str))]
    SetupFault { node: NodeId, group: Option<GroupId>, finding: String },
    #[error("link {link} loses large datagrams from {from} to {to}")]
    LargeDatagramsLost { from: NodeId, to: NodeId, link: u8 },
    #[error("the clock of {ahead} is {seconds} s ahead of that of {behind}")]
    ClockSkew { ahead: NodeId, behind: NodeId, seconds: u64 },
    #[error("node {0} is back")]
    NodeRestarted(NodeId),
    #[error("node {0} is silent")]
    NodeSilent(NodeId),
    #[error("node {0} is off")]
    NodeOff(NodeId),
    #[error("node {0} has not been reachable yet")]
    NodeUnseen(NodeId),
    #[error("node {0} has left the cluster")]
    NodeLeft(NodeId),
    #[error("node {0} is reachable but has not joined yet")]
    NodeJoining(NodeId),
    #[error("node {0} does not vote yet")]
    NodeNotVoting(NodeId),
    #[error("node {0} is in standby")]
    NodeStandby(NodeId),
    #[error("`crmd` on node {0} refused a reload, and keeps running as before")]
    ReloadRefused(NodeId),
    #[error("two machines run as node {node}{}", if *.is_local { ", and this is the second one" } else { "" })]
    DuplicateNode { node: NodeId, is_local: bool },
    #[error("a second machine waits to replace node {0}")]
    ReplacementWaits(NodeId),
    #[error("{} between {from} and {to} works one way only", .link.map_or("the connection".to_owned(), |link| format!("link {link}")))]
    OneWayLink { from: NodeId, to: NodeId, link: Option<u8> },
    #[error("the fencing device of node {node} ({agent}) cannot be used from here")]
    DeviceFailed { node: NodeId, agent: String },
    #[error("fencing device {number} ({agent}) of node {node} is miswired")]
    DeviceMiswired { node: NodeId, number: String, agent: String },
    #[error("the watchdog of node {node} is configured, but cannot prove that node dead")]
    WatchdogNotInEffect { node: NodeId },
    #[error("{finding}")]
    ConfigRisk { finding: String },
    #[error("service {service} is not set up")]
    ServiceNotSetUp { service: ServiceId },
    #[error("service {service} has no primary")]
    NoPrimary { service: ServiceId },
    #[error("writes to service {service} hang, because no synchronous standby confirms them")]
    CommitsWait { service: ServiceId },
    #[error("service {service} has no standby that can take over")]
    NoStandby { service: ServiceId },
    #[error("the standby of service {service} on {node} does not keep up with the primary")]
    StandbyBehind { service: ServiceId, node: NodeId },
    #[error("the server of service {service} on {node} has a fault")]
    ServerFault { service: ServiceId, node: NodeId },
    #[error("{count} transactions of service {service} are only on {node}")]
    TransactionsLost { service: ServiceId, node: NodeId, count: u64 },
    #[error("{count} commits of service {service} were acknowledged without the standby")]
    CommitsUnreplicated { service: ServiceId, count: u64 },
    #[error("the server of service {service} on {node} has not accepted all its settings")]
    SettingsRefused { service: ServiceId, node: NodeId },
    #[error("{node} overrides {} of service {service}", names(.settings, NAMED))]
    SettingsOverridden { service: ServiceId, node: NodeId, settings: Vec<String> },
    #[error("service {service} has a pending restart on {}", names(.nodes, NAMED))]
    PendingRestart { service: ServiceId, nodes: Vec<NodeId>, settings: Vec<String> },
    #[error("the nodes of service {service} differ in {}", names(.settings, NAMED))]
    SettingsDiffer { service: ServiceId, settings: Vec<String> },
    /// `lacks_service`: one of the needs is an everywhere service.
    #[error(
        "{group} {} on {node} without a healthy {}",
        if *.lacks_service { "cannot serve its clients" } else { "runs" },
        names(.needs, NAMED)
    )]
    NeedsUnmet { group: GroupId, node: NodeId, needs: Vec<String>, lacks_service: bool },
    #[error("service {service} is not healthy on {}", names(.nodes, NAMED))]
    ServiceUnhealthy { service: ServiceId, nodes: Vec<NodeId> },
    #[error("service {service} is stopped by an operator")]
    ServiceStopped { service: ServiceId },
    #[error("service {service} is being restarted on {}", names(.nodes, NAMED))]
    ServiceRestarting { service: ServiceId, nodes: Vec<NodeId> },
    #[error("the last edit of service {service} has not reached {}", names(.nodes, NAMED))]
    ServiceOutdated { service: ServiceId, nodes: Vec<NodeId>, waits_for: Option<NodeId> },
    #[error("{group} still runs with its previous configuration on {node}")]
    ChangeWaits { group: GroupId, node: NodeId },
    #[error("the move of {group} to {node} has not begun")]
    MoveWaits { group: GroupId, node: NodeId },
    #[error("a planned move of {group} would be less smooth than configured")]
    MoveFault { group: GroupId },
    #[error("`crm reboot` is under way")]
    Rebooting,
    #[error("`crm reboot` has failed")]
    RebootFailed,
    #[error("check {check} fails on {}", names(.nodes, NAMED))]
    NodeCheckFailed { check: String, nodes: Vec<NodeId> },
    #[error("check {check} has no result on {}", names(.nodes, NAMED))]
    NodeCheckUnknown { check: String, nodes: Vec<NodeId> },
    /// A node's warning, under the warning's own code.
    #[error("{0}")]
    #[serde(untagged)]
    Warning(Warning),
}

impl ProblemKind {
    pub(super) fn gravity(&self) -> Gravity {
        match self {
            Self::NoQuorum { all_served: false, .. }
            | Self::GroupDown(_)
            | Self::GroupMaybeDown(_)
            | Self::GroupBlocked(_)
            | Self::GroupFrozen(_)
            | Self::GroupStarting(_)
            | Self::GroupStopping(_)
            | Self::CheckFailing { .. }
            | Self::ServiceNotSetUp { .. }
            | Self::NoPrimary { .. }
            | Self::CommitsWait { .. }
            | Self::NeedsUnmet { lacks_service: true, .. }
            // Both nodes may accept writes.
            | Self::Warning(Warning::RoleDisputed { .. }) => Gravity::Down,
            Self::ClusterStopped
            | Self::Maintenance { .. }
            | Self::GroupMaintenance(_)
            | Self::ServiceOutdated { waits_for: None, .. }
            | Self::NodeStandby(_)
            | Self::MoveWaits { .. }
            | Self::MoveFault { .. }
            | Self::Rebooting
            | Self::ReadinessUnknown { .. }
            | Self::ClockSkew { .. }
            | Self::DataNote { .. }
            // The stale copy has a line of its own.
            | Self::Resyncing { .. }
            | Self::NodeRestarted(_)
            | Self::GroupStopped(_)
            | Self::FailedOnNode(_)
            | Self::ServiceStopped { .. }
            | Self::ServiceRestarting { .. }
            | Self::PendingRestart { .. }
            | Self::SettingsDiffer { .. }
            | Self::RepeatedRepairs { .. }
            | Self::GroupRecovered { .. } => Gravity::Note,
            _ => Gravity::Risk,
        }
    }

    /// The node, if this is one of the stages from its failure to its return. A node that needs a
    /// reboot gives up its groups and its copies, as a lost one does.
    #[must_use]
    pub fn absent_node(&self) -> Option<&NodeId> {
        match self {
            Self::NodeSilent(node)
            | Self::NodeIsolated(node)
            | Self::NodeOff(node)
            | Self::NodeUnseen(node)
            | Self::NodeLeft(node)
            | Self::NodeJoining(node)
            | Self::NodeNotVoting(node)
            | Self::NodeUnfit { node, fault: ReadinessFault::NeedsReboot { .. } } => Some(node),
            _ => None,
        }
    }

    /// The service whose fault this is.
    pub(super) fn service(&self) -> Option<&ServiceId> {
        match self {
            Self::ServiceCheck { service, .. }
            | Self::ServiceNotSetUp { service }
            | Self::NoPrimary { service }
            | Self::CommitsWait { service }
            | Self::NoStandby { service }
            | Self::StandbyBehind { service, .. }
            | Self::ServerFault { service, .. }
            | Self::SettingsRefused { service, .. }
            | Self::SettingsOverridden { service, .. }
            | Self::ServiceOutdated { service, .. }
            | Self::ServiceUnhealthy { service, .. } => Some(service),
            _ => None,
        }
    }

    /// The stable name, such as `node-silent`.
    #[must_use]
    pub fn code(&self) -> String {
        let fields = self.code_and_details(serde_json::value::Serializer).unwrap_or_default();
        fields.get("code").and_then(Value::as_str).unwrap_or_default().to_owned()
    }

    /// Writes `code`, and the variant's named fields as `details`. An unnamed field is left out,
    /// because it repeats the problem's `groups` or `node`.
    pub(super) fn code_and_details<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut map = out.serialize_map(None)?;
        match serde_json::to_value(self).map_err(S::Error::custom)? {
            Value::Object(variant) => {
                for (code, fields) in &variant {
                    map.serialize_entry("code", code)?;
                    if fields.is_object() {
                        map.serialize_entry("details", fields)?;
                    }
                }
            }
            code => map.serialize_entry("code", &code)?,
        }
        map.end()
    }
}

/// `db is`, or `db, web and 198 more are`.
fn subject(groups: &[GroupId], one: &str, several: &str) -> String {
    format!("{} {}", names(groups, NAMED), if groups.len() == 1 { one } else { several })
}

fn without_quorum(acts_alone: Option<&NodeId>, running: &[GroupId]) -> String {
    match (acts_alone, names(running, NAMED)) {
        (None, _) => "nothing is started, moved or taken over".to_owned(),
        (Some(_), _) if running.is_empty() => "changes are refused".to_owned(),
        (Some(node), groups) => {
            format!("changes are refused; {node} keeps {groups} running on its own")
        }
    }
}
