//! Runs many seeds on many layouts, on a few threads. Each world stays on one thread.

pub mod progress;
pub mod report;
pub mod shrink;

use self::shrink::shrink;
use crate::directed::{Course, Cuts, Tally};
use crate::random_plan;
use crate::run::{Keep, Verdict, run};
use crm_collections::SortedMap;
use crm_core::rules::{Rule, without};
use crm_sim::faults::assumptions::Assumption;
use crm_sim::faults::plan::{Plan, Profile};
use crm_sim::layouts::Layout;
use crm_sim::promises::ground_truth::Violation;
use crm_sim::world::Figures;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Runs and shrinks plans, either under the product's rules or with some of them broken.
#[derive(Clone, Copy)]
pub struct Runner {
    /// The broken rules and their name; `None` for the product.
    pub broken: Option<(&'static str, &'static [Rule])>,
}

impl Runner {
    /// The product: every rule holds.
    #[must_use]
    pub fn sound() -> Runner {
        Runner { broken: None }
    }

    fn rules(&self) -> &'static [Rule] {
        self.broken.map_or(&[], |(_, rules)| rules)
    }

    /// # Errors
    /// A plan whose layout cannot be parsed.
    pub fn run(&self, plan: &Plan, keep: Keep) -> Result<Verdict, String> {
        without(self.rules(), || run(plan, keep))
    }

    /// # Errors
    /// A course whose layout cannot be parsed.
    pub fn direct(&self, course: Course, seed: u64, keep: Keep) -> Result<(Plan, Verdict), String> {
        without(self.rules(), || course.run(seed, keep))
    }

    /// # Errors
    /// A layout that cannot be parsed.
    pub fn cuts(&self, cuts: &Cuts, beginning: u64) -> Result<Tally, String> {
        without(self.rules(), || cuts.run(beginning))
    }

    /// # Errors
    /// As [`Runner::run`].
    pub fn shrink(&self, plan: &Plan, invariant: &str) -> Result<(Plan, u32), String> {
        without(self.rules(), || shrink(plan, invariant))
    }
}

/// What to run.
#[derive(Clone, Debug, Default)]
pub struct Campaign {
    pub layouts: Vec<Layout>,
    pub profile: Option<Profile>,
    pub from: u64,
    pub seeds: u64,
    pub workers: usize,
    pub keep_going: bool,
    /// The assumption that does not hold.
    pub breaks: Option<Assumption>,
    /// No run begins after this moment.
    pub until: Option<Instant>,
}

/// A seed that broke a promise.
#[derive(Clone, Debug)]
pub struct Failure {
    pub plan: Plan,
    pub violation: Violation,
    /// The profile, if the user chose it instead of the seed.
    pub profile: Option<Profile>,
}

/// The sums over all runs of a campaign.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    pub runs: u64,
    /// The runs of a directed plan that reached its end.
    pub led: u64,
    pub figures: Figures,
    pub failures: Vec<Failure>,
    /// Failures by invariant.
    pub violations: SortedMap<&'static str, u64>,
}

/// Runs the whole campaign. The failures are returned in the order of their seeds.
///
/// # Errors
/// A layout that cannot be parsed.
pub fn campaign(order: &Campaign, runner: &Runner) -> Result<Totals, String> {
    let layouts = order.layouts.len() as u64;
    run_all(order, order.seeds.saturating_mul(layouts), &|number| {
        let layout = order.layouts[(number % layouts) as usize];
        let plan = random_plan::draw(order.from + number / layouts, layout, order.profile);
        let plan = match order.breaks {
            None => plan,
            Some(assumption) => random_plan::break_assumption(plan, assumption),
        };
        runner.run(&plan, Keep::Nothing).map(|verdict| (plan, verdict))
    })
}

/// Runs a directed plan with each of these seeds.
///
/// # Errors
/// A layout that cannot be parsed.
pub fn directed_campaign(
    course: Course,
    seeds: Range<u64>,
    workers: usize,
    runner: &Runner,
) -> Result<Totals, String> {
    let order = Campaign { workers, keep_going: true, ..Campaign::default() };
    run_all(&order, seeds.end - seeds.start, &|number| {
        runner.direct(course, seeds.start + number, Keep::Nothing)
    })
}

type NumberedRun<'a> = dyn Fn(u64) -> Result<(Plan, Verdict), String> + Sync + 'a;

fn run_all(order: &Campaign, count: u64, run: &NumberedRun<'_>) -> Result<Totals, String> {
    let next = AtomicU64::new(0);
    let totals = Mutex::new(Totals::default());
    let work = || loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= count || order.until.is_some_and(|until| Instant::now() >= until) {
            return Ok(());
        }
        let (plan, verdict) = run(number)?;
        let mut totals = totals.lock().unwrap_or_else(PoisonError::into_inner);
        totals.take(order, plan, verdict);
        if !totals.failures.is_empty() && !order.keep_going {
            return Ok(());
        }
    };

    std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..order.workers).map(|_| scope.spawn(work)));
        workers.into_iter().try_for_each(|it| it.join().unwrap_or(Err("a worker died".to_owned())))
    })?;
    let mut totals = totals.into_inner().unwrap_or_else(PoisonError::into_inner);
    totals.failures.sort_by_key(|failure| (failure.plan.seed, failure.plan.layout.name));
    Ok(totals)
}

impl Totals {
    /// Whether every promise was kept, and every check that applies has judged something.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.failures.is_empty() && self.figures.coverage.idle_checks().is_empty()
    }

    fn take(&mut self, order: &Campaign, plan: Plan, verdict: Verdict) {
        self.runs += 1;
        self.led += u64::from(verdict.led);
        self.figures.add(verdict.figures);
        if let Some(violation) = verdict.violation {
            *self.violations.entry(violation.invariant).or_default() += 1;
            self.failures.push(Failure { plan, violation, profile: order.profile });
        }
    }
}
