//! Checks that every group that can run does so within a time limit after the faults are repaired,
//! and that nothing moves afterwards (I4).

use crate::clock::{Micros, SECOND};
use crate::faults::Wish;
use crate::faults::plan::Begin;
use crate::models::agents::Mood;
use crate::models::machine::Machine;
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use crm_core::data::command::Outcome;
use crm_core::data::operation::Action;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::Reason;
use crm_core::model::Group;
use crm_core::types::id::{GroupId, NodeId, RequestId};

/// The progress of the checks at the end of a run.
#[derive(Clone, Debug, Default)]
pub struct Phases {
    stage: Stage,
    deadline: Micros,
    since: Micros,
    wishes: Vec<(Wish, Option<RequestId>, bool)>,
    /// Commands from before the healing were still open when the operator tidied up.
    overtaken: bool,
    /// The operator has not run `crm clear` yet, and waits for the retries.
    is_unaided: bool,
    starts: usize,
    pub done: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Faults,
    Converging,
    Quiet,
    NeedTrial,
    Surviving,
}

impl World {
    /// Ends every fault. Machines get power, daemons are started, devices and agents are good.
    pub(crate) fn heals(&mut self) {
        self.healed = true;
        self.operator_heals();
        self.trace.line(self.now, "*", "heals", format_args!(""));
        self.armed.clear();
        for (at, datagram) in self.network.heal(self.now) {
            self.queue.push(at, WorldEvent::Arrives(datagram));
        }
        self.devices.moods.clear();
        self.pings_fail = false;
        self.store.troubles.clear();
        self.repair_needs();
        self.repair_drbd();
        for seat in 0..self.machines.len() {
            self.disk_answers(seat);
            let machine = &mut self.machines[seat];
            machine.disk.slowness = 0;
            machine.disk.fails = false;
            machine.agents.mood = Mood::default();
            machine.boots_fast = false;
            if machine.frozen_until.is_some() {
                machine.frozen_until = Some(self.now);
                self.queue.push(self.now, WorldEvent::Thaws { seat });
            }
            let at = self.now + self.random.power.between(SECOND, 5 * SECOND);
            self.queue.push(at, WorldEvent::PowerOn { seat });
            let boot = self.machines[seat].boot;
            self.queue.push(at, WorldEvent::DaemonStarts { seat, boot });
        }
        let nodes = self.plan.layout.nodes.len();
        let groups = self.plan.layout.groups.len() + self.cluster.everywhere.len();
        let mut wishes = vec![Wish::StartCluster, Wish::Maintenance { on: false }];
        wishes.push(Wish::Apply { revision: 0 });
        wishes.extend((0..nodes).map(|node| Wish::Online { node }));
        wishes.extend((0..groups).map(|group| Wish::Start { group }));
        wishes.push(Wish::Clear);
        self.phases.wishes = wishes.into_iter().map(|wish| (wish, None, false)).collect();
        self.phases.is_unaided = self.plan.seed % 3 == 2;
        self.phases.stage = Stage::Converging;
        self.phases.deadline = self.now + HEAL_MAX;
        self.queue.push(self.now + 6 * SECOND, WorldEvent::TidiesUp);
        self.queue.push(self.now + SECOND, WorldEvent::Phase);
    }

    /// Gives the commands that let a healed cluster run everything, and repeats them until they are
    /// answered.
    pub(crate) fn tidies_up(&mut self) {
        if self.phases.stage != Stage::Converging {
            return;
        }
        if self.gives_up_lost_witness() {
            return self.queue.push(self.now + 5 * SECOND, WorldEvent::TidiesUp);
        }
        // The operator starts each daemon that has exited on purpose.
        for seat in 0..self.machines.len() {
            self.boot(seat);
            if self.machines[seat].daemon.is_none() {
                let boot = self.machines[seat].boot;
                self.queue.push(self.now + SECOND, WorldEvent::DaemonStarts { seat, boot });
            }
        }
        let mut wishes = std::mem::take(&mut self.phases.wishes);
        // A call that hung before the healing may fail after the first `clear`.
        let again = self.lacking().is_some() || self.a_stop_failed();
        if again && wishes.iter().all(|(_, _, done)| *done) {
            let clear = wishes.iter_mut().filter(|(wish, _, _)| *wish == Wish::Clear);
            clear.for_each(|(_, request, done)| (*request, *done) = (None, false));
        }
        let waits = self.an_earlier_command_waits();
        if std::mem::replace(&mut self.phases.overtaken, waits) && !waits {
            wishes.iter_mut().for_each(|(_, request, done)| (*request, *done) = (None, false));
        }

        let withholds_clear = self.withholds_clear();
        for (wish, request, done) in &mut wishes {
            let answer = request.and_then(|request| self.operator.answer(request));
            *done = *done || matches!(answer, Some(Outcome::Done { .. }));
            let is_withheld = withholds_clear && *wish == Wish::Clear;
            if !*done && !is_withheld {
                let seat = self.random.power.index(self.plan.layout.nodes.len());
                *request = self.wish(seat, *wish);
            }
        }
        self.phases.wishes = wishes;
        self.queue.push(self.now + 5 * SECOND, WorldEvent::TidiesUp);
    }

    /// A witness that had one of two votes has lost its disk, so no quorum can form. After a minute
    /// the operator switches it off and confirms it dead. Returns whether that is under way.
    fn gives_up_lost_witness(&mut self) -> bool {
        let has_waited = self.now + HEAL_MAX >= self.phases.deadline + 60 * SECOND;
        let Some((_, record)) = self.newest_committed() else { return false };
        if !has_waited || !self.plan.layout.witness || record.voters.len() != 2 {
            return false;
        }

        let witness = self.machines.len() - 1;
        let Machine { id, disk, .. } = &self.machines[witness];
        let is_lost = record.voters.get(id).is_some_and(|store| *store != disk.durable().store);
        let other = record.voters.keys().find(|voter| *voter != id);
        let Some(survivor) = other.and_then(|voter| self.seat_of(voter)).filter(|_| is_lost) else {
            return false;
        };
        if self.machines[witness].powered {
            self.power_off(witness, "switched off by the operator");
        } else {
            self.wish(survivor, Wish::ConfirmDead { node: witness });
        }
        true
    }

    /// In a third of the runs, everything must run again before the operator types `crm clear`.
    fn withholds_clear(&mut self) -> bool {
        if !self.phases.is_unaided {
            return false;
        }
        let excuse = self.a_stop_failed().then_some("a failed stop waits for the operator");
        if excuse.is_some() || self.lacking().is_none() {
            self.judges("groups_recover_without_crm_clear", excuse);
            self.phases.is_unaided = false;
        }
        self.phases.is_unaided
    }

    /// Checks the progress of the recovery, once a second.
    pub(crate) fn phase(&mut self) {
        match self.phases.stage {
            Stage::Faults => return,
            Stage::Converging => {
                let tidy = !self.phases.overtaken
                    && !self.an_earlier_command_waits()
                    && self.phases.wishes.iter().all(|(_, _, done)| *done);
                let lacking = self.lacking();
                if tidy
                    && lacking.is_none()
                    && self.all_vote()
                    && self.all_serve()
                    && !self.devices.are_busy()
                    && !self.anything_changes()
                    && !self.a_stop_failed()
                    && !self.a_failback_is_due()
                    && self.newest_committed().is_none_or(|(_, it)| it.intents.rolling.is_empty())
                {
                    self.judges("every_group_that_can_run_runs_within_bounds", None);
                    self.judges("every_node_votes_again_within_bounds", None);
                    self.judges("an_operator_is_answered_within_bounds", None);
                    let took = (self.now + HEAL_MAX - self.phases.deadline) / SECOND;
                    *self.figures.healed.entry(took).or_default() += 1;
                    self.enter(Stage::Quiet, QUIET + SETTLE);
                } else if self.now >= self.phases.deadline {
                    let detail = match lacking {
                        Some(lacking) => lacking,
                        None if !tidy => {
                            let last = self.operator.answers.last();
                            self.blame(
                                "an_operator_is_answered_within_bounds",
                                format!("{last:?}"),
                            );
                            return;
                        }
                        None if self.all_vote() => {
                            "all groups run, but not everything is at rest: a call that changes something, a failed stop, a device or a daemon".to_owned()
                        }
                        None => {
                            let voters = self.newest_committed().map(|(_, r)| r.voters.clone());
                            self.blame(
                                "every_node_votes_again_within_bounds",
                                format!("{voters:?}"),
                            );
                            return;
                        }
                    };
                    self.blame("every_group_that_can_run_runs_within_bounds", detail);
                    return;
                }
            }
            Stage::Quiet => {
                let settled = self.now >= self.phases.since + SETTLE;
                let starts = self.starts_so_far();
                if !settled {
                    self.phases.starts = starts;
                } else if starts > self.phases.starts {
                    self.blame("no_ping_pong", "a healed cluster starts things again".to_owned());
                    return;
                } else if let Some(lacking) = self.lacking() {
                    self.blame("no_ping_pong", format!("a healed cluster falls back: {lacking}"));
                    return;
                }
                if self.now >= self.phases.deadline {
                    self.judges("no_ping_pong", None);
                    if self.begin_need_trial() {
                        self.enter(Stage::NeedTrial, 0);
                    } else if !self.inject_last_crash() {
                        return;
                    }
                }
            }
            Stage::NeedTrial => {
                if self.continue_need_trial() && !self.inject_last_crash() {
                    return;
                }
            }
            Stage::Surviving => {
                let lacking = self.lacking();
                if lacking.is_none() {
                    self.judges("the_loss_of_one_machine_is_survived_within_bounds", None);
                    let took = (self.now - self.phases.since) / SECOND;
                    *self.figures.survived.entry(took).or_default() += 1;
                    self.phases.done = true;
                    return;
                }
                // A start that hung before the healing may fail only now, with a long timeout: it
                // is tried again.
                if self.now >= self.phases.deadline {
                    let detail = lacking.unwrap_or_default();
                    self.blame("the_loss_of_one_machine_is_survived_within_bounds", detail);
                    return;
                }
            }
        }
        self.queue.push(self.now + SECOND, WorldEvent::Phase);
    }

    /// Takes one more machine down for good, or ends the run if the plan names none.
    fn inject_last_crash(&mut self) -> bool {
        let Some(seat) = self.plan.last_blow else {
            self.phases.done = true;
            return false;
        };
        self.machines[seat].lost = true;
        self.power_off(seat, "lost for good");
        self.enter(Stage::Surviving, SURVIVE_MAX);
        true
    }

    fn enter(&mut self, stage: Stage, lasts: Micros) {
        self.trace.line(self.now, "*", "phase", format_args!("{stage:?}"));
        self.phases.stage = stage;
        self.phases.since = self.now;
        self.phases.deadline = self.now + lasts;
        self.phases.starts = self.starts_so_far();
    }

    fn starts_so_far(&self) -> usize {
        self.truth.starts.values().map(Vec::len).sum()
    }

    /// No daemon is gone or about to end.
    fn all_serve(&self) -> bool {
        self.machines.iter().all(|m| m.daemon.as_ref().is_some_and(|daemon| !daemon.ending))
    }

    /// A call that hung before the healing may still fail, and take a group that runs with it.
    fn anything_changes(&self) -> bool {
        let mut calls = self.machines.iter().flat_map(|machine| machine.agents.children().values());
        calls.any(|call| call.action != Action::Status)
    }

    /// Whether a stop has failed, so that the resource may still run. A watchdog is about to reset
    /// the machine, or an operator's command has the resource checked again.
    fn a_stop_failed(&self) -> bool {
        self.machines.iter().any(|machine| {
            machine.daemon.as_ref().is_some_and(|daemon| {
                let status = daemon.node.status(machine.clock.read(self.now));
                // The daemon's knowledge of other nodes may be outdated.
                let mut services =
                    status.everywhere.iter().filter_map(|service| service.nodes.get(&machine.id));
                services.any(|report| report.phase == Some(GroupPhase::StopFailed))
                    || status.groups.iter().any(|group| {
                        group.phase == GroupPhase::StopFailed
                            && group.owner.as_ref() == Some(&machine.id)
                    })
            })
        })
    }

    /// A failback after its configured delay is part of the healing, and no ping-pong.
    fn a_failback_is_due(&self) -> bool {
        let daemons = self.machines.iter().filter_map(|it| Some((it, it.daemon.as_ref()?)));
        let groups =
            daemons.flat_map(|(it, daemon)| daemon.node.status(it.clock.read(self.now)).groups);
        groups
            .flat_map(|group| group.reasons.0)
            .any(|it| matches!(it, Reason::FailbackDelayed { .. }))
    }

    fn all_vote(&self) -> bool {
        let Some((_, record)) = self.newest_committed() else { return self.machines.len() == 1 };
        self.all_vote_in(record)
    }

    /// The first group that could run and does not, with where its resources are.
    pub fn lacking(&self) -> Option<String> {
        let groups = self.cluster.groups.iter();
        groups
            .filter(|group| self.can_run(group))
            .find_map(|group| {
                let holders: Vec<Seat> = (0..self.machines.len())
                    .filter(|seat| self.machines[*seat].powered)
                    .filter(|seat| self.machines[*seat].agents.holds_group(&group.id))
                    .collect();
                let runs = holders.len() == 1 && self.runs_whole(holders[0], group);
                // I7: an address is where its role is.
                let runs = runs && self.role_fits(group, holders[0]);
                (!runs)
                    .then(|| format!("group {} does not run: {}", group.id, self.scene(&group.id)))
            })
            .or_else(|| self.lacking_standby())
            .or_else(|| self.lacking_service())
    }

    pub fn runs_whole(&self, seat: Seat, group: &Group) -> bool {
        group.resources.iter().all(|resource| {
            let key = (group.id.clone(), resource.id.clone());
            self.works(seat, &key)
        })
    }

    fn can_run(&self, group: &Group) -> bool {
        let first = self.cluster.groups.first().is_some_and(|first| first.id == group.id);
        (0..self.plan.layout.nodes.len()).any(|seat| {
            let stale = (first && self.plan.begin == Begin::Stale { node: seat })
                || self.plan.begin == Begin::AllStale { node: seat };
            !self.machines[seat].lost && !stale
        })
    }

    /// Describes the state of the cluster, in one line for each node.
    #[must_use]
    pub fn scene(&self, group: &GroupId) -> String {
        let mut lines = Vec::new();
        for machine in &self.machines {
            let holds: Vec<String> = machine
                .agents
                .holding()
                .filter(|(key, _)| &key.0 == group)
                .map(|(key, state)| format!("{}={}", key.1, state.word()))
                .collect();
            let view = machine.daemon.as_ref().map(|daemon| {
                let status = daemon.node.status(machine.clock.read(self.now));
                let here = status.groups.iter().find(|g| &g.id == group);
                let name = |node: Option<&NodeId>| node.map_or("none", NodeId::as_str).to_owned();
                format!(
                    "coordinator {} epoch {} record {} applied {}: {}",
                    name(status.coordinator.as_ref()),
                    status.epoch,
                    status.stamp,
                    status.applied,
                    here.map(|g| format!("owner {}, {}", name(g.owner.as_ref()), g.reason))
                        .unwrap_or_default()
                )
            });
            let view = view.unwrap_or_else(|| "no daemon".to_owned());
            lines.push(format!("{} [{}] {view}", machine.id, holds.join(" ")));
        }
        lines.join(" | ")
    }
}

/// From the last fault until every group runs and every node votes.
pub const HEAL_MAX: Micros = 180 * SECOND;
/// A group that has just started may still be under a status check.
const SETTLE: Micros = 10 * SECOND;
/// How long nothing may move after that.
const QUIET: Micros = 20 * SECOND;
/// From the loss of a machine until its groups run elsewhere.
pub const SURVIVE_MAX: Micros = 120 * SECOND;

impl std::fmt::Display for Phases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?} until {}", self.stage, self.deadline / SECOND)
    }
}
