//! One seed, from its plan to its verdict.

use crm_sim::faults::plan::Plan;
use crm_sim::promises::ground_truth::Violation;
use crm_sim::trace::Trace;
use crm_sim::world::{Figures, World};

/// The result of running a plan.
#[derive(Clone, Debug)]
pub struct Verdict {
    pub violation: Option<Violation>,
    pub figures: Figures,
    /// Digest of everything that happened: the same for the same plan.
    pub digest: u64,
    /// A directed plan was carried out to its end.
    pub led: bool,
    /// The end of the trace, if one was kept.
    pub lines: Vec<String>,
}

/// How much of the trace is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    Nothing,
    Tail,
    Whole,
}

impl Keep {
    pub(crate) fn trace(self) -> Trace {
        match self {
            Keep::Nothing => Trace::silent(),
            Keep::Tail => Trace::tail(),
            Keep::Whole => Trace::whole(),
        }
    }
}

/// Runs a plan to its end, or to the first broken promise.
///
/// # Errors
/// A layout that cannot be parsed.
pub fn run(plan: &Plan, keep: Keep) -> Result<Verdict, String> {
    Ok(finish(World::new(plan.clone(), keep.trace())?))
}

/// Runs a world to its end, or to the first broken promise.
pub(crate) fn finish(mut world: World) -> Verdict {
    let panic = catch_panic(|| {
        while !world.phases.done && world.step() {
            if world.figures.events > EVENTS_MAX {
                let detail =
                    format!("more than {EVENTS_MAX} events in {} s", world.now / 1_000_000);
                world.blame("a_run_ends", detail);
            }
        }
    });
    if let Err(message) = panic {
        world.blame(NO_PANIC, message);
    }

    Verdict {
        violation: world.truth.violation.take(),
        figures: take_figures(&mut world),
        digest: world.trace.digest(),
        led: false,
        lines: world.trace.lines(),
    }
}

pub(crate) const NO_PANIC: &str = "no_assertion_fails";

/// A failed assertion ends only its own run, so that the campaign can name the seed.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).map_err(|panic| {
        let literal = panic.downcast_ref::<&str>().map(ToString::to_string);
        literal.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
    })
}

fn take_figures(world: &mut World) -> Figures {
    world.expect_checks();
    world.figures.elections = world.truth.coordinators.len() as u64;
    std::mem::take(&mut world.figures)
}

/// A run that needs more than this is caught in a loop.
const EVENTS_MAX: u64 = 3_000_000;
