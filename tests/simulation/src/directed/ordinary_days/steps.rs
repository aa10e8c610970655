//! The steps of the operator's day.

use super::Day;
use super::machines::State;
use crm_core::data::command::Command;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::{Kind, Wish};
use crm_sim::models::fence::Device;
use crm_sim::queue::Seat;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Standby,
    Online,
    Shutdown,
    /// A UPS shuts all machines down.
    SiteShutdown,
    Reboot,
    Reload,
    CrmReboot,
    Backup,
    BulkLoad,
    PowerCut,
    SitePowerCut,
}

const WEIGHTS: [(Step, usize); 11] = [
    (Step::Standby, 8),
    (Step::Online, 24),
    (Step::Shutdown, 8),
    (Step::SiteShutdown, 1),
    (Step::Reboot, 10),
    (Step::Reload, 6),
    (Step::CrmReboot, 4),
    (Step::Backup, 3),
    (Step::BulkLoad, 6),
    (Step::PowerCut, 6),
    (Step::SitePowerCut, 1),
];

impl Step {
    pub(super) fn name(self) -> &'static str {
        match self {
            Step::Standby => "standby",
            Step::Online => "online",
            Step::Shutdown => "shutdown",
            Step::SiteShutdown => "shutdown of the site",
            Step::Reboot => "reboot",
            Step::Reload => "reload",
            Step::CrmReboot => "crm reboot",
            Step::Backup => "backup",
            Step::BulkLoad => "bulk load",
            Step::PowerCut => "power cut",
            Step::SitePowerCut => "power cut of the site",
        }
    }

    /// The longest delay after which an impatient operator begins the next step.
    pub(super) fn patience(self) -> Micros {
        match self {
            Step::Reload => 500 * MILLI,
            Step::Standby | Step::Online => 4 * SECOND,
            _ => 40 * SECOND,
        }
    }
}

impl Day<'_> {
    /// Draws a step that is possible now, and its machine.
    pub(super) fn draw_step(&mut self) -> (Step, Seat) {
        let seats = 0..self.machines.states.len();
        let mut choices = Vec::new();
        for (step, weight) in WEIGHTS {
            for seat in seats.clone().filter(|seat| self.is_possible(step, *seat)) {
                choices.extend(std::iter::repeat_n((step, seat), weight));
            }
        }
        choices[self.driver.rng.index(choices.len())]
    }

    fn is_possible(&self, step: Step, seat: Seat) -> bool {
        let (world, state) = (&self.driver.world, self.machines.states[seat]);
        let is_node = seat < world.cluster.nodes.len();
        let is_up = state == State::Up && world.machines[seat].daemon.is_some();
        let has_terminal = !self.scene.reachable_nodes().is_empty();
        match step {
            Step::Standby => is_node && has_terminal && !self.scene.nodes[seat].is_in_standby,
            Step::Online => has_terminal && self.scene.nodes[seat].is_in_standby,
            Step::Shutdown | Step::SiteShutdown | Step::Reboot | Step::Reload => is_up,
            Step::CrmReboot => is_node && is_up,
            Step::Backup => is_node && is_up && !world.load.backups.contains(&seat),
            Step::BulkLoad => is_node && !world.load.is_bulk,
            Step::PowerCut => world.machines[seat].powered,
            Step::SitePowerCut => true,
        }
    }

    pub(super) fn begin(&mut self, step: Step, seat: Seat) {
        let world = &mut self.driver.world;
        let (node, name) = (world.machines[seat].id.clone(), step.name());
        world.trace.line(world.now, node.as_str(), "STEP", format_args!("{name}"));

        let lasts = self.driver.rng.between(10 * SECOND, 60 * SECOND);
        match step {
            Step::Standby => self.type_command(Wish::Standby { node: seat }),
            Step::Online => self.type_command(Wish::Online { node: seat }),
            Step::Shutdown => self.shut_down(seat),
            Step::SiteShutdown => {
                for seat in 0..self.machines.states.len() {
                    if self.is_possible(Step::Shutdown, seat) {
                        self.shut_down(seat);
                    }
                }
            }
            Step::Reboot => self.machines.shut_down(self.driver, seat, 0),
            Step::Reload => self.machines.reload(self.driver, seat),
            Step::CrmReboot => {
                let node = self.driver.rng.chance(500).then_some(node);
                self.driver.world.submit(seat, Command::Reboot { node });
            }
            Step::Backup => _ = self.driver.inject(Kind::Backup { seat }, lasts),
            Step::BulkLoad => _ = self.driver.inject(Kind::BulkLoad, lasts),
            Step::PowerCut => self.cut_power(seat),
            Step::SitePowerCut => {
                (0..self.machines.states.len()).for_each(|seat| self.cut_power(seat));
            }
        }
    }

    pub(super) fn type_command(&mut self, wish: Wish) {
        if let Some(seat) = self.driver.one_of(&self.scene.reachable_nodes()) {
            self.driver.world.wish(seat, wish);
        }
    }

    /// Often longer than a takeover may take, so that the machine's return hides no outage.
    fn time_off(&mut self) -> Micros {
        match self.driver.rng.chance(500) {
            true => self.driver.rng.spread(SECOND, 30 * SECOND),
            false => self.driver.rng.between(60 * SECOND, 150 * SECOND),
        }
    }

    fn shut_down(&mut self, seat: Seat) {
        let off_for = self.time_off();
        self.machines.shut_down(self.driver, seat, off_for);
    }

    /// Now and then the BMC loses its power too.
    fn cut_power(&mut self, seat: Seat) {
        let off_for = self.time_off();
        self.machines.cut_power(self.driver, seat, off_for);
        if self.driver.rng.chance(200) {
            self.driver.world.devices.moods.insert(seat, Device::Fails);
        }
    }
}
