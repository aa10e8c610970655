//! `validate` with real daemons: an edit waits for a broken configuration, and a service's command
//! counts for the readiness of a standby.

use super::support::{TWO, bring_home, patient, pids, with_device};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);
const VALIDATE: &str = "validate: cat /run/lock/site.conf";

/// A pair that runs the group `web` on alpha.
fn pair(groups_and_services: &str) -> (Laboratory, String) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    lab.nodes.values().for_each(|node| node.script("touch /run/lock/site.conf"));
    let config = patient(&with_device(&lab, groups_and_services));
    lab.found(&config);
    bring_home(&lab, "web", "alpha");
    (lab, config)
}

/// Breaks the file on alpha, and applies an edit that would restart its `sleep`.
fn apply_with_broken_file(lab: &Laboratory, config: &str) {
    let alpha = lab.node("alpha");
    alpha.script("rm /run/lock/site.conf");
    std::fs::write(alpha.etc("cluster.yaml"), config.replace("7001", "7002")).expect("an edit");
    let done = alpha.run("crm", &["apply", "--yes", "--wait"]);
    assert!(done.code == 1 && done.stderr.contains("site.conf"), "{}{}", done.stdout, done.stderr);
}

fn wait_said(lab: &Laboratory, command: &[&str], text: &str) {
    lab.wait(text, LIMIT, |lab| lab.node("beta").run("crm", command).stdout.contains(text));
}

fn repair_and_wait(lab: &Laboratory) {
    let alpha = lab.node("alpha");
    alpha.script("touch /run/lock/site.conf");
    lab.wait("the edit is in effect", LIMIT, |_| {
        alpha.run("pgrep", &["-f", "sleep 7002"]).code == 0
    });
    lab.wait("the status is clean", LIMIT, |_| alpha.run("crm", &["status", "--check"]).code == 0);
}

#[test]
fn an_edit_of_a_group_waits_for_the_repair_also_across_a_restart_of_the_daemon() {
    let (mut lab, config) =
        pair(&format!("  web: {{resources: [process: {{command: sleep 7001, {VALIDATE}}}]}}\n"));
    let before = pids(&lab, "alpha", "sleep");
    apply_with_broken_file(&lab, &config);
    wait_said(&lab, &["status", "--json"], "\"change-waits\"");

    let refusals = |lab: &Laboratory| lab.node("alpha").log().matches("is not restarted").count();
    let earlier = refusals(&lab);
    let alpha = lab.nodes.get_mut("alpha").expect("alpha");
    alpha.kill_daemon();
    alpha.start_daemon(&[]);
    lab.wait("the new daemon refuses too", LIMIT, |lab| refusals(lab) > earlier);
    wait_said(&lab, &["status"], "site.conf");
    assert_eq!(pids(&lab, "alpha", "sleep"), before);
    repair_and_wait(&lab);
}

#[test]
fn r35_a_rollout_waits_for_the_repair_and_moves_nothing_meanwhile() {
    let (lab, config) = pair(&format!(
        "  web: {{needs: [proxy], resources: [vip: 10.77.0.104/24]}}
services:
  proxy: {{agent: process, kind: everywhere, command: sleep 7001, {VALIDATE}}}
"
    ));
    let before = pids(&lab, "alpha", "sleep");
    apply_with_broken_file(&lab, &config);
    wait_said(&lab, &["status"], "site.conf");
    assert_eq!(pids(&lab, "alpha", "sleep"), before);
    assert!(lab.node("alpha").has_address("10.77.0.104"));
    repair_and_wait(&lab);
}

#[test]
fn i11_a_standby_runs_the_commands_of_the_services_that_a_group_needs_or_follows() {
    let (lab, _) = pair(&format!(
        "  web: {{needs: [proxy], resources: [vip: 10.77.0.104/24]}}
  front: {{follow: db primary, resources: [vip: 10.77.0.105/24]}}
services:
  proxy: {{agent: process, kind: everywhere, command: sleep 7001, {VALIDATE}}}
  db: {{observe: 'hostname | grep -q alpha', roles: {{0: primary, 1: standby}}, {VALIDATE}}}
readiness: {{interval: 3s}}
"
    ));
    wait_said(&lab, &["why", "web"], "service proxy (its validate command)");
    lab.node("beta").script("rm /run/lock/site.conf");
    wait_said(&lab, &["why", "web"], "proxy: its `validate` command failed");
    wait_said(&lab, &["status"], "db: its `validate` command failed");
}

#[test]
fn a_broken_configuration_is_reported_on_the_owner_too_and_once_for_many_groups() {
    let group = |number| {
        format!(
            "  g{number}: {{needs: [proxy], prefer: alpha, resources: [vip: \
             10.77.0.11{number}/24]}}\n"
        )
    };
    let (lab, _) = pair(&format!(
        "  web: {{needs: [proxy], resources: [vip: 10.77.0.104/24]}}
{}services:
  proxy: {{agent: process, kind: everywhere, command: sleep 7001, {VALIDATE}}}
readiness: {{interval: 3s}}
",
        String::from_iter((1..4).map(group))
    ));
    for group in ["g1", "g2", "g3"] {
        bring_home(&lab, group, "alpha");
    }
    wait_said(&lab, &["status"], "running  alpha  10.77.0.104  ");
    wait_said(&lab, &["why", "web"], "address: 10.77.0.104");

    let before = pids(&lab, "alpha", "sleep");
    lab.nodes.values().for_each(|node| node.script("rm /run/lock/site.conf"));
    wait_said(&lab, &["status"], "cannot fail over to beta");
    lab.wait("one line names alpha for all four groups", LIMIT, |lab| {
        let status = lab.node("beta").run("crm", &["status"]).stdout;
        let lines = Vec::from_iter(status.lines().filter(|line| line.contains("[setup-fault]")));
        let names_all = |line: &str| ["web", "g1", "g2", "g3"].iter().all(|id| line.contains(id));
        matches!(lines[..], [line] if line.contains("on alpha") && names_all(line))
    });
    let checked = lab.node("alpha").run("crm", &["check"]).stdout;
    assert!(checked.contains("on alpha is set up wrongly: proxy: "), "{checked}");
    assert_eq!(pids(&lab, "alpha", "sleep"), before);
    assert!(lab.node("alpha").has_address("10.77.0.104"));

    lab.nodes.values().for_each(|node| node.script("touch /run/lock/site.conf"));
    wait_said(&lab, &["status"], "has no problems");
}
