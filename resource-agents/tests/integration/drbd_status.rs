//! The `status` action of `drbd`, with stand-ins for DRBD's tools that replay recorded output.

use crate::drbd::{attribute, r0};
use crm_test_support::drbd_stand_in::StandIn;
use std::time::Duration;

#[test]
fn status_in_every_recorded_state() {
    for (state, code, eligible) in [
        ("02-a-up-alone-wfconnection.a", 7, "no"),
        ("04-uptodate-both-secondary.a", 7, "yes"),
        ("05-syncing-b-target.a", 7, "yes"),
        ("06-a-primary.a", 0, "yes"),
        ("06-a-primary.b", 7, "yes"),
        ("12-link-cut.b", 0, "yes"),
        ("13-split-both-primary.a", 0, "yes"),
        ("14-split-brain.b", 0, "yes"),
        ("17-b-diskless.a", 0, "yes"),
        ("19-b-outdated.a", 7, "yes"),
        ("19-b-outdated.b", 7, "no"),
    ] {
        let stand_in = StandIn::new().found_in(state);
        let answer = r0(&stand_in).run("status").code(code);
        let told = attribute(&answer, "eligible");
        assert_eq!(told.split(' ').next(), Some(eligible), "{state}: {answer:#?}");
    }
}

#[test]
fn a_diskless_primary_serves_and_is_degraded() {
    let told = "exists resource name:r0 role:Primary suspended:no\n\
        exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Secondary\n\
        exists device name:r0 volume:0 minor:0 disk:Diskless\n\
        exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 \
        replication:Established peer-disk:UpToDate resync-suspended:no\nexists -\n";
    let stand_in = StandIn::new().says(told);
    let answer = r0(&stand_in).run("status").ok();
    assert_eq!(attribute(&answer, "disk"), "Diskless");
    assert!(attribute(&answer, "degraded").contains("served through the peer"), "{answer:#?}");
    assert!(attribute(&answer, "eligible").starts_with("no "), "{answer:#?}");
    let stuck =
        StandIn::new().says(&told.replace("suspended:no\nexists c", "suspended:no-data\nexists c"));
    r0(&stuck).run("status").code(1).because("no-data");
}

/// DRBD fails all I/O, and its usual handler halts the machine. We report a failure, so that the
/// group can move.
#[test]
fn a_primary_without_any_good_copy_has_failed() {
    for (disk, other, code) in [
        ("Diskless", "UpToDate", 0),
        ("Inconsistent", "UpToDate", 0),
        ("UpToDate", "DUnknown", 0),
        ("Diskless", "DUnknown", 1),
        ("Inconsistent", "DUnknown", 1),
        ("Failed", "Outdated", 1),
        ("Inconsistent", "Inconsistent", 1),
    ] {
        let told = format!(
            "exists resource name:r0 role:Primary suspended:no\n\
            exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected \
            role:Secondary\nexists device name:r0 volume:0 minor:0 disk:{disk}\n\
            exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 \
            replication:Established peer-disk:{other} resync-suspended:no\nexists -\n"
        );
        let stand_in = StandIn::new().says(&told);
        let answer = r0(&stand_in).run("status").code(code);
        if code == 1 {
            answer.because("no good copy of it can be reached");
        }
    }
}

/// With `on-no-quorum io-error`, I/O is not suspended but fails.
#[test]
fn a_primary_without_quorum_or_with_failing_io_is_unhealthy() {
    let told = |role: &str, failures: &str, quorum: &str| {
        format!(
            "exists resource name:r0 role:{role} suspended:no force-io-failures:{failures}\n\
            exists connection name:r0 peer-node-id:1 conn-name:beta connection:Connecting \
            role:Unknown\nexists device name:r0 volume:0 minor:0 disk:UpToDate client:no \
            quorum:{quorum}\nexists peer-device name:r0 peer-node-id:1 conn-name:beta volume:0 \
            replication:Off peer-disk:DUnknown\nexists -\n"
        )
    };
    for (failures, quorum, reason, outside) in
        [("no", "no", "has lost DRBD's quorum", true), ("yes", "yes", "fails all I/O", false)]
    {
        let stand_in = StandIn::new().says(&told("Primary", failures, quorum));
        let answer = r0(&stand_in).run("status").code(1).because(reason);
        let named = answer.lines.iter().any(|line| line.starts_with("attribute outside "));
        assert_eq!(named, outside, "{answer:#?}");
    }
    r0(&StandIn::new().says(&told("Primary", "no", "yes"))).run("status").ok();
    r0(&StandIn::new().says(&told("Secondary", "no", "no"))).run("status").code(7);
}

#[test]
fn status_brings_the_resource_up_once_after_a_boot() {
    let stand_in = StandIn::new().says("exists -\n");
    let stand_in = stand_in.leads_to("up", "04-uptodate-both-secondary.a");
    let resource = r0(&stand_in);
    assert_eq!(attribute(&resource.run("status").code(7), "eligible"), "yes");
    // An administrator takes it down: it stays down.
    let stand_in = stand_in.says("exists -\n");
    let down = resource.run("status").code(7).because("is not up");
    assert!(attribute(&down, "eligible").starts_with("no "));
    assert_eq!(stand_in.count("drbdadm up r0"), 1);
    let never = StandIn::new().says("exists -\n");
    r0(&never).with("up", "never").run("status").code(7).because("drbdadm up r0");
    assert_eq!(never.count("drbdadm up r0"), 0);
    let broken = StandIn::new().says("exists -\n");
    broken.on("up", "echo 'No valid meta data found' >&2; exit 1");
    r0(&broken).run("status").code(7).because("has no DRBD metadata");
    // Once the cause is fixed, the next status check brings it up.
    let broken = broken.leads_to("up", "04-uptodate-both-secondary.a");
    assert_eq!(attribute(&r0(&broken).run("status").code(7), "eligible"), "yes");
}

#[test]
fn a_bring_up_that_failed_halfway_is_completed_once() {
    let stand_in = StandIn::new().says("exists -\n").leads_to("up", "17-b-diskless.b");
    let stand_in = stand_in.leads_to("adjust", "06-a-primary.b");
    assert_eq!(attribute(&r0(&stand_in).run("status").code(7), "recheck_ms"), "0");
    assert_eq!(attribute(&r0(&stand_in).run("status").code(7), "eligible"), "yes");

    // An operator detaches the disk to replace it.
    let stand_in = stand_in.found_in("17-b-diskless.b");
    r0(&stand_in).run("status").code(7);
    assert_eq!(stand_in.count("drbdadm adjust r0"), 1);
}

#[test]
fn a_bring_up_whose_check_was_cancelled_is_repeated_at_once() {
    let stand_in = StandIn::new().says("exists -\n");
    stand_in.on("up", "kill -KILL $PPID");
    let status = r0(&stand_in).begin("status").wait().expect("the agent ends");
    assert_eq!(status.code(), None, "the agent was killed");

    let stand_in = stand_in.leads_to("up", "04-uptodate-both-secondary.a");
    assert_eq!(attribute(&r0(&stand_in).run("status").code(7), "eligible"), "yes");
}

#[test]
fn a_bring_up_that_timed_out_is_repeated_later() {
    let stand_in = StandIn::new().says("exists -\n");
    stand_in.on("up", "sleep 60");
    r0(&stand_in).timeout(Duration::from_secs(2)).run("status").code(7);
    let pause: u32 = attribute(&r0(&stand_in).run("status"), "recheck_ms").parse().expect("a time");
    assert!((1..32_000).contains(&pause), "{pause}");
    assert_eq!(stand_in.count("drbdadm up r0"), 1);
}

#[test]
fn a_volume_without_data_fails_a_primary_only_if_it_has_had_data() {
    let mut stand_in = StandIn::new().found_in("06-a-primary.a");
    let before = std::fs::read_to_string(stand_in.directory.join("says")).expect("state");
    r0(&stand_in).run("status").ok();
    for (disk, code) in
        [("Diskless", 0), ("Attaching", 0), ("Inconsistent", 0), ("UpToDate", 0), ("Diskless", 1)]
    {
        let added = format!("exists device name:r0 volume:1 minor:1 disk:{disk}\nexists -");
        stand_in = stand_in.says(&before.replace("exists -", &added));
        r0(&stand_in).run("status").code(code);
    }
}

#[test]
fn i8_a_connected_peer_that_acknowledges_nothing_is_not_current() {
    // `n` counts the queries.
    for (counters, state) in [
        ("pending:1 sent:8", "unknown"),
        ("pending:$n sent:$n", "unknown"),
        ("pending:1 sent:$n", "current"),
        ("pending:$((n < 3)) sent:8", "current"),
    ] {
        let stand_in = StandIn::new().found_in("06-a-primary.a");
        let edit =
            format!("s/upper-pending:0/upper-pending:1/; /peer-device/s/ received:.*/ {counters}/");
        stand_in.on(
            "events2",
            &format!("n=$(grep -c events2 \"$here/calls\"); exec sed \"{edit}\" \"$here/says\""),
        );
        let answer = r0(&stand_in).run("status").ok();
        assert_eq!(attribute(&answer, "peers"), format!("peer={state}"), "{counters}");
    }
}

#[test]
fn a_running_resource_whose_configuration_is_gone_is_reported() {
    let stand_in = StandIn::new().found_in("06-a-primary.a");
    stand_in.on("dump", "echo 'no resources defined!' >&2; exit 1");
    assert!(attribute(&r0(&stand_in).run("status").ok(), "unfit_0").contains("crm drbd check"));
}
