//! A reload on a busy disk never costs a healthy node: it is refused, or the new daemon keeps the
//! node alive as the old one did.

use super::support::{TWO, WEB, pids, rest, wait_logged, wait_whole, web_group};
use crm_tests::namespaces::{Laboratory, Options, crm_program};
use std::time::Duration;

const WITNESS: &str = "witness";
const HEARTBEAT: &str = "heartbeat: {keepalive: 100ms, warntime: 400ms, deadtime: 3s, \
                         initdead: 12s, watchdog: 6s, rejoin_after: 500ms}\n";
/// Heartbeats that last longer than the watchdog's timeout, and than the dead time.
const PAST_THE_WATCHDOG: u64 = 80;

fn laboratory(beside: &[&str]) -> Laboratory {
    let beside = beside.iter().map(ToString::to_string).collect();
    Laboratory::new(Options { beside, watchdogs: true, ..Options::new(TWO, 1) })
}

/// Founds a pair with watchdogs, in which alpha runs the group.
fn found(lab: &mut Laboratory, protection: &str) {
    let (nodes, group) = (lab.nodes_yaml(), web_group("web", "alpha, beta", WEB, 80));
    let config = format!("cluster: lab\n{nodes}{HEARTBEAT}{protection}groups:\n{group}");
    lab.found_of(&["alpha".to_owned(), "beta".to_owned()], &config);
    lab.wait_running("web", "alpha");
    wait_logged(lab, "alpha", "watchdog-armed");
}

fn pair_with_devices() -> Laboratory {
    let mut lab = laboratory(&[]);
    let fencing = lab.fencing_yaml("5s", "300ms");
    found(&mut lab, &fencing);
    rest(&lab);
    lab
}

/// The nodes of a laboratory with watchdogs have `busy_disk.c` preloaded.
fn set_busy(lab: &Laboratory, is_busy: bool) {
    let marker = lab.node("alpha").etc("busy-disk");
    let done = if is_busy { std::fs::write(marker, "") } else { std::fs::remove_file(marker) };
    done.expect("the marker");
}

#[track_caller]
fn assert_unharmed(lab: &Laboratory, server: &[String]) {
    assert!(lab.resets().is_empty() && lab.fence_requests().is_empty(), "{}", lab.logs());
    assert_eq!(pids(lab, "alpha", "lab-web"), server, "{}", lab.logs());
}

fn reload_is_refused_until_the_disk_is_quick(lab: &mut Laboratory) {
    let (server, daemon) = (pids(lab, "alpha", "lab-web"), lab.node("alpha").status().incarnation);
    set_busy(lab, true);
    let done = lab.node("alpha").run("crm", &["keep"]);
    assert!(done.code == 3 && done.stderr.contains("is busy"), "{done:?}\n{}", lab.logs());
    assert_eq!(lab.node("alpha").status().incarnation, daemon);

    set_busy(lab, false);
    lab.node_mut("alpha").upgrade(&crm_program());
    wait_whole(lab);
    lab.beats("beta", PAST_THE_WATCHDOG);
    assert_unharmed(lab, &server);
}

/// The disk becomes busy when the old daemon has already passed its check.
fn reload_is_survived(lab: &mut Laboratory) {
    let server = pids(lab, "alpha", "lab-web");
    lab.node("alpha").crm(&["keep"]);
    let has_ended = |lab: &Laboratory| lab.node("alpha").daemon_pid().is_none();
    lab.wait("the daemon ends", Duration::from_secs(20), has_ended);
    set_busy(lab, true);
    lab.node_mut("alpha").spawn_daemon(&[]);
    lab.beats("beta", PAST_THE_WATCHDOG);
    assert_unharmed(lab, &server);

    set_busy(lab, false);
    wait_whole(lab);
    assert_unharmed(lab, &server);
}

#[test]
fn r13_a_node_whose_watchdog_the_others_rely_on_refuses_a_reload_on_a_busy_disk() {
    let mut lab = laboratory(&[WITNESS]);
    let protection = format!("witness: {}\nfencing: none\n", lab.address(WITNESS, 0));
    found(&mut lab, &protection);
    lab.node(WITNESS).serves("lab", &lab.node("alpha").etc("authkeys"));
    lab.node_mut(WITNESS).start_witness();
    lab.wait("the watchdogs are counted on", Duration::from_secs(40), |lab| {
        lab.view().is_some_and(|status| status.protection.starts_with("armed watchdogs"))
    });
    rest(&lab);
    reload_is_refused_until_the_disk_is_quick(&mut lab);
}

#[test]
fn a_node_of_a_pair_refuses_a_reload_on_a_busy_disk() {
    reload_is_refused_until_the_disk_is_quick(&mut pair_with_devices());
}

#[test]
fn a_new_daemon_in_a_pair_sends_heartbeats_and_feeds_the_watchdog_before_its_first_sync() {
    let mut lab = pair_with_devices();
    // The founder is the coordinator at first.
    reload_is_survived(&mut lab);
    reload_is_survived(&mut lab);
}

#[test]
fn a_new_daemon_in_a_pair_feeds_a_watchdog_that_was_removed_but_is_still_armed() {
    let mut lab = pair_with_devices();
    let alpha = lab.node("alpha");
    let file = alpha.etc("cluster.yaml").display().to_string();
    assert_eq!(alpha.run("sed", &["-i", "s|, watchdog: /dev/[^}]*||", &file]).code, 0);
    alpha.crm(&["apply", "--yes"]);
    rest(&lab);
    assert!(alpha.disk.join("run/watchdog-armed").exists());
    reload_is_survived(&mut lab);
}
