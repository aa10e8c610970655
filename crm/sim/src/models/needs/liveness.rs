//! The liveness of `needs`. Once a cluster has healed, one more thing happens to a need, and the
//! groups must respond within bounds:
//!
//! - a group runs on a node where the need is healthy, if there is one;
//! - otherwise it is not touched, neither by the failure nor by its end, or it is stopped if it says so;
//! - `crm restart` of a service reaches every node, one at a time, and never under a group that needs it.

use crate::clock::{Micros, SECOND};
use crate::faults::Wish;
use crate::queue::Seat;
use crate::world::World;
use crm_collections::SortedMap;
use crm_core::types::id::GroupId;

const MOVES: &str = "a_group_runs_where_its_needs_are_healthy_within_bounds";
const STAYS: &str = "a_need_that_fails_everywhere_moves_nothing";
const ROLLS: &str = "a_service_restarts_one_node_at_a_time_after_its_groups_have_left";

/// From `crm clear` until the groups are at rest, and from the end of a fault until they may be.
const REST: Micros = 15 * SECOND;
/// How long the groups have to respond.
const BOUND: Micros = 30 * SECOND;
/// Longer than the pause after which a service that failed for that long is tried again.
const RECOVERY_MAX: Micros = 90 * SECOND;

#[derive(Clone, Debug)]
pub(crate) struct NeedTrial {
    event: TrialEvent,
    need: String,
    step: Step,
    since: Micros,
    /// The counts of starts when the event began.
    starts: SortedMap<GroupId, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TrialEvent {
    CheckFailsOnOwner(usize),
    CheckFailsEverywhere(usize),
    ServiceDiesOnOwner,
    ServiceIsRestarted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Rest,
    Event,
    Recovery,
}

impl World {
    /// Begins the trial, if the layout has a check and a service.
    pub(crate) fn begin_need_trial(&mut self) -> bool {
        let seed = self.plan.seed as usize;
        let check = seed / 4 % self.cluster.checks.len().max(1);
        let (Some(named), Some(service)) =
            (self.cluster.checks.get(check), self.cluster.everywhere.first())
        else {
            return false;
        };
        let (event, need) = match seed % 4 {
            0 => (TrialEvent::CheckFailsOnOwner(check), named.id.to_string()),
            1 => (TrialEvent::CheckFailsEverywhere(check), named.id.to_string()),
            2 => (TrialEvent::ServiceDiesOnOwner, service.id.to_string()),
            _ => (TrialEvent::ServiceIsRestarted, service.id.to_string()),
        };
        self.figures.coverage.expect(&[MOVES, STAYS, ROLLS]);
        let (step, since, starts) = (Step::Rest, self.now, SortedMap::new());
        self.health.trial = Some(NeedTrial { event, need, step, since, starts });
        // A call that hung before the healing may have left a failure, which would exclude a node.
        self.wish(0, Wish::Clear);
        true
    }

    /// Called every second. Returns whether the trial is over.
    pub(crate) fn continue_need_trial(&mut self) -> bool {
        let Some(mut trial) = self.health.trial.take() else { return true };
        let lasted = self.now - trial.since;
        match trial.step {
            Step::Rest if lasted >= REST => {
                (trial.step, trial.since) = (Step::Event, self.now);
                trial.starts.clone_from(&self.health.starts);
                self.strike_need(&trial);
            }
            Step::Event if lasted >= BOUND => {
                self.judge_response(&trial);
                (trial.step, trial.since) = (Step::Recovery, self.now);
                self.repair_needs();
            }
            Step::Recovery if lasted >= REST => match self.lacking() {
                None => {
                    self.judge_untouched(&trial);
                    *self.figures.faults.entry("need-trial").or_default() += 1;
                    return true;
                }
                Some(lacking) if lasted >= RECOVERY_MAX => self.blame(MOVES, lacking),
                Some(_) => {}
            },
            _ => {}
        }
        self.health.trial = Some(trial);
        false
    }

    fn strike_need(&mut self, trial: &NeedTrial) {
        self.trace.line(self.now, "*", "fault", format_args!("{:?}", trial.event));
        let first = self.cluster.dependents(&trial.need).next();
        let owner = first.and_then(|group| self.holder(&group.id)).unwrap_or_default();
        match trial.event {
            TrialEvent::CheckFailsOnOwner(check) => self.set_check(Some(owner), check, true),
            TrialEvent::CheckFailsEverywhere(check) => self.set_check(None, check, true),
            TrialEvent::ServiceDiesOnOwner => self.service_dies(owner, 0, true),
            TrialEvent::ServiceIsRestarted => {
                self.wish(owner, Wish::Restart { group: self.cluster.groups.len() });
            }
        }
    }

    fn holder(&self, group: &GroupId) -> Option<Seat> {
        self.machines.iter().position(|machine| machine.agents.holds_group(group))
    }

    fn starts_during(&self, trial: &NeedTrial, group: &GroupId) -> u64 {
        let count = |starts: &SortedMap<GroupId, u64>| starts.get(group).copied().unwrap_or(0);
        count(&self.health.starts) - count(&trial.starts)
    }

    fn judge_response(&mut self, trial: &NeedTrial) {
        let (cluster, need) = (self.cluster.clone(), trial.need.as_str());
        let fails_everywhere = matches!(trial.event, TrialEvent::CheckFailsEverywhere(_));
        for group in cluster.dependents(need) {
            let is_right = match self.holder(&group.id) {
                None => fails_everywhere && group.stops_on_need_failure,
                Some(_) if fails_everywhere && group.stops_on_need_failure => false,
                Some(seat) => {
                    self.runs_whole(seat, group)
                        && (fails_everywhere || self.need_holds(seat, need))
                }
            };
            let promise = if fails_everywhere { STAYS } else { MOVES };
            if self.judges(promise, None) && !is_right {
                let detail = format!("{:?}: {}", trial.event, self.scene(&group.id));
                self.blame(promise, detail);
            }
        }
        let starts = self.starts_during(trial, &GroupId::new(need));
        if trial.event == TrialEvent::ServiceIsRestarted && starts != cluster.nodes.len() as u64 {
            self.blame(ROLLS, format!("{need} was started {starts} times"));
        }
    }

    fn judge_untouched(&mut self, trial: &NeedTrial) {
        let cluster = self.cluster.clone();
        let mut staying = cluster.dependents(&trial.need).filter(|it| !it.stops_on_need_failure);
        if let TrialEvent::CheckFailsEverywhere(_) = trial.event
            && let Some(group) = staying.find(|it| self.starts_during(trial, &it.id) > 0)
        {
            self.blame(STAYS, format!("{} was started again: {}", group.id, self.scene(&group.id)));
        }
    }

    /// After every start and stop.
    pub(crate) fn judge_rolling_restart(&mut self) {
        let Some(NeedTrial {
            event: TrialEvent::ServiceIsRestarted, step: Step::Event, need, ..
        }) = &self.health.trial
        else {
            return;
        };
        self.figures.coverage.count(ROLLS, None);
        let seats = 0..self.cluster.nodes.len();
        let down: Vec<Seat> = seats.filter(|seat| !self.need_holds(*seat, need)).collect();
        let is_exposed = |seat: &Seat| {
            self.cluster.dependents(need).any(|it| self.machines[*seat].agents.holds_group(&it.id))
        };
        if down.len() > 1 || down.iter().any(is_exposed) {
            self.blame(ROLLS, format!("{need} is down on the machines {down:?}"));
        }
    }
}
