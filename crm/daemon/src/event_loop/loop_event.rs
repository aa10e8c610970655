//! The messages in the event loop's queue, and how each subsystem's messages become one of them.

use crate::connections::ConnectionEvent;
use crate::control::ClientRequest;
use crate::event_sender::{EventSender, Notice};
use crate::executor::CallFinished;
use crate::file_thread::FileEvent;
use crate::history::HistoryPayload;
use crate::node_requests::message::Outgoing;
use crate::readiness::ReadinessChecked;
use crate::startup::reload::Successor;
use crate::watches::WatchFired;
use crm_core::data::status::event::Event;
use crm_core::types::id::{NodeId, OpId};
use crm_core::{Input, Shutdown};
use crm_wire::AuthKeys;

/// The sending end of the event loop's queue.
pub(crate) type LoopSender = EventSender<LoopEvent>;

#[derive(Debug)]
pub(crate) enum LoopEvent {
    /// An input to pass to the core unchanged.
    Input(Input),
    /// An agent call finished. Its watches are installed before the core gets the result.
    Finished(CallFinished),
    ReadinessChecked(ReadinessChecked),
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
    /// A question to all nodes for the revisions that are missing here.
    RevisionsWanted(Vec<u8>),
    /// A request from a client of the control socket.
    ClientRequest(ClientRequest),
}

impl From<Input> for LoopEvent {
    fn from(input: Input) -> LoopEvent {
        LoopEvent::Input(input)
    }
}

impl From<Event> for LoopEvent {
    fn from(event: Event) -> LoopEvent {
        LoopEvent::Event(event)
    }
}

impl From<Notice> for LoopEvent {
    fn from(notice: Notice) -> LoopEvent {
        match notice {
            Notice::Input(input) => LoopEvent::Input(input),
            Notice::Event(event) => LoopEvent::Event(event),
        }
    }
}

impl From<CallFinished> for LoopEvent {
    fn from(call: CallFinished) -> LoopEvent {
        LoopEvent::Finished(call)
    }
}

impl From<ReadinessChecked> for LoopEvent {
    fn from(check: ReadinessChecked) -> LoopEvent {
        LoopEvent::ReadinessChecked(check)
    }
}

impl From<WatchFired> for LoopEvent {
    fn from(watch: WatchFired) -> LoopEvent {
        let WatchFired { group, resource, what } = watch;
        LoopEvent::Input(Input::Changed { group, resource, what })
    }
}

impl From<ClientRequest> for LoopEvent {
    fn from(request: ClientRequest) -> LoopEvent {
        LoopEvent::ClientRequest(request)
    }
}

impl From<ConnectionEvent> for LoopEvent {
    fn from(event: ConnectionEvent) -> LoopEvent {
        match event {
            ConnectionEvent::ListPart(payload) => LoopEvent::Connections(payload),
            ConnectionEvent::ClientsReset(op) => LoopEvent::ConnectionsReset(op),
        }
    }
}

impl From<Outgoing> for LoopEvent {
    fn from(message: Outgoing) -> LoopEvent {
        match message {
            Outgoing::Answer(to, payload) => LoopEvent::RequestMessage(to, payload),
            Outgoing::RevisionsWanted(payload) => LoopEvent::RevisionsWanted(payload),
        }
    }
}

impl From<FileEvent> for LoopEvent {
    fn from(event: FileEvent) -> LoopEvent {
        match event {
            FileEvent::Input(input) => LoopEvent::Input(input),
            FileEvent::Event(event) => LoopEvent::Event(event),
            FileEvent::Keys(keys) => LoopEvent::Keys(keys),
            FileEvent::KeysRefused(problem) => LoopEvent::KeysRefused(problem),
            FileEvent::History(payload) => LoopEvent::History(payload),
            FileEvent::Revisions(message) => message.into(),
        }
    }
}
