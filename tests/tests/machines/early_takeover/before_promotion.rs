//! Faults that end before a copy is promoted, and leave the two copies in disagreement.

use std::time::Instant;

use crm_tests::machines::guarded_pair::{LONG, NAMES};

use super::{DRBD_LINK, Scene};
use crate::resync_gaps::{BOTH_SECONDARY, RESYNC_HAS_ENDED};

const ALPHA: usize = 0;
const BETA: usize = 1;

#[test]
#[ignore = "long: two minutes; tests/run machines-long"]
fn r46_a_peer_that_drbd_believes_outdated_is_marked_before_the_promotion() {
    let scene = &mut Scene::new();
    scene.run(ALPHA, "crm stop --yes web");
    assert!(!is_marked_before_promotion(scene), "the peer is connected and up to date");
    scene.recover("an ordinary start", ALPHA);

    scene.run(ALPHA, "crm stop --yes web");
    let mut last_packet = RESYNC_HAS_ENDED;
    last_packet[19] = BOTH_SECONDARY;
    scene.pair.lab.link(DRBD_LINK).cut_at(NAMES[BETA], NAMES[ALPHA], &last_packet, 1);
    scene.run(BETA, "drbdadm invalidate r0");
    scene.run(BETA, "grep -q ' 0: cs:WFConnection .* ds:UpToDate/' /proc/drbd");
    scene.run(ALPHA, "grep -q ' 0: cs:WFConnection .*/Inconsistent' /proc/drbd");
    assert!(is_marked_before_promotion(scene));
    scene.recover("a start after a cut at the last packet of a resync", ALPHA);
}

/// Starts the group on alpha, and reads the order of events from its kernel's log.
fn is_marked_before_promotion(scene: &mut Scene) -> bool {
    scene.run(ALPHA, "dmesg -c >/dev/null");
    scene.run(ALPHA, "crm start web");
    scene.pair.client.wait_write(Instant::now(), LONG).unwrap();

    let log = scene.run(ALPHA, "dmesg");
    let (before, _) = log.split_once("drbd0: role( Secondary -> Primary )").expect(&log);
    before.contains("r0: the copy on beta is recorded as stale")
}

#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn r46_a_standby_whose_takeover_was_given_up_rejoins_by_itself() {
    let scene = &mut Scene::new();
    let (owner, standby) = (scene.owner, scene.standby());
    scene.wrap_handler();
    scene.run(standby, "echo 'touch /run/in-handler; sleep 600' >/run/before");
    scene.pair.nodes[owner].power_cut().unwrap();
    scene.run(standby, "test -e /run/in-handler");
    scene.pair.nodes[standby].power_cut().unwrap();

    scene.pair.nodes[owner].power_on().unwrap();
    scene.pair.wait_status(owner, |status| status["groups"][0]["owner"].is_null()).unwrap();
    scene.run(owner, &format!("crm promote --stale {} web --i-am-certain web", NAMES[owner]));
    scene.pair.client.wait_write(Instant::now(), LONG).unwrap();

    scene.have_copies_diverged = true;
    scene.recover("the standby died between its new generation and its promotion", owner);
    assert_eq!(scene.owner, owner);
}
