//! The ordinary pair: two machines, a BMC for each, one group, and default timings. The BMCs are
//! `ipmi_sim`, used by Debian's unmodified `fence_ipmilan`.

use super::support::{TWO, WEB, bring_back, say, wait_whole, web_group};
use crm_core::data::status::NodeState;
use crm_core::types::time::Span;
use crm_tests::namespaces::{IpmiBoards, Laboratory, Options, Rule};
use std::time::{Duration, Instant};

const LINKS: u8 = 2;
const PATIENCE: Duration = Duration::from_secs(90);

fn found() -> (Laboratory, IpmiBoards) {
    let mut lab = Laboratory::new(Options::new(TWO, LINKS));
    let boards = IpmiBoards::start(&lab, TWO);
    let group = web_group("web", "alpha, beta", WEB, 80);
    lab.found(&format!(
        "cluster: lab\n{}{}groups:\n{group}",
        lab.nodes_yaml(),
        boards.fencing_yaml()
    ));
    lab.wait_running("web", "alpha");
    // Each asks the other's board, and the record takes over what they measured.
    lab.node("alpha").crm(&["fence-drill", "beta"]);
    lab.node("beta").crm(&["fence-drill", "alpha"]);
    settle(&lab);
    (lab, boards)
}

/// Waits until the cluster has nothing more to decide.
fn settle(lab: &Laboratory) {
    let stamp = |lab: &Laboratory| lab.view().map(|status| status.stamp);
    let mut last = None;
    lab.wait("no new record", PATIENCE, |lab| {
        lab.beats("alpha", 10);
        let now = stamp(lab);
        std::mem::replace(&mut last, now) == now && now.is_some()
    });
    wait_whole(lab);
}

fn other(node: &str) -> &'static str {
    if node == "alpha" { "beta" } else { "alpha" }
}

/// How long nobody answered after `fault` struck the node that serves.
fn outage(lab: &Laboratory, fault: impl FnOnce(&str)) -> (String, Duration) {
    let (serves, _) = lab.place("web").expect("web runs");
    let probe = lab.probe(&format!("{WEB}:80"), Duration::from_millis(5));
    probe.wait_for(&serves, Instant::now(), PATIENCE);
    let begun = Instant::now();
    fault(&serves);
    probe.wait_for(other(&serves), begun, PATIENCE);
    let took = probe.handover(&serves, other(&serves), begun).expect("answers before and after");
    lab.wait_running("web", other(&serves));
    (serves, took)
}

fn repair(lab: &mut Laboratory, boards: &IpmiBoards, node: &str) {
    boards.set_power(node, true);
    bring_back(lab, node);
    settle(lab);
}

#[test]
fn r6_a_machine_without_power_is_taken_over_without_a_wait_and_one_that_hangs_after_its_turn() {
    let (mut lab, boards) = found();
    let check = lab.node("alpha").crm(&["check"]);
    let budget = check.lines().find(|line| line.contains("web: away")).unwrap_or_default();
    say(format!("fence_ipmilan: said: {}", budget.trim()));

    let (dead, took) = outage(&lab, |node| {
        boards.set_power(node, false);
        lab.power_off(node);
    });
    say(format!("fence_ipmilan: no power: nobody answered for {took:?}"));
    // The board was asked and not told: nobody had to wait for a turn.
    assert!(lab.fence_requests().is_empty(), "{:?}\n{}", lab.fence_requests(), lab.logs());
    repair(&mut lab, &boards, &dead);

    let (hung, took) = outage(&lab, |node| lab.freeze(node, true));
    say(format!("fence_ipmilan: hangs: nobody answered for {took:?}"));
    assert_eq!(lab.fenced(), [hung], "{}", lab.logs());
}

/// The turns by what was measured, not by a `fencing_delay` that somebody wrote.
#[test]
fn r6_after_a_cut_the_node_with_more_groups_survives() {
    let (mut lab, boards) = found();
    let rounds = std::env::var("CRM_RACE_ROUNDS").ok().and_then(|n| n.parse().ok()).unwrap_or(3);
    for round in 1..=rounds {
        let (serves, _) = lab.place("web").expect("web runs");
        lab.set_rules(&Rule::between("alpha", "beta", LINKS));
        let cut = Instant::now();
        lab.wait("one is shot", PATIENCE, |lab| lab.fenced().len() >= round);
        say(format!("fence_ipmilan: cut {round}: one was off after {:?}", cut.elapsed()));
        // The agent must read "off" from the board before the repair switches the board on.
        lab.wait("the survivor has its proof", PATIENCE, |lab| {
            lab.view().is_some_and(|status| status.nodes.iter().any(|n| n.state == NodeState::Dead))
        });
        lab.wait_running("web", &serves);
        let fenced = lab.fenced();
        assert_eq!(fenced.len(), round, "both are off\n{}", lab.logs());
        assert_eq!(fenced.last().map(String::as_str), Some(other(&serves)), "{}", lab.logs());
        lab.set_rules(&[]);
        repair(&mut lab, &boards, other(&serves));
        assert_eq!(lab.fenced().len(), round, "{}", lab.logs());
        assert!(lab.node(&serves).has_address(WEB));
        lab.node("alpha").crm(&["migrate", "web", other(&serves)]);
        lab.wait_running("web", other(&serves));
        settle(&lab);
    }
}

#[test]
fn bmc_of_the_coordinator_can_be_drilled() {
    let (lab, _boards) = found();
    let first = lab.view().and_then(|status| status.coordinator).expect("a coordinator");
    let (drilled, stays) = (first.as_str(), other(first.as_str()));
    lab.node(stays).crm(&["standby", drilled]);
    lab.wait_running("web", stays);
    settle(&lab);
    let said = lab.node(stays).crm(&["fence-drill", drilled, "--cycle", "--yes"]);
    assert!(said.contains("is switched on"), "{said}");
    assert_eq!(lab.fenced(), [drilled], "{}", lab.logs());
    assert!(lab.node(stays).has_address(WEB));
    assert!(!lab.node(stays).crm(&["status"]).contains("never timed"));
}

#[test]
fn r6_status_check_and_verify_go_by_what_the_nodes_measured() {
    let (lab, _boards) = found();
    // The routine check after ten seconds may bring a new time.
    lab.wait("the commands agree with the record", PATIENCE, |lab| {
        let times = lab.view().and_then(|status| status.fencing_times).unwrap_or_default();
        let (Some(act), Some(wait)) = (times.devices_act, times.tie_wait) else { return false };
        let status = lab.node("beta").crm(&["status"]);
        let check = lab.node("beta").crm(&["check"]);
        let verify = lab.node("beta").crm(&["verify", "--time", "1ms"]);
        let act = Span::millis(act.as_micros().div_ceil(1000));
        status.contains(&format!("waits {wait:#} before it fences"))
            && [&status, &check].iter().all(|said| said.contains("can save up to"))
            && check.contains(&format!("wait in a tie {wait:#}"))
            && verify.contains(&format!("a device powers a machine off within {act} "))
    });
}
