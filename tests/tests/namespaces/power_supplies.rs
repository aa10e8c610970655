//! Devices that contradict each other (R25), miswired ones (R26), and levels with `all`. The fence agents of node alpha are
//! the stand-in `fence-supplies`; no other node can be fenced.

use super::support::{
    HEARTBEAT, THREE, TWO, WEB, bring_back, bring_home, holds, wait_logged, wait_whole, web_group,
};
use crm_api::{Client, Request};
use crm_core::data::command::Command;
use crm_tests::namespaces::{Finished, Laboratory, Options, Rule};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const AGENT: &str = include_str!("fence-supplies");
const PATIENCE: Duration = Duration::from_secs(40);

fn state(lab: &Laboratory) -> PathBuf {
    lab.directory.join("supplies")
}

fn set(lab: &Laboratory, fact: &str) {
    fs::write(state(lab).join(fact), "").expect("a state file");
}

fn unset(lab: &Laboratory, fact: &str) {
    fs::remove_file(state(lab).join(fact)).expect("a state file");
}

/// How often a device was told this, such as `bmc off`.
fn asked(lab: &Laboratory, what: &str) -> usize {
    let all = fs::read_to_string(state(lab).join("asked")).unwrap_or_default();
    all.lines().filter(|line| *line == what).count()
}

/// `levels` names alpha's devices as `<bmc>`, `<a>`, `<b>` and `<unused>`.
fn configuration(lab: &Laboratory, levels: &str) -> String {
    let (state, end) = (state(lab), crm_sandbox::script(&lab.directory));
    let (state, end) = (state.display(), end.display());
    let mut levels = levels.to_owned();
    for switch in ["bmc", "a", "b", "unused"] {
        let agent = if switch == "bmc" { "fence_redfish" } else { "fence_apc" };
        let device = format!(
            "{{agent: {agent}, ip: {switch}.invalid, plug: 1, switch: {switch}, state: {state}, end: {end}}}"
        );
        levels = levels.replace(&format!("<{switch}>"), &device);
    }
    let names: Vec<&str> = lab.nodes.keys().map(String::as_str).collect();
    let fails = |name: &&str| format!("  {name}: {{agent: command, command: 'false'}}\n");
    let others: String = names[1..].iter().map(fails).collect();
    format!(
        "cluster: lab\n{}{HEARTBEAT}fencing_delay: 6s\nfencing:\n  alpha: {levels}\n{others}groups:\n{}",
        lab.nodes_yaml(),
        web_group("web", &names.join(", "), WEB, 80)
    )
}

/// Web runs on alpha, and every other node has asked each of alpha's devices.
fn found(nodes: &[&str], levels: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(nodes, 1));
    fs::create_dir(state(&lab)).expect("a directory");
    fs::write(state(&lab).join("agent"), AGENT).expect("the stand-in");
    set(&lab, "unused.off");
    // Each node has its own mounts, so the stand-in hides the real agents only there.
    let install = "chmod +x \"$0\" && mount -t tmpfs none /usr/local/sbin && for a in fence_apc fence_redfish; do \
                   cp \"$0\" /usr/local/sbin/$a && { [ ! -e /usr/sbin/$a ] || mount --bind \"$0\" /usr/sbin/$a; } || exit; done";
    for node in &nodes[1..] {
        let agent = state(&lab).join("agent").display().to_string();
        let done = lab.node(node).run("sh", &["-c", install, &agent]);
        assert_eq!(done.code, 0, "{}", done.stderr);
    }
    lab.found(&configuration(&lab, levels));
    bring_home(&lab, "web", "alpha");
    wait_whole(&lab);
    lab.wait("the devices are checked", PATIENCE, |lab| {
        nodes[1..].iter().all(|node| !says(lab, node).contains("not yet asked"))
    });
    lab
}

fn says(lab: &Laboratory, node: &str) -> String {
    lab.node(node).run("crm", &["status"]).stdout
}

fn cut_alpha_off(lab: &Laboratory) {
    let others = lab.nodes.keys().skip(1);
    lab.set_rules(&others.flat_map(|other| Rule::between("alpha", other, 1)).collect::<Vec<_>>());
}

/// Waits for a condition, while no other node may serve beside alpha.
fn safely_until(lab: &Laboratory, what: &str, met: impl Fn(&Laboratory) -> bool) {
    lab.wait(what, PATIENCE, |lab| {
        assert!(!is_taken_over(lab) || !lab.node("alpha").is_up(), "two serve\n{}", lab.logs());
        met(lab)
    });
}

fn fence_alpha(lab: &Laboratory) -> Finished {
    lab.node("beta").crm(&["standby", "alpha"]);
    lab.node("beta").run("crm", &["fence", "alpha", "--yes"])
}

fn is_taken_over(lab: &Laboratory) -> bool {
    lab.nodes.values().skip(1).any(|node| holds(node, WEB))
}

fn logged(lab: &Laboratory, words: &str) -> bool {
    lab.nodes.values().skip(1).any(|node| node.log().contains(words))
}

#[test]
fn r25_in_a_tie_a_slow_on_of_the_bmc_outweighs_a_quick_off_of_the_outlet() {
    let lab = found(TWO, "[<bmc>, <a>]");
    set(&lab, "bmc.slow");
    set(&lab, "a.off");
    cut_alpha_off(&lab);
    safely_until(&lab, "beta takes over", is_taken_over);
    assert_eq!(asked(&lab, "bmc off"), 1, "{}", lab.logs());
}

#[test]
fn r25_an_outlet_proves_nothing_while_the_bmc_reports_on_nor_when_the_bmc_then_falls_silent() {
    let lab = found(THREE, "[<bmc>, <a>]");
    set(&lab, "bmc.refuses");
    cut_alpha_off(&lab);
    let conflict = "level 2 reports \"off\", but device 1 (fence_redfish) reports \"on\"";
    safely_until(&lab, "the conflict is reported", |lab| logged(lab, conflict));
    set(&lab, "bmc.gone");
    safely_until(&lab, "it still counts", |lab| logged(lab, "does not answer now"));
    unset(&lab, "bmc.gone");
    unset(&lab, "bmc.refuses");
    safely_until(&lab, "the BMC ends it", is_taken_over);
}

#[test]
fn r25_crm_fence_goes_on_to_the_bmc_when_the_outlet_is_not_enough() {
    let lab = found(THREE, "[<a>, <bmc>]");
    let done = fence_alpha(&lab);
    assert_eq!(done.code, 0, "{}\n{}", done.stderr, lab.logs());
    assert!(!lab.node("alpha").is_up(), "{}", lab.logs());
    assert_eq!((asked(&lab, "a off"), asked(&lab, "bmc off")), (1, 1));
}

#[test]
fn r25_outlets_prove_a_death_although_the_bmc_lags_and_then_dies_with_its_machine() {
    let lab = found(THREE, "[{all: [<a>, <b>]}, <bmc>]");
    cut_alpha_off(&lab);
    safely_until(&lab, "another node takes over", is_taken_over);
    assert!(state(&lab).join("lagged").exists() && !logged(&lab, "fence-failed"), "{}", lab.logs());
}

#[test]
fn r25_a_power_off_by_the_bmc_leaves_the_outlets_on() {
    let lab = found(THREE, "[<bmc>, {all: [<a>, <b>]}]");
    cut_alpha_off(&lab);
    safely_until(&lab, "another node takes over", is_taken_over);
    assert_eq!(asked(&lab, "a off") + asked(&lab, "b off"), 0, "{}", lab.logs());
}

#[test]
fn r26_a_miswired_device_is_a_risk_on_every_node_and_proves_nothing_even_after_a_restart() {
    let mut lab = found(TWO, "<unused>");
    let risk = "fencing device 1 (fence_apc) of node alpha is miswired";
    lab.wait("both nodes report it", Duration::from_secs(5), |lab| {
        TWO.iter().all(|node| says(lab, node).contains(risk))
    });
    assert_eq!(lab.node("alpha").run("crm", &["status", "--check"]).code, 1);
    lab.wait("the verdict is stored", PATIENCE, |lab| {
        let stored = fs::read_to_string(lab.node("beta").disk.join("state/devices"));
        stored.is_ok_and(|text| text.contains("miswired"))
    });
    // The new daemon cannot find it out by itself.
    set(&lab, "unused.gone");
    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    wait_whole(&lab);
    cut_alpha_off(&lab);
    wait_logged(&lab, "beta", "peer-lost");
    unset(&lab, "unused.gone");
    safely_until(&lab, "the fencing fails", |lab| logged(lab, "(fence_apc) is miswired"));
    assert_eq!(asked(&lab, "unused off"), 0, "it may belong to another machine");
    lab.set_rules(&[]);
    wait_whole(&lab);
    unset(&lab, "unused.off");
    lab.node("beta").crm(&["fence-drill", "alpha"]);
    lab.wait("it is trusted again", Duration::from_secs(5), |lab| {
        TWO.iter().all(|node| !says(lab, node).contains("is miswired"))
    });
}

#[test]
fn r26_a_command_that_exits_with_0_proves_nothing_while_its_node_sends_heartbeats() {
    let lab = found(THREE, "{agent: command, command: 'true'}");
    let done = fence_alpha(&lab);
    assert!(done.code != 0 && done.stderr.contains("miswired"), "{}\n{}", done.stderr, lab.logs());
    lab.wait("every node reports it", PATIENCE, |lab| {
        THREE.iter().all(|node| says(lab, node).contains("is miswired"))
    });
    lab.node("beta").crm(&["online", "alpha"]);
    bring_home(&lab, "web", "alpha");
    cut_alpha_off(&lab);
    safely_until(&lab, "the fencing fails", |lab| logged(lab, "could not be fenced"));
}

#[test]
fn all_outlets_must_be_off_before_a_takeover() {
    let lab = found(THREE, "{all: [<a>, <b>]}");
    set(&lab, "b.refuses");
    cut_alpha_off(&lab);
    safely_until(&lab, "it is tried twice", |lab| asked(lab, "b off") >= 2);
    assert!(logged(&lab, "device 1.2 (fence_apc): off"), "{}", lab.logs());
    unset(&lab, "b.refuses");
    safely_until(&lab, "another node takes over", is_taken_over);
}

#[test]
fn a_drill_switches_all_outlets_off_and_on_and_blames_none_of_them() {
    let mut lab = found(TWO, "{all: [<a>, <b>]}");
    // Alpha runs on for a while after the first outlet went off.
    set(&lab, "b.slow");
    let drill = "crm standby alpha && crm fence-drill alpha --cycle --yes";
    let done = lab.node("beta").run("sh", &["-c", drill]);
    assert_eq!(done.code, 0, "{}{}\n{}", done.stdout, done.stderr, lab.logs());
    assert_eq!(lab.fenced(), ["alpha"]);
    assert_eq!(["a off", "b off", "a on", "b on"].map(|order| asked(&lab, order)), [1; 4]);
    bring_back(&mut lab, "alpha");
    assert!(!logged(&lab, "miswired"), "{}", lab.logs());
}

#[test]
fn one_bmc_for_two_nodes_is_refused_but_keeps_working_as_a_risk_where_it_is_in_force() {
    let mut lab = found(TWO, "<bmc>");
    let sound = fs::read_to_string(lab.node("alpha").etc("cluster.yaml")).expect("the file");
    let bmc =
        sound.lines().find_map(|line| line.strip_prefix("  alpha: {agent")).expect("a device");
    let faulty = sound.replace(": command, command: 'false'}", bmc);
    let apply = |lab: &Laboratory, text: &str| {
        let file = lab.directory.join("new.yaml");
        fs::write(&file, text).expect("a file");
        lab.node("beta").run("crm", &["apply", "--yes", &file.display().to_string()])
    };
    let refused = apply(&lab, &faulty);
    assert!(refused.code != 0 && refused.stderr.contains("the same BMC"), "{}", refused.stderr);
    // This is how the `crm` of an earlier version applies it.
    let mut client = Client::connect(lab.node("beta").disk.join("run/crm.sock")).expect("crmd");
    let command = Command::Apply { text: faulty.clone(), base: None, options: None };
    client.request(Request::Command(Box::new(command))).expect("an answer");
    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    wait_whole(&lab);
    lab.wait_running("web", "alpha");
    let risk = |lab: &Laboratory, node: &str| says(lab, node).contains("fenced by the same BMC");
    assert!(TWO.iter().all(|node| risk(&lab, node)), "{}", lab.logs());
    for text in [format!("{faulty}operate_only: [root]\n"), sound] {
        let done = apply(&lab, &text);
        assert_eq!(done.code, 0, "{}", done.stderr);
    }
    lab.wait("the risk is gone", PATIENCE, |lab| TWO.iter().all(|node| !risk(lab, node)));
}
