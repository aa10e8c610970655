//! The parsers agree with each other, and with `drbdadm`, on each recorded state.

use crm_collections::SortedMap;

use crate::common::{self, STATES, answer, first_answer};
use crm_drbd::eligibility::eligibility;
use crm_drbd::state::{Connection, Disk, DrbdState, Replication, Resource, Role};
use crm_drbd::tracker::Tracker;
use crm_drbd::{RecordWord, proc_drbd};

/// With statistics where they were recorded.
const EVENTS: &[&str] = &["drbdsetup events2 --now --stat", "drbdsetup events2"];

fn one(drbd_state: &DrbdState) -> Resource {
    assert_eq!(drbd_state.keys().collect::<Vec<_>>(), ["r0"]);
    drbd_state["r0"].clone()
}

fn track(text: &str) -> DrbdState {
    let mut tracker = Tracker::new();
    for line in text.lines() {
        tracker.line(line).unwrap_or_else(|error| panic!("{error}"));
    }
    tracker.drbd_state().expect("complete").clone()
}

fn from_events(text: &str) -> Resource {
    one(&track(text))
}

#[test]
fn all_texts_of_a_state_agree() {
    for state in STATES {
        let proc = proc_drbd::read(&answer(state, "cat /proc/drbd").output).expect("readable");
        let proc = proc.resource("r0", &SortedMap::from([(0, 0)]));
        assert!(Role::ALL.contains(&proc.role), "{state}");
        assert!(Disk::ALL.contains(&proc.volumes[&0].disk), "{state}");

        // `drbdadm role` was not recorded during the resync.
        if !state.starts_with("05") {
            assert_matches_drbdadm(state, &proc);
        }
        for call in [first_answer(state, EVENTS), answer(state, "drbdsetup events2")] {
            let what = format!("{state}: {}", call.command);
            assert_same_state(&from_events(&call.output), &proc, &what);
        }
    }
}

fn assert_same_state(found: &Resource, expected: &Resource, what: &str) {
    assert_eq!(found.role, expected.role, "{what}");
    assert_eq!(found.volumes[&0].disk, expected.volumes[&0].disk, "{what}");
    assert_eq!(found.stands_alone(), expected.stands_alone(), "{what}");
    assert_eq!(
        eligibility(found, RecordWord::Silent).word(),
        eligibility(expected, RecordWord::Silent).word(),
        "{what}"
    );

    // `events2` omits a connection that was cut.
    let Some(peer) = found.peers.get("peer") else {
        return assert!(found.stands_alone(), "{what}");
    };
    let (found, expected) = (peer, &expected.peers["peer"]);
    assert_eq!(found.connection, expected.connection, "{what}");
    assert_eq!(found.role, expected.role, "{what}");
    assert_eq!(found.volumes[&0].disk, expected.volumes[&0].disk, "{what}");
    assert_eq!(found.volumes[&0].replication, expected.volumes[&0].replication, "{what}");
}

fn assert_matches_drbdadm(state: &str, found: &Resource) {
    let printed = |command| answer(state, command).output.trim().to_owned();
    let peer = &found.peers["peer"];

    let roles = format!("{}/{}", found.role.word(), peer.role.word());
    assert_eq!(roles, printed("drbdadm role"), "{state}");

    let disks = format!("{}/{}", found.volumes[&0].disk.word(), peer.volumes[&0].disk.word());
    assert_eq!(disks, printed("drbdadm dstate"), "{state}");

    assert_eq!(peer.connection, Connection::read(&printed("drbdadm cstate")), "{state}");
}

#[test]
fn i8_eligibility_in_each_recorded_state() {
    let told: SortedMap<&str, &str> = STATES
        .iter()
        .map(|state| {
            let text = first_answer(state, EVENTS).output;
            (*state, eligibility(&from_events(&text), RecordWord::Silent).word())
        })
        .collect();
    let not: Vec<&str> =
        told.iter().filter(|(_, word)| **word != "yes").map(|(state, _)| *state).collect();
    assert_eq!(
        not,
        [
            "02-a-up-alone-wfconnection.a",
            "03-connected-both-inconsistent.a",
            "05-syncing-b-target.b",
            "17-b-diskless.b",
            "18-b-disconnected.b",
            "19-b-outdated.b",
        ]
    );
    assert!(told.values().all(|word| *word != "unknown"));
}

#[test]
fn resource_that_is_down_has_no_state() {
    assert!(track(&answer("00-module-loaded.a", "drbdsetup events2").output).is_empty());
}

#[test]
fn io_suspended_by_fencing_is_recognised() {
    let text = common::text("8.4/30-fencing-io-suspended.a.proc_drbd.txt");
    let events: String =
        text.lines().filter(|line| line.starts_with("exists ")).map(|l| format!("{l}\n")).collect();
    let resource = from_events(&events);
    assert_eq!(resource.suspended.iter().collect::<Vec<_>>(), ["fencing"]);
}

#[test]
fn a_dump_of_9_has_several_volumes_peers_and_resources() {
    let text = common::text("9/events2.txt");
    let (dump, _) = text.split_once("exists -\n").expect("a dump");
    let more = "\
exists connection name:r0 peer-node-id:2 conn-name:gamma connection:Connecting role:Unknown
exists resource name:r1 role:Primary suspended:quorum
exists device name:r1 volume:0 minor:2 disk:UpToDate quorum:no
exists -";
    let drbd_state = track(&format!("{dump}{more}"));

    let r0 = &drbd_state["r0"];
    assert_eq!(r0.role, Role::Secondary);
    assert!(r0.suspended.is_empty());
    assert_eq!(r0.volumes[&1].disk, Disk::Inconsistent);
    assert_eq!(r0.peers["beta"].connection, Connection::Connected);
    assert_eq!(r0.peers["beta"].role, Role::Primary);
    assert_eq!(r0.peers["beta"].volumes[&0].replication, Replication::Established);
    assert_eq!(r0.peers["gamma"].connection, Connection::Connecting);
    assert_eq!(r0.peers["gamma"].role, Role::Unseen);
    let answer = eligibility(r0, RecordWord::Silent);
    assert!(answer.reason().contains("resync from beta is 45.7 % done"), "{answer}");

    let r1 = &drbd_state["r1"];
    assert_eq!(r1.suspended.iter().collect::<Vec<_>>(), ["quorum"]);
    assert_eq!(eligibility(r1, RecordWord::Silent).word(), "no", "it lost its quorum");
}
