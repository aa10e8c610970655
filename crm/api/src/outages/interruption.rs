//! One outage of a group.

use crm_core::data::status::event::RestartCount;
use crm_core::types::id::{GroupId, NodeId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A period in which no node served a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interruption {
    pub group: GroupId,
    /// The node that served it before.
    pub from: Option<NodeId>,
    /// The node that has served it since.
    pub to: Option<NodeId>,
    /// Since the Unix epoch.
    pub began: Duration,
    pub ended: Option<Duration>,
    /// The cause of the outage, in one sentence.
    pub cause: String,
    /// A failure began it, not an operator or a planned move.
    #[serde(default)]
    pub fault: bool,
    /// An operator began it, with `crm stop` or `crm migrate`.
    #[serde(default)]
    pub by_operator: bool,
    /// The failure of a resource that began it, in one sentence.
    #[serde(default)]
    pub failure: Option<String>,
    /// Set if it began with a restart in place.
    #[serde(default)]
    pub restart: Option<RestartCount>,
    /// The findings and decisions during the outage, in order.
    pub evidence: Vec<String>,
    /// An operator had stopped the group, so this is no outage.
    #[serde(default)]
    pub stopped: bool,
    /// It ended without a restart, when whatever hindered the clients had passed.
    #[serde(default)]
    pub kept_running: bool,
    /// For a planned move: the time that its stop and its start took before.
    #[serde(default)]
    pub predicted: Option<Duration>,
    /// For this long after `began` the group's node was silent, and may still have served it.
    #[serde(default)]
    pub unsure: Duration,
    /// It began before `began`, at a time that is not known.
    #[serde(default)]
    pub began_earlier: bool,
    /// `began` and `ended` on the clock of [`crate::StampedEvent::number`].
    #[serde(default)]
    pub began_number: u64,
    #[serde(default)]
    pub ended_number: Option<u64>,
}

impl Interruption {
    /// How long it lasted, or has lasted until `now`.
    #[must_use]
    pub fn lasted(&self, now: Duration) -> Duration {
        self.ended.unwrap_or(now).saturating_sub(self.began)
    }

    /// Whether it may have been shorter than [`lasted`](Interruption::lasted).
    #[must_use]
    pub fn is_upper_bound(&self) -> bool {
        !self.unsure.is_zero()
    }

    /// How long it has lasted when the history's clock shows `number`.
    #[must_use]
    pub fn age(&self, number: u64) -> Duration {
        Duration::from_micros(number.saturating_sub(self.began_number))
    }
}
