//! I8, R39: a node is reverted to a snapshot while a client fsyncs numbered records.

use std::time::Instant;

use crm_tests::machines::snapshot::Contents::{self, Disks, DisksAndMemory};

use crate::minimal_nodes::{ALL_GOOD, LONG};
use crate::recorded_pair::{self, GOOD_DISK, NAMES, RecordedPair, rollback_repairs, status};
use crate::resource_files::ResourceFile;

const OWNER: usize = 0;
const STANDBY: usize = 1;

#[test]
#[ignore = "long: four minutes; tests/run machines-long"]
fn r39_a_standby_is_reverted_to_a_snapshot() {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    revert(&mut pair, STANDBY, Disks);
    revert(&mut pair, STANDBY, DisksAndMemory);
}

#[test]
#[ignore = "long: four minutes; tests/run machines-long"]
fn r39_an_owner_is_reverted_to_a_snapshot() {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    revert(&mut pair, OWNER, Disks);
    revert(&mut pair, OWNER, DisksAndMemory);
}

#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn r39_a_standby_is_reverted_with_drbds_defaults() {
    revert(&mut RecordedPair::serving(ResourceFile::Defaults), STANDBY, Disks);
}

/// The peer has not taken over, so DRBD would take the reverted copy for the newer one.
#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn r39_an_owner_is_reverted_while_both_machines_are_off() {
    let mut pair = RecordedPair::serving(ResourceFile::Ours);
    wait_healthy(&mut pair);
    let owner = pair.owner();
    let snapshot = pair.aged_snapshot(owner, Disks);
    pair.nodes[1 - owner].power_cut().unwrap();
    snapshot.revert(&mut pair.nodes[owner]).unwrap();
    recover(&mut pair, owner);
}

fn revert(pair: &mut RecordedPair, role: usize, contents: Contents) {
    wait_healthy(pair);
    let node = pair.owner() ^ role;
    let snapshot = pair.aged_snapshot(node, contents);
    snapshot.revert(&mut pair.nodes[node]).unwrap();
    println!("{} is reverted: {contents:?}", NAMES[node]);
    recover(pair, node);
}

/// The reverted copy is refused, the advice of the status repairs it, and it then has every record.
fn recover(pair: &mut RecordedPair, reverted: usize) {
    let (began, intact) = (Instant::now(), 1 - reverted);
    let repairs = loop {
        for node in pair.nodes.iter_mut().filter(|node| !node.is_on()) {
            // Its peer may fence it meanwhile.
            let _ = recorded_pair::boot(node, Some(GOOD_DISK));
        }
        let repairs = status(&mut pair.nodes[intact]).map(|it| rollback_repairs(&it));
        match repairs.filter(|all| all.iter().any(|(_, it)| it == "drbdadm invalidate r0")) {
            Some(repairs) => break repairs,
            None => assert!(began.elapsed() < LONG * 2, "the status asks for no full resync"),
        }
    };
    assert_eq!(pair.wait_write().node, NAMES[intact]);
    assert_eq!(pair.missing().unwrap().len(), 0, "records are missing on the intact node");
    let migrate = format!("crm migrate web {} --yes", NAMES[reverted]);
    assert_ne!(pair.nodes[intact].run(&migrate).unwrap().code, 0);
    println!("{}", pair.nodes[intact].run("crm status").unwrap().text);

    for (node, command) in repairs {
        assert_eq!(node, reverted, "{command}");
        pair.nodes[node].ok(&command).unwrap();
    }
    wait_healthy(pair);
    pair.nodes[intact].ok(&migrate).unwrap();
    assert_eq!(pair.wait_write().node, NAMES[reverted]);
    assert_eq!(pair.missing().unwrap().len(), 0, "records are missing after the resync");
    println!("all {} records are there", pair.client.acknowledgements().len());
}

fn wait_healthy(pair: &mut RecordedPair) {
    crate::minimal_nodes::wait_members(&mut pair.nodes);
    let (began, owner) = (Instant::now(), pair.owner());
    let node = &mut pair.nodes[owner];
    node.until(ALL_GOOD, LONG).unwrap();
    while status(node).is_none_or(|it| it["groups"][0]["bans"] != serde_json::json!({})) {
        assert!(began.elapsed() < LONG, "a stale mark stays");
    }
    crate::minimal_nodes::wait_eligible(node);
}
