//! I4: an operator does ordinary work, and begins half of the steps before the last one has ended.
//! The operator repairs nothing that the status has not asked for.

mod excuses;
mod judge;
mod layouts;
mod machines;
mod scene;
mod steps;

pub(super) use layouts::layout;

use super::driver::Driver;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::Wish;
use crm_sim::random::Random;
use excuses::Excuse;
use judge::Judge;
use machines::{Machines, State};
use scene::Scene;

const STEPS: usize = 20;
const TICK: Micros = 100 * MILLI;
/// Longer than any step, with the longest resync after it.
const REST_MAX: Micros = 1500 * SECOND;

const RESTS: &str = "every_step_of_an_ordinary_day_ends";

struct Day<'a> {
    driver: &'a mut Driver,
    machines: Machines,
    scene: Scene,
    judge: Judge,
}

pub(super) fn run(driver: &mut Driver) -> Option<()> {
    let world = &mut driver.world;
    world.reseed(&Random::new(world.plan.seed));
    world.install_drbd(|group| !group.early_takeover);
    world.enable_readiness();
    world.planned_work = Some(Vec::new());
    // No operator tidies up afterwards.
    world.phases.done = true;
    world.figures.coverage.expect(&[judge::SERVED, judge::STAYS_ON, judge::HANDS_OVER]);
    driver.settles()?;

    let machines = Machines::new(driver.world.machines.len());
    let mut day = Day { driver, machines, scene: Scene::default(), judge: Judge::default() };
    day.pass(20 * SECOND)?;
    for _ in 0..STEPS {
        day.take_step()?;
    }
    day.wait_for_rest()
}

impl Day<'_> {
    fn take_step(&mut self) -> Option<()> {
        let (step, seat) = self.draw_step();
        let timing = if self.is_at_rest() { "begun at rest" } else { "begun during another step" };
        let coverage = &mut self.driver.world.figures.coverage;
        coverage.count_cause(RESTS, step.name());
        coverage.count_cause(RESTS, timing);
        self.begin(step, seat);

        if self.driver.rng.chance(600) {
            let delay = self.driver.rng.spread(TICK, step.patience());
            return self.pass(delay);
        }
        self.pass(5 * SECOND)?;
        self.wait_for_rest()?;
        let delay = self.driver.rng.spread(SECOND, 40 * SECOND);
        self.pass(delay)
    }

    fn pass(&mut self, time: Micros) -> Option<()> {
        (0..time.div_ceil(TICK)).try_for_each(|_| self.tick())
    }

    fn tick(&mut self) -> Option<()> {
        self.driver.world.run_until(self.driver.world.now + TICK).is_none().then_some(())?;

        let (world, states) = (&mut self.driver.world, &self.machines.states);
        self.scene.update(world, states, TICK);
        let excuse = self.judge.check(world, &self.scene, states);
        world.truth.violation.is_none().then_some(())?;
        excuse.into_iter().for_each(|excuse| self.follow_advice(excuse));
        self.machines.advance(self.driver);
        Some(())
    }

    /// The status has named the command for this excuse. The operator gives those that cost no
    /// data, and otherwise waits for the missing machine.
    fn follow_advice(&mut self, excuse: Excuse) {
        match excuse {
            Excuse::WorkMayGoOn { in_standby } => {
                self.type_command(Wish::Online { node: in_standby });
            }
            Excuse::BootedAlone { peer: node } | Excuse::NoProofOfDeath { silent: node } => {
                let Some(seat) = self.driver.one_of(&self.scene.reachable_nodes()) else { return };
                let had_left = excuses::has_left(&self.driver.world, seat);
                if self.driver.world.wish(seat, Wish::ConfirmDead { node }).is_some() {
                    self.machines.switch_off(self.driver, node, 60 * SECOND);
                    self.scene.nodes[node].is_confirmed_dead = true;
                    self.scene.nodes[node].was_confirmed_from_outside = had_left;
                    self.scene.changed_at = self.driver.world.now;
                }
            }
            Excuse::NoMajority
            | Excuse::MayBeBooting { .. }
            | Excuse::MayHaveWrittenAlone
            | Excuse::MayHaveGoneOn
            | Excuse::MayHaveBeenPromoted
            | Excuse::DrbdHasNotCompared
            | Excuse::ResyncEndedUnseen
            | Excuse::OtherStandbyMayHaveMore => {}
        }
    }

    fn wait_for_rest(&mut self) -> Option<()> {
        let until = self.driver.world.now + REST_MAX;
        while !self.is_at_rest() && self.driver.world.now < until {
            self.tick()?;
        }

        let is_at_rest = self.is_at_rest();
        let world = &mut self.driver.world;
        if world.judges(RESTS, None) && !is_at_rest {
            let detail = format!("{:?}: {}", self.machines.states, world.scene(&"front".into()));
            world.blame(RESTS, detail);
        }
        is_at_rest.then_some(())
    }

    /// Every machine is up, and the nodes that are not in standby serve or are in sync.
    fn is_at_rest(&self) -> bool {
        let (world, scene) = (&self.driver.world, &self.scene);
        let run = world.newest_committed().and_then(|(_, record)| record.reboot.as_ref());
        // A run of `crm reboot` waits for a node that an operator has put in standby.
        let may_await_operator = scene.nodes.iter().any(|node| node.is_in_standby);
        let is_busy = world.load.is_bulk
            || !world.load.backups.is_empty()
            || (run.is_some_and(|run| !run.has_ended()) && !may_await_operator)
            || self.machines.states.iter().any(|state| *state != State::Up);

        let is_settled = |(seat, node): (usize, &scene::Node)| {
            let is_in_sync = node.copy.is_some_and(|copy| copy.is_in_sync);
            !node.may_run() || scene.server == Some(seat) || (is_in_sync && scene.server.is_some())
        };
        !is_busy
            && (!scene.has_enough_nodes(world) || scene.nodes.iter().enumerate().all(is_settled))
    }
}
