//! Everyday work on a DRBD volume while a client writes: the how-to pages, and what the status
//! reports meanwhile.

mod how_to;
mod incidents;
mod platform;
mod snapshots;

use std::time::{Duration, Instant};

use crate::minimal_nodes::{ALL_GOOD, LONG};
use crate::recorded_pair::RecordedPair;
use crate::resource_files::ResourceFile;

const ALPHA: usize = 0;
const BETA: usize = 1;

/// I8. One test, because the boots and the set-up take much of its time.
#[test]
#[ignore = "long: five minutes; tests/run machines-long"]
fn i8_the_drbd_how_to_pages_and_small_incidents_lose_no_record() {
    let pair = &mut RecordedPair::booted(ResourceFile::Ours);

    stage(pair, "existing data", how_to::put_under_existing_data);
    stage_without_restart(pair, "growing", how_to::grow);
    stage_without_restart(pair, "verification", how_to::verify);
    stage_without_restart(pair, "late device", incidents::late_backing_device);
    stage_without_restart(pair, "suspended writes", incidents::suspended_writes);
    stage_without_restart(pair, "different timeouts", incidents::different_ping_timeouts);

    stage(pair, "move to alpha", move_to_alpha);
    stage(pair, "replacing a disk", how_to::replace_disk);
    stage(pair, "move to the new disk", move_to_alpha);
    assert_eq!(pair.lab.power().requests(), [], "no node may be fenced");
}

/// After each stage the status must become clean, and the owner must have every acknowledged
/// record.
fn stage(pair: &mut RecordedPair, name: &str, work: fn(&mut RecordedPair)) {
    let started = Instant::now();
    work(pair);
    wait_healthy(pair);
    pair.wait_write();

    let missing = pair.missing().unwrap();
    assert!(missing.is_empty(), "{name}: lost {missing:?}");
    let gap = pair.client.longest_gap(started);
    println!(
        "{name}: took {:.1?}, the longest gap between writes was {gap:.1?}",
        started.elapsed()
    );
}

fn stage_without_restart(pair: &mut RecordedPair, name: &str, work: fn(&mut RecordedPair)) {
    let before = pair.wait_write();
    stage(pair, name, work);
    assert_eq!(pair.wait_write().instance, before.instance, "{name}: the server was restarted");
}

fn move_to_alpha(pair: &mut RecordedPair) {
    pair.nodes[ALPHA].ok("crm migrate web alpha --yes").unwrap();
    assert_eq!(pair.wait_write().node, "alpha");
}

fn wait_healthy(pair: &mut RecordedPair) {
    pair.nodes[BETA].until(ALL_GOOD, LONG).unwrap();
    pair.nodes[BETA].until("crm status --check", LONG).unwrap();
}

/// Waits until a line of `crm status` on beta contains all of `words`.
fn wait_status_line(pair: &mut RecordedPair, words: &[&str]) {
    let started = Instant::now();
    loop {
        let status = pair.nodes[BETA].ok("crm status").unwrap();
        if status.lines().any(|line| words.iter().all(|word| line.contains(word))) {
            return println!("{status}");
        }
        assert!(started.elapsed() < LONG / 2, "expected a line with {words:?}, found\n{status}");
        std::thread::sleep(Duration::from_secs(1));
    }
}
