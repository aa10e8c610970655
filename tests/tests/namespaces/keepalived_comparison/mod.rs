//! keepalived and `crmd` run the same generated files through the same faults. After each fault, the same nodes must hold the addresses, and the
//! same scripts must have been called with the same arguments.
//!
//! `CRM_SEEDS=FIRST-LAST` chooses the seeds.

mod pair;
mod scenario;

use pair::{Observation, Pair};
use scenario::Scenario;
use std::time::{Duration, Instant};

/// Longer than keepalived takes for any reaction in a scenario: `fall` × `interval`, three advertisements, and `preempt_delay`.
const QUIET: Duration = Duration::from_secs(8);
const LIMIT: Duration = Duration::from_secs(40);
const POLL: Duration = Duration::from_millis(400);

#[test]
#[ignore = "a minute and a half for each seed: tests/run imports"]
fn imported_files_behave_as_under_keepalived() {
    // In seed 7 a split ends while the other node has a fault, which must not be notified a second time.
    let seeds = std::env::var("CRM_SEEDS").unwrap_or_else(|_| "1-8".to_owned());
    let (first, last) = seeds.split_once('-').unwrap_or((&seeds, &seeds));
    let seeds = first.parse().expect("a seed")..=last.parse().expect("a seed");
    let seeds = std::sync::Mutex::new(seeds);
    let next = || seeds.lock().expect("the seeds").next();
    let of_seed = |seed| compare(&format!("seed {seed}"), &Scenario::new(seed));
    let run =
        || std::iter::from_fn(next).filter_map(|seed| of_seed(seed).err()).collect::<Vec<_>>();
    let differences = std::thread::scope(|scope| {
        [scope.spawn(run), scope.spawn(run)]
            .map(|thread| thread.join().expect("a comparison"))
            .concat()
    });
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
#[ignore = "a minute and a half: tests/run imports"]
fn a_weight_keeps_the_addresses_from_returning_to_a_failing_node() {
    assert_eq!(compare("the return", &Scenario::return_with_a_failing_script()), Ok(()));
}

fn compare(name: &str, scenario: &Scenario) -> Result<(), String> {
    let (mut theirs, mut ours) = (Pair::of_keepalived(scenario), Pair::of_crm(scenario));
    let mut history = String::new();
    for step in &scenario.steps {
        theirs.apply(*step);
        ours.apply(*step);
        let began = Instant::now();
        let (mut seen, mut since) = ((theirs.observe(), ours.observe()), began);
        while (seen.0 != seen.1 || since.elapsed() < QUIET) && began.elapsed() < LIMIT {
            std::thread::sleep(POLL);
            let now: (Observation, Observation) = (theirs.observe(), ours.observe());
            if now != seen {
                (seen, since) = (now, Instant::now());
            }
        }
        history.push_str(&format!("  {step:?}: {:?}\n", seen.0));
        if seen.0 != seen.1 {
            let summary =
                format!("{name} differs. keepalived:\n{history}crm at the last step: {:?}", seen.1);
            println!("{summary}\n{}\n{}", theirs.report(), ours.report());
            return Err(summary);
        }
        theirs.end_step();
        ours.end_step();
    }
    println!("{name} agrees:\n{history}");
    Ok(())
}
