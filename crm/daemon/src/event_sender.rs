//! The handle with which a subsystem reports to the event loop without knowing the loop's types.
//!
//! All senders that derive from one channel feed its one queue. A message is converted on the
//! sending thread, so the loop receives the messages of all subsystems in the order of sending.

use crm_core::Input;
use crm_core::data::status::event::Event;
use std::fmt;
use std::sync::Arc;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Sends messages of type `M`, and never blocks. The queue has no limit of its own, because its
/// sources are bounded: agent calls, connections, watches and one store writer.
pub(crate) struct EventSender<M>(Arc<dyn Fn(M) + Send + Sync>);

impl<M: Send + 'static> EventSender<M> {
    pub(crate) fn channel() -> (EventSender<M>, UnboundedReceiver<M>) {
        let (sender, receiver) = unbounded_channel();
        (EventSender(Arc::new(move |message| drop(sender.send(message)))), receiver)
    }

    /// Returns a sender to the same queue for the messages of one subsystem.
    pub(crate) fn narrow<Part: Into<M>>(&self) -> EventSender<Part> {
        let whole = self.clone();
        EventSender(Arc::new(move |message: Part| whole.send(message.into())))
    }
}

impl<M> EventSender<M> {
    /// Does nothing if the loop has already exited.
    pub(crate) fn send(&self, message: M) {
        (self.0)(message);
    }
}

impl<M: From<Input>> EventSender<M> {
    /// Sends an input for the core.
    pub(crate) fn input(&self, input: Input) {
        self.send(input.into());
    }
}

impl<M: From<Event>> EventSender<M> {
    /// Sends an event for the log and the history.
    pub(crate) fn event(&self, event: impl Into<Event>) {
        self.send(M::from(event.into()));
    }
}

impl<M> Clone for EventSender<M> {
    fn clone(&self) -> Self {
        EventSender(self.0.clone())
    }
}

impl<M> fmt::Debug for EventSender<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EventSender")
    }
}

/// The messages of a subsystem that reports only in the core's own types.
#[derive(Debug)]
pub(crate) enum Notice {
    Input(Input),
    Event(Event),
}

impl From<Input> for Notice {
    fn from(input: Input) -> Notice {
        Notice::Input(input)
    }
}

impl From<Event> for Notice {
    fn from(event: Event) -> Notice {
        Notice::Event(event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc::error::TryRecvError;

    #[test]
    fn narrowed_senders_share_one_queue_which_closes_with_the_last_of_them() {
        let (all, mut inbox) = EventSender::<u32>::channel();
        let (bytes, flags) = (all.narrow::<u8>(), all.narrow::<bool>());
        bytes.send(7);
        all.send(300);
        flags.send(true);
        bytes.send(8);
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| inbox.try_recv().ok())), [7, 300, 1, 8]);

        drop((all, bytes));
        assert_eq!(inbox.try_recv(), Err(TryRecvError::Empty));
        drop(flags);
        assert_eq!(inbox.try_recv(), Err(TryRecvError::Disconnected));
    }
}
