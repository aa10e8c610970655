//! Events of the group `web` and the node `alpha`, for the tests of the history's readers.

use crm_core::data::status::event::{Event, EventData, GrantChange, MoveMotive, RestartCount};
use crm_core::types::time::Span;

/// The same event with a text from which nothing can be learnt.
pub(crate) fn reworded(data: EventData) -> Event {
    let event = Event::from(data);
    Event { text: format!("something of kind {}", event.kind), ..event }
}

pub(crate) fn running() -> EventData {
    EventData::GroupRunning { group: "web".into(), lasted: Span::ZERO }
}

pub(crate) fn stopping() -> EventData {
    EventData::GroupStopping { group: "web".into() }
}

pub(crate) fn decided(change: GrantChange, motive: MoveMotive) -> EventData {
    EventData::Decided { group: "web".into(), change, motive, reason: String::new() }
}

pub(crate) fn crashed() -> EventData {
    EventData::ResourceFailed { group: "web".into(), resource: "app".into(), reason: String::new() }
}

pub(crate) fn restarting() -> EventData {
    let restart = RestartCount { number: 1, allowed: 3, window: Span::secs(600) };
    let (group, resource) = ("web".into(), "app".into());
    EventData::ResourceRestarting { group, resource, reason: String::new(), restart }
}

pub(crate) fn given_up() -> EventData {
    EventData::GroupFailed { group: "web".into(), resource: "app".into(), reason: String::new() }
}

pub(crate) fn lost(lasted: Span) -> EventData {
    EventData::PeerLost { node: "alpha".into(), lasted, deadtime: lasted, owns_groups: true }
}

pub(crate) fn started() -> EventData {
    EventData::DaemonStarted { name: "alpha".into(), instance: String::new() }
}
