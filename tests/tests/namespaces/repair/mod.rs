//! What is removed from a running group is restored. A restart of the daemon alone does not affect
//! the group.

mod addresses;

use super::support::{A_WHILE, THREE, TWO, WEB, patient, wait_whole, web_group, with_device};
use crm_tests::namespaces::{Answer, Holding, Laboratory, Options, Probe};
use std::time::{Duration, Instant};

fn mounted(lab: &Laboratory) -> bool {
    lab.node("alpha").run("cat", &["/proc/mounts"]).stdout.contains(" /run/lock/web ")
}

fn web_pid(lab: &Laboratory) -> String {
    lab.node("alpha").run("pgrep", &["-x", "lab-web"]).stdout.trim().to_owned()
}

/// No status check is due during the test, so only the kernel's events can cause a repair.
#[test]
fn an_address_a_mount_and_a_process_are_repaired_without_waiting_for_a_status_check() {
    let mut lab = Laboratory::new(Options::new(&["alpha", "beta"], 1));
    let group = web_group("web", "alpha, beta", WEB, 80).replace("}\n", ", interval: 1h}\n");
    let group =
        group.replace(&format!("{WEB}/24"), &format!("{{address: {WEB}/24, interval: 1h}}"));
    let config = with_device(&lab, &group);
    lab.found(&config);
    lab.wait_running("web", "alpha");
    let probe = lab.probe(&format!("{WEB}:80"), Duration::from_millis(5));
    probe.wait_for("alpha", Instant::now(), Duration::from_secs(5));

    let pid = web_pid(&lab);
    repair(&lab, &probe, "ip", &["addr", "del", "10.77.0.100/24", "dev", "eth0"]);
    assert_eq!(web_pid(&lab), pid, "the server was restarted\n{}", lab.logs());
    repair(&lab, &probe, "umount", &["/run/lock/web"]);
    repair(&lab, &probe, "kill", &["-9", &web_pid(&lab)]);
}

/// Takes something away, and waits until it is back.
fn repair(lab: &Laboratory, probe: &Probe, program: &str, args: &[&str]) {
    let done = lab.node("alpha").run(program, args);
    let fault = Instant::now();
    assert_eq!(done.code, 0, "{program} {args:?}: {}", done.stderr);
    lab.wait("it is whole again", Duration::from_secs(10), |lab| {
        mounted(lab) && lab.node("alpha").has_address(WEB) && !web_pid(lab).is_empty()
    });
    probe.wait_for("alpha", fault + Duration::from_millis(20), Duration::from_secs(10));
    lab.wait_running("web", "alpha");
}

/// The web server and the very mount under it.
fn held(lab: &Laboratory) -> (String, Option<String>) {
    let mounts = lab.node("alpha").run("cat", &["/proc/self/mountinfo"]).stdout;
    let mount = mounts.lines().find(|line| line.contains("/run/lock/web")).map(str::to_owned);
    (web_pid(lab), mount)
}

fn daemons_that_are_killed_restart_nothing(names: &[&str]) {
    let mut lab = Laboratory::new(Options::new(names, 1));
    let config = patient(&with_device(&lab, &web_group("web", &names.join(", "), WEB, 80)));
    lab.found(&config);
    lab.wait_running("web", "alpha");
    let before = held(&lab);
    assert!(!before.0.is_empty() && before.1.is_some(), "{before:?}");
    let watched = Instant::now();
    let address = Holding::start(lab.process_of("alpha"), WEB.parse().expect("an address"));
    let probe = lab.probe(&format!("{WEB}:80"), Duration::from_millis(5));
    probe.wait_for("alpha", watched, Duration::from_secs(5));
    lab.wait("the address is seen", Duration::from_secs(5), |_| address.came_back(watched) == 1);
    let begun = Instant::now();
    // The owner's and coordinator's, then each other one, then all of them at once.
    for name in names {
        lab.node_mut(name).kill_daemon();
        lab.node_mut(name).start_daemon(&[]);
        wait_whole(&lab);
    }
    for name in names {
        lab.node_mut(name).kill_daemon();
    }
    for name in names {
        lab.node_mut(name).start_daemon(&[]);
    }
    wait_whole(&lab);
    lab.wait_running("web", "alpha");
    lab.beats("alpha", A_WHILE);
    assert_eq!(held(&lab), before, "{}", lab.logs());
    assert!(lab.fence_requests().is_empty(), "{}", lab.logs());
    let kept = address.came_back(begun) == 0 && address.gone_for_good(begun).is_none();
    assert!(kept, "the address was not there for a moment\n{}", lab.logs());
    // A server that is not there refuses at once, many times in a row. On a busy machine the answers to a few may be late:
    // that it is the very process, mount and address of before was seen above.
    let answers: Vec<_> = probe.answers().into_iter().filter(|a| a.at > begun).collect();
    let refused = |answer: &Answer| {
        answer.from.is_none() && answer.done.duration_since(answer.at) < Duration::from_millis(100)
    };
    assert!(
        !answers.windows(2).any(|pair| pair.iter().all(refused)),
        "the service was not there for a moment\n{}",
        lab.logs()
    );
    let silence = answers
        .chunk_by(|_, next| next.from.is_none())
        .filter_map(|silent| Some(silent.last()?.done.duration_since(silent.first()?.done)));
    let longest = silence.max().unwrap_or_default();
    assert!(longest < Duration::from_secs(1), "silent for {longest:?}\n{}", lab.logs());
}

#[test]
fn r17_of_two_nodes_daemons_that_are_killed_and_started_again_restart_nothing() {
    daemons_that_are_killed_restart_nothing(TWO);
}

#[test]
fn r17_of_three_nodes_daemons_that_are_killed_and_started_again_restart_nothing() {
    daemons_that_are_killed_restart_nothing(THREE);
}

/// Linux 6.18 goes on killing whoever is born below such a control group.
#[test]
fn a_daemon_that_was_killed_by_its_control_group_can_start_groups_afterwards() {
    let mut lab = Laboratory::new(Options::new(&["alpha"], 1));
    lab.kill_service("alpha");
    lab.found(&with_device(&lab, &web_group("web", "alpha", WEB, 80)));
    lab.wait_running("web", "alpha");
    let pid = web_pid(&lab);
    let cgroup = lab.node("alpha").run("cat", &[&format!("/proc/{pid}/cgroup")]).stdout;
    assert!(cgroup.contains("-service/crm-"), "{cgroup}: the group has a control group of its own");
}
