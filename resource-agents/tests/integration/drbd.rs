//! `drbd`, with stand-ins for DRBD's tools that replay recorded output.

use std::path::Path;
use std::time::Duration;

use crate::common::{self, Answer, Resource};
use crm_test_support::drbd_stand_in::{StandIn, refusal};
use crm_test_support::may_run;

pub(super) fn r0(stand_in: &StandIn) -> Resource {
    Resource::new("drbd", &stand_in.directory, &[("drbd_resource", "r0")])
        .search_path(&stand_in.search_path())
}

pub(super) fn attribute<'a>(answer: &'a Answer, name: &str) -> &'a str {
    let prefix = format!("attribute {name}");
    let line = answer.lines.iter().find_map(|line| line.strip_prefix(&prefix));
    line.unwrap_or_else(|| panic!("no {name} in {answer:#?}")).trim()
}

const SECONDARY: &str = "08-a-dead-b-secondary.b";
const PRIMARY: &str = "10-b-primary-alone.b";

#[test]
fn one_resource_must_be_named() {
    let stand_in = StandIn::new().found_in(SECONDARY);
    for name in ["", "all", "-a", "r0/0", "r0 r1", "r0;reboot", "$(reboot)"] {
        let resource = Resource::new("drbd", &stand_in.directory, &[("drbd_resource", name)])
            .search_path(&stand_in.search_path());
        for action in ["start", "stop", "status", "validate"] {
            resource.run(action).code(6).because("resource");
        }
    }
    assert!(stand_in.calls().is_empty(), "{:?}", stand_in.calls());
}

#[test]
fn start_promotes_when_the_peer_is_gone() {
    let stand_in = StandIn::new().found_in(SECONDARY).leads_to("primary", PRIMARY);
    let resource = r0(&stand_in);
    resource.run("validate").ok();
    let before = resource.run("status").code(7);
    assert_eq!(attribute(&before, "eligible"), "yes");
    assert!(before.has_line("watch drbd r0"), "{before:#?}");
    resource.run("start").ok();
    let after = resource.run("status").ok();
    assert_eq!(attribute(&after, "role"), "Primary");
    assert!(attribute(&after, "degraded").contains("there is no second good one"), "{after:#?}");
    resource.run("start").ok();
    assert_eq!(stand_in.count("drbdadm primary r0"), 1, "a second start promotes nothing");
}

#[test]
fn a_copy_that_is_not_the_newest_is_not_promoted() {
    for (state, reason) in [
        ("03-connected-both-inconsistent.a", "is Inconsistent"),
        ("05-syncing-b-target.b", "a resync from peer is under way"),
        ("17-b-diskless.b", "is Diskless"),
        ("18-b-disconnected.b", "stands alone"),
        ("19-b-outdated.b", "is Outdated"),
    ] {
        let stand_in = StandIn::new().found_in(state).leads_to("primary", PRIMARY);
        let status = r0(&stand_in).run("status").code(7);
        assert!(attribute(&status, "eligible").starts_with("no "), "{state}: {status:#?}");
        r0(&stand_in).run("start").code(1).because(reason);
        assert_eq!(stand_in.count("drbdadm primary r0"), 0, "{state}: DRBD is not even asked");
    }
}

#[test]
fn what_drbd_refuses_fails_with_its_reason() {
    for (recorded, reason) in [
        ("03-primary-refused-inconsistent.a", "this node's copy is not the newest"),
        ("32-promote-fence-peer-1.b", "the peer is not proved to be outdated"),
    ] {
        let stand_in = StandIn::new().found_in(SECONDARY).refuses("primary", recorded);
        r0(&stand_in).run("start").code(1).because(reason);
        assert_eq!(stand_in.count("drbdadm primary r0"), 1, "{recorded}: it would not help");
    }
    // A tool that reports success without effect is not trusted.
    let liar = StandIn::new().found_in(SECONDARY);
    liar.on("primary", "");
    r0(&liar).run("start").code(1).because("found Secondary");
}

#[test]
fn start_waits_for_a_dead_primary_to_be_noticed() {
    let stand_in = StandIn::new().found_in("06-a-primary.b").leads_to("primary", PRIMARY);
    let later = std::fs::read_to_string(stand_in.directory.join("on-primary")).expect("fragment");
    let first = refusal("primary", "06-primary-refused-peer-primary.b");
    let count = "[ $(grep -c 'drbdadm primary' \"$here/calls\") -gt 2 ]";
    stand_in.on("primary", &format!("if {count}; then\n{later}\nexit 0\nfi\n{first}"));
    let answer = r0(&stand_in).run("start").ok();
    assert_eq!(stand_in.count("drbdadm primary r0"), 3);
    assert!(answer.stderr.contains("another node is Primary"), "{answer:#?}");
    // A live Primary is never overruled.
    let stand_in = StandIn::new()
        .found_in("06-a-primary.b")
        .refuses("primary", "06-primary-refused-peer-primary.b");
    let short = r0(&stand_in).timeout(Duration::from_secs(2));
    short.run("start").code(1).because("another node is Primary");
}

#[test]
fn i8_the_connection_to_a_peer_is_ended_only_if_its_death_is_proved() {
    let still_connected = || {
        let stand_in = StandIn::new()
            .found_in("06-a-primary.b")
            .answers("dump", "01-dump.a")
            .leads_to("primary", PRIMARY);
        stand_in.on("disconnect", "");
        stand_in.on("connect", "");
        stand_in
    };
    let started = |stand_in: &StandIn, node: &str, dead: &str| {
        r0(stand_in).with("node", node).with("peers_dead", dead).run("start").ok();
        let calls = stand_in.calls();
        calls
            .into_iter()
            .filter(|call| call.starts_with("drbdadm") && !call.contains("dump"))
            .collect()
    };
    let calls: Vec<String> = started(&still_connected(), "b", "x,a");
    let wanted = ["drbdadm disconnect --force r0", "drbdadm primary r0"];
    assert_eq!(calls, wanted, "ended, promoted, and nothing that the mount would wait for");
    let stand_in = still_connected();
    let _: Vec<String> = started(&stand_in, "b", "a");
    r0(&stand_in).with("node", "b").run("status").ok();
    r0(&stand_in).with("node", "b").run("status").ok();
    assert_eq!(stand_in.count("drbdadm connect r0"), 1, "listened for again by the next status");
    // No node is dead, another node is, or the peers are unknown.
    for (node, dead) in [("b", ""), ("b", "b"), ("b", "x"), ("here", "a,b")] {
        let calls: Vec<String> = started(&still_connected(), node, dead);
        assert_eq!(calls, ["drbdadm primary r0"], "{node}, {dead:?} dead");
    }
    // DRBD has noticed the dead peer by itself.
    let noticed = StandIn::new().found_in(SECONDARY).leads_to("primary", PRIMARY);
    let calls: Vec<String> = started(&noticed, "b", "a");
    assert_eq!(calls, ["drbdadm primary r0"]);
}

#[test]
fn a_forced_disconnect_is_always_followed_by_a_reconnect() {
    let stand_in = StandIn::new()
        .found_in("06-a-primary.b")
        .answers("dump", "01-dump.a")
        .refuses("primary", "32-promote-fence-peer-1.b");
    stand_in.on("disconnect", "");
    stand_in.on("connect", "exit 10");
    let resource = r0(&stand_in).with("node", "b").with("peers_dead", "a");
    resource.run("start").code(1).because("not proved to be outdated");
    assert_eq!(stand_in.count("drbdadm connect r0"), 1);
    stand_in.on("connect", "");
    resource.run("status").code(7);
    assert_eq!(stand_in.count("drbdadm connect r0"), 2, "the next look tries again");
    resource.run("status").code(7);
    assert_eq!(stand_in.count("drbdadm connect r0"), 2, "once it listens, that is enough");
}

#[test]
fn r46_nobody_is_advised_to_reconnect_a_copy_that_an_early_takeover_has_disconnected() {
    let stand_in = StandIn::new().found_in("14-split-brain.b");
    for (generation, advises) in [("drbd/r0/0123456789abcdef", false), ("", true)] {
        let resource =
            r0(&stand_in).with("data_takeover", "former-owner").with("data_generation", generation);
        let status = resource.run("status").ok();
        let degraded = attribute(&status, "degraded");
        assert_eq!(degraded.contains("drbdadm connect"), advises, "{degraded}");
    }
}

/// The former Primary froze, resumed and was rejected, which leaves DRBD StandAlone.
#[test]
fn a_standalone_survivor_reconnects_until_its_peer_has_returned() {
    let stand_in = StandIn::new().found_in(SECONDARY).leads_to("primary", PRIMARY);
    stand_in.on("connect", "");
    let resource = r0(&stand_in).with("node", "b");
    resource.run("start").ok();
    resource.run("status").ok();
    assert_eq!(stand_in.count("drbdadm connect r0"), 0, "DRBD listens by itself");
    // A check during the handshake must not conclude that the peer has returned.
    let stand_in = stand_in.says(
        "exists resource name:r0 role:Primary suspended:no\n\
         exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Unknown\n\
         exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
         exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:Outdated\n\
         exists -\n",
    );
    resource.run("status").ok();
    let stand_in = stand_in.found_in("14-split-brain.b");
    let status = resource.run("status").ok();
    assert!(attribute(&status, "degraded").contains("stands alone"), "{status:#?}");
    assert_eq!(stand_in.count("drbdadm connect r0"), 1);
    for _ in 0..11 {
        resource.run("status").ok();
    }
    assert_eq!(stand_in.count("drbdadm connect r0"), 5, "soon, and then once a minute");
    let stand_in = stand_in.found_in("06-a-primary.a");
    resource.run("status").ok();
    // The peer has returned once, so a later disconnect is deliberate.
    let stand_in = stand_in.found_in("14-split-brain.b");
    resource.run("status").ok();
    resource.run("status").ok();
    assert_eq!(stand_in.count("drbdadm connect r0"), 5);
}

#[test]
fn a_copy_without_its_peer_is_promoted_if_all_others_are_recorded_as_stale() {
    let lonely =
        StandIn::new().says("exists -\n").leads_to("up", SECONDARY).leads_to("primary", PRIMARY);
    r0(&lonely).with("data", "freshest").run("start").ok();
    assert_eq!(lonely.count("drbdadm primary r0"), 1);
}

#[test]
fn a_resource_that_was_brought_up_by_start_has_to_meet_its_peer() {
    let nothing = "exists -\n";
    let lonely = StandIn::new().says(nothing).leads_to("up", SECONDARY);
    let short = r0(&lonely).timeout(Duration::from_secs(2));
    short.run("start").code(1).because("has not met its peer");
    assert_eq!(lonely.count("drbdadm primary r0"), 0);
    let met = StandIn::new()
        .says(nothing)
        .leads_to("up", "04-uptodate-both-secondary.a")
        .leads_to("primary", "06-a-primary.a");
    r0(&met).run("start").ok();
}

#[test]
fn stop_demotes_and_verifies_the_role() {
    let stand_in = StandIn::new().found_in("06-a-primary.a");
    let stand_in = stand_in.leads_to("secondary", "04-uptodate-both-secondary.a");
    let resource = r0(&stand_in);
    resource.run("stop").ok();
    resource.run("stop").ok();
    resource.run("status").code(7);
    assert_eq!(stand_in.count("drbdadm secondary r0"), 1);
    let liar = StandIn::new().found_in("06-a-primary.a");
    liar.on("secondary", "");
    let short = r0(&liar).timeout(Duration::from_secs(2));
    short.run("stop").code(1).because("is still Primary after `drbdadm secondary`");
}

#[test]
fn stop_waits_for_the_users_of_the_device_to_go() {
    let stand_in = StandIn::new().found_in("06-a-primary.a");
    let stand_in = stand_in.leads_to("secondary", "04-uptodate-both-secondary.a");
    let later = std::fs::read_to_string(stand_in.directory.join("on-secondary")).expect("fragment");
    let first = refusal("secondary", "07-secondary-refused-open.a");
    let count = "[ $(grep -c 'drbdadm secondary' \"$here/calls\") -gt 2 ]";
    stand_in.on("secondary", &format!("if {count}; then\n{later}\nexit 0\nfi\n{first}"));
    r0(&stand_in).run("stop").ok();
    assert_eq!(stand_in.count("drbdadm secondary r0"), 3);
    let held = StandIn::new()
        .found_in("06-a-primary.a")
        .refuses("secondary", "07-secondary-refused-open.a");
    let short = r0(&held).timeout(Duration::from_secs(2));
    let answer = short.run("stop").code(1).because("is still in use");
    assert!(answer.took < Duration::from_secs(4), "{answer:#?}");
}

/// True if DRBD is really absent from this machine, as is usual for tests.
fn no_drbd_here() -> bool {
    let is_loaded = Path::new("/proc/drbd").exists() || Path::new("/sys/module/drbd").exists();
    may_run("a kernel without DRBD loaded", !is_loaded)
}

#[test]
fn stop_succeeds_for_a_down_resource_only_if_that_is_certain() {
    let down = StandIn::new().says("exists -\n");
    r0(&down).run("stop").ok();
    let other = StandIn::new().found_in("06-a-primary.a");
    Resource::new("drbd", &other.directory, &[("drbd_resource", "r9")])
        .search_path(&other.search_path())
        .run("stop")
        .ok();
    if no_drbd_here() {
        let unloaded = StandIn::new().says("");
        let words = "Could not connect to 'drbd' generic netlink family";
        unloaded.on("events2", &format!("echo \"{words}\" >&2\nexit 20\n"));
        r0(&unloaded).run("stop").ok();
        r0(&unloaded).with("up", "never").run("status").code(7).because("is not up");
    }
    for (says, reason) in [
        ("", "is incomplete"),
        ("exists resource name:r0 role:Secondary suspended:no\n", "is incomplete"),
        ("exists resource name:r0 role:Resting\nexists -\n", "found Resting"),
        ("segmentation fault\n", "unexpected output"),
    ] {
        let broken = StandIn::new().says(says);
        broken.on("secondary", "");
        r0(&broken).run("stop").code(1).because(reason);
        let status = r0(&broken).run("status").code(1);
        assert!(!attribute(&status, "eligible").starts_with("yes"), "{says:?}");
    }
    let failing = StandIn::new().says("exists -\n");
    failing.on("events2", "echo 'events2: out of memory' >&2\nexit 1\n");
    r0(&failing).run("stop").code(1).because("out of memory");
    let hanging = StandIn::new().says("exists -\n");
    hanging.on("events2", "sleep 600");
    let answer = r0(&hanging).timeout(Duration::from_secs(1)).run("stop").code(1);
    assert!(answer.because("did not end in time").took < Duration::from_secs(3));
}

#[test]
fn missing_tools_are_reported() {
    // The agent searches these directories whatever its `PATH` is.
    let directories = ["/usr/sbin", "/sbin", "/usr/local/sbin"];
    let has_tools = |directory: &&str| Path::new(directory).join("drbdadm").exists();
    if !directories.iter().any(has_tools) {
        return assert_missing_tools_are_reported();
    }
    common::isolated(|_| {
        for directory in directories.into_iter().filter(has_tools) {
            common::tool(&format!("mount -t tmpfs none {directory}"));
        }
        assert_missing_tools_are_reported();
    });
}

fn assert_missing_tools_are_reported() {
    let stand_in = StandIn::new().found_in(SECONDARY);
    let resource = r0(&stand_in).search_path("/nowhere");
    resource.run("validate").code(5).because("drbd-utils");
    if no_drbd_here() {
        resource.run("stop").ok();
        resource.run("status").code(7).because("drbd-utils");
    }
}

/// Runs in its own process, because the suite reaps and kills children, including those of other tests.
#[test]
fn the_stand_in_conforms_as_an_agent() {
    common::isolated(|_| run_conformance_suite());
}

fn run_conformance_suite() {
    use std::os::unix::fs::PermissionsExt;
    let stand_in = StandIn::new()
        .found_in("04-uptodate-both-secondary.a")
        .leads_to("primary", "06-a-primary.a")
        .leads_to("secondary", "04-uptodate-both-secondary.a");
    let wrapper = stand_in.directory.join("crm-agent");
    let text = format!(
        "#!/bin/sh\nPATH={} exec {} \"$@\"\n",
        stand_in.search_path(),
        env!("CARGO_BIN_EXE_crm-agent")
    );
    std::fs::write(&wrapper, text).expect("wrapper");
    std::fs::set_permissions(&wrapper, std::fs::Permissions::from_mode(0o755)).expect("mode");
    let agent =
        crm_agents::conformance::Agent::Builtin { program: wrapper, name: "drbd".to_owned() };
    let options = crm_agents::conformance::Options {
        parameters: [("drbd_resource".to_owned(), "r0".to_owned())].into(),
        state_dir: stand_in.directory.join("state-of-conformance"),
        timeout: Duration::from_secs(10),
    };
    let report = crm_agents::conformance::run(&agent, &options);
    assert!(report.passed(), "\n{report}");
}

/// What DRBD 9 prints on a Secondary whose peers are beta, which has a disk, and a tiebreaker.
fn with_tiebreaker(beta: &str, disk: &str) -> String {
    format!(
        "exists resource name:r0 role:Secondary suspended:no\n\
         exists connection name:r0 peer-node-id:1 conn-name:beta connection:{beta} role:Unknown\n\
         exists connection name:r0 peer-node-id:2 conn-name:tie connection:Connected role:Secondary\n\
         exists device name:r0 volume:0 minor:0 disk:UpToDate client:no quorum:yes\n\
         exists peer-device name:r0 peer-node-id:1 conn-name:beta volume:0 peer-disk:{disk} peer-client:no\n\
         exists peer-device name:r0 peer-node-id:2 conn-name:tie volume:0 peer-disk:Diskless peer-client:yes\n\
         exists -\n"
    )
}

#[test]
fn i8_a_connected_tiebreaker_does_not_show_that_a_copy_is_the_newest() {
    let apart = StandIn::new().says(&with_tiebreaker("StandAlone", "DUnknown"));
    r0(&apart).run("start").code(1).because("stands alone");
    let booted = StandIn::new().says("exists -\n");
    let up = with_tiebreaker("Connecting", "DUnknown");
    booted.on("up", &format!("printf %s '{up}' >\"$here/says\""));
    r0(&booted)
        .timeout(Duration::from_secs(2))
        .run("start")
        .code(1)
        .because("has not met its peer");
}

#[test]
fn a_takeover_ends_the_connection_to_the_dead_peer_and_keeps_the_tiebreaker() {
    let stand_in = StandIn::new().says(&with_tiebreaker("Connected", "UpToDate"));
    stand_in.on("primary", "sed -i 1s/Secondary/Primary/ \"$here/says\"");
    stand_in.on("disconnect", "");
    stand_in.on("connect", "");
    r0(&stand_in).with("node", "alpha").with("peers_dead", "beta").run("start").ok();
    let status = r0(&stand_in).run("status").ok();
    assert_eq!(attribute(&status, "tiebreaker"), "tie:Connected");
    let mut calls = stand_in.calls();
    calls.retain(|call| call.contains("connect"));
    assert_eq!(calls, ["drbdadm disconnect --force r0:beta", "drbdadm connect r0:beta"]);
}

#[test]
fn i8_start_status_and_stop_report_a_peer_that_is_behind() {
    let stand_in = StandIn::new().found_in(SECONDARY).leads_to("primary", "17-b-diskless.a");
    let stand_in = stand_in.leads_to("secondary", SECONDARY);
    assert_eq!(attribute(&r0(&stand_in).run("status").code(7), "peers"), "peer=unknown");
    for action in ["start", "status", "stop"] {
        assert_eq!(attribute(&r0(&stand_in).run(action).ok(), "peers"), "peer=behind", "{action}");
    }
    let stand_in = stand_in.found_in("06-a-primary.a");
    assert_eq!(attribute(&r0(&stand_in).run("status").ok(), "peers"), "peer=current");
}

#[test]
fn i8_a_copy_that_has_not_met_its_peer_since_the_boot_is_not_promoted() {
    let stand_in = StandIn::new().says("exists -\n").leads_to("up", SECONDARY);
    let eligible =
        |resource: Resource| attribute(&resource.run("status").code(7), "eligible") == "yes";
    assert!(!eligible(r0(&stand_in)));
    r0(&stand_in).run("start").code(1).because("has not been compared");
    assert!(eligible(r0(&stand_in).with("data", "freshest")));

    let stand_in = stand_in.found_in("06-a-primary.b");
    assert!(eligible(r0(&stand_in)));
    let stand_in = stand_in.found_in(SECONDARY);
    assert!(eligible(r0(&stand_in)), "the Primary has died since");
}

#[test]
fn r39_a_copy_that_went_back_in_time_stays_disconnected_until_it_is_invalidated() {
    let stand_in =
        StandIn::new().found_in("06-a-primary.b").leads_to("disconnect", "18-b-disconnected.b");
    stand_in.on("invalidate", "");
    stand_in.on("adjust", "");
    let resource = r0(&stand_in).with("data_history", "rolled-back");

    let status = resource.run("status").code(7);
    assert_eq!(attribute(&status, "discard_command"), "drbdadm invalidate r0");
    assert!(!status.has_line("attribute discarded yes"), "{status:#?}");
    resource.run("start").code(1).because("needs a full resync");
    let changes = || stand_in.calls().into_iter().filter(|call| call.starts_with("drbdadm"));
    assert_eq!(Vec::from_iter(changes()), ["drbdadm disconnect --force r0"]);

    // The operator runs that command.
    let state = stand_in.directory.join("says");
    let text = std::fs::read_to_string(&state).expect("state");
    std::fs::write(&state, text.replace("disk:UpToDate", "disk:Inconsistent")).expect("state");
    assert_eq!(attribute(&resource.run("status").code(7), "discarded"), "yes");
    assert_eq!(changes().next_back().as_deref(), Some("drbdadm invalidate r0"));

    for _ in 0..2 {
        r0(&stand_in).run("status").code(7);
        assert_eq!(stand_in.count("drbdadm adjust r0"), 1);
    }
}

#[test]
fn r39_a_booting_node_does_not_connect_a_copy_that_may_be_from_a_snapshot() {
    let stand_in = StandIn::new().says("exists -\n").leads_to("attach", "18-b-disconnected.b");
    r0(&stand_in).with("data_history", "unchecked").run("status").code(7).because("stays down");
    r0(&stand_in).with("data_history", "rolled-back").run("status").code(7).because("Secondary");
    assert_eq!(stand_in.count("drbdadm up r0"), 0);
}
