//! From the previous release to the present program and back, one node after the other, while the
//! groups run. `tests/run upgrade` builds that release and names it in `CRM_RELEASED`.

use super::support::{
    HEARTBEAT, THREE, TWO, WEB, bring_back, patient, pids, rest, wait_possible, wait_whole,
    web_group, with_device,
};
use crm_core::data::encoding::{MINOR_HIGHEST, MINOR_LOWEST};
use crm_tests::namespaces::{Holding, Laboratory, Options, Probe, crm_program};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const MAIL: &str = "10.77.0.101";

fn released() -> PathBuf {
    let path = std::env::var_os("CRM_RELEASED").map(PathBuf::from);
    path.expect("CRM_RELEASED names a release's program: use `tests/run upgrade`")
}

/// A cluster of that release, with a group on each of two nodes.
fn found(names: &[&str]) -> Laboratory {
    let mut options = Options::new(names, 1);
    options.program = Some(released());
    let mut lab = Laboratory::new(options);
    let groups =
        web_group("web", "alpha, beta", WEB, 80) + &web_group("mail", "beta, alpha", MAIL, 80);
    let config = patient(&with_device(&lab, &groups));
    lab.found(&config);
    lab.wait_running("web", "alpha");
    lab.wait_running("mail", "beta");
    lab
}

/// Who serves what, by the numbers of the processes: the same before and after, or something was started anew.
fn serving(lab: &Laboratory) -> Vec<(String, Vec<String>)> {
    lab.nodes.keys().map(|name| (name.clone(), pids(lab, name, "lab-web"))).collect()
}

/// Whether the previous release could still read the file of a node's store.
fn is_readable(lab: &Laboratory, name: &str) -> bool {
    let state = std::fs::read(lab.node(name).disk.join("state/state")).expect("the store");
    assert_eq!(&state[..8], b"crmstate");
    state[8] == 3 || state[20] <= MINOR_LOWEST
}

/// Takes one node to another program. Nothing that runs there may notice.
fn take_over(lab: &mut Laboratory, name: &str, program: &Path) {
    let before = serving(lab);
    lab.node_mut(name).upgrade(program);
    wait_whole(lab);
    assert_eq!(serving(lab), before, "{name} started something anew\n{}", lab.logs());
    assert!(is_readable(lab, name), "the former program could not read it any more");
}

/// An operator's changes, given on one node: a line in the configuration, a group that is moved there and back.
fn change(lab: &Laboratory, on: &str, number: usize) {
    let node = lab.node(on);
    let old = node.crm(&["config"]);
    let lines: Vec<&str> = old.lines().filter(|line| !line.starts_with("operators")).collect();
    let new = format!("{}\noperators: [somebody-{number}]\n", lines.join("\n"));
    let path = lab.directory.join("new.yaml");
    std::fs::write(&path, &new).expect("the new file");
    node.crm(&["apply", "--yes", &path.display().to_string()]);
    for name in lab.nodes.keys() {
        lab.wait("every node has the new configuration", Duration::from_secs(20), |lab| {
            lab.node(name).run("crm", &["config"]).stdout == new
        });
    }
    for to in ["beta", "alpha"] {
        wait_possible(lab, "web", to);
        node.crm(&["migrate", "web", to]);
        lab.wait_running("web", to);
    }

    for option in ["--standby", "--without"] {
        wait_possible(lab, "web", "beta");
        let plan = node.crm(&["plan", option, "alpha"]);
        assert!(plan.contains("web") && plan.contains("beta"), "{plan}");
    }
}

fn versions(lab: &Laboratory, on: &str) -> Vec<u8> {
    lab.node(on).status().versions.into_values().collect()
}

fn there_and_back(names: &[&str]) {
    let mut lab = found(names);
    // The kernel repeats a lost request for a connection after a second. So a lost one counts, and a slow server does not.
    let (period, limit) = (Duration::from_millis(5), Duration::from_millis(950));
    let service = format!("{MAIL}:80").parse().expect("an address");
    let probe = Probe::patient(lab.client_process(), service, period, limit);
    probe.wait_for("beta", Instant::now(), Duration::from_secs(10));
    let begun = Instant::now();
    let address = Holding::start(lab.process_of("beta"), MAIL.parse().expect("an address"));
    let mail = pids(&lab, "beta", "lab-web");
    let present = crm_program();
    for (number, name) in names.iter().enumerate() {
        take_over(&mut lab, name, &present);
        if number + 1 < names.len() {
            assert!(versions(&lab, name).contains(&MINOR_LOWEST), "{}", lab.logs());
            let drawn = lab.node(name).crm(&["status"]);
            assert!(drawn.contains("versions differ"), "{drawn}");
        }
        // Asked on the first node that is new, and on the last one, which is old for long.
        change(&lab, names[0], number * 2);
        change(&lab, names[names.len() - 1], number * 2 + 1);
    }
    lab.wait("every node has shown that it is new", Duration::from_secs(10), |lab| {
        versions(lab, "alpha") == vec![MINOR_HIGHEST; names.len()]
    });
    assert!(!lab.node("alpha").crm(&["status"]).contains("versions differ"));
    // Nothing newer was used, so the way back is open.
    for name in names.iter().rev() {
        take_over(&mut lab, name, &released());
        change(&lab, name, 100);
    }
    assert_eq!(pids(&lab, "beta", "lab-web"), mail, "mail was started anew");
    assert!(lab.fence_requests().is_empty(), "{:?}\n{}", lab.fence_requests(), lab.logs());
    // The first sight of the address counts as one arrival.
    let kept = address.came_back(begun) == 1 && address.gone_for_good(begun).is_none();
    assert!(kept, "mail's address was away for a moment\n{}", lab.logs());
    let answers = probe.answers();
    let seen = answers.iter().filter(|answer| answer.at >= begun);
    let silent = seen.filter(|answer| answer.from.as_deref() != Some("beta")).count();
    assert_eq!(
        silent,
        0,
        "mail was away for {silent} of {} questions\n{}",
        answers.len(),
        lab.logs()
    );
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_of_two_nodes_there_and_back_while_their_groups_run() {
    there_and_back(TWO);
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_of_three_nodes_there_and_back_while_their_groups_run() {
    there_and_back(THREE);
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_is_refused_beside_a_node_that_last_ran_an_older_release() {
    let lab = found(TWO);
    let alpha = lab.node("alpha");
    let before = alpha.status().incarnation;
    std::fs::write(alpha.disk.join("state/versions"), "beta 7\n").expect("the file");
    alpha.install(&crm_program());

    let done = alpha.run("crm", &["keep"]);
    assert!(done.code == 3 && done.stderr.contains("to 0.6.0 first"), "{done:?}");
    assert_eq!(alpha.status().incarnation, before);
}

/// The cluster runs `first`, and gets a witness and then a node that run `second`. The other nodes
/// follow, and the witness's vote then lets one of them go on alone.
fn witness_and_joining_node(first: &Path, second: &Path) {
    let names = |names: &[&str]| Vec::from_iter(names.iter().map(ToString::to_string));
    let (beside, program) = (names(&["witness"]), Some(first.to_owned()));
    let mut lab = Laboratory::new(Options { beside, program, ..Options::new(THREE, 1) });
    let config = |lab: &Laboratory, nodes: &[&str], witness: &str| {
        let nodes = names(nodes);
        patient(&format!(
            "cluster: lab\n{}{witness}{HEARTBEAT}{}groups:\n{}",
            lab.nodes_yaml_of(&nodes),
            lab.fencing_yaml_of(&nodes, "5s", "300ms"),
            web_group("web", "alpha, beta", WEB, 80)
        ))
    };
    let apply = |lab: &Laboratory, text: String| {
        let path = lab.directory.join("new.yaml");
        std::fs::write(&path, text).expect("the new file");
        lab.node("alpha").crm(&["apply", "--yes", &path.display().to_string()]);
    };
    let witness_votes = |lab: &Laboratory| {
        lab.view().is_some_and(|status| status.witness.is_some_and(|it| it.voter))
    };
    lab.found_of(&names(TWO), &config(&lab, TWO, ""));
    lab.wait_running("web", "alpha");
    let server = pids(&lab, "alpha", "lab-web");

    let witness = format!("witness: {}\n", lab.address("witness", 0));
    lab.node("alpha").crm(&["keygen", "--witness"]);
    lab.node("witness").install(second);
    lab.node("witness").serves("lab", &lab.node("alpha").etc("witness.authkeys"));
    lab.node_mut("witness").start_witness();
    apply(&lab, config(&lab, TWO, &witness));
    lab.wait("the witness votes", Duration::from_secs(40), witness_votes);

    apply(&lab, config(&lab, THREE, &witness));
    for file in ["authkeys", "witness.authkeys"] {
        std::fs::copy(lab.node("alpha").etc(file), lab.node("gamma").etc(file)).expect("the keys");
    }
    lab.node("gamma").install(second);
    lab.node("gamma").crm(&["join", &lab.address("alpha", 0)]);
    lab.node_mut("gamma").start_daemon(&[]);
    wait_whole(&lab);

    TWO.iter().for_each(|name| take_over(&mut lab, name, second));
    // The witness changes its program under its stored vote.
    lab.node_mut("witness").end_witness();
    lab.node("witness").install(first);
    lab.node_mut("witness").start_witness();
    lab.node("gamma").crm(&["leave"]);
    apply(&lab, config(&lab, TWO, &witness));
    wait_whole(&lab);
    lab.wait("the witness votes again", Duration::from_secs(40), witness_votes);
    assert_eq!(pids(&lab, "alpha", "lab-web"), server, "web was started anew");
    assert!(lab.fence_requests().is_empty(), "{:?}\n{}", lab.fence_requests(), lab.logs());

    rest(&lab);
    lab.power_off("alpha");
    lab.wait_running("web", "beta");
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_with_a_witness_and_a_joining_node() {
    witness_and_joining_node(&released(), &crm_program());
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn downgrade_with_a_witness_and_a_joining_node() {
    witness_and_joining_node(&crm_program(), &released());
}

/// Old or new, coordinator or not: the other one takes over, and the node that comes back may be of
/// either version.
fn one_dies_in_the_middle(names: &[&str]) {
    let mut lab = found(names);
    let present = crm_program();
    take_over(&mut lab, "beta", &present);
    for dies in ["alpha", "beta"] {
        let lives = if dies == "alpha" { "beta" } else { "alpha" };
        lab.power_off(dies);
        for group in ["web", "mail"] {
            lab.wait("the others serve", Duration::from_secs(60), |lab| {
                lab.place(group).is_some_and(|(on, running)| on != dies && running)
            });
        }
        // It is upgraded while it is down, or goes back to the release.
        let next = if dies == "alpha" { present.clone() } else { released() };
        lab.node_mut(dies).install(&next);
        bring_back(&mut lab, dies);
        assert!(is_readable(&lab, dies));
        wait_possible(&lab, "web", dies);
        lab.node(lives).crm(&["migrate", "web", dies]);
        lab.wait_running("web", dies);
        change(&lab, lives, 0);
    }
    assert!(lab.fenced().is_empty(), "{:?}\n{}", lab.fenced(), lab.logs());
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_of_two_nodes_goes_on_when_one_dies_in_the_middle() {
    one_dies_in_the_middle(TWO);
}

#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_of_three_nodes_goes_on_when_one_dies_in_the_middle() {
    one_dies_in_the_middle(THREE);
}

/// Gives the present program to one node and the release to the other, with alpha as coordinator.
fn mix(lab: &mut Laboratory, new: &str, old: &str) {
    take_over(lab, old, &released());
    take_over(lab, new, &crm_program());
    // Alpha stands first in an election, so it nearly always wins.
    for _ in 0..10 {
        if lab.node("alpha").status().coordinator == Some("alpha".into()) {
            return;
        }
        take_over(lab, "beta", &if new == "beta" { crm_program() } else { released() });
    }
    panic!("alpha never became the coordinator\n{}", lab.logs());
}

/// The coordinator sends the alerts, and reads events and marks of sent alerts that the other
/// release has written. It runs the release, then the present program, then the release again.
#[test]
#[ignore = "needs a release: tests/run upgrade"]
fn upgrade_leaves_alerts_working_whichever_release_sends_them() {
    let mut lab = found(TWO);
    take_over(&mut lab, "beta", &crm_program());
    let (file, sent) = (lab.directory.join("new.yaml"), lab.directory.join("alerts"));
    let line = "$CRM_ALERT_GROUP $CRM_ALERT_KIND by $CRM_NODE: $CRM_ALERT_TEXT";
    let alerts = format!(
        "alerts:\n  - command: 'echo \"{line}\" >> {}; :'\n    on: [moved, repaired]\n",
        sent.display()
    );
    std::fs::write(&file, lab.node("beta").crm(&["config"]) + &alerts).expect("the new file");
    lab.node("beta").crm(&["apply", "--yes", &file.display().to_string()]);
    let mut expected = Vec::new();
    let mut expect = |lab: &Laboratory, alert: String, cause: &str| {
        expected.push(alert);
        let mut lines = Vec::new();
        lab.wait("the alert is sent", Duration::from_secs(30), |_| {
            let all = std::fs::read_to_string(&sent).unwrap_or_default();
            lines = all
                .lines()
                .filter_map(|line| line.strip_prefix("web "))
                .map(str::to_owned)
                .collect();
            lines.len() >= expected.len()
        });
        let seen: Vec<_> = lines.iter().filter_map(|line| line.split(':').next()).collect();
        assert_eq!(seen, expected, "{lines:#?}");
        assert!(lines.last().is_some_and(|last| last.contains(cause)), "{lines:#?}");
    };
    let (sender, other) = ("alpha", "beta");
    for (new, old) in [(other, sender), (sender, other), (other, sender)] {
        mix(&mut lab, new, old);
        let services = [sender, other].map(|name| {
            let mut command = lab.node(name).command("sh");
            let serve =
                command.args(["-c", "echo $$ > \"$CRM_RUN/alerts.pid\"; exec crm alerts serve"]);
            (name, serve.spawn().expect("the alert service"))
        });
        // An operator stopped it in the previous round, so its return raises no alert.
        lab.node(sender).crm(&["start", "web"]);
        lab.wait_running("web", "alpha");
        for (from, to) in [("alpha", "beta"), ("beta", "alpha")] {
            wait_possible(&lab, "web", to);
            lab.node(other).crm(&["migrate", "web", to]);
            expect(
                &lab,
                format!("moved by {sender}"),
                &format!("operator moved it away from {from}"),
            );
            if to == other {
                let server = lab.node(to).run("pgrep", &["-f", &format!("lab-web {WEB}:80$")]);
                lab.node(to).run("kill", &["-9", server.stdout.trim()]);
                expect(&lab, format!("repaired by {sender}"), " of 3 within 10m)");
            }
        }
        lab.node(other).crm(&["stop", "web"]);
        lab.wait("both nodes have the whole history", Duration::from_secs(30), |lab| {
            let length = |name| lab.node(name).crm(&["events"]).lines().count();
            length(sender) == length(other)
        });
        for (name, mut service) in services {
            lab.node(name).run("sh", &["-c", "kill $(cat \"$CRM_RUN/alerts.pid\")"]);
            service.wait().expect("its end");
        }
    }
}
