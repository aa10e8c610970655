//! I4, I8, I12: random faults and ordinary work on a pair with real daemons, while a client writes
//! numbered rows.
//!
//! A *site* is a pair with its client and its table of steps. Three judges watch every site: one
//! of the rows, one of availability, and one of what the cluster reports afterwards.
//!
//! `CRM_FAULTS` is the number of steps, and `CRM_STEP` leaves only those with that text in their
//! name. `CRM_CLUSTERS` clusters share them side by side, with the seeds from `CRM_SEED` on. A
//! cluster that fails is replaced by a new one, so that one run shows every failure.

mod account;
mod failure;
mod node;
mod ordinary_days;
mod report;
mod rest;
mod round;
mod rows;
mod site;
mod state;
mod step;
pub mod steps;

pub use failure::{Failure, Verdict};
pub use node::{REBOOT_YAML, start_daemon};
pub use ordinary_days::Jobs;
pub use site::{Alerts, NAMES, Replication, Site, Times, Write};
pub use state::Campaign;
pub use step::{Outcome, Side, Step};

use crate::random::Rng;
use report::Report;

/// Takes `steps` steps, or as many as the environment asks for, on sites that `build` makes.
///
/// # Panics
/// With the report, if a judge has found a failure of crm.
pub fn run<S: Site>(name: &str, steps: u64, build: impl Fn() -> S + Sync) {
    let (seed, clusters) = (setting("CRM_SEED", 1), setting("CRM_CLUSTERS", 1));
    let share = setting("CRM_FAULTS", steps).div_ceil(clusters);

    let mut report = Report::default();
    std::thread::scope(|scope| {
        let build = &build;
        let start = |seed| scope.spawn(move || run_seed(name, seed, share, build));
        for thread in Vec::from_iter((seed..seed + clusters).map(start)) {
            report.add(thread.join().expect("the laboratory works"));
        }
    });
    report.conclude(name);
}

/// A directed test: `script` chooses the steps, and gives each to [`Campaign::take`].
///
/// # Panics
/// With the report, if a judge has found a failure of crm.
pub fn play<S: Site>(name: &str, site: S, script: impl FnOnce(&mut Campaign<S>) -> Verdict) {
    let rng = Rng::with_seed(setting("CRM_SEED", 1));
    let mut campaign = Campaign::new(site, rng, name.to_owned());
    let result = campaign.rest().and_then(|()| script(&mut campaign));
    campaign.finish(result).conclude(name);
}

fn run_seed<S: Site>(name: &str, seed: u64, steps: u64, build: impl Fn() -> S) -> Report {
    // Sites with one table take it in different orders.
    let mut rng = Rng::with_seed(seed + ((name.len() as u64) << 32));
    let (mut report, mut deck) = (Report::default(), Vec::new());
    while report.steps < steps {
        let label = format!("{name}-{seed}-{}", report.steps);
        let mut campaign = Campaign::new(build(), rng.fork(), label);
        let left = steps - report.steps;
        let result = campaign.rest().and_then(|()| campaign.take_rounds(left, &mut deck));
        let has_worked = campaign.report.steps > 0;
        report.add(campaign.finish(result));
        if !has_worked {
            break;
        }
    }
    report
}

/// A number from the environment, for the length or the seed of a random test.
#[must_use]
pub fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}
