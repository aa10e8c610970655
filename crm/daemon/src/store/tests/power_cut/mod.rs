//! Crash tests for the store. After every disk operation the power is cut, the daemon is killed, or
//! the operation fails, and then the daemon restarts.
//!
//! The writes come from simulated clusters of the real core, whose nodes elect, vote, commit, join,
//! leave and crash. The store must never forget what a node had already told the others.

mod crash_states;
mod fault_disk;
mod init_cluster;
mod replay;
mod sent_messages;

use crate::event_sender::EventSender;
use crate::store::{Spare, StoreWriter};
use crm_core::Input;
use crm_core::data::record::{Failures, GrantState, Record, RoleGrant, Stored};
use crm_core::types::id::{Epoch, GroupId, ServiceId, Stamp, StoreId, WriteId};
use crm_sim::faults::plan::{Begin, Profile};
use crm_sim::layouts;
use crm_sim::trace::Trace;
use crm_sim::world::World;
use crm_sim::world::write_log::{Claim, Entry};
use crm_simulation::catalogue;
use crm_simulation::random_plan;
use fault_disk::{Fault, FaultDisk, Skips};
use replay::{Counts, Mistakes, Replay};
use sent_messages::{Promises, Violation};

/// A simulation run to replay.
struct Run {
    layout: &'static str,
    profile: Profile,
    seed: u64,
    /// Virtual time.
    seconds: u64,
    machines: usize,
    begin: Begin,
}

const RUNS: &[Run] = &[
    // Nodes join, one after the other, and become voters.
    Run {
        layout: "five-watchdog",
        profile: Profile::Elections,
        seed: 3,
        seconds: 60,
        machines: 4,
        begin: Begin::Joined,
    },
    // Armed daemon instances come and go, and operators issue commands.
    Run {
        layout: "trio-watchdog",
        profile: Profile::Operators,
        seed: 1,
        seconds: 40,
        machines: 1,
        begin: Begin::Founded,
    },
    Run {
        layout: "pair-witness",
        profile: Profile::Operators,
        seed: 1,
        seconds: 60,
        machines: 2,
        begin: Begin::Founded,
    },
    Run {
        layout: "trio-tied",
        profile: Profile::Fencing,
        seed: 3,
        seconds: 60,
        machines: 2,
        begin: Begin::Stale { node: 1 },
    },
];

/// Each node's writes and messages in one run, followed by some records that the run lacked.
fn diaries(run: &Run) -> Vec<Vec<Entry>> {
    let layout = catalogue::find(run.layout).expect("a layout");
    let mut plan = random_plan::draw(run.seed, layout, Some(run.profile));
    plan.begin = run.begin;
    let mut world = World::new(plan, Trace::silent()).expect("a world");
    world.diary.open();
    assert!(world.run_until(run.seconds * 1_000_000).is_none(), "the run itself is sound");
    let mut diaries: Vec<Vec<Entry>> = (0..run.machines).map(|seat| world.diary.of(seat)).collect();
    diaries.iter_mut().for_each(|diary| rarer_records(diary, &layout.text()));
    diaries
}

/// Appends records with failures, roles and retired groups, each written and then announced.
fn rarer_records(diary: &mut Vec<Entry>, config: &str) {
    let last = diary.iter().rev().find_map(|entry| match entry {
        Entry::Writes(_, stored) => Some((**stored).clone()),
        _ => None,
    });
    let Some(mut stored) = last else { return };
    let cluster = layouts::parse(config).expect("a configuration");
    let node = cluster.nodes[0].id.clone();
    for version in 0..6_u32 {
        let Some(record) = &mut stored.record else { return };
        stored.writes += 1;
        if version.is_multiple_of(2) {
            stored.epoch = Epoch(stored.epoch.0 + 1);
            stored.vote = Some(node.clone());
        }
        *record = record.successor(stored.epoch);
        add_rare(record, version, &cluster, &node);
        let (write, stamp) = (WriteId(u64::MAX), record.stamp);
        diary.push(Entry::Writes(write, Box::new(stored.clone())));
        diary.push(Entry::Synced(write));
        diary.push(Entry::Says(claim(&stored, stamp)));
    }
}

fn add_rare(
    record: &mut Record,
    version: u32,
    cluster: &crm_core::model::Cluster,
    node: &crm_core::types::id::NodeId,
) {
    let group = &cluster.groups[0];
    if version.is_multiple_of(2) {
        record.retired.insert(group.id.clone(), group.clone().into());
    } else {
        record.retired.clear();
    }
    let failures = Failures { count: version, reason: "x".repeat(700), stop_failed: true };
    record.failures.insert(GroupId::new("g"), [(node.clone(), failures)].into());
    let (since, state) = (record.stamp, GrantState::Held);
    let role = RoleGrant { role: "primary".to_owned(), state, since };
    record.roles.insert(ServiceId::new("pg"), [(node.clone(), role)].into());
}

fn claim(stored: &Stored, stamp: Stamp) -> Claim {
    let (epoch, vote, writes) = (stored.epoch, stored.vote.clone(), stored.writes);
    Claim { what: "heartbeat", epoch, vote, stamp, writes }
}

/// # Errors
/// The first violated promise.
fn replay(diaries: &[Vec<Entry>], mistakes: Mistakes) -> Result<Counts, Violation> {
    let mut sum = Counts::default();
    for diary in diaries {
        let mut replay = Replay::new(mistakes);
        replay.run(diary)?;
        sum.add(&replay.counts);
    }
    Ok(sum)
}

/// Counts the kinds of state that were written, to show that the test covers more than empty ones.
fn kinds(diaries: &[Vec<Entry>]) -> [(&'static str, usize); 7] {
    let all: Vec<&Stored> = diaries
        .iter()
        .flatten()
        .filter_map(|entry| match entry {
            Entry::Writes(_, stored) => Some(&**stored),
            _ => None,
        })
        .collect();
    let records = |test: fn(&Record) -> bool| {
        all.iter().filter(|stored| stored.record.as_ref().is_some_and(test)).count()
    };
    [
        ("without a record", all.iter().filter(|stored| stored.record.is_none()).count()),
        ("votes", all.iter().filter(|stored| stored.vote.is_some()).count()),
        ("voters change", records(|record| record.voters != record.old_voters)),
        ("armed", records(|record| !record.armed.is_empty())),
        ("retired", records(|record| !record.retired.is_empty())),
        ("bans", records(|record| !record.stale_marks.is_empty())),
        ("intents", records(|record| record.intents != Default::default())),
    ]
}

#[test]
fn as1_no_power_cut_kill_or_io_error_makes_the_store_break_a_promise() {
    let diaries: Vec<Vec<Entry>> = RUNS.iter().flat_map(diaries).collect();
    for (kind, count) in kinds(&diaries) {
        assert!(count > 0, "no store of this kind was written: {kind}");
    }
    let counts = replay(&diaries, Mistakes::default()).expect("sound");
    println!("{counts:?}");
    assert!(counts.writes > 200 && counts.cuts > 10_000 && counts.crash_states > 50_000);
    assert!(counts.kills > 1_000 && counts.failures > 3_000 && counts.promises > 10_000);
}

#[test]
fn as1_every_step_that_is_left_out_is_noticed() {
    let run = Run { seconds: 30, machines: 2, ..RUNS[0] };
    let diaries = diaries(&run);
    assert!(replay(&diaries, Mistakes::default()).is_ok());
    let skips = |step| Mistakes { skips: Some(step), ..Mistakes::default() };
    let lost = |violation: &Violation| {
        use Violation::{FewerWrites, Forgotten, OlderEpoch, OlderRecord, VotesTwice};
        matches!(violation, FewerWrites | Forgotten | OlderEpoch | OlderRecord | VotesTwice)
    };
    let refused = |violation: &Violation| matches!(violation, Violation::Refused(_));
    type Expected<'a> = &'a dyn Fn(&Violation) -> bool;
    let variants: [(&str, Mistakes, Expected); 8] = [
        ("no sync of the file", skips(Skips::FileSync), &refused),
        ("no sync of the directory", skips(Skips::DirectorySync), &lost),
        ("written in place", skips(Skips::Rename), &refused),
        ("a failed sync is repeated and believed", skips(Skips::SyncErrors), &refused),
        (
            "told what was read before it is proved",
            Mistakes { trusts_what_it_reads: true, ..Mistakes::default() },
            &lost,
        ),
        (
            "the spare file of an earlier run is written over",
            Mistakes { takes_what_lies_there: true, ..Mistakes::default() },
            &refused,
        ),
        ("said before written", Mistakes { says_before: true, ..Mistakes::default() }, &lost),
        (
            "said after a failed write",
            Mistakes { ignores_failures: true, ..Mistakes::default() },
            &lost,
        ),
    ];
    for (name, mistakes, expected) in variants {
        let violation = replay(&diaries, mistakes).expect_err(name);
        println!("{name}: {violation:?}");
        assert!(expected(&violation), "{name}: {violation:?}");
    }
}

#[test]
fn as1_whichever_operation_fails_the_writer_says_so_once_and_nothing_after() {
    let stored = Stored { writes: 1, ..Stored::new(StoreId(1)) };
    for number in 1..=4 {
        for fault in [Fault::Full, Fault::Fails, Fault::FailsDone] {
            let disk = replay::boot(&stored, None);
            disk.fail(number, fault);
            let (to_loop, mut inbox) = EventSender::channel();
            let writer = StoreWriter::start(replay::store(&disk), to_loop, ()).expect("thread");
            writer.write(WriteId(1), Box::new(stored.clone()));
            let Some(Input::WriteFailed { reason }) = inbox.blocking_recv() else {
                panic!("operation {number} failed, and nobody was told")
            };
            assert!(reason.contains("/var/lib/crm/state cannot be written"), "{reason}");
            writer.write(WriteId(2), Box::new(stored.clone()));
            drop(writer);
            assert!(inbox.blocking_recv().is_none(), "no later success");
        }
    }
}

#[test]
fn as1_a_vote_that_is_not_synced_could_be_given_twice() {
    // The node first stores the epoch that it follows, and later its vote in that epoch.
    let node = crm_core::types::id::NodeId::new("beta");
    let followed = Stored { epoch: Epoch(4), writes: 1, ..Stored::new(StoreId(1)) };
    let voted = Stored { vote: Some(node), writes: 2, ..followed.clone() };
    let cut = |skips| {
        let disk = replay::boot(&followed, skips);
        replay::store(&disk).save(&voted, &mut Spare::default()).expect("saved");
        let mut promises = Promises::default();
        promises.record(&Claim { writes: 0, ..claim(&voted, Stamp::default()) }).expect("one vote");
        let found = disk.now().crash_states();
        let starts =
            found.into_iter().map(|found| replay::store(&FaultDisk::holding(found, None)).load());
        starts.map(|found| promises.allows(&found)).find(Result::is_err)
    };
    assert_eq!(cut(None), None);
    assert_eq!(cut(Some(Skips::DirectorySync)), Some(Err(Violation::VotesTwice)));
}
