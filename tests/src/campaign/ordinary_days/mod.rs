//! The operator of ordinary days. Half of the steps begin before the last one has ended. Otherwise
//! the operator waits, also during an outage, so that no later step hides it from the judge.

mod judge;
mod watch;

use super::failure::Failure;
use super::node::{REBOOT, REBOOT_TIMEOUT, SHUT_DOWN, in_background};
use super::report::Report;
use super::site::{NAMES, Site};
use super::step::{self, Outcome, Side};
use crate::random::{Draw, Rng};
use judge::{Event, Power};
use std::time::Instant;
use watch::Watch;

/// The steps from one rest to the next.
const STEPS_IN_A_ROW: u64 = 8;
/// The exit codes of `crm` after which a command has certainly had no effect.
const WITHOUT_EFFECT: [i32; 2] = [3, 6];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Standby,
    Online,
    Shutdown,
    Reboot,
    Reload,
    CrmReboot,
    Backup,
    BulkLoad,
    PowerCut,
    /// It belongs to a shutdown or a power cut, and does not count as a step.
    SwitchOn,
}

/// `Online` and `SwitchOn` are drawn apart, whenever a node is in standby or off.
const STEPS: [Step; 12] = {
    use Step::*;
    [
        Standby, Standby, Shutdown, Shutdown, Shutdown, Reboot, Reboot, Reload, CrmReboot, Backup,
        BulkLoad, PowerCut,
    ]
};

/// The scripts that load the serving node.
#[derive(Clone, Debug)]
pub struct Jobs {
    pub backup: String,
    /// Writes enough to leave a replica seconds behind.
    pub bulk_load: String,
}

/// For a site with [`super::REBOOT_YAML`], whose daemons were started by [`super::start_daemon`].
#[must_use]
pub fn ordinary_days<S: Site>(jobs: Jobs) -> step::Step<S> {
    let step =
        step::Step::<S>::new("ordinary days", Side::Owner, Outcome::MayWait, move |it, _| {
            // Only its own steps count.
            it.report.steps -= 1;
            let (rng, steps) = (it.rng.fork(), it.report.steps + STEPS_IN_A_ROW);
            let last = (Step::Reload, 0);
            let mut operator = Operator { watch: Watch::new(it), jobs: &jobs, rng, last };
            operator.take_steps(steps)?;
            (!operator.watch.has_diverged()).ok_or(Failure::Diverged)
        });
    step.untimed()
}

struct Operator<'a, S> {
    watch: Watch<'a, S>,
    jobs: &'a Jobs,
    rng: Rng,
    last: (Step, usize),
}

impl<S: Site> Operator<'_, S> {
    fn take_steps(&mut self, steps: u64) -> Result<(), Failure> {
        self.await_rest()?;
        while self.watch.campaign.report.steps < steps && !self.watch.has_diverged() {
            // The odds make up for the short steps, which end before the next can overlap them.
            let Report { steps, overlapping, .. } = self.watch.campaign.report;
            if self.rng.u8(..8) < if 2 * overlapping < steps { 7 } else { 2 } {
                self.pause()?;
            } else {
                self.await_rest()?;
            }

            let is_overlapping = !self.is_at_rest() && !self.waits_for_operator();
            let Some((step, node)) = self.draw() else { continue };
            if step != Step::SwitchOn {
                self.watch.campaign.report.steps += 1;
                self.watch.campaign.report.overlapping += u64::from(is_overlapping);
                self.watch.campaign.report.count(format!("ordinary step: {step:?}"), 1);
            }
            let remark = if is_overlapping { ", overlapping" } else { "" };
            self.watch.campaign.log(&format!("{steps}: {step:?} {}{remark}", NAMES[node]));
            self.take(step, node)?;
            self.last = (step, node);
        }

        // In the evening, everything is switched on and online again.
        loop {
            self.await_rest()?;
            let way_back = (0..2).find_map(|node| self.way_back(node));
            let Some((step, node)) = way_back.filter(|_| !self.watch.has_diverged()) else {
                return Ok(());
            };
            self.take(step, node)?;
        }
    }

    /// Waits a moment, or until the last step has ended. A node that boots needs longer to reach
    /// the time in which its copy catches up.
    fn pause(&mut self) -> Result<(), Failure> {
        let is_boot = matches!(self.last.0, Step::SwitchOn | Step::Reboot | Step::CrmReboot);
        self.watch.poll()?;
        for _ in 0..self.rng.u8(..if is_boot { 12 } else { 5 }) {
            if self.is_at_rest() {
                break;
            }
            std::thread::sleep(self.watch.campaign.site.times().poll);
            self.watch.poll()?;
        }
        Ok(())
    }

    fn await_rest(&mut self) -> Result<(), Failure> {
        let times = self.watch.campaign.site.times();
        let mut deadline = Instant::now() + times.resources * 6;
        self.watch.poll()?;
        // A `crm reboot` that a later step has blocked ends only by its timeout.
        if self.watch.views.iter().any(|view| view.has_problem("rebooting")) {
            deadline += REBOOT_TIMEOUT;
        }

        loop {
            std::thread::sleep(times.poll);
            self.watch.poll()?;
            if self.is_at_rest() || self.waits_for_operator() || self.watch.has_diverged() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(Failure::NoRest("a step does not end".to_owned()));
            }
        }
    }

    /// Whether clients are served, and everything has ended that can end without the operator.
    fn is_at_rest(&self) -> bool {
        let Watch { judge, views, .. } = &self.watch;
        let (owner, peer) = (judge.owner(), 1 - judge.owner());
        let is_settled = match judge.power(peer) {
            Power::Leaving => false,
            Power::Off => true,
            Power::On if judge.in_standby(peer) => views[peer].has_joined(),
            Power::On => self.watch.is_whole() && !views[owner].has_problem("rebooting"),
        };
        // A silent node in standby is not fenced until the other one needs its vote, and none is
        // fenced by a daemon that was reloaded just after it had crashed.
        let is_vote_missed =
            judge.power(peer) == Power::Off && (judge.in_standby(peer) || judge.awaits_peer(owner));
        is_settled
            && judge.is_served(Instant::now())
            && judge.power(owner) == Power::On
            && (views[owner].has_joined() || is_vote_missed)
            && !views.iter().any(|view| view.has_job)
    }

    /// Whether the service is down until the operator switches a node on, or ends its standby.
    fn waits_for_operator(&self) -> bool {
        self.watch.lacks_good_copy && (0..2).any(|node| self.way_back(node).is_some())
    }

    /// The step that brings a node back.
    fn way_back(&self, node: usize) -> Option<(Step, usize)> {
        let judge = &self.watch.judge;
        let has_quorum = self.watch.views.iter().any(|view| view.has_joined());
        match judge.power(node) {
            Power::Off => Some((Step::SwitchOn, node)),
            _ if judge.in_standby(node) && has_quorum => Some((Step::Online, node)),
            _ => None,
        }
    }

    fn draw(&mut self) -> Option<(Step, usize)> {
        // As on a patch day, the work mostly goes on with the other node.
        let node = if self.rng.u8(..4) == 0 { self.last.1 } else { 1 - self.last.1 };
        let way_back = self.way_back(node).or(self.way_back(1 - node));
        let judge = &self.watch.judge;
        let is_served = judge.is_served(Instant::now());
        if way_back.is_some() && (self.watch.lacks_good_copy || (is_served && self.rng.bool())) {
            return way_back;
        }

        // A node that is off often misses a bulk load, so that it has much to catch up.
        let is_alone = is_served && judge.power(1 - judge.owner()) == Power::Off;
        let loads = is_alone && self.last.0 != Step::BulkLoad && self.rng.u8(..3) == 0;
        let step = if loads { Step::BulkLoad } else { *self.rng.pick(&STEPS) };
        let node = if step == Step::BulkLoad { judge.owner() } else { node };
        let is_possible = match step {
            Step::PowerCut => judge.power(node) != Power::Off,
            Step::Standby => judge.power(node) == Power::On && !judge.in_standby(node),
            _ => judge.power(node) == Power::On,
        };
        is_possible.then_some((step, node))
    }

    fn take(&mut self, step: Step, node: usize) -> Result<(), Failure> {
        let (watch, name) = (&mut self.watch, NAMES[node]);
        // The operator types the commands for the cluster on a node that has a quorum.
        let terminal = if watch.views[node].has_joined() { node } else { 1 - node };
        match step {
            Step::Standby => {
                let command = format!("crm standby {name} --yes --no-wait");
                let code = watch.campaign.command(terminal, &command);
                if code.is_some_and(|code| !WITHOUT_EFFECT.contains(&code)) {
                    watch.judge.note_change_by(terminal);
                    watch.record(node, Event::Standby)?;
                }
            }
            Step::Online => {
                if watch.campaign.command(terminal, &format!("crm online {name}")) == Some(0) {
                    watch.judge.note_change_by(terminal);
                    watch.record(node, Event::Online)?;
                }
            }
            Step::CrmReboot => {
                let nodes = if self.rng.u8(..3) == 0 { "--all" } else { name };
                let command = format!("crm reboot {nodes} --yes --no-wait");
                if watch.campaign.command(terminal, &command) == Some(0) {
                    watch.judge.note_change_by(terminal);
                }
            }
            Step::Reload => {
                if watch.campaign.command(node, "crm keep") == Some(0) {
                    watch.judge.note_reload(node, Instant::now());
                }
            }

            Step::Shutdown | Step::Reboot => {
                watch.record(node, Event::ShutdownBegan)?;
                watch
                    .campaign
                    .site
                    .run(node, if step == Step::Reboot { REBOOT } else { SHUT_DOWN });
            }
            Step::PowerCut => watch.power_off(node, Event::PowerCut)?,
            Step::SwitchOn => watch.power_on(node)?,

            Step::Backup | Step::BulkLoad => {
                let script = match step {
                    Step::Backup => &self.jobs.backup,
                    _ => &self.jobs.bulk_load,
                };
                watch.campaign.site.run(node, &in_background(script, watch.campaign.report.steps));
            }
        }
        Ok(())
    }
}
