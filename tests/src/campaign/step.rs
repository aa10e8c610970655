//! One line of a site's table: a fault or a command, and what must come of it.

use super::failure::Verdict;
use super::state::Campaign;

/// The owner is the node that has acknowledged the latest row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Owner,
    Standby,
}

/// What a step does to a healthy pair, before anything is repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The owner's server is not even restarted.
    KeepsRunning,
    /// The owner serves again, and the standby never does.
    Stays,
    TakesOver,
    /// Either node serves.
    Serves,
    /// Clients may have to wait for the repair.
    MayWait,
}

/// It gets the node on the step's side.
type Action<S> = Box<dyn Fn(&mut Campaign<S>, usize) -> Verdict>;

pub struct Step<S> {
    pub(super) name: String,
    pub(super) side: Side,
    pub(super) outcome: Outcome,
    pub(super) action: Action<S>,
    pub(super) overlaps: bool,
    pub(super) is_possible: fn(&Campaign<S>) -> bool,
    pub(super) is_timed: bool,
    pub(super) has_one_cause: bool,
}

impl<S: 'static> Step<S> {
    /// A step that needs a healthy pair, and whose outage the nodes must record.
    pub fn new(
        name: impl Into<String>,
        side: Side,
        outcome: Outcome,
        action: impl Fn(&mut Campaign<S>, usize) -> Verdict + 'static,
    ) -> Self {
        Step {
            name: name.into(),
            side,
            outcome,
            action: Box::new(action),
            overlaps: false,
            is_possible: |_| true,
            is_timed: true,
            has_one_cause: false,
        }
    }

    /// It may also come before or after others that have this mark, with no repair in between.
    #[must_use]
    pub fn overlapping(self) -> Self {
        Step { overlaps: true, ..self }
    }

    /// The same, but after others only if this holds.
    #[must_use]
    pub fn overlapping_if(self, is_possible: fn(&Campaign<S>) -> bool) -> Self {
        Step { is_possible, ..self.overlapping() }
    }

    /// It consists of several faults, or stops the service on purpose.
    #[must_use]
    pub fn untimed(self) -> Self {
        Step { is_timed: false, ..self }
    }

    /// It must not open more than two pages.
    #[must_use]
    pub fn with_one_cause(self) -> Self {
        Step { has_one_cause: true, ..self }
    }

    /// For a site whose status is never clean. Only its rows must be kept.
    #[must_use]
    pub fn without_promise(self) -> Self {
        let is_kept = self.outcome == Outcome::KeepsRunning;
        Step { outcome: if is_kept { self.outcome } else { Outcome::MayWait }, ..self.untimed() }
    }

    /// `prepare` comes first, and is no fault.
    #[must_use]
    pub fn after(self, prepare: fn(&mut Campaign<S>) -> Verdict) -> Self {
        let action = move |campaign: &mut Campaign<S>, node: usize| {
            prepare(campaign)?;
            (self.action)(campaign, node)
        };
        Step { action: Box::new(action), ..self }
    }

    /// A step of both, one after the other. The sides stay those of the beginning.
    #[must_use]
    pub fn then(self, next: Step<S>, outcome: Outcome) -> Self {
        let (name, side) = (format!("{}, then {}", self.name, next.name), self.side);
        let both = move |campaign: &mut Campaign<S>, node: usize| {
            (self.action)(campaign, node)?;
            campaign.is_calm = false;
            (next.action)(campaign, if next.side == side { node } else { 1 - node })
        };
        Step::new(name, side, outcome, both).untimed()
    }
}

impl std::fmt::Display for Side {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if *self == Side::Owner { "owner" } else { "standby" })
    }
}
