//! The messages that other threads and tasks send to the event loop.

use crate::control::ClientRequest;
use crate::history::HistoryPayload;
use crate::startup::reload::Successor;
use crate::watches::Watch;
use crm_core::data::operation::{OpResult, Operation};
use crm_core::data::readiness::{Findings, ReadinessOrder};
use crm_core::data::status::event::Event;
use crm_core::types::id::{GroupId, NodeId, OpId, ResourceId};
use crm_core::{Input, Shutdown};
use crm_wire::AuthKeys;
use tokio::sync::mpsc;

#[derive(Debug)]
pub(crate) enum LoopEvent {
    /// An input to pass to the core unchanged.
    Input(Input),
    /// An agent call finished. Its watches are installed before the core gets the result.
    Finished { operation: Box<Operation>, result: OpResult, watches: Vec<Watch> },
    /// A watch of this resource fired.
    Changed { group: GroupId, resource: ResourceId, what: String },
    /// A readiness check has ended. It has no findings if it gave way to a start or a stop.
    ReadinessChecked { order: Box<ReadinessOrder>, findings: Option<Findings> },
    /// A signal asks the daemon to exit.
    Signal(Shutdown),
    /// The check before a reload has finished.
    SuccessorChecked(Result<Successor, String>),
    /// An event raised by the daemon itself, not by the core.
    Event(Event),
    /// A round of probes of a silent node has ended.
    SilenceProbed(super::silence_probes::Round),
    /// The key file changed and is valid.
    Keys(Box<AuthKeys>),
    /// The key file changed and is unusable for this reason.
    KeysRefused(String),
    /// A history message to send to other nodes.
    History(HistoryPayload),
    /// A part of a list of connections to send to the other nodes.
    Connections(Vec<u8>),
    /// This stop of an address need not wait any longer for its clients to be reset.
    ConnectionsReset(OpId),
    /// The answer to a node's request.
    RequestMessage(NodeId, Vec<u8>),
    /// A question to all nodes for the revisions that this one lacks.
    RevisionsWanted(Vec<u8>),
    /// A request from a client of the control socket.
    ClientRequest(ClientRequest),
}

/// The sending end of the event loop's queue. Sending never blocks. The queue is bounded by its
/// sources: agent calls, connections, watches and one store writer.
#[derive(Clone, Debug)]
pub(crate) struct LoopSender(mpsc::UnboundedSender<LoopEvent>);

impl LoopSender {
    pub(crate) fn channel() -> (LoopSender, mpsc::UnboundedReceiver<LoopEvent>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        (LoopSender(sender), receiver)
    }

    /// Does nothing if the loop has already exited.
    pub(crate) fn send(&self, loop_event: LoopEvent) {
        let _ = self.0.send(loop_event);
    }

    pub(crate) fn input(&self, input: Input) {
        self.send(LoopEvent::Input(input));
    }

    pub(crate) fn event(&self, event: impl Into<Event>) {
        self.send(LoopEvent::Event(event.into()));
    }
}
