//! I12: the simulator's random operator and its judge work on real daemons.

mod agents;
mod cluster;

use super::support::{say, setting};
use cluster::{Counts, RealCluster};
use crm_simulation::random_operator::{Finding, Setup, operate};

/// In the soak, odd seeds have a machine fault after this many of a thousand steps.
const FAULTS: u64 = 100;

fn run(seed: u64, steps: usize, faults: u64) {
    let mut cluster = RealCluster::new();
    let (coverage, result) = operate(&mut cluster, Setup::Plain, seed, steps, faults);
    say(coverage.to_string());
    let Counts { steps, refused, rollbacks, faults, calls } = cluster.counts;
    say(format!(
        "seed {seed}: {steps} steps, {refused} refused, {rollbacks} rollbacks, {faults} faults, {calls} starts and stops"
    ));
    if let Err(Finding { promise, detail }) = result {
        panic!("seed {seed}, step {steps}: {promise}: {detail}\n{}", cluster.describe());
    }
    assert!(calls > 0, "the agents have logged nothing");
}

#[test]
fn i12_twenty_random_edits_and_commands_do_what_their_previews_say() {
    run(2, 20, 0);
}

#[test]
#[ignore = "takes a quarter of an hour: tests/run operator"]
fn i1_i12_soak_of_a_thousand_random_steps_with_and_without_faults() {
    let (first, count) = (setting("CRM_SEED", 1), setting("CRM_CLUSTERS", 10));
    let steps = setting("CRM_STEPS", 100) as usize;
    let start = |seed| (seed, std::thread::spawn(move || run(seed, steps, seed % 2 * FAULTS)));
    let runs: Vec<_> = (first..first + count).map(start).collect();

    let failed = runs.into_iter().filter_map(|(seed, run)| run.join().is_err().then_some(seed));
    let failed: Vec<u64> = failed.collect();
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}
