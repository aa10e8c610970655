//! I4, I12: an operator does ordinary days on a pair with real servers, and a judge of
//! availability watches the client.
//!
//! `CRM_FAULTS` is the number of steps. `CRM_CLUSTERS` clusters share them side by side, with the
//! seeds from `CRM_SEED` on. A cluster that fails is replaced by a new one, so that one run shows
//! every failure.

mod judge;
mod node;
mod operator;
mod report;
mod site;
mod watch;

pub use node::{REBOOT_YAML, start_daemon};
pub use site::{NAMES, Site, Times, Write};

use crate::random::Rng;
use operator::Operator;
use report::Report;

/// Runs `steps` steps, or as many as the environment asks for, on sites that `build` makes.
///
/// # Panics
/// With the report, if the judge has found a failure of crm.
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

    println!("{name}: {report}");
    assert!(report.failures.is_empty(), "{name}: {:#?}", report.failures);
}

fn run_seed<S: Site>(name: &str, seed: u64, steps: u64, build: impl Fn() -> S) -> Report {
    let (mut rng, mut report) = (Rng::with_seed(seed), Report::default());
    while report.steps < steps {
        let label = format!("{name}-{seed}-{}", report.steps);
        let operator = Operator::new(build(), rng.fork(), label);
        report.add(operator.work(steps - report.steps));
    }
    report
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}
