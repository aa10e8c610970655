//! The search: tries every placement of a bounded number of faults at every event, and skips states
//! that it has seen. It is depth first, so it keeps only one world for each fault.

use super::fault_choices::{Menu, Twist, apply, choices};
use super::state_hash::digest;
use crm_collections::SortedMap;
use crm_sim::clock::{Micros, SECOND};
use crm_sim::faults::assumptions::Assumption;
use crm_sim::promises::ground_truth::Violation;
use crm_sim::world::World;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::time::{Duration, Instant};

/// How far a search goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of twists on one path, in addition to the workload's own faults.
    pub twists: u8,
    pub menu: Menu,
    /// The search ends after this many different states.
    pub states_max: u64,
    /// Wall time, at most.
    pub lasts: Option<Duration>,
    /// The number of first twists to skip, because an earlier search has covered them.
    pub from: u64,
    /// Twists that break this assumption are tried, too: a disk (AS1) or a clock (AS2).
    pub breaks: Option<Assumption>,
}

/// The statistics of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Different states.
    pub states: u64,
    /// Events that were carried out.
    pub events: u64,
    /// Twists that were tried.
    pub branches: u64,
    /// Runs that ended in a state met before.
    pub met: u64,
    /// Runs that ended in a cluster in which nothing changes any more.
    pub settled: u64,
    /// Nothing within the bounds was left out.
    pub exhausted: bool,
    /// The number of first twists, in their order, that were skipped or were searched completely
    /// with all later twists.
    pub until: u64,
    /// Events of the workload itself.
    pub length: u64,
    /// What each kind of twist cost.
    pub costs: SortedMap<&'static str, Cost>,
}

/// The cost of the runs after one kind of twist, without the runs after a later twist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    pub branches: u64,
    /// The runs among these that led at once into a known state.
    pub known: u64,
    pub events: u64,
}

/// A path to a broken promise: at which event which twist.
pub type Path = Vec<(u64, Twist)>;

/// Searches from `world` on. The path to the first broken promise, if there is one.
pub fn explore(world: World, bounds: Bounds) -> (Found, Option<(Path, Violation)>) {
    let mut search = Search {
        bounds,
        until: bounds.lasts.map(|lasts| Instant::now() + lasts),
        seen: HashMap::default(),
        found: Found { exhausted: true, ..Found::default() },
        walks: 0,
        firsts: 0,
        path: Vec::new(),
    };
    let broken = search.walk(world, bounds.twists);
    search.found.states = search.seen.len() as u64;
    (search.found, broken.map(|violation| (search.path, violation)))
}

/// Carries out a path again, and goes on until the world has settled or a promise breaks.
pub fn replay(world: &mut World, path: &[(u64, Twist)]) -> Option<Violation> {
    let mut last = world.now;
    let mut left = path.iter().enumerate().peekable();
    loop {
        while let Some((number, (at, twist))) = left.peek() {
            if *at != world.figures.events {
                break;
            }
            let line = format!("{twist:?}");
            world.trace.line(world.now, "*", "twist", format_args!("{line}"));
            apply(world, *twist, path.len() - number - 1);
            last = world.now;
            left.next();
        }
        if let Some(violation) = &world.truth.violation {
            return Some(violation.clone());
        }
        if world.now > last + SETTLES {
            return complaint(world);
        }
        if !world.step() && world.truth.violation.is_none() {
            return None;
        }
    }
}

/// States are digests already.
#[derive(Default)]
struct Spread(u64);

impl Hasher for Spread {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.0 = self.0 << 8 | u64::from(*byte));
    }
    fn write_u64(&mut self, digest: u64) {
        self.0 = digest;
    }
    fn finish(&self) -> u64 {
        self.0
    }
}

struct Search {
    bounds: Bounds,
    until: Option<Instant>,
    /// How many twists were left when a state was met, plus one, and on which walk.
    seen: HashMap<u64, (u8, u32), BuildHasherDefault<Spread>>,
    found: Found,
    walks: u32,
    /// First twists met so far.
    firsts: u64,
    path: Path,
}

impl Search {
    /// Follows the run without further twists, and branches off at every event.
    fn walk(&mut self, mut world: World, left: u8) -> Option<Violation> {
        self.walks += 1;
        let (me, began) = (self.walks, world.now);
        let mut before = None;
        loop {
            if let Some(violation) = world.truth.violation.take() {
                return Some(violation);
            }
            if self.is_over() {
                return None;
            }
            let state = digest(&world, self.bounds.breaks);
            // The event had no effect.
            if before.replace(state) == Some(state) {
                self.found.events += 1;
                if !world.step() {
                    return world.truth.violation.take();
                }
                continue;
            }
            match self.seen.get_mut(&state) {
                Some((known, walk)) if *known > left => {
                    if *walk != me {
                        self.found.met += 1;
                        return None;
                    }
                    // The run has entered a cycle, or nothing changes any more.
                    self.found.settled += 1;
                    return self.complaint(&world);
                }
                Some(known) => *known = (left + 1, me),
                None => {
                    self.seen.insert(state, (left + 1, me));
                }
            }
            if world.now > began + SETTLES {
                self.found.settled += 1;
                return self.complaint(&world);
            }
            let outermost = left == self.bounds.twists;
            if left > 0 {
                for twist in choices(&world, self.bounds.menu, self.bounds.breaks) {
                    if outermost {
                        self.firsts += 1;
                        if self.firsts <= self.bounds.from {
                            continue;
                        }
                    }
                    let mut other = world.clone();
                    self.path.push((world.figures.events, twist));
                    self.found.branches += 1;
                    let before = self.found.events;
                    apply(&mut other, twist, usize::from(left - 1));
                    let broken = self.walk(other, left - 1);
                    if left == 1 {
                        let events = self.found.events - before;
                        let cost = self.found.costs.entry(twist.name()).or_default();
                        cost.branches += 1;
                        cost.known += u64::from(events == 0);
                        cost.events += events;
                    }
                    if broken.is_some() {
                        return broken;
                    }
                    self.path.pop();
                    if outermost && self.found.exhausted {
                        self.found.until = self.firsts;
                    }
                }
            }
            self.found.length += u64::from(outermost);
            self.found.events += 1;
            if !world.step() && world.truth.violation.is_none() {
                return None;
            }
        }
    }

    /// When one of two voters is restored, no majority exists without it, and the cluster waits for
    /// an operator (H20).
    fn complaint(&self, world: &World) -> Option<Violation> {
        let waits = self.bounds.breaks == Some(Assumption::Disk) && world.machines.len() < 3;
        if waits { None } else { complaint(world) }
    }

    /// Whether a bound was reached; once it was, every walk ends.
    fn is_over(&mut self) -> bool {
        if self.found.exhausted {
            let full = self.seen.len() as u64 >= self.bounds.states_max;
            let look = self.found.events.is_multiple_of(64);
            let late = look && self.until.is_some_and(|until| Instant::now() >= until);
            self.found.exhausted = !(full || late);
        }
        !self.found.exhausted
    }
}

/// Checks a settled cluster: every group runs, unless an operator or a failure prevents that (I4).
fn complaint(world: &World) -> Option<Violation> {
    let (_, record) = world.newest_committed()?;
    let intents = &record.intents;
    let forbidden = intents.cluster_stopped
        || !intents.stopped.is_empty()
        || !intents.standby.is_empty()
        || !record.failures.is_empty()
        // An operator decides which of two diverged histories to keep (H35).
        || world.truth.lost.is_some();
    if forbidden {
        return None;
    }
    world.lacking().map(|detail| Violation {
        invariant: "every_group_that_can_run_runs_within_bounds",
        detail,
        at: world.now,
    })
}

/// A cluster has settled within this time after the last twist.
const SETTLES: Micros = 120 * SECOND;
