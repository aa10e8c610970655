//! Machines, servers and links fail, and no acknowledged write is lost.

use super::traffic::Traffic;
use crate::support::{A_WHILE, TWO};
use crm_core::data::status::NodeState;
use crm_tests::namespaces::{FenceMode, Options, Rule};
use crm_tests::postgresql::{LIMIT, Pair, WRITERS};

#[test]
fn each_machine_loses_power_under_3000_inserts() {
    let mut pair = Pair::new(&[]);
    let mut traffic = Traffic::start(&pair);
    for (primary, standby) in [("alpha", "beta"), ("beta", "alpha")] {
        traffic.load.wait_for(&pair.lab, 700);
        pair.lab.power_off(primary);
        pair.wait_alone(standby);
        traffic.goes_on(&pair, "the primary loses power");
        pair.power_on(primary);
        // The pid in the file that the crash has left is another process's now.
        pair.shell(primary, "sleep 600 >/dev/null 2>&1 & sed -i \"1s/.*/$!/\" main/postmaster.pid");
        pair.lab.node_mut(primary).start_daemon(&[]);
        assert_eq!(pair.wait_for_standby(), (standby, primary));
        pair.shell(primary, "pgrep -u postgres -x sleep");
    }
    traffic.load.wait_for(&pair.lab, 3000_usize.saturating_sub(traffic.load.count()));
    traffic.judge(&pair);
    pair.wait_for_output(
        "beta",
        &["service", "status", "pg"],
        "timeline 3: written by alpha, promoted at",
    );
}

#[test]
fn servers_are_killed_and_machines_go_off() {
    let mut pair = Pair::new(&[]);
    let mut traffic = Traffic::start(&pair);
    pair.servers.kill(pair.lab.node("alpha"));
    traffic.goes_on(&pair, "the primary's server is killed");
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));

    pair.servers.kill(pair.lab.node("alpha"));
    traffic.goes_on(&pair, "the standby's server is killed");
    assert_eq!(pair.wait_for_standby(), ("beta", "alpha"));

    TWO.iter().for_each(|name| pair.servers.kill(pair.lab.node(name)));
    traffic.goes_on(&pair, "both servers are killed");
    let (primary, standby) = pair.wait_for_standby();
    assert!(pair.lab.fenced().is_empty());

    pair.lab.power_off(standby);
    pair.wait_alone(primary);
    traffic.goes_on(&pair, "the standby loses power");
    pair.boot(standby);
    assert_eq!(pair.wait_for_standby(), (primary, standby));

    pair.lab.set_fencing(FenceMode::Fails);
    TWO.iter().for_each(|name| pair.lab.power_off(name));
    TWO.iter().for_each(|name| pair.boot(name));
    traffic.goes_on(&pair, "both machines go off and on");
    assert_eq!(pair.wait_for_standby(), (primary, standby));
    traffic.judge(&pair);
}

#[test]
fn a_silent_primary_is_replaced_only_after_a_proof() {
    let mut pair =
        Pair::without_database(Options { beside: vec!["gateway".into()], ..Options::new(TWO, 1) });
    pair.install("--data-checksums");
    let gateway = pair.lab.address("gateway", 0);
    pair.found(&format!("{}tiebreak: {{ping: {gateway}}}\n", pair.protection_yaml()), &[]);
    pair.init();
    let mut traffic = Traffic::start(&pair);
    let is_standby = |pair: &Pair, name| pair.sql(name, "SELECT pg_is_in_recovery()") == "t";

    pair.lab.isolate("gateway", 0, true);
    pair.lab.set_rules(&Rule::between("alpha", "beta", 1));
    TWO.iter().for_each(|name| pair.wait_for_output(name, &["status"], "there is no quorum"));
    assert!(pair.lab.fence_requests().is_empty(), "without the gateway no node shoots");
    assert!(is_standby(&pair, "beta") && pair.lab.node("alpha").has_address(WRITERS));
    pair.lab.set_rules(&[]);
    traffic.goes_on(&pair, "the gateway is gone and the link is cut");
    pair.wait_for_standby();
    pair.lab.isolate("gateway", 0, false);

    pair.lab.set_rules(&Rule::between("alpha", "beta", 1));
    pair.lab.wait("one machine is off", LIMIT, |lab| !lab.fenced().is_empty());
    traffic.goes_on(&pair, "the link is cut");
    let fenced = pair.lab.fenced();
    assert_eq!(fenced.len(), 1);
    pair.lab.set_rules(&[]);
    pair.boot(&fenced[0]);
    let (primary, standby) = pair.wait_for_standby();

    pair.lab.set_fencing(FenceMode::Fails);
    let asked = pair.lab.fence_requests().len();
    pair.lab.freeze(primary, true);
    pair.lab.wait("the device fails twice", LIMIT, |lab| lab.fence_requests().len() >= asked + 2);
    assert!(is_standby(&pair, standby) && !pair.lab.node(standby).has_address(WRITERS));
    pair.lab.freeze(primary, false);
    traffic.goes_on(&pair, "the primary freezes and thaws, and its device fails");
    let (primary, standby) = pair.wait_for_standby();

    pair.lab.power_off(primary);
    pair.lab.wait("the operator's word counts", LIMIT, |lab| {
        lab.node(standby).run("crm", &["confirm-dead", primary, "--i-am-certain", primary]).code
            == 0
    });
    pair.wait_alone(standby);
    traffic.goes_on(&pair, "the primary and its device lose power");
    traffic.judge(&pair);
}

#[test]
fn a_witness_decides_and_its_loss_stops_nothing() {
    let options =
        Options { beside: vec!["witness".into()], watchdogs: true, ..Options::new(TWO, 1) };
    let mut pair = Pair::without_database(options);
    pair.install("--data-checksums");
    let times =
        "heartbeat: {initdead: 5s, lease: 3s, stop_margin: 1s, watchdog: 3s, rejoin_after: 500ms}";
    pair.found(
        &format!("witness: {}\n{times}\nfencing: none\n", pair.lab.address("witness", 0)),
        &[],
    );
    pair.lab.node("witness").serves("lab", &pair.lab.node("alpha").etc("authkeys"));
    let start_witness = |pair: &mut Pair| {
        pair.lab.node_mut("witness").start_witness();
        pair.lab.wait("the witness votes", LIMIT, |lab| {
            lab.view().is_some_and(|status| {
                // A witness that is gone keeps its vote and its last heartbeat.
                let votes = status.witness.is_some_and(|it| {
                    it.voter && it.state == NodeState::Online && it.applied == Some(status.stamp)
                });
                votes && status.protection.starts_with("armed watchdogs")
            })
        });
    };
    start_witness(&mut pair);
    pair.init();
    let mut traffic = Traffic::start(&pair);
    pair.lab.node_mut("witness").end_witness();
    pair.lab.beats("alpha", A_WHILE);
    traffic.goes_on(&pair, "the witness is gone");
    assert_eq!(pair.wait_for_standby(), ("alpha", "beta"));
    start_witness(&mut pair);

    pair.lab.isolate("alpha", 0, true);
    pair.wait_alone("beta");
    traffic.goes_on(&pair, "the primary is cut off, with watchdogs and a witness");
    traffic.judge(&pair);
}
