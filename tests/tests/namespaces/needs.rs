//! A server on every node and an address that needs it, or needs a router.

use super::support::{
    A_WHILE, TWO, WEB, bring_home, holds, patient, say, wait_whole, without_device,
};
use crm_core::data::status::{NeedState, NeedStatus, Reason};
use crm_tests::namespaces::{Laboratory, Options, crm_program};
use serde_json::Value;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(40);
/// The laboratory's client stands for the router.
const ROUTER: &str = "10.77.0.250";
const STRICT: &str = "10.77.0.101";

/// The proxy starts only while its node has no file `broken`.
fn proxy_pair(options: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let (web, disks) = (env!("CARGO_BIN_EXE_lab-web"), lab.directory.display());
    let script = lab.directory.join("proxy");
    let text = format!("test ! -e {disks}/$(uname -n)/broken && exec {web} 0.0.0.0:80\n");
    std::fs::write(&script, text).expect("a script");
    let group = format!(
        "  front: {{needs: [proxy], prefer: alpha, {options}resources: [vip: {WEB}/24]}}\n\
         services:\n  proxy: {{agent: process, kind: everywhere, command: \"/bin/sh {}\", ready_tcp: \"127.0.0.1:80\"}}\n",
        script.display()
    );
    lab.found(&patient(&without_device(&lab, &group)));
    bring_home(&lab, "front", "alpha");
    wait_state(&lab, "proxy", [NeedState::Healthy; 2]);
    wait_whole(&lab);
    lab
}

/// The states on alpha and beta.
fn wait_state(lab: &Laboratory, name: &str, wanted: [NeedState; 2]) {
    lab.wait(&format!("{name} is {wanted:?}"), LIMIT, |lab| {
        let needs = lab.view().map(|status| [status.everywhere, status.checks].concat());
        let need = needs.into_iter().flatten().find(|need| need.name == name);
        need.is_some_and(|need| need.nodes.values().map(|report| report.state).eq(wanted))
    });
}

/// The live processes. One whose daemon was reloaded stays a zombie when it ends, because a laboratory's node has no init.
fn proxies(lab: &Laboratory) -> [Vec<String>; 2] {
    ["alpha", "beta"].map(|node| {
        let found = lab.node(node).run("pgrep", &["-x", "--runstates", "R,S,D", "lab-web"]).stdout;
        found.lines().map(str::to_owned).collect()
    })
}

fn wait_problem(lab: &Laboratory, code: &str) {
    lab.wait(&format!("the status has the problem {code}"), LIMIT, |lab| {
        let printed = lab.node("beta").run("crm", &["status", "--json"]).stdout;
        let status: Value = serde_json::from_str(&printed).unwrap_or_default();
        status["problems"].as_array().is_some_and(|all| all.iter().any(|it| it["code"] == code))
    });
}

/// The decisions about a group so far. Each stop and each move adds one.
fn decisions(lab: &Laboratory, group: &str) -> Vec<String> {
    let groups = lab.view().expect("a coordinator").groups;
    groups.into_iter().find(|it| it.id.as_str() == group).expect("the group").decisions
}

fn set_broken(lab: &Laboratory, node: &str, broken: bool) {
    let file = lab.node(node).disk.join("broken");
    if broken { std::fs::write(file, "") } else { std::fs::remove_file(file) }.expect("the marker");
}

#[test]
fn a_killed_proxy_loses_the_address_is_restarted_and_gets_it_back_after_the_delay() {
    let mut lab = proxy_pair("failback: auto, failback_delay: 3s, ");
    let probe = lab.probe(&format!("{WEB}:80"), Duration::from_millis(2));
    probe.wait_for("alpha", Instant::now(), LIMIT);
    let [before, _] = proxies(&lab);
    // Otherwise the restart could be over before a busy coordinator has seen the failure.
    set_broken(&lab, "alpha", true);
    let killed = Instant::now();
    lab.node("alpha").run("kill", &["-KILL", &before[0]]);
    let moved = probe.wait_for("beta", killed, LIMIT);
    say(format!("a killed proxy: served by the other node after {:.0?}", moved - killed));
    wait_problem(&lab, "service-unhealthy");
    let why = lab.node("beta").crm(&["why", "proxy"]);
    assert!(why.contains("running on beta") && why.contains("crm clear proxy"), "{why}");
    let why = lab.node("beta").crm(&["why", "proxy", "beta", "--json"]);
    let why: NeedStatus = serde_json::from_str(&why).expect("the service's status");
    assert!(why.nodes.values().map(|report| report.state).eq([NeedState::Healthy]), "{why:?}");
    let repaired = Instant::now();
    set_broken(&lab, "alpha", false);
    lab.node("beta").crm(&["clear", "proxy"]);
    let back = probe.wait_for("alpha", repaired, LIMIT);
    assert!(back - repaired >= Duration::from_secs(3), "back after {:?}", back - repaired);
    lab.wait_running("front", "alpha");

    // A reload of either daemon leaves the proxies and the address alone.
    let running = proxies(&lab);
    let reloaded = Instant::now();
    for node in TWO {
        lab.node_mut(node).upgrade(&crm_program());
        wait_whole(&lab);
        wait_state(&lab, "proxy", [NeedState::Healthy; 2]);
    }
    assert_eq!(proxies(&lab), running);
    let mut answers = probe.answers().into_iter().filter(|answer| answer.at > reloaded);
    assert!(answers.all(|answer| answer.from.as_deref() != Some("beta")), "{}", lab.logs());

    // The new daemon watches the proxy that it has adopted; a poll would take a minute.
    lab.node("beta").run("kill", &["-KILL", &running[1][0]]);
    lab.wait("beta restarts its proxy", LIMIT, |lab| {
        let [_, now] = proxies(lab);
        now.len() == 1 && now != running[1]
    });
}

#[test]
fn operators_restart_stop_and_empty_a_service_that_runs_everywhere() {
    let lab = proxy_pair("");
    let (alpha, beta) = (lab.node("alpha"), lab.node("beta"));
    let before = proxies(&lab);
    beta.crm(&["restart", "proxy"]);
    let after = proxies(&lab);
    assert!((0..2).all(|it| after[it].len() == 1 && after[it] != before[it]), "{after:?}");
    lab.wait_running("front", "beta");

    // A copy that does not come back ends the restart before it reaches the serving node.
    set_broken(&lab, "alpha", true);
    assert_ne!(beta.run("crm", &["restart", "proxy"]).code, 0);
    assert_eq!(proxies(&lab)[1], after[1]);
    set_broken(&lab, "alpha", false);
    beta.crm(&["clear", "proxy"]);
    wait_state(&lab, "proxy", [NeedState::Healthy; 2]);

    let decided = decisions(&lab, "front");
    alpha.crm(&["stop", "proxy"]);
    assert!(proxies(&lab).iter().all(Vec::is_empty));
    wait_problem(&lab, "needs-unmet");
    alpha.crm(&["start", "proxy"]);
    assert_eq!(proxies(&lab).map(|pids| pids.len()), [1, 1]);
    assert_eq!(decisions(&lab, "front"), decided, "{}", lab.logs());

    alpha.crm(&["standby", "beta"]);
    assert_eq!(proxies(&lab).map(|pids| pids.len()), [1, 0]);
    lab.wait_running("front", "alpha");
    alpha.crm(&["online", "beta"]);
    wait_state(&lab, "proxy", [NeedState::Healthy; 2]);

    alpha.crm(&["leave"]);
    lab.wait("alpha stops its proxy", LIMIT, |lab| proxies(lab)[0].is_empty());
    lab.wait_running("front", "beta");
}

#[test]
fn a_cut_uplink_moves_the_address_and_a_dead_router_does_not() {
    let mut lab = Laboratory::new(Options::new(TWO, 2));
    let groups = format!(
        "  front: {{needs: uplink, prefer: alpha, resources: [vip: {WEB}/24]}}\n  \
         strict: {{needs: uplink, on_need_failure: stop, resources: [vip: {STRICT}/24]}}\n\
         checks:\n  uplink: {{ping: {ROUTER}, interval: 1s, fall: 3}}\n"
    );
    lab.found(&patient(&without_device(&lab, &groups)));
    bring_home(&lab, "front", "alpha");
    wait_state(&lab, "uplink", [NeedState::Healthy; 2]);
    let strict_runs = |lab: &Laboratory| TWO.iter().any(|node| holds(lab.node(node), STRICT));
    lab.wait("the strict group runs", LIMIT, strict_runs);

    let decided = decisions(&lab, "front");
    lab.isolate("client", 0, true);
    wait_state(&lab, "uplink", [NeedState::Failed; 2]);
    wait_problem(&lab, "needs-unmet");
    lab.wait("the strict group stops", LIMIT, |lab| !strict_runs(lab));
    let reasons = lab.view().expect("a coordinator").groups.remove(0).reasons;
    assert!(reasons.0.iter().any(|it| matches!(it, Reason::NoBetterNode { .. })), "{reasons}");
    lab.isolate("client", 0, false);
    wait_state(&lab, "uplink", [NeedState::Healthy; 2]);
    lab.wait("the strict group runs again", LIMIT, strict_runs);
    lab.beats("alpha", A_WHILE);
    assert_eq!(decisions(&lab, "front"), decided, "{}", lab.logs());

    lab.isolate("alpha", 0, true);
    lab.wait_running("front", "beta");
    wait_problem(&lab, "node-check-failed");
    assert!(holds(lab.node("beta"), WEB) && !holds(lab.node("alpha"), WEB));
}

#[test]
fn a_check_whose_script_vanishes_fails_but_one_that_never_had_it_is_unknown() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let groups = format!(
        "  front: {{needs: [plain, shell], prefer: alpha, resources: [vip: {WEB}/24]}}\n\
         checks:\n  plain: {{command: /run/lock/check, interval: 200ms}}\n  \
         shell: {{command: 'true && /run/lock/check', interval: 200ms}}\n"
    );
    let install = |lab: &Laboratory, node: &str| {
        assert_eq!(lab.node(node).run("ln", &["-s", "/bin/true", "/run/lock/check"]).code, 0);
    };
    let wait_both = |lab: &Laboratory, states: [NeedState; 2]| {
        ["plain", "shell"].into_iter().for_each(|check| wait_state(lab, check, states));
    };
    install(&lab, "alpha");
    lab.found(&patient(&without_device(&lab, &groups)));
    wait_both(&lab, [NeedState::Healthy, NeedState::Unknown]);
    lab.wait_running("front", "alpha");
    install(&lab, "beta");
    lab.node("alpha").run("rm", &["/run/lock/check"]);
    wait_both(&lab, [NeedState::Failed, NeedState::Healthy]);
    lab.wait_running("front", "beta");
}

/// Without that probe, the group would wait for as long as a probe may take: here ten minutes.
#[test]
fn a_group_moves_as_soon_as_a_requested_probe_has_passed_on_the_other_node() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let groups = format!(
        "  front: {{needs: fit, prefer: alpha, resources: [vip: {WEB}/24]}}\n\
         checks:\n  fit: {{command: test ! -e /run/lock/unfit, interval: 200ms, timeout: 10m, fall: 1}}\n"
    );
    lab.found(&patient(&without_device(&lab, &groups)));
    bring_home(&lab, "front", "alpha");
    // One of the two is the coordinator, which asks itself.
    for (owner, other) in [("alpha", "beta"), ("beta", "alpha")] {
        wait_state(&lab, "fit", [NeedState::Healthy; 2]);
        lab.node(owner).run("touch", &["/run/lock/unfit"]);
        lab.wait_running("front", other);
        lab.node(owner).run("rm", &["/run/lock/unfit"]);
    }
}
