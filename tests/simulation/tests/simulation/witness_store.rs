//! R31: what the users of a witness in etcd or S3 see. The promises are checked after every event
//! too.

use crm_core::data::status::{Status, Warning};
use crm_core::data::witness_store::StoreFault;
use crm_core::types::id::StoreId;
use crm_sim::clock::{MILLI, Micros, SECOND};
use crm_sim::faults::plan::{Begin, Plan, Profile};
use crm_sim::faults::{Act, Fault, Kind, Wish};
use crm_sim::layouts::{Layout, WITHOUT_STORE};
use crm_sim::models::network::Path;
use crm_sim::models::witness_store::Trouble;
use crm_sim::queue::{Seat, WorldEvent};
use crm_sim::trace::Trace;
use crm_sim::world::World;
use crm_simulation::catalogue;

/// The seat of the store in the network.
const STORE: Seat = 2;
const FOR_EVER: Micros = 10_000 * SECOND;

/// Two nodes with the default times and short watchdogs. Each runs one group.
const TEXT: &str = "cluster: rehearsal
nodes:
  alpha: {links: [10.0.0.1], watchdog: /dev/watchdog}
  beta: {links: [10.0.0.2], watchdog: /dev/watchdog}
witness: {s3: {url: https://s3.example.org/bucket/shop, credentials_file: /etc/crm/s3}}
heartbeat: {stop_margin: 1s, watchdog: 3s, rejoin_after: 1s}
fencing: none
groups:
  db: {prefer: [alpha, beta], resources: [{ocf:rehearsal:disk: {name: disk, interval: 1h}}]}
  files: {prefer: [beta, alpha], resources: [{ocf:rehearsal:nfs: {name: nfs, interval: 1h}}]}
";
const GROUPS: [&str; 2] = ["db", "files"];

struct Pair(World);

impl Pair {
    fn new(layout: Layout, latency: Micros) -> Pair {
        let plan = Plan {
            seed: 0,
            layout,
            profile: Profile::Calm,
            faults: Vec::new(),
            acts: Vec::new(),
            heals: FOR_EVER,
            begin: Begin::Founded,
            last_blow: None,
            breaks: None,
        };
        let mut world = World::without_randomness(plan, Trace::tail()).unwrap();
        world.store.latency = latency;
        Pair(world)
    }

    fn in_service(layout: Layout, latency: Micros) -> Pair {
        let mut pair = Pair::new(layout, latency);
        pair.until(10 * SECOND, Pair::is_healthy);
        pair.until(10 * SECOND, |pair| pair.runs(0, 0) && pair.runs(1, 1));
        pair.wait(SECOND);
        pair
    }

    fn wait(&mut self, span: Micros) {
        let violation = self.0.run_until(self.0.now + span).cloned();
        assert_eq!(violation, None, "{}", self.0.trace.lines().join("\n"));
    }

    #[track_caller]
    fn until(&mut self, within: Micros, condition: impl Fn(&Pair) -> bool) {
        let end = self.0.now + within;
        while !condition(self) {
            assert!(self.0.now < end, "{}", self.0.trace.lines().join("\n"));
            self.wait(100 * MILLI);
        }
    }

    fn strike(&mut self, kind: Kind, lasts: Micros) {
        let (at, fault) = (self.0.now, self.0.plan.faults.len());
        self.0.plan.faults.push(Fault { at, lasts, kind });
        self.0.queue.push(at, WorldEvent::FaultBegins { fault });
        self.wait(1);
    }

    fn cut(&mut self, a: Seat, b: Seat, lasts: Micros) {
        let paths = [(a, b), (b, a)].map(|(from, to)| Path { from, to, link: None });
        self.strike(Kind::Cut(paths.to_vec()), lasts);
    }

    fn apply(&mut self, seat: Seat, revision: u64) {
        let (at, act) = (self.0.now, self.0.plan.acts.len());
        self.0.plan.acts.push(Act { at, seat, wish: Wish::Apply { revision } });
        self.0.queue.push(at, WorldEvent::OperatorActs { act });
        self.wait(SECOND);
    }

    fn status(&self, seat: Seat) -> Status {
        let machine = &self.0.machines[seat];
        let now = machine.clock.read(self.0.now);
        machine.daemon.as_ref().map(|daemon| daemon.node.status(now)).unwrap_or_default()
    }

    fn warns(&self, seat: Seat, is_it: impl Fn(&Warning) -> bool) -> bool {
        self.status(seat).warning_details.iter().any(is_it)
    }

    /// Whether both nodes refuse the store for this reason, and it has no vote.
    fn refuses(&self, why: StoreFault) -> bool {
        let is_it = |it: &Warning| matches!(it, Warning::WitnessStoreRefused { fault, .. } if *fault == why);
        let (_, record) = self.0.newest_committed().unwrap();
        self.warns(0, is_it) && self.warns(1, is_it) && record.old_voters.len() == 2
    }

    fn is_healthy(&self) -> bool {
        [0, 1].map(|seat| self.status(seat)).iter().all(|status| {
            let votes = status.witness.as_ref().is_some_and(|witness| witness.voter);
            status.quorum && votes && status.warning_details.is_empty()
        })
    }

    fn coordinator(&self) -> Seat {
        usize::from(self.status(1).complete)
    }

    fn runs(&self, seat: Seat, group: usize) -> bool {
        let machine = &self.0.machines[seat];
        machine.powered && machine.agents.holds_group(&GROUPS[group].into())
    }

    fn starts(&self, group: usize) -> usize {
        self.0.truth.starts[&GROUPS[group].into()].len()
    }

    fn identity(&self) -> Option<StoreId> {
        self.0.store.value().map(|value| value.stored.store)
    }
}

fn named(name: &str) -> Layout {
    catalogue::find(name).unwrap()
}

fn pair(latency: Micros) -> Pair {
    Pair::in_service(Layout { file: Some(TEXT), ..named("pair-store-watchdog") }, latency)
}

#[test]
fn nodes_in_contact_write_once_and_read_once_in_ten_seconds_each() {
    let mut pair = pair(100 * MILLI);
    pair.wait(11 * SECOND);
    let (requests, writes) = (pair.0.store.requests, pair.0.store.writes);
    pair.wait(30 * SECOND);
    assert!((8..=15).contains(&(pair.0.store.requests - requests)), "{:?}", pair.0.store);
    assert!((4..=6).contains(&(pair.0.store.writes - writes)), "{:?}", pair.0.store);
    assert_eq!(pair.0.store.value().unwrap().stored.stamp(), pair.status(0).stamp);
}

#[test]
fn a_dead_nodes_group_moves_within_15_s_through_a_slow_store_and_the_other_keeps_running() {
    for dead in [0, 1] {
        let (mut pair, survivor) = (pair(300 * MILLI), 1 - dead);
        pair.strike(Kind::Crash { seat: dead }, FOR_EVER);
        pair.until(15 * SECOND, |pair| pair.runs(survivor, dead));
        pair.wait(2 * SECOND);
        let writes = pair.0.store.writes;
        pair.wait(10 * SECOND);
        assert_eq!(pair.0.store.writes, writes, "the lease is renewed by reads");
        assert!(pair.runs(survivor, survivor) && pair.starts(survivor) == 1);
    }
}

#[test]
fn a_request_that_hangs_during_the_takeover_stops_nothing_on_the_survivor() {
    for dead in [0, 1] {
        let (mut pair, survivor) = (pair(100 * MILLI), 1 - dead);
        pair.strike(Kind::Crash { seat: dead }, FOR_EVER);
        pair.strike(Kind::Store(Trouble::DOWN), 2 * SECOND);
        pair.until(17 * SECOND, |pair| pair.runs(survivor, dead));
        assert!(pair.runs(survivor, survivor) && pair.starts(survivor) == 1);
    }
}

#[test]
fn r1_the_coordinator_stays_in_office_while_only_the_link_is_cut_and_is_replaced_when_it_dies() {
    let mut pair = pair(200 * MILLI);
    let leader = pair.coordinator();
    let (epoch, writes) = (pair.status(leader).epoch, pair.0.store.writes);
    pair.cut(0, 1, FOR_EVER);
    pair.wait(60 * SECOND);
    assert_eq!((pair.status(leader).complete, pair.status(leader).epoch), (true, epoch));
    assert!(pair.runs(leader, 0) && pair.runs(leader, 1) && pair.starts(leader) == 1);
    assert!(
        pair.warns(1 - leader, |it| matches!(it, Warning::WitnessStoreAwaited { holder: Some(_) }))
    );
    assert!(pair.0.store.writes - writes <= 20, "{}", pair.0.store.writes - writes);
    pair.strike(Kind::Crash { seat: leader }, FOR_EVER);
    pair.until(30 * SECOND, |pair| pair.runs(1 - leader, 0) && pair.runs(1 - leader, 1));
}

#[test]
fn a_lost_store_is_a_warning_on_every_node_and_stops_nothing() {
    let mut pair = pair(10 * MILLI);
    let (leader, epoch) = (pair.coordinator(), pair.status(0).epoch);
    let is_lost =
        |it: &Warning| matches!(it, Warning::WitnessStoreLost { spare_votes: Some(0), .. });
    pair.cut(1 - leader, STORE, 20 * SECOND);
    pair.until(15 * SECOND, |pair| {
        pair.warns(1 - leader, is_lost)
            && pair.warns(leader, |it| matches!(it, Warning::WitnessStoreNotReached { .. }))
    });
    pair.strike(Kind::Store(Trouble::DOWN), 20 * SECOND);
    pair.until(15 * SECOND, |pair| pair.warns(0, is_lost) && pair.warns(1, is_lost));
    pair.until(32 * SECOND, Pair::is_healthy);
    assert_eq!((pair.starts(0), pair.starts(1), pair.status(0).epoch), (1, 1, epoch));
}

#[test]
fn a_node_that_boots_alone_gets_the_newest_record_from_the_store() {
    let mut pair = pair(100 * MILLI);
    pair.strike(Kind::Crash { seat: 1 }, 20 * SECOND);
    pair.until(15 * SECOND, |pair| pair.runs(0, 1));
    let newest = pair.status(0).stamp;
    pair.strike(Kind::Crash { seat: 0 }, FOR_EVER);
    pair.until(40 * SECOND, |pair| pair.runs(1, 0) && pair.runs(1, 1));
    assert!(pair.status(1).stamp.version > newest.version);
}

#[test]
fn r27_a_clone_that_reaches_only_the_store_gets_no_vote_while_the_cluster_lives() {
    let mut real = pair(10 * MILLI);
    let epoch = real.status(0).epoch;
    let mut copy = Pair(real.0.clone());
    copy.strike(Kind::Crash { seat: 0 }, FOR_EVER);
    copy.strike(Kind::Crash { seat: 1 }, SECOND);
    // The two worlds take turns with one store.
    for _ in 0..60 {
        real.wait(SECOND);
        std::mem::swap(&mut real.0.store, &mut copy.0.store);
        copy.wait(SECOND);
        std::mem::swap(&mut real.0.store, &mut copy.0.store);
        assert!(!copy.status(1).quorum);
    }
    assert_eq!((real.0.store.value().unwrap().stored.epoch, real.is_healthy()), (epoch, true));
    // Without the other nodes it is a node that boots alone after a power cut.
    copy.0.store = real.0.store;
    copy.until(60 * SECOND, |copy| copy.runs(1, 0) && copy.runs(1, 1));
}

#[test]
fn the_survivors_daemon_restarts_without_a_stop() {
    let mut pair = pair(100 * MILLI);
    pair.strike(Kind::Crash { seat: 0 }, FOR_EVER);
    pair.until(15 * SECOND, |pair| pair.runs(1, 0));
    pair.wait(SECOND);
    pair.strike(Kind::DaemonCrash { seat: 1 }, 100 * MILLI);
    pair.wait(8 * SECOND);
    assert!(
        pair.status(1).quorum && pair.runs(1, 0) && pair.starts(1) == 1,
        "{}",
        pair.0.trace.lines().join("\n")
    );
}

#[test]
fn h20_an_emptied_or_restored_store_stops_counting_and_returns_as_a_new_voter() {
    for is_restored in [false, true] {
        let mut pair = pair(10 * MILLI);
        let before = pair.identity();
        pair.strike(Kind::Crash { seat: 0 }, 25 * SECOND);
        pair.until(15 * SECOND, |pair| pair.runs(1, 0));
        pair.wait(SECOND);
        match is_restored {
            true => pair.0.store.restore(1),
            false => pair.0.store.empty(),
        }
        pair.wait(SECOND);
        assert!(!pair.status(1).quorum);
        assert!(pair.warns(1, |it| matches!(it, Warning::WitnessStoreReset { .. })));
        pair.until(40 * SECOND, Pair::is_healthy);
        assert!(pair.identity().is_some() && pair.identity() != before);
    }
}

#[test]
fn a_store_that_is_emptied_while_the_nodes_are_in_contact_stops_nothing() {
    let mut pair = pair(10 * MILLI);
    let before = pair.identity();
    pair.0.store.empty();
    pair.until(12 * SECOND, |pair| pair.identity().is_some() && pair.is_healthy());
    pair.until(3 * SECOND, |pair| {
        let (_, record) = pair.0.newest_committed().unwrap();
        record.voters.get(&"witness".into()).copied() == pair.identity()
    });
    assert_ne!(pair.identity(), before);
    assert_eq!((pair.starts(0), pair.starts(1)), (1, 1));
}

#[test]
fn the_value_of_an_earlier_cluster_with_the_same_name_never_votes() {
    for elections in [0, 1] {
        let mut earlier = pair(10 * MILLI);
        for revision in 1..10 {
            earlier.apply(0, revision);
        }
        if elections > 0 {
            earlier.strike(Kind::Crash { seat: earlier.coordinator() }, FOR_EVER);
        }
        earlier.wait(10 * SECOND);
        let mut pair = Pair::new(earlier.0.plan.layout, 10 * MILLI);
        pair.0.store = earlier.0.store.clone();
        pair.until(15 * SECOND, Pair::is_healthy);
        assert_ne!(pair.identity(), earlier.identity());
    }
}

#[test]
fn a_store_that_accepts_conflicting_writes_is_refused_and_never_written() {
    let mut pair = Pair::new(named("pair-store"), 10 * MILLI);
    pair.0.store.ignores_conditions = true;
    pair.wait(12 * SECOND);
    for seat in [0, 1] {
        assert!(pair.warns(seat, |it| matches!(it, Warning::WitnessStoreRefused { .. })));
        assert!(pair.runs(seat, seat) && !pair.status(seat).witness.unwrap().voter);
    }
    assert_eq!(pair.0.store.writes, 0);
}

#[test]
fn apply_changes_between_a_store_and_a_process_unless_the_quorum_depends_on_the_witness() {
    let mut pair = Pair::in_service(named("pair-store-or-witness"), 10 * MILLI);
    let uses_store = |pair: &Pair| {
        let (_, record) = pair.0.newest_committed().unwrap();
        record.voters.get(&"witness".into()).map(|voter| Some(*voter) == pair.identity())
    };
    for (revision, store) in [(WITHOUT_STORE, false), (0, true)] {
        pair.apply(0, revision);
        pair.until(10 * SECOND, |pair| uses_store(pair) == Some(store) && pair.is_healthy());
    }
    let starts = pair.starts(0);
    pair.strike(Kind::Crash { seat: 1 }, FOR_EVER);
    pair.wait(3 * SECOND);
    let config = pair.status(0).config;
    pair.apply(0, WITHOUT_STORE);
    pair.wait(6 * SECOND);
    assert_eq!((pair.status(0).config, pair.status(0).quorum), (config, true));
    assert_eq!((starts, pair.starts(0)), (3, 3), "one start of each of its resources");
}

#[test]
fn r31_two_copies_of_the_store_have_no_vote_until_the_nodes_reach_the_same_one() {
    for seat in [0, 1] {
        let mut pair = pair(10 * MILLI);
        pair.0.store.copy_for(Some(seat));
        pair.until(11 * SECOND, |pair| !pair.is_healthy());

        // The promises hold in a split right after the first sign.
        let mut split = Pair(pair.0.clone());
        split.cut(0, 1, FOR_EVER);
        split.wait(20 * SECOND);
        assert!(!(split.status(0).quorum && split.status(1).quorum));

        pair.until(25 * SECOND, |pair| pair.refuses(StoreFault::TwoCopies));
        pair.0.store.copy_for(None);
        pair.until(35 * SECOND, Pair::is_healthy);
        assert_eq!((pair.starts(0), pair.starts(1)), (1, 1));
    }
}

#[test]
fn r31_one_failed_test_on_one_node_disqualifies_the_store() {
    let mut pair = pair(10 * MILLI);
    let follower = 1 - pair.coordinator();
    for is_caught in [true, false] {
        pair.0.store.ignores_conditions = is_caught;
        pair.strike(Kind::DaemonCrash { seat: follower }, 100 * MILLI);
        pair.wait(12 * SECOND);
        assert!(pair.refuses(StoreFault::NoCompareAndSwap));
    }
}

#[test]
fn r14_a_node_that_leaves_while_the_store_is_down_stops_nothing_on_the_other() {
    for (leaves, down_for) in [(0, 0), (1, 0), (0, 15), (1, 15)] {
        let (mut pair, stays) = (pair(10 * MILLI), 1 - leaves);
        pair.strike(Kind::Store(Trouble::DOWN), (down_for + 20) * SECOND);
        pair.wait(down_for * SECOND);
        pair.strike(Kind::Leave { seat: leaves }, 20 * SECOND);
        pair.wait(18 * SECOND);
        assert!(pair.0.machines[leaves].daemon.is_none() && pair.runs(stays, leaves));
        pair.until(40 * SECOND, Pair::is_healthy);
        assert_eq!(pair.starts(stays), 1);
    }
}

#[test]
fn r14_a_store_that_answers_keeps_its_vote_when_a_node_leaves() {
    let mut pair = pair(10 * MILLI);
    pair.strike(Kind::Leave { seat: 1 }, FOR_EVER);
    pair.until(3 * SECOND, |pair| pair.0.machines[1].daemon.is_none());
    assert_eq!(pair.0.newest_committed().unwrap().1.voters.len(), 3);
}

#[test]
fn the_survivors_daemon_restarts_in_less_than_a_dead_time() {
    let text = TEXT.replace("watchdog: 3s", "deadtime: 5s, watchdog: 7s").leak();
    let mut pair =
        Pair::new(Layout { file: Some(text), ..named("pair-store-watchdog") }, 10 * MILLI);
    pair.until(30 * SECOND, |pair| pair.is_healthy() && pair.runs(1, 1));
    pair.wait(SECOND);
    pair.strike(Kind::Crash { seat: 0 }, FOR_EVER);
    pair.wait(8 * SECOND);
    pair.strike(Kind::DaemonCrash { seat: 1 }, 3 * SECOND);
    pair.wait(10 * SECOND);
    assert!(pair.runs(1, 1) && pair.starts(1) == 1, "{}", pair.0.trace.lines().join("\n"));
}
