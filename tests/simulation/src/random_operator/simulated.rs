//! The random operator's cluster in the simulator.

use super::{Call, Instance, NODES, Operated, Setup, is_at_rest, operate, trial_seconds};
use crm_core::Input;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::preview::{Preview, Scenario};
use crm_core::data::status::Status;
use crm_core::types::id::RequestId;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::{Fault, Kind};
use crm_sim::models::agent_log::AgentLog;
use crm_sim::models::network::Path;
use crm_sim::promises::invariants::groups::{GRANTED, IN_ORDER, NOT_STALE, ONE_NODE};
use crm_sim::queue::Seat;
use crm_sim::random::Random;
use crm_sim::world::World;

const STEPS: usize = 100;
/// Longer than any of the coordinator's short waits.
const QUIET: Micros = 2500 * MILLI;

/// Odd seeds have faults.
pub(crate) fn run(world: &mut World, setup: Setup) -> Option<()> {
    let seed = world.plan.seed;
    world.reseed(&Random::new(seed));
    world.agent_log = Some(AgentLog::default());
    world.phases.done = true;
    world.enable_readiness();

    let mut cluster = Simulated { world };
    let (coverage, result) = operate(&mut cluster, setup, seed, STEPS, seed % 2 * 100);
    let result = result
        .and_then(|()| super::reboots::run(&mut cluster, &mut Random::new(seed).fork("reboots")));
    world.figures.coverage.add(coverage);
    world.figures.coverage.expect(&[super::judge::REVERT]);
    world.figures.coverage.expect(match setup {
        Setup::Proxy => &[IN_ORDER],
        Setup::Replicated => &[IN_ORDER, ONE_NODE, GRANTED, NOT_STALE],
        _ => &[IN_ORDER, ONE_NODE, GRANTED],
    });
    result.map_err(|finding| world.blame(finding.promise, finding.detail)).ok()
}

pub(super) struct Simulated<'a> {
    pub(super) world: &'a mut World,
}

fn is_header(line: &str) -> bool {
    !line.starts_with("services:") && !line.starts_with("groups:")
}

fn seat_of(node: &str) -> Seat {
    NODES.iter().position(|it| *it == node).unwrap_or_default()
}

impl Simulated<'_> {
    fn pass(&mut self, time: Micros) -> Option<()> {
        self.world.run_until(self.world.now + time).is_none().then_some(())
    }

    pub(super) fn strike(&mut self, kind: Kind, lasts: Micros) {
        self.world.plan.faults.push(Fault { at: self.world.now, lasts, kind });
        self.world.inject(self.world.plan.faults.len() - 1);
    }

    pub(super) fn draw_fault(&self, seat: Seat, rng: &mut Random) -> Kind {
        let paths = (0..self.world.machines.len()).flat_map(|other| [(seat, other), (other, seat)]);
        match rng.below(4) {
            0 => Kind::Crash { seat },
            1 => Kind::DaemonCrash { seat },
            2 => Kind::Freeze { seat },
            _ => Kind::Cut(paths.map(|(from, to)| Path { from, to, link: None }).collect()),
        }
    }

    fn ask(&mut self, node: &str, scenario: Scenario) -> Option<Preview> {
        // The question or its answer can be lost.
        let preview = (0..5).find_map(|_| {
            let (request, scenario) = (RequestId(0), scenario.clone());
            self.world.give(seat_of(node), Input::PreviewWanted { request, scenario });
            self.pass(20 * MILLI)?;
            self.world.operator.preview.take()
        });
        self.world.trace.line(self.world.now, node, "preview", format_args!("{preview:?}"));
        preview.filter(|it| it.refusal.is_none())
    }

    fn trace_config(&mut self) {
        let config = self.config();
        let lines = config.lines().skip_while(|line| is_header(line));
        let text = Vec::from_iter(lines).join("|");
        self.world.trace.line(self.world.now, "*", "in force", format_args!("{text}"));
    }

    fn status(&self) -> Option<Status> {
        let (_, (seat, _)) = self.world.truth.coordinators.last_key_value()?;
        let machine = &self.world.machines[*seat];
        Some(machine.daemon.as_ref()?.node.status(machine.clock.read(self.world.now)))
    }
}

impl Operated for Simulated<'_> {
    const GUARDED_EDITS: usize = 4;

    fn header(&self, nodes: &[&str]) -> String {
        let is_removed = |line: &str| NODES[nodes.len()..].iter().any(|node| line.contains(node));
        let lines = self.world.plan.layout.file.unwrap_or_default().split_inclusive('\n');
        lines.take_while(|line| is_header(line)).filter(|line| !is_removed(line)).collect()
    }

    fn config(&self) -> String {
        let text = self.world.newest_committed().map_or("", |(_, it)| &it.config.text);
        text.split("\n# Revision").next().unwrap_or_default().to_owned()
    }

    fn preview(&mut self, node: &str, command: &Command) -> Option<Preview> {
        self.trace_config();
        self.ask(node, Scenario::Command(command.clone()))
    }

    fn execute(&mut self, node: &str, command: &Command) -> bool {
        let Some(request) = self.world.submit(seat_of(node), command.clone()) else {
            return false;
        };
        let until = self.world.now + 30 * SECOND;
        while self.world.operator.answer(request).is_none()
            && self.world.now < until
            && self.world.step()
        {}
        self.trace_config();
        matches!(self.world.operator.answer(request), Some(Outcome::Done { .. }))
    }

    fn disturb(&mut self, node: &str, rng: &mut Random) {
        let (seat, lasts) = (seat_of(node), rng.spread(100 * MILLI, 20 * SECOND));
        let kind = self.draw_fault(seat, rng);
        self.pass(rng.spread(MILLI, 4 * SECOND));
        self.strike(kind, lasts);
        self.pass(lasts);
    }

    fn lose(&mut self, node: &str) -> Option<(Preview, Vec<Instance>)> {
        let preview = self.ask(node, Scenario::Without(node.into()))?;
        self.strike(Kind::Crash { seat: seat_of(node) }, 41 * SECOND);
        self.pass(40 * SECOND)?;
        Some((preview, self.running()))
    }

    fn hesitate(&mut self, rng: &mut Random) {
        self.pass(rng.spread(MILLI, 2 * SECOND));
    }

    fn idle(&mut self) {
        self.pass(45 * SECOND);
    }

    fn settle(&mut self) -> Option<Status> {
        let activity = |world: &World| {
            let changes: u64 = world.machines.iter().map(|it| it.agents.changes).sum();
            let daemons = Vec::from_iter(world.machines.iter().map(|it| it.run));
            let calls = world.agent_log.as_ref().map(AgentLog::count);
            let stamp = world.newest_committed().map(|(stamp, _)| stamp);
            (changes, calls, daemons, stamp, world.health.prechecks)
        };
        let (until, mut since) = (self.world.now + 300 * SECOND, self.world.now);
        while self.world.now < until {
            let seen = activity(self.world);
            self.pass(100 * MILLI)?;
            // The coordinator's next decision shows only when its disk has stored it.
            let is_writing = self.world.machines.iter().any(|it| it.disk.pending() > 0);
            let is_busy = self.world.devices.are_busy() || self.world.a_standby_is_changing();
            if is_busy || activity(self.world) != seen {
                since = self.world.now;
            } else if self.world.now >= since + QUIET && !is_writing {
                match self.status().filter(is_at_rest) {
                    Some(status) => {
                        if self.world.now >= since + QUIET + trial_seconds(&status) * SECOND {
                            return Some(status);
                        }
                    }
                    None => since = self.world.now,
                }
            }
        }
        None
    }

    fn running(&self) -> Vec<Instance> {
        self.world.running_instances()
    }

    fn take_calls(&mut self) -> Vec<Call> {
        self.world.agent_log.as_mut().map(AgentLog::take_calls).unwrap_or_default()
    }

    fn set_bad_link(&mut self, node: Option<&str>) {
        self.world.trace.line(self.world.now, "*", "fault", format_args!("bad link: {node:?}"));
        self.world.mirrors.cut_link(node.is_some());
        self.world.set_check(node.map(seat_of), 0, node.is_some());
    }

    fn stale_copies(&self) -> Vec<Instance> {
        self.world.stale_instances()
    }
}
