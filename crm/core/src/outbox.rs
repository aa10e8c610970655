//! How a component says what should happen outside itself.
//!
//! A component changes only its own state. Everything else goes into an [`Outbox`], which the node
//! works through in order when the call has returned. So a component does not see the result of
//! an effect during the call that asks for it.

use crate::data::output::Output;
use crate::data::packet::Message;
use crate::data::status::event::Event;
use crate::types::id::NodeId;
use std::convert::Infallible;

/// `E` lists the effects that the component may have on other components. By default it has none.
#[derive(Debug)]
pub(crate) struct Outbox<E = Infallible>(Vec<Item<E>>);

#[derive(Debug)]
pub(crate) enum Item<E> {
    /// For the shell.
    Output(Output),
    /// For the admitted daemon instance of a peer.
    Message(NodeId, Box<Message>),
    Effect(E),
}

impl<E> Outbox<E> {
    pub(crate) fn new() -> Outbox<E> {
        Outbox(Vec::new())
    }

    pub(crate) fn output(&mut self, output: Output) {
        self.0.push(Item::Output(output));
    }

    pub(crate) fn event(&mut self, event: impl Into<Event>) {
        self.output(Output::Event(event.into()));
    }

    pub(crate) fn send(&mut self, to: &NodeId, message: Message) {
        self.0.push(Item::Message(to.clone(), Box::new(message)));
    }

    pub(crate) fn push(&mut self, effect: E) {
        self.0.push(Item::Effect(effect));
    }

    pub(crate) fn into_items(self) -> Vec<Item<E>> {
        self.0
    }
}
