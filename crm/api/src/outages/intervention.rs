//! Decides whether an operator's command has ended an outage, or the cluster by itself.

use super::moment::Moment;
use crm_core::data::status::event::{EventData, FenceCause};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A command that nothing follows within this time was about something else.
const TAKES_EFFECT: Duration = Duration::from_secs(10);

/// Reads the events during one outage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Intervention {
    command: Option<(Moment, String)>,
    /// A start is under way, so a command comes too late to be its cause.
    is_starting: bool,
}

impl Intervention {
    pub(super) fn tell(&mut self, event: &EventData, at: Moment) {
        match event {
            EventData::Operator { by, command, .. } if !self.is_starting => {
                self.command = Some((at, format!("{by} ran `{command}`")));
            }
            EventData::GroupStarting { .. } | EventData::GroupRestarting { .. } => {
                self.forget_old(at);
                self.is_starting = true;
            }
            EventData::Retrying { .. }
            | EventData::RetryingHere { .. }
            | EventData::ResourceRestarting { .. } => {
                (self.command, self.is_starting) = (None, true);
            }
            EventData::StartFailed { .. }
            | EventData::GroupFailed { .. }
            | EventData::CannotRunNow { .. } => *self = Intervention::default(),
            EventData::Fencing { cause, .. } if *cause != FenceCause::Operator => {
                self.command = None;
            }
            _ => {}
        }
    }

    /// The outage ends now. Returns the command that has led to that.
    pub(super) fn finish(&mut self, at: Moment) -> Option<String> {
        self.forget_old(at);
        std::mem::take(self).command.map(|(_, command)| command)
    }

    fn forget_old(&mut self, at: Moment) {
        self.command.take_if(|(then, _)| !self.is_starting && at.since(*then) > TAKES_EFFECT);
    }
}
