//! The planner: the state of all folders, when a plan is due, and what other components may ask.

mod next_record;
mod placement_input;
mod steps;

pub(crate) use next_record::finish_plan;

use crate::consensus::View;
use crate::data::packet::Leading;
use crate::data::record::Record;
use crate::planning::copies::Copies;
use crate::planning::databases::Databases;
use crate::planning::edits::{Delays, RevisionWatch};
use crate::planning::failures::FailureHistory;
use crate::planning::instructions::Instructions;
use crate::planning::last_placement::LastPlacement;
use crate::planning::moves::Moves;
use crate::planning::needs::NeedTimers;
use crate::planning::prechecks::Prechecks;
use crate::planning::runs::Runs;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::hashing::hash_by;
use crate::types::id::{Epoch, GroupId, NodeId};
use crate::types::time::Time;

/// What a coordinator remembers from one plan to the next. Each term begins with a new one.
#[derive(Clone, Debug)]
pub(crate) struct Planner {
    /// An input of the plan has changed.
    dirty: bool,
    wake_up: WakeUp,
    is_dry_run: bool,
    last: LastPlacement,
    instructions: Instructions,
    prechecks: Prechecks,

    copies: Copies,
    failures: FailureHistory,
    databases: Databases,
    runs: Runs,
    revision: RevisionWatch,
    needs: NeedTimers,
    moves: Moves,
}

// The last placement is derived from the other fields.
hash_by!(Planner: dirty wake_up instructions prechecks copies failures databases runs revision needs
    moves; without last is_dry_run);

/// The schedule.
impl Planner {
    pub(crate) fn new(epoch: Epoch) -> Planner {
        Planner {
            dirty: true,
            wake_up: WakeUp::default(),
            is_dry_run: false,
            last: LastPlacement::default(),
            instructions: Instructions::default(),
            prechecks: Prechecks::new(epoch),
            copies: Copies::new(epoch),
            failures: FailureHistory::default(),
            databases: Databases::default(),
            runs: Runs::default(),
            revision: RevisionWatch::default(),
            needs: NeedTimers::default(),
            moves: Moves::default(),
        }
    }

    /// An input of the plan has changed.
    pub(crate) fn replan(&mut self) {
        self.dirty = true;
    }

    pub(crate) fn plan_again_at(&mut self, at: Option<Time>) {
        self.wake_up.at(at);
    }

    /// Whether a plan is to be made now. Only one record is in flight at a time (R8).
    pub(crate) fn take_due_plan(&mut self, view: View<'_>, has_commands: bool) -> bool {
        self.dirty |= self.wake_up.take_if_due(view.env.now);
        view.may_propose() && (std::mem::take(&mut self.dirty) || has_commands)
    }

    /// When the coordinator has to plan, or its lease ends.
    pub(crate) fn deadline(&self, view: View<'_>, has_commands: bool) -> Option<Time> {
        let lease = view.coordinator_lease_until().filter(|until| *until > view.env.now)?;
        let has_work = view.may_propose() && (self.dirty || has_commands);
        let work = has_work.then(|| view.awaits_follower_until().unwrap_or(view.env.now));
        [Some(lease), self.wake_up.next(), work].into_iter().flatten().min()
    }

    /// From now on, no step waits for an agent.
    pub(crate) fn begin_dry_run(&mut self) {
        self.is_dry_run = true;
    }

    pub(crate) fn postpone_retries(&mut self) {
        self.failures.postpone_retries();
    }

    pub(crate) fn reset_retries(&mut self, group: Option<&GroupId>) {
        self.failures.reset_retries(group);
    }
}

/// What commands, heartbeats and the status read.
impl Planner {
    pub(crate) fn last(&self) -> &LastPlacement {
        &self.last
    }

    pub(crate) fn failures(&self) -> &FailureHistory {
        &self.failures
    }

    pub(crate) fn runs(&self) -> &Runs {
        &self.runs
    }

    pub(crate) fn moves(&self) -> &Moves {
        &self.moves
    }

    /// Whether everything that should run is served by its newest definition.
    pub(crate) fn all_groups_run(&self, scene: Scene<'_>, record: &Record) -> bool {
        let delays = Delays { last: &self.last, failures: &self.failures, runs: &self.runs };
        self.revision.all_groups_run(scene, delays, record)
    }

    /// How many checks of data and of moves this coordinator has asked for.
    pub(crate) fn checks_asked(&self) -> u64 {
        self.copies.requests().asked() + self.prechecks.requests().asked()
    }

    /// Adds the open requests for that node to a heartbeat.
    pub(crate) fn add_requests(&self, to: &NodeId, leading: &mut Leading) {
        leading.reprobe.clone_from(self.needs.requested_probes());
        leading.check_data = self.copies.requests().addressed_to(to);
        leading.check_moves = self.prechecks.requests().addressed_to(to);
        leading.successors = self.copies.successors_of(to);
    }
}

#[cfg(test)]
impl Planner {
    pub(crate) fn take_wake_up(&mut self) -> Option<Time> {
        std::mem::take(&mut self.wake_up).next()
    }

    pub(crate) fn try_again(&mut self, scene: Scene<'_>, next: &mut Record) {
        let (wake_up, out) = (&mut self.wake_up, &mut crate::outbox::Outbox::new());
        self.failures.try_again(scene, next, &self.last, wake_up, out);
    }
}
