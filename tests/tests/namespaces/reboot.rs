//! `crm reboot`. These nodes share one kernel, so a file stands in for the boot id.

use super::support::{BLOCK_HEARTBEATS, TWO, WEB, bring_home, patient, wait_logged, with_device};
use crm_core::data::reboot::RebootStep;
use crm_tests::namespaces::{Laboratory, Options, Pager};
use crm_tests::postgresql::Pair;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(90);
/// It ends when the directory is removed.
const SLOW_UPDATE: &str = "mkdir /run/lock/busy && while test -e /run/lock/busy; do sleep .1; done";

fn pair(update: &str, timeout: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let text = format!(
        "  web: {{prefer: alpha, resources: [vip: {WEB}/24]}}
reboot: {{update: '{update}', command: pkill -x crmd, timeout: {timeout}}}\n"
    );
    lab.found(&(patient(&with_device(&lab, &text)) + &Pager::yaml(&lab)));
    bring_home(&lab, "web", "alpha");
    lab.node("alpha").crm(&["online", "beta", "--wait"]);
    lab
}

fn begin(lab: &Laboratory, what: &str) {
    lab.node("alpha").crm(&["reboot", what, "--yes", "--no-wait"]);
}

fn begin_update_of_beta(lab: &Laboratory) {
    begin(lab, "--all");
    lab.wait("the update runs", LIMIT, |lab| {
        lab.node("beta").run("test", &["-e", "/run/lock/busy"]).code == 0
    });
}

fn await_shutdown(lab: &Laboratory, node: &str) {
    lab.wait("the node leaves", LIMIT, |lab| lab.node(node).log().contains("left in order"));
}

fn boot(lab: &mut Laboratory, node: &str) {
    await_shutdown(lab, node);
    lab.power_off(node);
    lab.power_on(node);
    lab.node(node).script(
        "cd /proc/sys/kernel/random; cat uuid >/run/lock/id; mount --bind /run/lock/id boot_id",
    );
    lab.node_mut(node).start_daemon(&[]);
}

fn assert_ends(lab: &Laboratory, code: i32, words: &str, in_standby: usize) {
    let done = lab.node("alpha").run("crm", &["reboot", "--wait"]);
    assert!(done.code == code && format!("{done:?}").contains(words), "{done:?}\n{}", lab.logs());
    assert_eq!(lab.node("alpha").status().nodes.iter().filter(|it| it.standby).count(), in_standby);
    assert_eq!(lab.fence_requests(), Vec::<String>::new());
}

#[test]
fn r44_a_pair_is_rebooted_with_one_move() {
    let mut lab = pair("true", "2m");
    begin(&lab, "--all");
    boot(&mut lab, "beta");
    boot(&mut lab, "alpha");
    assert_ends(&lab, 0, "rebooted: beta, alpha", 0);
    let events = lab.node("beta").crm(&["events"]);
    assert!(
        events.contains("complete; rebooted: beta, alpha; web moved from alpha to beta, outage"),
        "{events}"
    );
}

#[test]
fn a_reboot_pages_nobody_until_it_fails() {
    let lab = pair("true", "20s");
    let mut pager = Pager::default();
    pager.keep_running(&lab);
    begin(&lab, "beta");
    await_shutdown(&lab, "beta");
    lab.power_off("beta");

    let risks = |lab: &Laboratory| {
        let pages = Pager::pages(lab).into_iter();
        Vec::from_iter(pages.filter(|page| page.state == "firing").map(|page| page.key))
    };
    lab.wait("the run fails", LIMIT, |lab| {
        let risks = risks(lab);
        let has_ended = lab.node("alpha").status().reboot.is_some_and(|run| run.has_ended());
        assert!(has_ended || risks.is_empty(), "{risks:?}");
        has_ended
    });
    lab.wait("the absence is reported", LIMIT, |lab| risks(lab).contains(&"node/beta".to_owned()));
}

#[test]
fn r44_a_new_daemon_is_no_reboot() {
    let mut lab = pair("true", "15s");
    begin(&lab, "--all");
    await_shutdown(&lab, "beta");
    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    assert_ends(&lab, 1, "it has not gone down yet", 0);
}

#[test]
fn a_failed_update_ends_the_run_and_an_operators_standby_stays() {
    let lab = pair("exit 100", "2m");
    lab.node("alpha").crm(&["standby", "beta"]);
    let refused = lab.node("alpha").run("crm", &["reboot", "--all", "--yes"]);
    assert!(refused.stderr.contains("only alpha can run web"), "{refused:?}");

    begin(&lab, "beta");
    assert_ends(&lab, 1, "exited with 100", 1);
    assert!(lab.node("alpha").run("crm", &["status"]).stdout.contains("reboot-failed"));
    lab.node("alpha").crm(&["reboot", "--cancel"]);
    assert_eq!(lab.node("alpha").status().reboot, None);
    assert_ends(&lab, 1, "exited with 100", 1);
}

#[test]
fn an_update_runs_once_and_to_its_end_despite_a_new_daemon_and_a_cancellation() {
    let mut lab = pair(SLOW_UPDATE, "2m");
    begin_update_of_beta(&lab);
    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    lab.node("alpha").crm(&["reboot", "--cancel"]);
    lab.beats("alpha", 20);
    assert_eq!(lab.node("alpha").status().reboot.map(|it| it.step), Some(RebootStep::Updating));

    lab.node("beta").script("rmdir /run/lock/busy");
    assert_ends(&lab, 1, "was cancelled", 0);
}

#[test]
fn r44_a_node_gets_no_group_until_its_update_has_ended_also_after_a_timeout() {
    let mut lab = pair(SLOW_UPDATE, "10s");
    begin_update_of_beta(&lab);
    assert_ends(&lab, 1, "it was still updating beta", 0);
    let is_refused = |lab: &Laboratory| {
        let done = lab.node("alpha").run("crm", &["migrate", "web", "beta", "--dry-run"]);
        done.code != 0 && done.stderr.contains("its update is still running")
    };
    assert!(is_refused(&lab));

    lab.node_mut("beta").kill_daemon();
    lab.node_mut("beta").start_daemon(&[]);
    lab.wait("the next daemon has joined", LIMIT, |lab| {
        lab.node("beta").log().matches("kind=\"obeying\"").count() >= 2 && is_refused(lab)
    });

    lab.node("beta").script("rmdir /run/lock/busy");
    lab.wait("it may run groups again", LIMIT, |lab| !is_refused(lab));
    lab.node("alpha").crm(&["migrate", "web", "beta"]);
}

#[test]
fn r44_a_node_stands_in_for_a_peer_that_hangs_as_soon_as_its_update_has_ended() {
    let lab = pair(SLOW_UPDATE, "2m");
    begin_update_of_beta(&lab);
    // A machine that hangs does not answer for its address either.
    lab.node("alpha").script("pkill -STOP -x crmd");
    lab.isolate("alpha", 0, true);
    lab.wait("the peer is lost", LIMIT, |lab| lab.node("beta").log().contains("peer-lost"));
    let until = Instant::now() + Duration::from_secs(10);
    lab.wait("its turns have passed", LIMIT, |_| Instant::now() > until);
    assert_eq!(lab.fence_requests(), Vec::<String>::new());

    lab.node("beta").script("rmdir /run/lock/busy");
    lab.wait("it serves", LIMIT, |lab| lab.node("beta").has_address(WEB));
    assert_eq!(lab.fenced(), ["alpha"]);
}

#[test]
fn r44_an_update_that_cuts_the_link_does_not_cost_the_serving_node() {
    // The nodes notice the silence before the update ends.
    let lab = pair(&format!("{BLOCK_HEARTBEATS} && sleep 5"), "2m");
    begin(&lab, "beta");
    wait_logged(&lab, "beta", "peer-lost");
    let until = Instant::now() + Duration::from_secs(20);
    lab.wait("its turns have passed", LIMIT, |_| Instant::now() > until);
    assert!(!lab.fenced().contains(&"alpha".to_owned()), "{}", lab.logs());
    assert!(lab.node("alpha").has_address(WEB), "{}", lab.logs());
    wait_logged(&lab, "beta", &format!("another machine answers for {WEB}"));

    lab.power_off("alpha");
    lab.wait("the idle node stands in", LIMIT, |lab| lab.node("beta").has_address(WEB));
}

#[test]
fn r44_a_sick_node_is_rebooted_first_and_its_failures_end_with_that() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let text = "  web: {prefer: alpha, resources: [process: \
        {command: sh -c 'test ! -e /run/lock/sick && exec sleep 7002'}]}
reboot: {command: pkill -x crmd}\n";
    lab.found(&patient(&with_device(&lab, text)));
    bring_home(&lab, "web", "alpha");
    lab.node("alpha").script("touch /run/lock/sick; pkill -x sleep");
    lab.wait("the group moves", LIMIT, |lab| lab.place("web") == Some(("beta".into(), true)));
    lab.node("alpha").script("rm /run/lock/sick");

    begin(&lab, "--all");
    boot(&mut lab, "alpha");
    boot(&mut lab, "beta");
    assert_ends(&lab, 0, "rebooted: alpha, beta", 0);
}

#[test]
fn the_address_of_a_primary_stays_until_the_switchover_is_prepared() {
    let pair = Pair::new(&[]);
    let (primary, standby) = pair.wait_for_standby();
    let node = pair.lab.node(standby);
    let text = node.crm(&["config"]) + "reboot: {command: exit 9}\n";
    std::fs::write(node.etc("cluster.yaml"), text).expect("an edit");
    node.crm(&["apply", "--yes"]);
    node.crm(&["reboot", "--all", "--dry-run"]);

    let before = pair.lab.node(primary).log().len();
    let done = node.run("crm", &["reboot", primary, "--yes"]);
    assert!(done.stdout.contains("writers moved") && done.stderr.contains("with 9"), "{done:?}");
    let log = &pair.lab.node(primary).log()[before..];
    let [prepared, stopped] = ["pg is prepared", "writers is stopping"].map(|it| log.find(it));
    assert!(prepared.is_some() && prepared < stopped, "{log}");
}
