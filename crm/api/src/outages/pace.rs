//! Predicts how long a planned move interrupts a group.

use crm_core::data::status::event::{Event, EventCode};
use crm_core::types::time::Span;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Stands in for a stop or a start that the history does not have.
const UNMEASURED: Span = Span::secs(10);

/// How long a group took to stop and to start, the last time.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Pace {
    pub stop: Option<Span>,
    pub start: Option<Span>,
    /// The stop of what has failed says nothing about that of a working group.
    has_failed: bool,
}

impl Pace {
    /// Takes the group's next event.
    pub fn tell(&mut self, event: &Event) {
        match event.code() {
            EventCode::GroupRunning | EventCode::GroupAdopted => {
                (self.start, self.has_failed) = (event.lasted.or(self.start), false);
            }
            EventCode::GroupStopped if !self.has_failed => {
                self.stop = event.lasted.or(self.stop);
            }
            EventCode::ResourceFailed | EventCode::StartFailed | EventCode::GroupFailed => {
                self.has_failed = true;
            }
            _ => {}
        }
    }

    pub(super) fn predicted_start(self) -> Duration {
        Duration::from_micros(self.start.unwrap_or(UNMEASURED).as_micros())
    }

    pub(super) fn predicted(self) -> Duration {
        let time = self.stop.unwrap_or(UNMEASURED) + self.start.unwrap_or(UNMEASURED);
        Duration::from_micros(time.as_micros())
    }
}
