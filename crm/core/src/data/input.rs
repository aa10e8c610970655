//! Everything that can happen to a node. The shell creates these inputs, and the core learns
//! nothing in any other way.

use crate::data::address_probe::AddressFinding;
use crate::data::checks::{CheckRun, Health, LastProbe};
use crate::data::command::Command;
use crate::data::operation::OpResult;
use crate::data::packet::{KeyChange, Packet, RoleReport};
use crate::data::preview::{Preview, Scenario};
use crate::data::readiness::{Precheck, PrecheckAnswer};
use crate::types::id::{
    Digest, FenceId, GroupId, Incarnation, LinkId, NodeId, OpId, RequestId, ResourceId, ServiceId,
    WriteId,
};
use crate::types::time::{Span, Time};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline passed, or nothing happened at all.
    Wake,
    /// An authenticated message (I9 is proved by the wire, freshness by the core).
    Packet { link: LinkId, from: NodeId, incarnation: Incarnation, counter: u64, packet: Packet },
    /// Everything up to this write is on the disk.
    Written { write: WriteId },
    /// An [`crate::Output::StoreCounters`] with this counter of its own is on the disk.
    CountersStored { own: u64 },
    /// A write failed. The daemon answers nothing more and exits (AS1).
    WriteFailed { reason: String },
    /// An agent operation ended and none of its processes is left over.
    Finished { op: OpId, result: OpResult },
    /// The kernel or systemd reports a change of this resource. It should be checked.
    Changed { group: GroupId, resource: ResourceId, what: String },
    /// The role that a service reports on this node.
    RoleSeen { service: ServiceId, report: RoleReport },
    /// The verdict of a check has changed, or it has begun or ceased to waver.
    Checked { run: CheckRun, health: Health, last: LastProbe },
    /// The probe of a [`crate::Output::Reprobe`] has ended. If it changed the verdict, that came
    /// first.
    Reprobed { run: CheckRun, request: Time },
    /// A fencing request ended.
    Fenced { request: FenceId, result: FenceResult },
    /// A routine check or a drill, begun at `asked`, has read the power from the device with this
    /// id.
    PowerRead { target: NodeId, device: Digest, on: bool, asked: Time },
    /// A routine check or a drill has pinged the target's `sbd` daemon. If no answer came,
    /// `overdue_at` is the time by which a working daemon would have answered or reset its machine.
    SbdPinged { target: NodeId, device: Digest, overdue_at: Option<Time> },
    /// The shell has stored this verdict from an [`crate::Output::Miswired`].
    MiswiredRecalled { target: NodeId, device: Digest },
    /// The measured time within which every device of the other nodes powers its machine off.
    DevicesAct { within: Span },
    /// The address of `tiebreak` answered, or did not.
    Pinged { answered: bool },
    /// The machine of a silent node has begun or ceased to answer pings. This only ends waits.
    MachineProbed { node: NodeId, is_up: bool },
    /// The result of a [`crate::Output::ProbeAddresses`].
    AddressesProbed { request: Time, finding: AddressFinding },
    /// An operator's command.
    Operator { request: RequestId, command: Command },
    /// A client asks for the fullest status available. Answered by [`crate::Output::Status`].
    StatusWanted { request: RequestId },
    /// A client asks what would happen. Answered by [`crate::Output::Preview`], unless a packet is
    /// lost.
    PreviewWanted { request: RequestId, scenario: Scenario },
    /// The result of a [`crate::Output::DryRun`].
    DryRunEnded { from: NodeId, request: RequestId, preview: Box<Preview> },
    /// A client has a question for that node. Answered by [`crate::Output::Prechecked`], unless a
    /// packet is lost.
    PrecheckWanted { request: RequestId, node: NodeId, precheck: Box<Precheck> },
    /// The result of a [`crate::Output::Precheck`].
    PrecheckEnded { from: NodeId, request: RequestId, answer: PrecheckAnswer },
    /// The configuration file on this node has this digest; `None`: it cannot be read.
    /// `is_outdated`: it has no edit, but the shell has failed to rewrite it.
    DraftSeen { digest: Option<Digest>, is_outdated: bool },
    /// This node's shell has a message about keys for another node's shell.
    TellKeys { to: NodeId, change: KeyChange },
    /// The watchdog of this node is armed now, or is not.
    WatchdogArmed { armed: bool },
    /// The result of a readiness check (I11).
    Readiness(crate::data::readiness::ReadinessInput),
    /// The answer to the [`crate::Output::WitnessStore`] with this id.
    WitnessStore { id: u64, answer: crate::data::witness_store::StoreAnswer },
    /// The key that seals the value in the witness's store has changed.
    WitnessKeysChanged,
    /// End of the daemon.
    Shutdown { how: Shutdown },
    /// The command of an `Output::Reboot` has ended.
    RebootCommandEnded { since: crate::types::id::Stamp, error: Option<String> },
    /// An update command that this daemon instance has not been asked for runs, or has ended.
    Updating(bool),
}

/// How a daemon is told to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Shutdown {
    /// The machine goes down: move or stop the groups in order, leave, then halt (R14).
    Leave,
    /// The package is upgraded: leave everything running and halt.
    Keep,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FenceResult {
    /// The target had no running CPU and no I/O at some instant after the request (AS3).
    Off,
    /// Like `Off`, from a device that was ordered to cut the power and found it off.
    AlreadyOff,
    /// The device was only asked, and reports that the power is on.
    On,
    /// The device was only asked, and reports "off". That is no proof, but it rules out a machine
    /// that is merely paused.
    SeemsOff,
    /// Nothing is known about the power.
    Failed { reason: String },
}
