//! Runs of `crm reboot --all` on the cluster that the random operator has left, with faults (R44).

use super::simulated::Simulated;
use super::{Finding, NODES, Operated};
use crm_collections::SortedSet;
use crm_core::Input;
use crm_core::data::command::Command;
use crm_core::data::operation::{OpOutcome, OpResult};
use crm_core::data::packet::GroupPhase;
use crm_core::data::reboot::{RebootOrder, RebootStep};
use crm_core::data::status::Status;
use crm_core::types::id::{GroupId, NodeId};
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::Kind;
use crm_sim::queue::Seat;
use crm_sim::random::Random;
use crm_sim::world::planned_work::Work;

const SPARES: &str = "a_reboot_spares_the_last_node_that_serves";
const ENDS: &str = "a_reboot_ends_and_leaves_all_as_it_was";
const COMPLETES: &str = "a_reboot_without_faults_takes_each_node_once";

/// The longest time for which the coordinator may not know of a fault.
const UNNOTICED: Micros = 10 * SECOND;

struct Run<'a, 'w> {
    cluster: &'a mut Simulated<'w>,
    rng: &'a mut Random,
    served: SortedSet<GroupId>,
    fault_at: Option<Micros>,
    is_disturbed: bool,
    /// The answers to come, each with its time and its daemon instance.
    answers: Vec<(Micros, Seat, u32, Input)>,
    rebooted: Vec<Seat>,
}

pub(super) fn run(cluster: &mut Simulated<'_>, rng: &mut Random) -> Result<(), Finding> {
    let mut text = cluster.config().replace("    only_preferred: true\n", "");
    if rng.chance(500) {
        text = text.replace("    resources:\n", "    drain: 3s\n    resources:\n");
    }
    text += "reboot: {update: upgrade, timeout: 90s}\n";
    cluster.set_bad_link(None);
    cluster.execute(NODES[0], &Command::Apply { text, base: None, options: None });
    for node in NODES.into_iter().filter(|_| rng.chance(900)) {
        cluster.execute(NODES[0], &Command::Online { node: node.into() });
    }

    for has_faults in [false, true, true] {
        let before = at_rest(cluster)?;
        if !cluster.execute(NODES[0], &Command::Reboot { node: None }) {
            cluster.world.figures.coverage.count(COMPLETES, Some("it was refused"));
            return Ok(());
        }
        let fault_at = has_faults.then(|| cluster.world.now + rng.below(70 * SECOND));
        let (answers, rebooted) = Default::default();
        let mut run = Run {
            cluster,
            rng,
            served: served(&before),
            fault_at,
            is_disturbed: false,
            answers,
            rebooted,
        };
        let step = run.follow()?;
        run.judge(&before, step)?;
    }
    Ok(())
}

fn at_rest(cluster: &mut Simulated<'_>) -> Result<Status, Finding> {
    cluster.settle();
    cluster.execute(NODES[0], &Command::Clear { group: None, node: None });
    cluster.idle();
    cluster.settle().ok_or(Finding::new(ENDS, "the cluster does not settle".to_owned()))
}

fn served(status: &Status) -> SortedSet<GroupId> {
    status
        .groups
        .iter()
        .filter(|it| it.phase == GroupPhase::Running)
        .map(|it| it.id.clone())
        .collect()
}

fn in_standby(status: &Status) -> Vec<&NodeId> {
    status.nodes.iter().filter(|it| it.standby).map(|it| &it.id).collect()
}

impl Run<'_, '_> {
    /// Plays the machines until the run has ended.
    fn follow(&mut self) -> Result<RebootStep, Finding> {
        let (until, mut fault) = (self.cluster.world.now + 1500 * SECOND, self.fault_at);
        self.cluster.world.planned_work = Some(Vec::new());
        while self.cluster.world.now < until && self.cluster.world.step() {
            let now = self.cluster.world.now;
            if fault.take_if(|at| *at <= now).is_some() {
                self.disturb();
            }
            for (_, seat, run, input) in self.answers.extract_if(.., |it| it.0 <= now) {
                if self.cluster.world.machines[seat].runs(run) {
                    self.cluster.world.give(seat, input);
                }
            }
            for (seat, work) in
                self.cluster.world.planned_work.replace(Vec::new()).unwrap_or_default()
            {
                match work {
                    Work::MoveStep(op) => self.answer(
                        seat,
                        3 * SECOND,
                        Input::Finished { op, result: OpResult::of(OpOutcome::Done) },
                    ),
                    Work::Reboot(order) => self.carry_out(seat, &order)?,
                }
            }

            let run = self.cluster.world.newest_committed().and_then(|(_, it)| it.reboot.as_ref());
            if let Some(step) =
                run.filter(|it| it.has_ended() && self.answers.is_empty()).map(|it| it.step)
            {
                self.cluster.world.planned_work = None;
                return Ok(step);
            }
        }
        Err(Finding::new(ENDS, "it is still under way".to_owned()))
    }

    fn answer(&mut self, seat: Seat, within: Micros, input: Input) {
        let world = &self.cluster.world;
        self.answers.push((
            world.now + self.rng.spread(MILLI, within),
            seat,
            world.machines[seat].run,
            input,
        ));
    }

    fn disturb(&mut self) {
        self.is_disturbed = true;
        let seat = self.rng.index(self.cluster.world.machines.len());
        if self.rng.chance(150) {
            self.cluster.world.submit(seat, Command::CancelReboot);
        } else {
            let kind = self.cluster.draw_fault(seat, self.rng);
            self.cluster.strike(kind, self.rng.spread(100 * MILLI, 40 * SECOND));
        }
    }

    fn carry_out(&mut self, seat: Seat, order: &RebootOrder) -> Result<(), Finding> {
        self.judge_order(seat)?;
        let fails = self.fault_at.is_some() && self.rng.chance(60);
        self.is_disturbed |= fails;
        if order.step == RebootStep::Updating {
            let error = fails.then(|| "the update has failed".to_owned());
            self.answer(seat, 10 * SECOND, Input::RebootCommandEnded { since: order.since, error });
        } else {
            self.rebooted.push(seat);
            self.cluster
                .strike(Kind::Leave { seat }, if fails { 150 * SECOND } else { 10 * SECOND });
        }
        Ok(())
    }

    /// Goes by the agents, and not by what the cluster believes.
    fn judge_order(&mut self, seat: Seat) -> Result<(), Finding> {
        let config = crm_sim::layouts::parse(&self.cluster.config())
            .map_err(|why| Finding::new(SPARES, why))?;
        let world = &mut *self.cluster.world;
        let is_recent = self.fault_at.is_some_and(|at| (at..at + UNNOTICED).contains(&world.now));
        world.figures.coverage.count(SPARES, is_recent.then_some("a machine has just failed"));
        for group in config.groups.iter().filter(|it| self.served.contains(&it.id)) {
            let mut others = (0..world.machines.len()).filter(|it| *it != seat);
            if world.runs_whole(seat, group)
                || !(is_recent || others.any(|it| world.runs_whole(it, group)))
            {
                return Err(Finding::new(SPARES, format!("{} needs {}", group.id, NODES[seat])));
            }
        }
        Ok(())
    }

    /// R36: the retries of a group do not move its base from the one node on which it fails.
    fn has_stranded_dependent(&self, status: &Status) -> bool {
        let Ok(config) = crm_sim::layouts::parse(&self.cluster.config()) else { return false };
        let running = served(status);
        let mut lost = self.served.difference(&running).filter_map(|id| config.group(id));
        lost.any(|group| {
            let bases = status.groups.iter().filter(|it| group.runs_with.contains(&it.id));
            bases.filter_map(|it| it.owner.as_ref()).any(|node| {
                let mut failing = group.resources.iter().filter_map(|it| it.params.get("fails"));
                failing.any(|it| it == node.as_str())
            })
        })
    }

    fn judge(self, before: &Status, step: RebootStep) -> Result<(), Finding> {
        // A freeze can delay a shutdown past the time at which the machine was to boot again.
        if self.is_disturbed
            && self.cluster.settle().is_none()
            && let Some(&seat) = self.rebooted.last()
        {
            let machine = &self.cluster.world.machines[seat];
            if !machine.runs(machine.run) {
                self.cluster.strike(Kind::Leave { seat }, SECOND);
            }
        }

        let after = at_rest(self.cluster)?;
        let is_stranded = self.has_stranded_dependent(&after);
        let world = &mut *self.cluster.world;
        let excuse = is_stranded.then_some("a group is retried beside its base, where it fails");
        world.figures.coverage.count(ENDS, excuse);
        let has_moves = world.newest_committed().is_some_and(|(_, it)| !it.moves.is_empty());
        if in_standby(&after) != in_standby(before)
            || !(self.served.is_subset(&served(&after)) || is_stranded)
            || has_moves
        {
            return Err(Finding::new(
                ENDS,
                format!("{:?} ran, and {:?} run", self.served, served(&after)),
            ));
        }

        let is_broken = before.groups.iter().chain(&after.groups).any(|it| !it.failures.is_empty())
            || self.cluster.config().split("fails: ").skip(1).any(|it| !it.starts_with("nowhere"));
        let excuse = self
            .is_disturbed
            .then_some("there was a fault")
            .or(is_broken.then_some("a start fails"));
        self.cluster.world.figures.coverage.count(COMPLETES, excuse);
        let distinct = SortedSet::from_iter(&self.rebooted).len();
        let is_complete =
            step == RebootStep::Done && [distinct, self.rebooted.len()] == [before.nodes.len(); 2];
        match is_complete || excuse.is_some() {
            true => Ok(()),
            false => Err(Finding::new(
                COMPLETES,
                after.reboot.map(|it| it.to_string()).unwrap_or_default(),
            )),
        }
    }
}
