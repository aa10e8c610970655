//! The only voter boots behind a firewall that drops the heartbeats, and asks whether another
//! machine answers for the groups' addresses (R16).

use super::support::{
    BLOCK_HEARTBEATS, TWO, WEB, bring_home, holds, wait_logged, with_device, without_device,
};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(60);
/// Longer than `initdead`, the wait in a tie and the fencing together.
const DECISION: Duration = Duration::from_secs(9);

/// beta has left, and alpha has then lost power. beta is on again, and waits.
fn alpha_died_last(config: fn(&Laboratory, &str) -> String, vip: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let group = format!(
        "  web: {{prefer: alpha, resources: [process: {{command: sleep 7003}}, vip: {vip}]}}\n"
    );
    lab.found(&config(&lab, &group));
    bring_home(&lab, "web", "alpha");

    let daemon = lab.node("beta").daemon_pid().expect("a daemon");
    lab.node("beta").script(&format!("kill {daemon}"));
    wait_logged(&lab, "beta", "left in order");
    TWO.iter().for_each(|node| lab.power_off(node));
    lab.power_on("beta");
    lab.node_mut("beta").start_daemon(&[]);
    lab
}

fn let_beta_serve(lab: &Laboratory) {
    let confirm = ["confirm-dead", "alpha", "--i-am-certain", "alpha"];
    lab.wait("it is confirmed", LIMIT, |lab| lab.node("beta").run("crm", &confirm).code == 0);
    lab.wait_running("web", "beta");
}

fn boot_alpha(lab: &mut Laboratory, script: &str) {
    lab.power_on("alpha");
    lab.node("alpha").script(&format!("{BLOCK_HEARTBEATS}; {script}"));
    lab.node_mut("alpha").start_daemon(&[]);
}

fn assert_alpha_waits(lab: &Laboratory, reason: &str) {
    assert_alpha_explains(lab, reason, reason);
}

fn assert_alpha_explains(lab: &Laboratory, logged: &str, reason: &str) {
    let until = Instant::now() + DECISION;
    wait_logged(lab, "alpha", logged);
    lab.wait("it would have gone on", LIMIT, |lab| {
        assert_eq!(lab.fence_requests(), Vec::<String>::new(), "{}", lab.logs());
        assert!(!lab.node("alpha").status().quorum, "{}", lab.logs());
        Instant::now() > until
    });
    assert_ne!(lab.node("alpha").run("pgrep", &["-f", "^sleep 7003"]).code, 0, "{}", lab.logs());
    let status = lab.node("alpha").run("crm", &["status"]).stdout;
    let words = Vec::from_iter(status.split_whitespace()).join(" ");
    assert!(words.contains(reason), "{status}");
}

#[test]
fn r16_a_node_that_was_confirmed_dead_leaves_its_successor_on_and_goes_on_when_that_dies() {
    // R20: such an address is no replicated copy, so beta needs no second command.
    let vip = format!("{{address: {WEB}/24, stateless: false}}");
    let mut lab = alpha_died_last(with_device, &vip);
    let_beta_serve(&lab);
    lab.node("beta").script("echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all");
    boot_alpha(&mut lab, "true");
    assert_alpha_waits(&lab, &format!("another machine answers for {WEB}"));

    lab.power_off("beta");
    lab.wait("alpha serves", LIMIT, |lab| holds(lab.node("alpha"), WEB));
}

#[test]
fn r16_without_devices_a_group_with_an_ipv6_address_does_not_run_twice() {
    let vip = "{address: 'fd00:77::100/64', interface: eth0}";
    let mut lab = alpha_died_last(without_device, vip);
    let_beta_serve(&lab);
    boot_alpha(&mut lab, "true");
    assert_alpha_waits(&lab, "another machine answers for fd00:77::100");
}

#[test]
fn r16_an_address_behind_a_router_is_found_by_ping() {
    let mut lab = alpha_died_last(with_device, "{address: 10.78.0.100/32, interface: lo}");
    let_beta_serve(&lab);
    let route = format!("ip route add 10.78.0.100 via {}", lab.address("beta", 0));
    boot_alpha(&mut lab, &route);
    assert_alpha_waits(&lab, "another machine answers for 10.78.0.100");
}

#[test]
fn r16_a_node_waits_for_its_network_and_then_goes_on_beside_a_peer_that_serves_nothing() {
    let mut lab = alpha_died_last(with_device, &format!("{WEB}/24"));
    boot_alpha(&mut lab, "true");
    lab.cable("alpha", 0, false);
    assert_alpha_waits(&lab, "this node cannot reach its clients");

    lab.cable("alpha", 0, true);
    lab.wait("alpha serves", LIMIT, |lab| holds(lab.node("alpha"), WEB));
    assert_eq!(lab.fenced(), ["beta"]);

    // The address that it holds itself does not keep a new daemon waiting.
    lab.node_mut("alpha").kill_daemon();
    lab.node_mut("alpha").start_daemon(&[]);
    lab.wait("it coordinates again", LIMIT, |lab| lab.node("alpha").status().quorum);
}

/// The client is the nodes' router for this address family, and ignores ping.
fn with_router(lab: &Laboratory, router: &str) {
    let script = "echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all; \
        echo 1 >/proc/sys/net/ipv6/icmp/echo_ignore_all; \
        ip address replace fe80::250/64 dev eth0 nodad";
    assert!(lab.client("sh").args(["-ec", script]).status().expect("a shell").success());
    for node in TWO {
        lab.node(node).script(&default_route(router));
    }
}

fn default_route(router: &str) -> String {
    format!("ip route add default via {router} dev eth0")
}

fn set_router_mac(lab: &Laboratory, mac: &str) {
    let status = lab.client("ip").args(["link", "set", "eth0", "address", mac]).status();
    assert!(status.expect("ip").success());
}

/// alpha has run alone beside `router`, and has lost power.
fn alpha_knew(router: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    set_router_mac(&lab, "02:00:00:00:00:01");
    with_router(&lab, router);
    let group = format!(
        "  web: {{prefer: alpha, resources: [process: {{command: sleep 7003}}, vip: {WEB}/24]}}\n"
    );
    lab.found(&with_device(&lab, &group));
    bring_home(&lab, "web", "alpha");

    let daemon = lab.node("beta").daemon_pid().expect("a daemon");
    lab.node("beta").script(&format!("kill {daemon}"));
    wait_logged(&lab, "beta", "left in order");
    let file = lab.node("alpha").disk.join("state/network");
    lab.wait("alpha knows its router", LIMIT, |_| {
        std::fs::read_to_string(&file).is_ok_and(|text| text.contains(router))
    });
    lab.power_off("alpha");
    lab
}

fn waits_until_it_is_beside(router: &str) {
    let mut lab = alpha_knew(router);
    lab.power_on("alpha");
    lab.isolate("alpha", 0, true);
    lab.node("alpha").script(&default_route(router));
    lab.node_mut("alpha").start_daemon(&[]);
    assert_alpha_explains(&lab, "cannot reach its clients", "may be in the wrong network");

    lab.isolate("alpha", 0, false);
    lab.wait("alpha serves", LIMIT, |lab| holds(lab.node("alpha"), WEB));
}

#[test]
fn r16_a_node_waits_in_the_wrong_network_and_goes_on_beside_a_router_that_ignores_ping() {
    waits_until_it_is_beside("10.77.0.250");
}

#[test]
fn r16_an_ipv6_router_shows_the_right_network_too() {
    waits_until_it_is_beside("fe80::250");
}

#[test]
fn r16_another_router_with_the_same_address_counts_only_after_a_confirmation() {
    let mut lab = alpha_knew("10.77.0.250");
    lab.power_off("beta");
    set_router_mac(&lab, "02:00:00:00:00:02");
    boot_alpha(&mut lab, &default_route("10.77.0.250"));
    assert_alpha_explains(&lab, "cannot reach its clients", "was replaced");

    let file = lab.node("alpha").disk.join("state/network");
    let before = std::fs::read(&file).expect("the file");
    lab.node("alpha").crm(&["confirm-dead", "beta", "--i-am-certain", "beta"]);
    lab.wait_running("web", "alpha");
    lab.wait("it knows the new router", LIMIT, |_| {
        std::fs::read(&file).is_ok_and(|now| now != before)
    });

    lab.power_off("alpha");
    boot_alpha(&mut lab, &default_route("10.77.0.250"));
    lab.wait("alpha serves", LIMIT, |lab| holds(lab.node("alpha"), WEB));
}
