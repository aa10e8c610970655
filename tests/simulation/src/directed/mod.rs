//! Directed plans: one for each rule that random plans do not exercise.
//!
//! A random plan injects faults at random times. A directed plan reproduces one hole of the
//! protocol: it waits for the right moment, and causes the fault that the rule guards against. The
//! seed varies all times, delays and disks. Every plan stays within AS1 to AS6 (except for the
//! clock in `slow-wake`), so the sound rules must pass.
//!
//! The steps are added to the world's plan as ordinary faults, and are printed with the trace.

mod catalog;
mod consensus;
mod driver;
mod fencing;
mod groups;
mod interruptions;
mod layouts;
mod lost_nodes;
mod ordinary_days;
mod replication;

pub use catalog::{COURSES, Course};
pub use fencing::cuts::{Cuts, Tally};
pub use replication::early_takeover::Case as EarlyCase;

use crate::run::{Keep, NO_PANIC, Verdict, catch_panic, finish};
use crm_sim::clock::{Micros, SECOND};
use crm_sim::faults::plan::{Begin, Plan, Profile};
use crm_sim::layouts::Layout;
use crm_sim::queue::WorldEvent;
use crm_sim::random::Random;
use crm_sim::world::World;
use driver::Driver;
use interruptions::platform;

impl Course {
    /// The layout on which the plan runs.
    ///
    /// # Errors
    /// No layout of that name.
    pub fn layout(self) -> Result<Layout, String> {
        let name = self.layout_name();
        layouts::find(name)
            .or_else(|| crate::catalogue::find(name))
            .ok_or_else(|| format!("no layout is called `{name}`"))
    }

    /// Carries the plan out, repairs all faults, and checks that the cluster recovers.
    ///
    /// # Errors
    /// A layout that cannot be parsed.
    pub fn run(self, seed: u64, keep: Keep) -> Result<(Plan, Verdict), String> {
        let plan = Plan {
            seed,
            layout: match self {
                Course::Noise | Course::PowerDown => platform::layout(seed),
                Course::LongestPauses => platform::armed_layout(seed),
                Course::OrdinaryDays => ordinary_days::layout(seed),
                _ => self.layout()?,
            },
            profile: Profile::Mixed,
            faults: Vec::new(),
            acts: Vec::new(),
            heals: NEVER,
            begin: Begin::Founded,
            last_blow: None,
            breaks: None,
        };
        let rng = Random::new(seed).fork("directed").fork(self.name());
        let mut driver = Driver { world: World::new(plan, keep.trace())?, rng };
        let led = catch_panic(|| self.drive(&mut driver)).unwrap_or_else(|message| {
            driver.world.blame(NO_PANIC, message);
            None
        });

        let mut world = driver.world;
        let end = if led.is_some() { "the course is run" } else { "the course ends here" };
        world.trace.line(world.now, "*", "directed", format_args!("{end}"));
        world.plan.heals = world.now;
        world.queue.push(world.now, WorldEvent::Heals);
        let plan = world.plan.clone();
        Ok((plan, Verdict { led: led.is_some(), ..finish(world) }))
    }
}

/// No scheduled healing: the faults are repaired when the directed plan ends.
const NEVER: Micros = 100_000 * SECOND;
