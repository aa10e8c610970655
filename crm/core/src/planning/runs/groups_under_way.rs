//! R35: a healthy copy of a service is not restarted while groups start, stop or move.
//!
//! A group that fails on its new node can then return to a service that still runs. And the order
//! of the nodes does not depend on how long a start takes, so a preview can tell it.

use super::Runs;
use crate::data::record::Record;
use crate::placement::Placement;
use crate::planning::wake_up::WakeUp;
use crate::types::time::{Span, Time};

/// A group may be waiting for the very restart that waits for it.
const WAIT_MAX: Span = Span::secs(10);

impl Runs {
    /// Whether restarts of services have to wait now.
    pub(super) fn awaits_groups(
        &mut self,
        now: Time,
        next: &Record,
        placement: &Placement,
        wake_up: &mut WakeUp,
    ) -> bool {
        let has_restarts = !next.rollouts.is_empty() || !next.intents.rolling.is_empty();
        if !has_restarts || !placement.groups().values().any(|choice| choice.is_unsettled) {
            self.awaits_groups_until = None;
            return false;
        }
        let until = *self.awaits_groups_until.get_or_insert(now + WAIT_MAX);
        if now < until {
            wake_up.at(Some(until));
        }
        now < until
    }
}
