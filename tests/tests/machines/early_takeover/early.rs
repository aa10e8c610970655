//! The faults after which the standby must take over early, and lose nothing.

use crm_tests::machines::guarded_pair::NAMES;

use super::{Address, DRBD_LINK, HANG_DAEMON, Scene};

const NO_ADDRESS: &str = "! ip -o address | grep -q 10.9.0.100/";
/// Nothing else demotes a Primary whose writes are suspended.
const WAS_RESET: &str = "! grep -qs ' 0: .*ro:Primary' /proc/drbd";

#[test]
#[ignore = "long: six minutes; tests/run machines-long"]
fn r46_the_standby_takes_over_early_and_the_old_owner_rejoins() {
    let scene = &mut Scene::new();
    println!("{}", scene.run(0, "crm check; crm status"));

    // Both nodes are active at first, and the owner is the coordinator.
    let coordinator = usize::from(scene.status["coordinator"] == NAMES[1]);
    for (group, node) in [("web", coordinator), ("files", 1 - coordinator)] {
        scene.run(node, &format!("crm migrate --yes {group} {}", NAMES[node]));
    }
    scene.recover("the first moves", coordinator);
    assert_eq!(scene.status["coordinator"], NAMES[scene.owner]);
    scene.pair.nodes[scene.owner].power_cut().unwrap();
    scene.expect_early("a power cut of the coordinator", |scene| {
        let why = scene.run(scene.standby(), "crm why web");
        assert!(why.contains("could complete no write without the standby"), "{why}");
        assert_eq!(scene.pair.early_takeovers("plain"), 0, "it has no `early_takeover`");
        assert_eq!(scene.pair.early_takeovers("files"), 0, "it was on the survivor");
    });

    scene.run(scene.owner, &format!("crm migrate --yes web {}", NAMES[scene.standby()]));
    scene.recover("a planned move", scene.owner);
    assert_ne!(scene.status["coordinator"], NAMES[scene.owner]);
    scene.pair.nodes[scene.owner].power_cut().unwrap();
    scene.expect_early("a power cut of the follower", |_| {});

    resume_in_maintenance(scene, "a pause with a stopped clock", |scene| {
        scene.pause(scene.owner, false);
        let state = scene.run(scene.owner, &format!("{NO_ADDRESS} && grep ' 0: ' /proc/drbd"));
        assert!(state.contains("ro:Primary"), "it was reset during the maintenance: {state}");
    });

    // A machine that never hears of the maintenance goes by its lease.
    resume_in_maintenance(scene, "a pause that ends in isolation", |scene| {
        scene.isolate(scene.owner);
        scene.pause(scene.owner, false);
        scene.run(scene.owner, &format!("{WAS_RESET} && {NO_ADDRESS}"));
    });

    scene.isolate(scene.owner);
    scene.expect_early("an isolated owner", |_| {});

    // The old owner keeps its address until it is reset.
    scene.run(scene.owner, HANG_DAEMON);
    scene.expect_early("a hung daemon", |scene| {
        scene.run(scene.owner, NO_ADDRESS);
    });
    assert_eq!(scene.status["groups"][0]["failures"], serde_json::json!({}));

    scene.run(scene.owner, HANG_DAEMON);
    scene.pair.lab.link(DRBD_LINK).cut_both(NAMES[0], NAMES[1]);
    scene.expect_early("one of two volumes stays connected", |_| {});
}

#[test]
#[ignore = "long: two minutes; tests/run machines-long"]
fn r46_an_old_owner_whose_address_waits_for_a_hanging_stop_is_reset_during_a_maintenance() {
    resume_in_maintenance(&mut Scene::with(Address::BeforeServers), "a pause", |scene| {
        scene.pause(scene.owner, false);
        scene.run(scene.owner, &format!("{WAS_RESET} && {NO_ADDRESS}"));
    });
}

/// Pauses the owner until the standby has taken over, and calls `resume` during a maintenance.
fn resume_in_maintenance(scene: &mut Scene, what: &str, resume: impl FnOnce(&mut Scene)) {
    scene.pause(scene.owner, true);
    scene.expect_early(what, |scene| {
        scene.run(scene.standby(), "crm maintenance on");
        resume(scene);
        scene.run(scene.standby(), "crm maintenance off");
    });
}

#[test]
#[ignore = "long: four minutes; tests/run machines-long"]
fn r46_an_interrupted_takeover_and_a_failing_disk_lose_nothing() {
    let scene = &mut Scene::new();
    scene.wrap_handler();

    scene.run(scene.standby(), "echo 'pkill -KILL -x crmd; exit 1' >/run/before");
    scene.pause(scene.owner, true);
    scene.expect_early("a daemon killed between disconnect and promotion", |scene| {
        scene.run(scene.standby(), "test -e /run/before.used");
        scene.pause(scene.owner, false);
    });

    standby_reboots_after_its_mark(scene);

    scene.run(scene.owner, LOSE_LINK_AND_DISK);
    scene.expect_early("the owner loses its link and its disk", |_| {});

    // With DRBD's default the same fault loses a write, which is why the setting is required.
    let default = "drbdsetup resource-options r0 --on-no-data-accessible=io-error";
    scene.run(scene.owner, &format!("{HANG_DAEMON}; {default}; {LOSE_LINK_AND_DISK}"));
    scene.wait_takeover();
    let lost = scene.pair.wait("waiting for a lost write", |pair| {
        pair.local_writes().1.pop().ok_or_else(String::new)
    });
    println!("with `io-error`, both nodes have completed write {}", lost.unwrap());
}

/// A write is on the local disk and waits for the peer when the disk goes.
const LOSE_LINK_AND_DISK: &str =
    "pkill -STOP -x crmd; ip link set eth1 down; sleep 0.5; drbdsetup detach 0 --force";

/// The new owner crashes when the old copy is marked, before its promotion. The init system brings
/// its copy up again, and the old owner meets it with a write in flight.
fn standby_reboots_after_its_mark(scene: &mut Scene) {
    let (owner, standby) = (scene.owner, scene.standby());
    let hold = "rm /root/at-boot; drbdadm up all; until [ -e /run/go ]; do sleep 1; done";
    scene.run(standby, &format!("echo '{hold}' >/root/at-boot; sync"));
    scene.run(standby, "echo 'echo b >/proc/sysrq-trigger' >/run/after");
    scene.run(owner, HANG_DAEMON);
    scene.pause(owner, true);
    scene.run(standby, "! test -e /root/at-boot && grep -q ' 0: cs:WFConnection' /proc/drbd");

    scene.pause(owner, false);
    let refusal = scene.pair.wait("waiting for the handshake", |pair| {
        let has_refused = pair.nodes[owner].console().contains("drbd0: I shall become SyncTarget");
        has_refused.ok_or_else(String::new)
    });
    refusal.unwrap();
    scene.run(standby, "touch /run/go");
    scene.expect_early("the standby reboots between its mark and its promotion", |_| {});
}
