//! Two real daemons on loopback: joining, moving a group, rotating keys and surviving a flood.

use crate::support::{Machine, wait_until};
use crm_api::{Reply, Request};
use crm_core::data::command::{Command, Outcome};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{NodeState, Status};
use std::fs;

const SWITCH: &str = "case $1 in start) touch $P/../up;; stop) rm -f $P/../up;; \
                      *) [ -e $P/../up ] || exit 7;; esac";

fn both_online(status: &Status) -> bool {
    status.nodes.len() == 2 && status.nodes.iter().all(|node| node.state == NodeState::Online)
}

fn runs_on(status: &Status, node: &str) -> bool {
    status.groups.first().is_some_and(|group| {
        group.phase == GroupPhase::Running
            && group.owner.as_ref().is_some_and(|owner| owner.as_str() == node)
    })
}

fn pair() -> (Machine, Machine) {
    let (mut alpha, mut beta) =
        Machine::pair("  g: {prefer: [alpha], resources: [ocf:test:switch]}");
    alpha.agent("switch", SWITCH);
    beta.agent("switch", SWITCH);
    alpha.start();
    alpha.wait_for("a group on alpha", |s| runs_on(s, "alpha"));
    beta.start();
    for machine in [&alpha, &beta] {
        machine.wait_for("two voters", |s| both_online(s) && s.nodes.iter().all(|node| node.voter));
    }
    (alpha, beta)
}

/// Writes atomically, so that the daemon reads the file once and complete.
fn write_keys(machine: &Machine, text: &str) {
    crm_daemon::replace_file(&machine.dir("etc/authkeys"), text.as_bytes(), 0o600).expect("write");
}

#[test]
fn a_node_joins_with_nothing_but_the_keys_and_takes_part() {
    let (alpha, beta) = pair();
    // It has fetched the configuration and written it to cluster.yaml.
    let text = |machine: &Machine| fs::read_to_string(machine.dir("etc/cluster.yaml")).ok();
    wait_until("the configuration on beta", || text(&beta).is_some());
    assert_eq!(text(&beta), text(&alpha));
    // Any node forwards a command to the coordinator.
    let command = Command::Migrate { group: "g".into(), to: Some("beta".into()) };
    let reply = beta.client().request(Request::Command(Box::new(command))).expect("answered");
    assert!(matches!(reply, Reply::Outcome(Outcome::Done { .. })), "{reply:?}");
    beta.wait_for("the group on beta", |s| runs_on(s, "beta"));
    assert!(beta.dir("up").exists() && !alpha.dir("up").exists());
}

#[test]
fn r14_a_node_that_is_told_to_end_moves_its_group_in_order_and_comes_back() {
    let (mut alpha, beta) = pair();
    alpha.signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(alpha.ended().code(), Some(0), "{}", alpha.log());
    assert!(alpha.log().contains("left in order"), "{}", alpha.log());
    assert!(!alpha.dir("up").exists(), "stopped there before it ended");
    beta.wait_for("the group on beta", |s| runs_on(s, "beta"));
    alpha.start();
    beta.wait_for("both online", both_online);
    assert!(beta.status().is_some_and(|s| runs_on(&s, "beta")), "failback is manual");
}

#[test]
fn keys_rotate_without_losing_contact() {
    let (alpha, beta) = pair();
    let path = |machine: &Machine| machine.dir("etc/authkeys");
    let read = |machine: &Machine| fs::read_to_string(path(machine)).expect("keys");
    let times_heard = |machine: &Machine| {
        let events = machine.client().stream(None, false).expect("events");
        events.filter(|event| event.as_ref().is_ok_and(|e| e.event.kind == "keys-changed")).count()
    };
    let (old, random) = (read(&alpha), std::array::from_fn(|place| 200 - place as u8));
    let (id, added) = crm_wire::add_key("authkeys", &old, random).expect("added");
    let switched = crm_wire::switch_sending("authkeys", &added, id).expect("switched");
    let first = crm_wire::AuthKeys::parse("authkeys", &old).expect("keys").sending().id();
    let dropped = crm_wire::drop_key("authkeys", &switched, first).expect("dropped");
    for (step, text) in [added, switched, dropped].iter().enumerate() {
        for machine in [&alpha, &beta] {
            write_keys(machine, text);
            wait_until("the new keys", || times_heard(machine) == step + 1);
        }
    }
    let lost = |machine: &Machine| machine.log().contains("peer-late");
    assert!(!lost(&alpha) && !lost(&beta), "{}\n{}", alpha.log(), beta.log());
    assert!(alpha.status().is_some_and(|status| both_online(&status)));
    // A bad file is reported and changes nothing.
    write_keys(&alpha, "auth 3\n");
    wait_until("the refusal", || {
        let mut events = alpha.client().stream(None, false).expect("events");
        events.any(|event| event.is_ok_and(|e| e.event.kind == "keys-refused"))
    });
    alpha.wait_for("both online", both_online);
    // The next daemon would not start with this file, so the status warns until it is fixed.
    let warns = |status: &Status| status.warnings.iter().any(|w| w.contains("cannot restart"));
    alpha.wait_for("the warning", warns);
    write_keys(&alpha, &read(&beta));
    alpha.wait_for("no warning", |status| !warns(status));
}

/// The sending key is switched on one node without copying the file. No node may be fenced for
/// that.
#[test]
fn a_key_that_only_one_node_has_breaks_no_contact() {
    let (alpha, beta) = pair();
    let path = alpha.dir("etc/authkeys");
    let old = fs::read_to_string(&path).expect("keys");
    let random = std::array::from_fn(|place| 200 - place as u8);
    let (id, added) = crm_wire::add_key("authkeys", &old, random).expect("added");
    let switched = crm_wire::switch_sending("authkeys", &added, id).expect("switched");
    write_keys(&alpha, &switched);
    let warns = |status: &Status, text: &str| status.warnings.iter().any(|w| w.contains(text));
    alpha.wait_for("the warning there", |s| warns(s, "node beta does not have key 2"));
    beta.wait_for("the warning here", |s| {
        warns(s, "alpha sends with a key that this node does not have (key 2)")
    });
    // A restarted daemon knows no peer's keys yet, and still gets through.
    let mut beta = beta;
    beta.kill();
    beta.start();
    beta.wait_for("both online", both_online);
    alpha.wait_for("both online", both_online);
    assert!(!alpha.log().contains("key that this node does not have"), "{}", alpha.log());
    // Now copy the file.
    write_keys(&beta, &switched);
    let is_told = |s: &Status| s.warnings.iter().any(|warning| warning.contains("key 2"));
    beta.wait_for("nothing left to say", |s| both_online(s) && !is_told(s));
    alpha.wait_for("nothing left to say", |s| both_online(s) && !is_told(s));
}

#[test]
fn one_request_after_the_other_rotates_the_keys_of_all_nodes() {
    let (alpha, mut beta) = pair();
    let read = |machine: &Machine| fs::read_to_string(machine.dir("etc/authkeys")).expect("keys");
    let old = read(&alpha);
    let ask =
        |to| alpha.client().request(Request::RotateKeys { to, witness: false }).expect("answered");
    // Abandon a rotation. The next one must use another key, however soon it starts.
    let Reply::Rotation(first) = ask(None) else { panic!("refused") };
    let key = std::cell::Cell::new(None);
    wait_until("the end of the rotation", || {
        let reply = ask(key.get());
        let Reply::Rotation(report) = reply else { panic!("{reply:?}") };
        key.set(Some(report.key));
        report.step.is_none()
    });
    assert_eq!((first.key, key.get()), (2, Some(3)));
    let (one, other) = (read(&alpha), read(&beta));
    assert_eq!(one.lines().last(), other.lines().last());
    assert!(one.contains("auth 3") && !one.contains("\n1 aead") && !one.contains("\n2 aead"));
    let secrets: Vec<&str> =
        [&old, &one].iter().filter_map(|t| t.lines().last()?.split(' ').nth(2)).collect();
    for machine in [&alpha, &beta] {
        let log = machine.log();
        assert!(!log.contains("peer-late"), "{log}");
        assert!(!secrets.iter().any(|secret| log.contains(secret)), "{log}");
    }
    // With a node down, the rotation is refused and names that node.
    beta.kill();
    alpha.wait_for("a lost node", |s| !both_online(s));
    let Reply::Outcome(Outcome::Refused { reason, .. }) = ask(None) else { panic!("taken") };
    assert!(reason.contains("beta") && read(&alpha) == one, "{reason}");
}

#[test]
fn a_flood_of_invalid_packets_is_counted_and_does_no_harm() {
    let (alpha, _beta) = pair();
    let flood = std::net::UdpSocket::bind("127.0.0.1:0").expect("bind");
    let target = format!("{}:17694", alpha.address());
    let begun = std::time::Instant::now();
    let mut sent = 0u64;
    while begun.elapsed().as_millis() < 1500 {
        let _ = flood.send_to(&[0x5a; 600], &target);
        sent += 1;
    }
    let status = alpha.status().expect("answers");
    assert!(both_online(&status), "nobody was lost");
    let Ok(Reply::Links(links)) = alpha.client().request(Request::Links) else {
        panic!("no links")
    };
    assert!(links.rejected.values().sum::<u64>() > 1000, "{sent} sent, {links:?}");
    let log = alpha.log();
    assert!(log.lines().count() < 100, "one line per packet would be a second flood\n{log}");
}
