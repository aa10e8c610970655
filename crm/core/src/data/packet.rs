//! The packets that nodes send to one another. The wire seals these; the core never sees bytes.

use crate::data::checks::CheckFault;
use crate::data::command::{Command, Outcome};
use crate::data::data_report::{CheckRequest, DataReport, Successor};
use crate::data::preview::{Preview, Scenario};
use crate::data::readiness::{Precheck, PrecheckAnswer};
use crate::data::record::Record;
use crate::data::replication::{CopyReport, Progress};
use crate::data::rollback::CounterReport;
use crate::data::status::{Duplicate, Status};
use crate::data::witness_store::StoreReport;
use crate::model::LeaseTimes;
use crate::types::hashing::hash_by;
use crate::types::id::{
    Digest, Epoch, GroupId, Incarnation, LockId, NodeId, ResourceId, ServiceId, Stamp, StoreId,
};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// One addressed message. The wire layer adds and authenticates the sender, its incarnation and a
/// counter that never repeats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    pub to: NodeId,
    /// Counts the packets of the sender's incarnation to this recipient. Each number is accepted
    /// once.
    pub number: u64,
    /// The incarnation of the recipient that the sender talks to. Only a packet that echoes the
    /// recipient's present incarnation changes anything (H14, H29).
    pub echo: Option<Incarnation>,
    /// The highest number that the sender has seen of that incarnation. It proves that this packet
    /// is newer than that one.
    pub seen: u64,
    pub minor_lowest: u8,
    pub minor_highest: u8,
    pub message: Message,
    /// The lock that the sender holds. It shows that an earlier holder has ended (R27).
    #[serde(default)]
    pub lock: Option<LockId>,
    /// The sender was told that another instance runs under its name (R27).
    #[serde(default)]
    pub refused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// An empty message that answers an incarnation that is not live yet (H29).
    Hello,
    Heartbeat(Heartbeat),
    /// R1. Asks whether the sender would be elected. It changes no state.
    PreVote {
        epoch: Epoch,
    },
    PreVoteReply {
        epoch: Epoch,
        granted: bool,
        stamp: Stamp,
    },
    /// R2.
    VoteRequest {
        epoch: Epoch,
    },
    Vote {
        epoch: Epoch,
        store: StoreId,
        record: Option<Box<Record>>,
    },
    /// Refuses a request, a record or a report, because the sender's epoch is higher.
    Behind {
        epoch: Epoch,
    },
    /// R8. Persist this.
    Propose {
        epoch: Epoch,
        record: Box<Record>,
    },
    /// Persisted exactly this stamp, with this store.
    Accepted {
        epoch: Epoch,
        stamp: Stamp,
        store: StoreId,
    },
    /// The sender lacks the configuration text of this stamp.
    ConfigWanted {
        stamp: Stamp,
    },
    /// R10. This stamp is committed, so apply it.
    Committed {
        epoch: Epoch,
        stamp: Stamp,
    },
    Report(Box<Report>),
    /// A command from a node that does not coordinate.
    Forward {
        request: u64,
        command: Box<Command>,
        /// The epoch of the coordinator that is meant.
        #[serde(default)]
        epoch: Option<Epoch>,
    },
    ForwardReply {
        request: u64,
        outcome: Outcome,
    },
    StatusWanted {
        request: u64,
    },
    StatusReply {
        request: u64,
        status: Box<Status>,
    },
    /// A node that is not a member yet asks for the record.
    Join {
        store: StoreId,
    },
    /// To a node that does not know of its removal: the committed record that omits it (R19).
    Removed {
        record: Box<Record>,
    },
    /// The new contents of the recipient's key files, for its shell. The core only checks that the
    /// message is fresh and from a member.
    Keys(KeyChange),
    /// R27. The sender has admitted that other instance under the recipient's name.
    NameInUse {
        #[serde(default)]
        by: Incarnation,
    },
    /// The sender's files under `same_files`.
    FileDigests(crate::data::readiness::FileDigests),
    /// To the owner of a group: the sender has stopped a second copy of it.
    CopyStopped(GroupId),
    /// To the coordinator, with the number of the request. The shell repeats a lost one.
    PreviewWanted(Box<(u64, Scenario)>),
    PreviewReply(Box<(u64, Preview)>),
    /// The users who own the data of the groups that the sender runs.
    DataOwners(crate::data::readiness::DataOwners),
    /// With the number of the request. The shell repeats a lost one.
    PrecheckWanted(Box<(u64, Precheck)>),
    PrecheckReply(Box<(u64, PrecheckAnswer)>),
    /// The coordinator has left in order, and its daemon ends.
    Farewell,
}

/// One step of a key rotation on all nodes. It is idempotent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeyChange {
    #[serde(default)]
    pub step: KeyStep,
    /// Number of the new key.
    #[serde(default)]
    pub number: u8,
    /// The new key, sealed once more with one that sender and recipient have.
    #[serde(default)]
    pub sealed: Vec<u8>,
    /// The number of the key that seals `sealed`.
    #[serde(default)]
    pub under: u8,
}

/// Each step is taken on every node before the next one is on any.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyStep {
    /// Accept it beside the others.
    #[default]
    Accept,
    /// Send with it.
    SendWith,
    /// Forget all others.
    DropOthers,
    /// Use the new key as the one that the nodes share with the witness.
    Witness,
}

/// The contents of a node's key files. The digests reveal nothing about the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeysHeld {
    /// The keys with which the node can open packets, by number.
    #[serde(default)]
    pub accepts: SortedMap<u8, u32>,
    /// The number of the key that the node's file names for sending.
    #[serde(default)]
    pub sends_with: u8,
    /// The key that the node shares with the witness.
    #[serde(default)]
    pub witness: Option<u32>,
}

/// Sent on every link, every keepalive, to every peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Counts the heartbeats on this link.
    pub beat: u64,
    /// The sender's clock, for the lease (R13) and the round trip.
    pub sent: Time,
    /// The recipient's last `sent` on this link and how long ago it came.
    pub heard: Option<(Time, Span)>,
    /// The epoch, and the stored state in the next fields, are on the sender's disk (H21).
    pub epoch: Epoch,
    pub stamp: Stamp,
    #[serde(rename = "obeyed")]
    pub applied: Stamp,
    pub store: StoreId,
    pub writes: u64,
    pub config: Digest,
    /// The node that the sender takes for the coordinator.
    pub coordinator: Option<NodeId>,
    /// Set by a coordinator.
    pub leading: Option<Leading>,
    /// Number of the sender's newest report.
    pub report: u64,
    /// Newest report of the recipient that the sender (a coordinator) has.
    pub report_seen: u64,
    /// Other nodes that the sender can reach. A `crm confirm-dead` for one of them is refused
    /// (R20).
    pub hears: Vec<NodeId>,
    /// Groups that the sender took on silence, without a committed grant (H36).
    pub taken: Vec<GroupId>,
    /// Filled in and read by the shell.
    #[serde(default)]
    pub keys: KeysHeld,
    /// The fencing devices that the sender has found miswired, each by its node and its id (R26).
    #[serde(default)]
    pub miswired: Vec<(NodeId, Digest)>,
    /// A second instance that sends under the recipient's name (R27).
    #[serde(default)]
    pub duplicate: Option<Duplicate>,
    /// To the coordinator: reachable nodes that receive its heartbeats (R28).
    #[serde(default)]
    pub receiving_you: Vec<NodeId>,
    /// The furthest log positions of each managed service that the sender knows (R29, R30).
    #[serde(default)]
    pub progress: SortedMap<ServiceId, Progress>,
    /// The sender's `cluster.yaml` differs from the configuration in force.
    #[serde(default)]
    pub config_differs: bool,
    /// Set if the witness is a store (R31).
    #[serde(default)]
    pub witness_store: Option<Box<StoreReport>>,
    /// Groups that the sender runs under a grant, if the two nodes may be on different sides (H35).
    #[serde(default)]
    pub serving: Vec<GroupId>,
    /// Set between nodes if a group has replicated data (R39).
    #[serde(default)]
    pub counters: Option<Box<CounterReport>>,
    /// The sender's daemon has failed to rewrite its `cluster.yaml`.
    #[serde(default)]
    pub config_outdated: bool,
    /// The groups that would not wait for a stale mark on the sender (R33).
    #[serde(default)]
    pub writes_alone: Vec<GroupId>,
}

/// The coordinator's part of a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Leading {
    /// Its first record of this epoch is committed, and its lease holds (H19).
    pub lease_holds: bool,
    /// Newest committed stamp of its epoch.
    pub committed: Option<Stamp>,
    /// Renews the recipient's lease: the recipient's send time, and the coordinator's own
    /// remaining lease (R13).
    pub renews: Option<(Time, Span)>,
    /// The recipient's groups that another reachable node has not reported stopped (R22).
    #[serde(default)]
    pub other_copies: SortedMap<GroupId, OtherCopy>,
    /// The named checks that the recipient is to probe at once, because a group waits to leave a
    /// node on which they fail. The time of that failure identifies the request.
    #[serde(default)]
    pub reprobe: SortedMap<String, Time>,
    /// The groups whose replicated resources the recipient is to check at once (R33).
    #[serde(default)]
    pub check_data: SortedMap<GroupId, CheckRequest>,
    /// The groups that are about to move to or from the recipient, which is to check them (R36).
    #[serde(default)]
    pub check_moves: SortedMap<GroupId, CheckRequest>,
    /// The recipient's frozen groups that another node with a working disk could take over (R45).
    #[serde(default)]
    pub successors: SortedMap<GroupId, Successor>,
}

/// A node that does not own a group and may run it all the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OtherCopy {
    #[serde(default)]
    pub node: NodeId,
    /// `Unknown` also if the node has not reported yet.
    #[serde(default)]
    pub phase: GroupPhase,
}

/// A node's report about itself to the coordinator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The committed record that the sender has applied. The report proves nothing for a newer one
    /// (H13).
    #[serde(rename = "obeyed")]
    pub applied: Stamp,
    /// Number of this report in the sender's incarnation.
    pub number: u64,
    pub groups: SortedMap<GroupId, GroupReport>,
    pub services: SortedMap<ServiceId, RoleReport>,
    /// Set if this instance's watchdog is armed: the times by which it stops its groups when its
    /// lease ends.
    pub armed: Option<LeaseTimes>,
    /// The sender is shutting down and wants its groups moved (R14).
    pub leaving: bool,
    /// Groups whose data this node could serve, where an agent observes that.
    pub eligible: SortedMap<GroupId, Eligibility>,
    /// Not yet counted failures, numbered in this incarnation.
    pub failures: Vec<FailureReport>,
    /// The measured time within which every device of the other nodes powers its machine off. Zero
    /// if unknown.
    #[serde(default)]
    pub devices_act: Span,
    /// The sender's copy of each managed service.
    #[serde(default)]
    pub copies: SortedMap<ServiceId, CopyReport>,
    /// The named checks and the everywhere services on the sender, by name.
    #[serde(default)]
    pub needs: SortedMap<String, crate::data::status::NeedReport>,
    /// `None` from a node that makes no readiness checks.
    #[serde(default)]
    pub readiness: Option<crate::data::readiness::ReadinessReport>,
    /// For each named check, the last request of [`Leading::reprobe`] whose result is in `needs`.
    #[serde(default)]
    pub reprobed: SortedMap<String, Time>,
    /// The sender applies no record of this epoch, because its history has diverged (H35).
    #[serde(default)]
    pub refuses: Option<Epoch>,
    /// Only during `crm reboot`.
    #[serde(default)]
    pub reboot: Option<Box<crate::data::reboot::RebootReport>>,
    /// The update command of `crm reboot` runs on the sender.
    #[serde(default)]
    pub is_updating: bool,
    /// The sender is the first daemon instance since its machine booted.
    #[serde(default)]
    pub is_first_since_boot: bool,
    /// The sender is shutting down, and still has time to wait for other copies (R47).
    #[serde(default)]
    pub waits_for_copies: bool,
}

impl Report {
    /// Why a `validate` command keeps this service from being restarted on the node.
    pub(crate) fn refused_restart(&self, service: &GroupId) -> Option<&String> {
        match self.groups.get(service).and_then(|managed| managed.validation.as_ref()) {
            Some(RestartValidation::Failed(reason)) => Some(reason),
            _ => self.needs.get(service.as_str())?.refused_restart.as_ref(),
        }
    }
}

/// State of one group on one node, as its executor knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupReport {
    pub phase: GroupPhase,
    /// Why it is not simply running or stopped.
    pub reason: Option<String>,
    /// Restart counter that this node has carried out.
    pub restarts_done: u64,
    /// Resources of an earlier definition may still run here, and the new one waits for them to
    /// stop.
    pub redefining: bool,
    /// The users of the group's resources that would make a stop fail, as its agents report.
    #[serde(default)]
    pub in_use: Option<String>,
    /// The first resource whose check fails, or else one whose check cannot be run. After the group
    /// has left for a failed check, that check.
    #[serde(default)]
    pub check_fault: Option<CheckFault>,
    /// Why clients get no service although every resource runs.
    #[serde(default)]
    pub frozen: Option<String>,
    #[serde(default)]
    pub data: Option<Box<DataReport>>,
    #[serde(default)]
    pub validation: Option<RestartValidation>,
    /// For each volume, the users who own its data, as `NAME=UID` words.
    #[serde(default)]
    pub data_owners: SortedMap<ResourceId, String>,
    /// How many resources run undisturbed, while those that an edit has appended do not run yet.
    #[serde(default)]
    pub extended_from: Option<u32>,
    /// One of its addresses cannot work on this node, for example for lack of a carrier.
    #[serde(default)]
    pub address_unusable: bool,
    /// The resources that a waiting edit would add.
    #[serde(default)]
    pub withheld: Vec<ResourceId>,
    /// A planned move has to wait for its agents' `prepare`.
    #[serde(default)]
    pub is_unprepared: bool,
    /// The result of its drain, until the move has ended.
    #[serde(default)]
    pub connections_cut: Option<u32>,
    /// Its disk does not answer on this node.
    #[serde(default)]
    pub awaits_disk: bool,
    #[serde(default)]
    pub deferred: Option<Box<DeferredChange>>,
    /// Its planned stop waits for a drain, and no resource has stopped yet.
    #[serde(default)]
    pub can_resume: bool,
    /// Why an agent could not prepare or drain it in a planned move.
    #[serde(default)]
    pub move_fault: Option<String>,
}

/// The resources of a group whose edit or repair has to wait. A preview begins from these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct DeferredChange {
    /// How many of the first resources are those of the configuration.
    pub kept: u32,
    /// The resources after those, which belong to earlier definitions.
    pub outgoing: Vec<ResourceId>,
    /// The position of the first resource that does not run.
    pub first_down: Option<u32>,
    /// All resources from this position on are stopped.
    pub stopped_from: u32,
}

impl GroupReport {
    /// Why the group goes on by an earlier definition.
    pub(crate) fn held_edit(&self) -> Option<&String> {
        match &self.validation {
            Some(RestartValidation::Failed(why)) if self.redefining => Some(why),
            _ => None,
        }
    }
}

/// Why the last planned restart has not begun.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartValidation {
    /// A `validate` command has not ended yet.
    Running,
    Failed(String),
}

/// Phases of a group on one node. Anything but `Stopped` may be running.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum GroupPhase {
    /// Not checked yet by this daemon instance, or a status check gave no clear answer.
    #[default]
    Unknown,
    /// Every resource is proved stopped and no operation is open (H15).
    Stopped,
    Starting,
    Running,
    Stopping,
    /// A start failed here; everything is proved stopped again.
    Failed,
    /// A stop failed or hung: may run, nothing more is tried (R21).
    StopFailed,
}

impl GroupPhase {
    /// Proves that nothing of the group runs here.
    #[must_use]
    pub fn is_stopped(self) -> bool {
        matches!(self, GroupPhase::Stopped | GroupPhase::Failed)
    }

    /// The node has found or started something of the group, and has not stopped all of it.
    #[must_use]
    pub fn is_active(self) -> bool {
        self != GroupPhase::Unknown && !self.is_stopped()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RoleReport {
    /// `None`: unknown, which is never a role.
    pub role: Option<String>,
    pub attributes: SortedMap<String, String>,
}

/// Whether a node could serve a group's data; missing or unknown is no.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Eligibility {
    pub eligible: Option<bool>,
    pub reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FailureReport {
    pub number: u64,
    pub group: GroupId,
    pub resource: ResourceId,
    pub kind: FailureKind,
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailureKind {
    /// A start failed, or restarts in place are used up: the group should move.
    Start,
    /// A running resource failed and its group should move.
    Run,
    /// A stop failed or hung.
    Stop,
    /// A running resource failed and is left as it is (`on_fail: block`): the group stays, for the
    /// operator.
    Block,
}

impl FailureKind {
    pub(crate) fn ends_with_definition(self) -> bool {
        matches!(self, FailureKind::Start | FailureKind::Run)
    }
}

hash_by!(Packet: to echo message; without number seen minor_lowest minor_highest lock refused);
hash_by!(Heartbeat: sent heard epoch stamp applied store config coordinator leading hears taken
    serving miswired receiving_you progress witness_store writes_alone;
    without beat writes report report_seen keys duplicate config_differs counters config_outdated);
hash_by!(Report: readiness applied refuses groups services needs armed leaving eligible failures
    copies devices_act reboot is_updating is_first_since_boot waits_for_copies;
    without number reprobed);

impl OtherCopy {
    /// The node has reported that something of the group is there. Otherwise it has not finished
    /// its status checks, or has not reported at all.
    pub(crate) fn is_known(&self) -> bool {
        self.phase != GroupPhase::Unknown
    }

    pub(crate) fn reason(&self) -> String {
        let node = &self.node;
        match self.phase {
            GroupPhase::Unknown => {
                format!("the start waits until node {node} reports that the group is stopped there")
            }
            GroupPhase::StopFailed => format!(
                "the start waits because node {node} failed to stop its copy; stop it there by \
                 hand, then run `crm clear`"
            ),
            _ => format!("the start waits until node {node} has stopped its copy"),
        }
    }
}
