//! R6: two nodes lose contact, and each can fence the other. One machine must survive. The devices'
//! times were measured, but they are sometimes quicker and sometimes slower.

use crate::directed::driver::{Driver, runs};
use crate::directed::{Course, NEVER};
use crm_collections::{SortedMap, SortedSet};
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::Kind;
use crm_sim::faults::plan::{Begin, Plan, Profile};
use crm_sim::models::fence::Measured;
use crm_sim::models::network::Path;
use crm_sim::queue::Seat;
use crm_sim::random::Random;
use crm_sim::trace::Trace;
use crm_sim::world::World;
use std::fmt;

/// The range of the measured power-off times: from a software switch to a BMC that presses the
/// power button.
const ACTS: (Micros, Micros) = (5 * MILLI, 6 * SECOND);
/// The true power-off time, in thousandths of the measured time.
const PACE: (u64, u64) = (100, 3000);
/// The time within which a cut must be decided, and the groups must run again.
const DECIDED: Micros = 200 * SECOND;
/// The number of failures that the summary names.
const NAMED_MAX: usize = 5;

/// A series of cuts. A few hundred of them start from the same running cluster, a *beginning*.
#[derive(Clone, Copy, Debug)]
pub struct Cuts {
    pace: (u64, u64),
}

/// The results of the cuts.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub cuts: u64,
    /// The cuts after which both machines were off.
    pub both_off: u64,
    /// The cuts after which neither machine was switched off in time, or a group stayed down.
    pub undecided: u64,
    /// Promises that broke.
    pub broken: SortedMap<&'static str, u64>,
    /// The beginning and the number of the first cuts that went wrong.
    pub named: Vec<String>,
    /// Until everything ran again, for each cut.
    took: Vec<Micros>,
}

impl Cuts {
    pub const OF_ONE_BEGINNING: u64 = 250;

    /// The devices take `slower` times as long as was measured, or by default 0.1 to 3 times.
    #[must_use]
    pub fn new(slower: Option<u64>) -> Cuts {
        Cuts { pace: slower.map_or(PACE, |times| (times * 1000, times * 1000)) }
    }

    /// Starts a cluster, and cuts many copies of it in different ways.
    ///
    /// # Errors
    /// A layout that cannot be parsed.
    pub fn run(&self, beginning: u64) -> Result<Tally, String> {
        let plan = Plan {
            seed: beginning,
            layout: Course::Cut.layout()?,
            profile: Profile::Mixed,
            faults: Vec::new(),
            acts: Vec::new(),
            heals: NEVER,
            begin: Begin::Founded,
            last_blow: None,
            breaks: None,
        };
        let rng = Random::new(beginning).fork("cuts");
        let mut driver = Driver { world: World::new(plan, Trace::silent())?, rng };
        let mut tally = Tally::default();
        if prepare(&mut driver, self.pace).is_none() {
            let wait = driver.world.newest_committed().map(|(_, record)| record.tie_wait);
            let (now, known) = (driver.world.now / SECOND, driver.world.devices.measured);
            let what = format!("the cluster is not ready after {now} s: {wait:?}, {known:?}");
            tally.fails(beginning, 0, &what);
            tally.undecided += 1;
            return Ok(tally);
        }
        for number in 0..Cuts::OF_ONE_BEGINNING {
            let rng = driver.rng.fork(&number.to_string());
            let mut one = Driver { world: driver.world.clone(), rng };
            one.world.reseed(&one.rng.fork("world"));
            let began = one.world.now;
            let decided = inject(&mut one);
            tally.cuts += 1;
            if let Some(violation) = &one.world.truth.violation {
                *tally.broken.entry(violation.invariant).or_default() += 1;
                tally.fails(beginning, number, violation.invariant);
            } else if ended(&one.world).len() > 1 {
                tally.both_off += 1;
                tally.fails(beginning, number, "both machines are off");
            } else if decided.is_none() {
                tally.undecided += 1;
                tally.fails(beginning, number, "undecided");
            }
            tally.took.push(one.world.now - began);
        }
        Ok(tally)
    }
}

impl Tally {
    fn fails(&mut self, beginning: u64, number: u64, what: &str) {
        if self.named.len() < NAMED_MAX {
            self.named.push(format!("beginning {beginning}, cut {number}: {what}"));
        }
    }

    pub fn add(&mut self, other: Tally) {
        self.cuts += other.cuts;
        self.both_off += other.both_off;
        self.undecided += other.undecided;
        self.took.extend(other.took);
        for (promise, count) in other.broken {
            *self.broken.entry(promise).or_default() += count;
        }
        let room = NAMED_MAX.saturating_sub(self.named.len());
        self.named.extend(other.named.into_iter().take(room));
    }

    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.both_off == 0 && self.undecided == 0 && self.broken.is_empty()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut took = self.took.clone();
        took.sort_unstable();
        let at = |part: usize| took.get(took.len() * part / 100).map_or(0.0, |t| *t as f64 / 1e6);
        write!(
            f,
            "{} cuts: both machines off in {}, undecided {}, broken promises {:?}; until everything ran: median {:.1} s, 95 % within {:.1} s",
            self.cuts,
            self.both_off,
            self.undecided,
            self.broken,
            at(50),
            at(95)
        )?;
        self.named.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

/// The directed plan: one beginning, one cut.
pub(in crate::directed) fn cut(driver: &mut Driver) -> Option<()> {
    prepare(driver, PACE)?;
    let decided = inject(driver);
    if ended(&driver.world).len() > 1 && driver.world.truth.violation.is_none() {
        let detail = "each machine was switched off on behalf of the other".to_owned();
        driver.world.blame("a_cut_leaves_one_machine_on", detail);
    }
    decided
}

/// Waits until every group runs, and the record has the devices' power-off time.
fn prepare(driver: &mut Driver, (least, most): (u64, u64)) -> Option<()> {
    let acts = driver.rng.spread(ACTS.0, ACTS.1);
    driver.world.devices.measured = Some(Measured { acts, least, most });
    driver.settles()?;
    for group in 0..driver.world.cluster.groups.len() {
        let to = driver.rng.index(2);
        driver.brings(group, to)?;
    }
    driver.waits(SECOND)?;
    let (_, record) = driver.world.newest_committed()?;
    let (wait, bound) = (record.tie_wait, driver.world.cluster.fencing.worst_case());
    // If a device is nearly as slow as its timeout, the record names no wait, and the longest wait
    // stays in force.
    let fits = wait.now.0 >= 3 * acts || (wait.now.0 == 0 && 8 * acts > bound.0);
    (wait.now == wait.before && wait.now <= bound && fits).then_some(())
}

/// Cuts the links at a random moment, often in one direction first, and runs until the tie is
/// decided.
fn inject(driver: &mut Driver) -> Option<()> {
    let at = driver.world.now + driver.rng.below(500 * MILLI);
    driver.world.run_until(at).is_none().then_some(())?;
    let from = driver.rng.index(2);
    let way = |from: Seat| Kind::Cut(vec![Path { from, to: 1 - from, link: None }]);
    driver.inject(way(from), NEVER);
    if driver.rng.chance(500) {
        let later = driver.world.now + driver.rng.spread(MILLI, 3 * SECOND);
        driver.world.run_until(later).is_none().then_some(())?;
    }
    driver.inject(way(1 - from), NEVER);
    driver.until(DECIDED, is_decided)
}

/// Machines that were on when a device switched them off.
fn ended(world: &World) -> SortedSet<Seat> {
    let requests = world.devices.requests.values();
    requests.filter(|request| request.ended).map(|request| request.target).collect()
}

/// Whether both machines are off, or else one is off, the other runs every group, and no device has
/// an open request.
fn is_decided(world: &World) -> bool {
    let ended = ended(world);
    let Some(dead) = ended.first() else { return false };
    let waits = world.devices.requests.values().any(|request| {
        request.executes.is_some() && request.executed.is_none() && !request.cancelled
    });
    let all_run = (0..world.cluster.groups.len()).all(|group| runs(world, 1 - dead, group));
    ended.len() > 1 || (all_run && !waits)
}
