//! The states in which the standby must not take over early.

use std::time::{Duration, Instant};

use crm_tests::machines::guarded_pair::{LONG, NAMES};
use serde_json::Value;

use super::{DRBD_LINK, HANG_DAEMON, Scene};
use crate::resource_files::promote;
use crate::resync_gaps::RESYNC_HAS_ENDED;

impl Scene {
    /// Waits until the standby has missed the owner for twice the time of an early takeover.
    #[track_caller]
    fn expect_none(&mut self, what: &str) {
        let (owner, standby) = (self.owner, self.standby());
        let silent = self.pair.wait("waiting for the silence", |pair| {
            let text = pair.until(standby, "crm status --json; true").unwrap();
            let status: Value = serde_json::from_str(&text).map_err(|_| text)?;
            let silence = status["nodes"][owner]["silent_for"].as_u64();
            (silence > Some(8_000_000)).ok_or(status["nodes"].to_string())
        });
        silent.unwrap();
        assert!(!self.was_early(), "{what}: the standby took over early");
        self.recover(what, standby);
    }

    fn cut_power(&mut self, node: usize) {
        self.pair.nodes[node].power_cut().unwrap();
    }

    /// Waits until the status names this reason for the watchdog wait.
    fn wait_reason(&mut self, reasons: &[&str]) {
        let is_named = |status: &Value| {
            reasons.iter().any(|reason| status["groups"][0]["takeover"]["not_early"] == *reason)
        };
        self.pair.wait_status(self.owner, is_named).unwrap();
    }
}

#[test]
#[ignore = "long: six minutes; tests/run machines-long"]
fn r46_a_doubtful_copy_is_not_promoted_early() {
    let scene = &mut Scene::new();
    let owner = scene.owner;

    scene.pause(owner, true);
    std::thread::sleep(Duration::from_millis(2500));
    scene.pause(owner, false);
    scene.recover("a pause shorter than the tolerated one", owner);

    scene.isolate(scene.standby());
    scene.wait_reason(&["stale-copy"]);
    scene.pair.client.wait_write(Instant::now(), LONG).unwrap();
    scene.recover("an isolated standby", owner);
    assert_eq!((scene.owner, scene.takeovers), (owner, 0));

    scene.pair.lab.link(DRBD_LINK).cut_both(NAMES[0], NAMES[1]);
    scene.wait_reason(&["stale-copy"]);
    scene.pair.client.wait_write(Instant::now(), LONG).unwrap();
    scene.cut_power(scene.owner);
    scene.run(scene.standby(), "crm status | grep 'no other node will take over'");
    scene.expect_none("the owner's mark was committed first");

    scene.pair.witness.power_cut().unwrap();
    scene.wait_reason(&["no-spare-vote"]);
    scene.cut_power(scene.owner);
    scene.expect_none("a lost witness");

    // The owner is stopped, so that it cannot mark the copy.
    scene.pause(scene.owner, true);
    scene.cut_power(scene.standby());
    scene.pair.nodes[1 - scene.owner].power_on().unwrap();
    scene.pair.wait_status(scene.standby(), |it| it["groups"][0]["owner"].is_null()).unwrap();
    assert!(!scene.was_early(), "the standby has rebooted");
    scene.pause(scene.owner, false);
    scene.recover("the standby rebooted", scene.standby());
}

#[test]
#[ignore = "long: three minutes; tests/run machines-long"]
fn r46_a_copy_that_was_attached_again_is_not_promoted_early() {
    let scene = &mut Scene::new();
    scene.run(scene.standby(), "drbdadm detach r0");
    scene.cut_power(scene.owner);
    scene.run(scene.standby(), "grep -q ' 0: cs:WFConnection' /proc/drbd && drbdadm attach r0");
    scene.expect_none("the standby lost its disk");

    cut_as_an_unreported_resync_ends(scene);
}

/// The owner's daemon hangs, so nothing marks the copy. DRBD calls it up to date, while the owner
/// goes on writing alone.
fn cut_as_an_unreported_resync_ends(scene: &mut Scene) {
    let (owner, standby) = (scene.owner, scene.standby());
    let link = scene.pair.lab.link(DRBD_LINK);
    link.cut_at(NAMES[standby], NAMES[owner], &RESYNC_HAS_ENDED, 1);
    scene.run(owner, HANG_DAEMON);
    scene.run(standby, "drbdsetup detach 0 && drbdadm attach r0");

    let is_marked = |status: &Value| status["groups"][0]["bans"][NAMES[standby]].is_string();
    let status = scene.pair.wait_status(standby, is_marked).unwrap();
    println!("  {}", status["groups"][0]["bans"]);
    assert!(scene.pair.lab.link(DRBD_LINK).is_cut(NAMES[standby], NAMES[owner]));
    scene.run(standby, "grep -q ' 0: .* ds:UpToDate/' /proc/drbd");
    scene.recover("a cut at the last packet of a resync", standby);
}

#[test]
#[ignore = "long: five minutes; tests/run machines-long"]
fn r46_unsafe_settings_leave_the_watchdog_wait() {
    let scene = &mut Scene::new();
    let file = "/etc/drbd.d/r0.res";
    let foreign = "s,\"/usr/lib/crm/crm-fence-peer,\"true; /usr/lib/crm/crm-fence-peer,";
    for (what, edit, is_adjusted, needs_operator) in [
        ("protocol A", "s/protocol C/protocol A/", true, false),
        ("`resource-only`", "s/resource-and-stonith/resource-only/", true, true),
        ("a foreign handler", foreign, true, true),
        (
            "a file that is not adjusted yet",
            "s/protocol C;/& rr-conflict violently;/",
            false,
            false,
        ),
    ] {
        let (owner, standby) = (scene.owner, scene.standby());
        let restore = format!("cp /root/r0.res {file}; sync");
        for node in [standby, owner] {
            let change = format!("cp {file} /root/r0.res; sed -i \"{edit}\" {file}");
            scene.run(node, &format!("{change}; drbdadm adjust r0; sync"));
            if !is_adjusted {
                scene.run(node, &restore);
            }
        }
        let check = scene.run(owner, "crm check; echo exit $?");
        assert_eq!(check.contains("cannot take over early"), is_adjusted, "{what}: {check}");
        assert_eq!(check.ends_with("exit 0\n"), !is_adjusted, "{what}: {check}");
        scene.wait_reason(&["standby"]);
        scene.run(owner, "crm status | grep 'no early takeover'");

        scene.run(owner, &format!("{HANG_DAEMON}; {restore}"));
        scene.cut_power(owner);
        if needs_operator {
            scene.run(standby, &promote(NAMES[standby], "web"));
        }
        scene.wait_takeover();
        assert!(!scene.was_early(), "{what}");
        scene.run(standby, &format!("{restore}; drbdadm adjust r0"));
        scene.recover(what, standby);
    }
}
