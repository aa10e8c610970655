//! Everything a node asks its shell to do, in order.
//!
//! The order is a contract: outputs are carried out as they come, except that a [`Output::Write`]
//! need not be finished before later outputs; whatever depends on it is held back by the core
//! itself until [`crate::Input::Written`].

use crate::data::address_probe::GroupAddress;
use crate::data::checks::{CheckOrder, CheckRun};
use crate::data::command::Outcome;
use crate::data::operation::Operation;
use crate::data::packet::{KeyChange, Packet};
use crate::data::preview::{Preview, Scenario};
use crate::data::readiness::{PrecheckAnswer, PrecheckTask};
use crate::data::record::Stored;
use crate::data::rollback::DiskCounters;
use crate::data::status::Status;
use crate::data::status::event::Event;
use crate::model::{Cluster, FenceDevice};
use crate::types::id::{
    Digest, FenceId, GroupId, LinkId, NodeId, OpId, RequestId, ResourceId, WriteId,
};
use crate::types::time::{Span, Time};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Seal and send. Loss is expected and repaired by the core.
    Send {
        to: Destination,
        packet: Box<Packet>,
        /// The version to write it in (see [`crate::data::encoding`]).
        minor: u8,
    },
    /// Make this durable, then answer `Written` (AS1). Later writes replace earlier ones.
    Write {
        write: WriteId,
        stored: Box<Stored>,
    },
    /// Make these durable, then answer `CountersStored`. If no answer comes, the core asks again.
    StoreCounters(DiskCounters),
    /// Call an agent.
    Run(Box<Operation>),
    /// Call the hook agent for a group that does not run here. It ends with `Finished` like any
    /// call.
    RunHook(Box<Operation>),
    /// Kill the whole tree of a call; it still ends with `Finished`.
    Cancel {
        op: OpId,
    },
    /// Forget the watches of a resource that was stopped.
    Unwatch {
        group: GroupId,
        resource: ResourceId,
    },
    /// Repeat this check, and report each new verdict with [`crate::Input::Checked`].
    StartCheck(Box<CheckOrder>),
    StopCheck {
        run: CheckRun,
    },
    /// Begin the next probe of this check now, or as soon as the present one has ended. Answer with
    /// [`crate::Input::Reprobed`].
    Reprobe {
        run: CheckRun,
        request: Time,
    },
    /// Prove `target` dead by `device`, or ask for its power.
    Fence {
        request: FenceId,
        target: NodeId,
        device: Box<FenceDevice>,
        order: Order,
    },
    /// The request is no longer wanted; a late success is dropped by the core anyway (H27).
    CancelFence {
        request: FenceId,
    },
    /// Switch this fenced machine on again. No answer is expected.
    PowerOn {
        target: NodeId,
    },
    /// Ask the tie-break address for an answer.
    Ping {
        address: String,
    },
    /// Find out whether other machines answer for these addresses, and whether this one has a
    /// network. Always answer with [`crate::Input::AddressesProbed`].
    ProbeAddresses {
        request: Time,
        addresses: Vec<GroupAddress>,
    },
    /// A device silenced a reachable node this long after the order. The shell should store the
    /// measurement.
    Acted {
        target: NodeId,
        device: Box<FenceDevice>,
        took: Span,
    },
    /// Ask the devices of this node for the power soon; each answer is an
    /// [`crate::Input::PowerRead`].
    CheckDevices {
        target: NodeId,
    },
    /// Store this verdict on the device with this id, and recall it after a restart.
    Miswired {
        target: NodeId,
        device: Digest,
        miswired: bool,
    },
    Reply {
        request: RequestId,
        outcome: Outcome,
    },
    /// Answers `StatusWanted`: the coordinator's view, or this node's own when that is out of
    /// reach.
    Status {
        request: RequestId,
        status: Box<Status>,
    },
    /// Call [`crate::Node::dry_run`] on a copy of this node, without delaying the original. Answer
    /// with [`crate::Input::DryRunEnded`].
    DryRun {
        from: NodeId,
        request: RequestId,
        scenario: Box<Scenario>,
    },
    Preview {
        request: RequestId,
        preview: Box<Preview>,
    },
    /// Make these checks, unless they are under way for this request. Answer with
    /// [`crate::Input::PrecheckEnded`].
    Precheck {
        from: NodeId,
        request: RequestId,
        tasks: Vec<PrecheckTask>,
        limit: Span,
    },
    Prechecked {
        request: RequestId,
        answer: PrecheckAnswer,
    },
    Event(Event),
    /// The configuration in use changed: addresses of peers, files to rewrite.
    Configured {
        cluster: Arc<Cluster>,
        text: Arc<str>,
    },
    Watchdog(WatchdogDuty),
    /// A member sets the contents of this node's key files.
    ChangeKeys {
        from: NodeId,
        change: KeyChange,
    },
    /// Make a request to the store that holds the witness's vote. Answer with
    /// [`crate::Input::WitnessStore`].
    WitnessStore(Box<crate::data::witness_store::StoreRequest>),
    /// Stop the daemon now.
    Halt {
        reason: String,
        failed: bool,
    },
    /// Only for a shell that makes readiness checks.
    MoveStep(Box<crate::data::planned_move::MoveOrder>),
    Reboot(Box<crate::data::reboot::RebootOrder>),
}

/// How far a fencing device may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Order {
    /// Asks whether the power is on. "Off" proves nothing yet, and "on" outweighs a proof.
    ReadPower,
    /// Proves that the power is off already. A machine that is on stays on.
    Confirm,
    /// Cuts the power. The fence agent is killed at `until`. After that the device is only queried,
    /// and "off" is still a proof.
    Cut { until: Option<Time> },
}

/// Where a packet goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Over this link of that node.
    Link { node: NodeId, link: LinkId },
    /// Over every link of that node.
    Node(NodeId),
    /// To the address given to a daemon that is to join.
    Contact,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchdogDuty {
    /// Open it if need be, with this margin (W), and feed it.
    Feed { margin: Span },
    /// Close it with the magic character: everything is stopped.
    Disarm,
}
