//! I12 with real daemons: previews, `--safe`, renames, rollbacks, and the maintenance of one group.

use super::support::{
    THREE, TWO, bring_back, bring_home, patient, pids, rest, wait_whole, with_device,
};
use crm_api::{Client, Reply, Request};
use crm_core::data::command::Command;
use crm_core::data::preview::Scenario;
use crm_core::data::status::NodeState;
use crm_tests::namespaces::{Laboratory, Options, crm_program};
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

const DB: &str = "10.77.0.103";
const WEB: &str = "10.77.0.104";
const LIMIT: Duration = Duration::from_secs(30);

fn cluster(web_rule: &str) -> (Laboratory, String) {
    let mut lab = Laboratory::new(Options::new(THREE, 1));
    let groups = format!(
        "  database: {{prefer: [alpha], resources: [vip: {DB}/24]}}\n  web: {{{web_rule}, resources: [vip: {WEB}/24]}}\n"
    );
    let config = patient(&with_device(&lab, &groups));
    lab.found(&config);
    lab.wait_running("database", "alpha");
    lab.wait_running("web", "alpha");
    rest(&lab);
    (lab, config)
}

#[test]
fn i12_a_side_effect_is_announced_on_every_node_and_refused_with_safe() {
    let (lab, config) = cluster("runs_with: database");
    for node in lab.nodes.values() {
        let printed = node.crm(&["stop", "database", "--dry-run", "--json"]);
        let result: Value = serde_json::from_str(&printed).expect("JSON");
        assert_eq!(result["preview"]["side_effects"], json!(["web"]), "{printed}");
    }

    let planned =
        |node| lab.node("beta").run("crm", &["plan", "--dry-run", "--safe", "--standby", node]);
    assert_eq!(planned("alpha").code, 0, "both groups have somewhere to go");
    let file = lab.node("beta").etc("cluster.yaml");
    std::fs::write(&file, config.replace("[alpha]", "[beta], only_preferred: true"))
        .expect("an edit");
    for command in [&["plan", "--safe"][..], &["apply", "--yes", "--safe"]] {
        let done = lab.node("beta").run("crm", command);
        assert!(done.code == 3 && done.stderr.contains("takes down web"), "{done:?}");
    }

    let stop = |options: &[&str]| {
        lab.node("beta")
            .command("crm")
            .args(["stop", "database"])
            .args(options)
            .output()
            .expect("crm")
    };
    assert_eq!(stop(&["--safe"]).status.code(), Some(3));
    assert!(lab.node("alpha").has_address(DB) && lab.node("alpha").has_address(WEB));

    let done = stop(&[]);
    assert!(done.status.success(), "{done:?}");
    assert!(String::from_utf8_lossy(&done.stderr).starts_with("warning: web: stops"), "{done:?}");
    lab.wait("web has stopped", LIMIT, |lab| !lab.node("alpha").has_address(WEB));
}

#[test]
fn i12_a_lost_packet_does_not_cost_a_command_its_preview() {
    let (lab, _) = cluster("runs_with: database");
    let coordinator = lab.node("alpha").status().coordinator.expect("a coordinator");
    let follower = if coordinator.as_str() == "beta" { "gamma" } else { "beta" };
    let mut client = Client::connect(lab.node(follower).disk.join("run/crm.sock")).expect("crmd");
    let stop = Scenario::Command(Command::Stop { group: "database".into() });

    lab.isolate(follower, 0, true);
    let asked = std::thread::spawn(move || client.request(Request::Preview(Box::new(stop))));
    let received = || -> u64 {
        let nodes = lab.node(coordinator.as_str()).status().nodes;
        nodes.iter().flat_map(|node| &node.links).map(|link| link.received).sum()
    };
    let before = received();
    lab.wait("the third node has sent five heartbeats", LIMIT, |_| received() >= before + 5);
    lab.isolate(follower, 0, false);

    let Ok(Ok(Reply::Preview(preview))) = asked.join() else { panic!("no answer") };
    assert_eq!((preview.refusal, preview.groups.len()), (None, 2));
}

#[test]
fn i12_a_rename_and_its_rollback_on_another_node_stop_nothing() {
    let (lab, config) = cluster("runs_with: database");
    let stops = |lab: &Laboratory| lab.node("alpha").log().matches("is stopping").count();
    let before = stops(&lab);

    std::fs::write(lab.node("beta").etc("cluster.yaml"), config.replace("database", "orders"))
        .expect("an edit");
    let printed = lab.node("beta").crm(&["apply", "--yes", "--safe", "--wait"]);
    assert!(
        printed.contains("renamed to orders") && printed.contains("no group is interrupted"),
        "{printed}"
    );

    lab.node("gamma").crm(&["apply", "--rollback", "--yes", "--wait"]);
    assert_eq!(lab.node("alpha").crm(&["config"]), config);
    assert!(lab.node("alpha").has_address(DB));
    assert_eq!(stops(&lab), before, "{}", lab.logs());
}

#[test]
fn the_maintenance_of_one_group_leaves_the_others_protected() {
    let (lab, _) = cluster("prefer: [alpha]");
    let alpha = lab.node("alpha");
    alpha.crm(&["maintenance", "on", "database", "--for", "1h"]);
    rest(&lab);

    for address in [DB, WEB] {
        alpha.run("ip", &["address", "flush", "to", address]);
    }
    lab.wait("web is repaired", LIMIT, |_| alpha.has_address(WEB));
    lab.wait("the outage is shown, and pages nobody", LIMIT, |_| {
        let check = alpha.command("crm").args(["status", "--check"]).output().expect("crm");
        let line = String::from_utf8_lossy(&check.stdout);
        line.contains("groups_running=1;") && line.contains("down=0")
    });
    assert!(!alpha.has_address(DB), "{}", lab.logs());

    alpha.crm(&["maintenance", "off", "database"]);
    lab.wait("database is repaired", LIMIT, |_| alpha.has_address(DB));

    alpha.crm(&["maintenance", "on", "database"]);
    let left = alpha.run("crm", &["leave"]);
    assert!(left.code == 0 && left.stderr.contains("`crm maintenance off database`"), "{left:?}");
}

#[test]
fn r35_a_bad_change_to_a_service_reaches_only_one_node() {
    let (lab, config) = cluster("prefer: [alpha]");
    let apply = |command: &str| {
        let service = format!("{{kind: everywhere, agent: process, command: {command}}}");
        let text = format!("{config}services:\n  proxy: {service}\n");
        std::fs::write(lab.node("alpha").etc("new.yaml"), text).expect("an edit");
        lab.node("alpha").crm(&[
            "apply",
            "--yes",
            &lab.node("alpha").etc("new.yaml").display().to_string(),
        ]);
    };
    let copies = || THREE.iter().filter(|node| !pids(&lab, node, "tail").is_empty()).count();
    apply("/usr/bin/tail -f /dev/null");
    lab.wait("it runs everywhere", LIMIT, |_| copies() == 3);
    rest(&lab);

    apply("/bin/false");
    lab.wait("the rollout has stopped", LIMIT, |lab| {
        lab.node("alpha").status().rollouts.values().any(|it| it.waits_for.is_some())
    });
    assert_eq!(copies(), 2, "{}", lab.logs());

    lab.node("alpha").crm(&["apply", "--rollback", "--yes"]);
    lab.wait("it runs everywhere again", LIMIT, |_| copies() == 3);
}

#[test]
fn a_rollback_on_a_node_that_has_missed_two_edits_restores_the_same_text() {
    let (mut lab, config) = cluster("prefer: [alpha]");
    // The texts need several chunks.
    let revision = |number: u32| config.clone() + &format!("# revision {number}\n").repeat(1000);
    let apply = |lab: &Laboratory, number| {
        std::fs::write(lab.node("alpha").etc("cluster.yaml"), revision(number)).expect("an edit");
        lab.node("alpha").crm(&["apply", "--yes"]);
    };
    lab.power_off("gamma");
    lab.wait("gamma is missed", LIMIT, |lab| {
        lab.view().is_some_and(|status| status.nodes[2].state != NodeState::Online)
    });
    apply(&lab, 1);
    apply(&lab, 2);
    bring_back(&mut lab, "gamma");

    // What the other nodes know survives their reloads.
    for node in TWO {
        lab.node_mut(node).upgrade(&crm_program());
        wait_whole(&lab);
    }
    lab.node("gamma").crm(&["apply", "--rollback", "--yes"]);
    assert!(lab.node("gamma").crm(&["config"]) == revision(1));
}

#[test]
fn a_rollback_is_refused_if_only_an_absent_node_knows_the_previous_text() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let config = with_device(&lab, &format!("  web: {{resources: [vip: {WEB}/24]}}\n"));
    lab.found(&config);
    let refusal = |lab: &Laboratory| {
        let done = lab.node("beta").run("crm", &["apply", "--rollback", "--yes"]);
        assert_eq!(done.code, 3, "{done:?}");
        done.stderr
    };
    let lose = |lab: &Laboratory, lost: &str, left: &str| {
        lab.power_off(lost);
        lab.wait("the other node goes on alone", LIMIT, |lab| {
            let status = lab.node(left).status();
            status.quorum && status.nodes.iter().any(|node| node.state == NodeState::Dead)
        });
    };
    assert!(refusal(&lab).contains("knows a previous configuration"));

    lose(&lab, "beta", "alpha");
    for number in [1, 2] {
        let text = format!("{config}# revision {number}\n");
        std::fs::write(lab.node("alpha").etc("cluster.yaml"), text).expect("an edit");
        lab.node("alpha").crm(&["apply", "--yes"]);
    }
    bring_back(&mut lab, "beta");
    lose(&lab, "alpha", "beta");
    assert!(refusal(&lab).contains("no answer from alpha"));
}

#[test]
fn r35_the_last_good_copy_stays_while_the_new_definition_keeps_crashing() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let groups = format!(
        "  web:
    prefer: alpha
    needs: proxy
    before_stop: touch /run/lock/leaves; while test -e /run/lock/hold; do sleep 0.1; done
    resources: [vip: {WEB}/24]
services:
  proxy: {{kind: everywhere, agent: process, command: tail -f /dev/null}}
"
    );
    let config = patient(&with_device(&lab, &groups));
    lab.found(&config);
    bring_home(&lab, "web", "alpha");
    let (alpha, good) = (lab.node("alpha"), pids(&lab, "alpha", "tail"));

    alpha.script("rm -f /run/lock/leaves; touch /run/lock/hold");
    std::fs::write(alpha.etc("cluster.yaml"), config.replace("tail -f", "tail -F"))
        .expect("an edit");
    alpha.crm(&["apply", "--yes"]);
    lab.wait("web leaves", LIMIT, |_| alpha.run("test", &["-e", "/run/lock/leaves"]).code == 0);

    // After the fourth crash, the node pauses before it tries again.
    for _ in 0..4 {
        let crashed = pids(&lab, "beta", "tail");
        lab.node("beta").script(&format!("kill {}", crashed.join(" ")));
        lab.wait("it is back", LIMIT, |lab| {
            let running = pids(lab, "beta", "tail");
            !running.is_empty() && running != crashed
        });
        alpha.script("rm -f /run/lock/hold");
        lab.beats("alpha", 10);
    }
    lab.beats("alpha", 20);
    assert_eq!(pids(&lab, "alpha", "tail"), good, "{}", lab.logs());
}

#[test]
fn r34_a_service_that_turns_into_a_resource_or_back_stops_first() {
    let mut lab = Laboratory::with_software(TWO, Path::new("/bin/false"), None);
    let config = |resource: &str, service: &str| {
        let web = format!("  web: {{prefer: alpha, resources: [vip: {WEB}/24, {resource}]}}\n");
        let services = format!("services:\n  mail: {{kind: everywhere, {service}}}\n");
        patient(&with_device(&lab, &web)) + if service.is_empty() { "" } else { &services }
    };
    let edits = [
        (config("", "agent: lsb:mailer"), config("process: tail -f /dev/null", ""), "beta"),
        (
            config("lsb:mailer", ""),
            config("", "agent: process, command: tail -f /dev/null"),
            "alpha",
        ),
    ];
    lab.found(&edits[0].0);
    let alpha = lab.node("alpha");
    let apply = |text: &str| {
        std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
        alpha.crm(&["apply", "--yes"]);
    };
    let slow =
        "2i while [ $1 = stop ] && [ -e /run/lock/slow ]; do touch /run/lock/stops; sleep .1; done";
    for node in lab.nodes.values() {
        node.script(&format!(
            "grep -q lock/slow $OPT/init.d/mailer || sed -i '{slow}' $OPT/init.d/mailer"
        ));
    }
    let has = |node: &str, file: &str| lab.node(node).run("test", &["-e", file]).code == 0;
    let new_runs = || TWO.iter().any(|node| !pids(&lab, node, "tail").is_empty());

    for (old, new, slow_node) in &edits {
        apply(old);
        lab.wait("the script runs", LIMIT, |_| has(slow_node, "/run/lock/mailer.runs"));
        lab.node(slow_node).script("touch /run/lock/slow");
        apply(new);
        lab.wait("its stop has begun", LIMIT, |_| has(slow_node, "/run/lock/stops"));
        lab.beats("alpha", 10);
        assert!(!new_runs(), "{}", lab.logs());

        lab.node(slow_node).script("rm /run/lock/slow");
        lab.wait("the program runs", LIMIT, |_| new_runs());
    }
}

#[test]
fn r34_the_failed_stop_of_a_removed_service_is_named_and_holds_up_only_its_node() {
    let mut lab = Laboratory::with_software(TWO, Path::new("/bin/false"), None);
    let groups = format!("  web: {{prefer: alpha, resources: [vip: {WEB}/24]}}\n");
    let without = patient(&with_device(&lab, &groups));
    lab.found(&format!("{without}services:\n  old: {{kind: everywhere, agent: lsb:mailer}}\n"));
    let runs = |node: &str| lab.node(node).run("test", &["-e", "/run/lock/mailer.runs"]).code == 0;
    lab.wait("it runs everywhere", LIMIT, |_| runs("alpha") && runs("beta"));
    let alpha = lab.node("alpha");

    alpha
        .script("sed -i '2i [ $1 = stop ] && [ -e /run/lock/stuck ] && exit 1' $OPT/init.d/mailer");
    alpha.script("touch /run/lock/stuck");
    std::fs::write(alpha.etc("cluster.yaml"), without).expect("an edit");
    let applied = alpha.run("crm", &["apply", "--yes", "--wait"]);
    assert!(applied.stderr.contains("the stop of service old failed on alpha"), "{applied:?}");
    lab.wait("only alpha still has it", LIMIT, |_| {
        alpha.status().rollouts.values().any(|it| it.outdated == ["alpha".into()])
    });
    let status = lab.node("beta").run("crm", &["status"]).stdout;
    assert!(
        status.contains("stop failed on alpha") && status.contains("crm clear old"),
        "{status}"
    );

    alpha.script("rm /run/lock/stuck");
    alpha.crm(&["clear", "old"]);
    lab.wait("the change has ended", LIMIT, |_| alpha.status().rollouts.is_empty());
    assert!(!runs("alpha"), "{}", lab.logs());
}
