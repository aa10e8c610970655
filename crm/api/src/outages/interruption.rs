//! One outage of a group.

use crate::formatting::lasting;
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
    /// The node and the error of the last start that failed during it.
    #[serde(default)]
    pub failed_start: Option<String>,
    /// The operator's command after which it ended, such as ``root (812) ran `crm clear db` ``.
    #[serde(default)]
    pub command: Option<String>,
    /// Only a silence points to it, so the group may be served all the same.
    #[serde(default)]
    pub unconfirmed: bool,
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

    /// Its length until `now`, and how sure that is.
    #[must_use]
    pub fn length(&self, now: Duration) -> String {
        format!("{}{}", self.bound(), lasting(self.lasted(now)))
    }

    /// The words that precede its length.
    #[must_use]
    pub fn bound(&self) -> &'static str {
        match self {
            Interruption { began_earlier: true, .. } => "at least ",
            _ if self.is_upper_bound() || self.unconfirmed => "up to ",
            _ => "",
        }
    }

    /// What ended it, and the error of the last failed start. Empty while it lasts.
    #[must_use]
    pub fn ending(&self) -> String {
        let end = match (&self.to, &self.command) {
            _ if self.ended.is_none() => return String::new(),
            (None, _) if self.stopped => "its start failed".to_owned(),
            (None, _) => "an operator stopped it".to_owned(),
            (Some(to), Some(command)) => format!("{to} served it after {command}"),
            (Some(to), None) if self.stopped => format!("an operator started it on {to}"),
            (Some(to), None) if self.to != self.from => format!("{to} took over"),
            (Some(_), None) if self.kept_running => "that passed without a restart".to_owned(),
            (Some(to), None) => format!("the cluster restarted it on {to}"),
        };
        match &self.failed_start {
            Some(error) => format!("{end}; the last failed start: {error}"),
            None => end,
        }
    }

    /// How it began and how it ended. The status, the page and the alerts all quote this.
    #[must_use]
    pub fn account(&self) -> String {
        let cause = self.failure.as_ref().unwrap_or(&self.cause);
        match self.ending() {
            end if end.is_empty() => cause.clone(),
            end => format!("{cause}; then {end}"),
        }
    }

    /// How long it has lasted when the history's clock shows `number`.
    #[must_use]
    pub fn age(&self, number: u64) -> Duration {
        Duration::from_micros(number.saturating_sub(self.began_number))
    }
}
