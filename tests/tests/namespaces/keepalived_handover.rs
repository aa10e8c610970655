//! The manual's hand-over from a running keepalived, while a client asks each address.

use super::support::{TWO, say};
use crm_tests::namespaces::{Laboratory, Options, Probe};
use std::fmt::Write;
use std::fs;
use std::time::{Duration, Instant};

const PAGE: &str = include_str!("../../../docs/how-to/migrate-from-keepalived.md");
const LIMIT: Duration = Duration::from_secs(40);

/// `$0` is the node's file. The nodes must not share keepalived's files in `/run`.
const KEEPALIVED: &str = "mount -t tmpfs none /run && \
    keepalived --vrrp --dont-fork --log-console --no-syslog -f $0 --pid $0.pid >$0.log 2>&1 &";

/// A stand-in, because the nodes have no systemd. `$0` is the node's file for keepalived.
const SYSTEMCTL: &str = r#"systemctl() {
    [ "$1" = stop ] || return 0
    kill "$(cat "$0.pid")" || return
    while [ "$2" != --no-block ] && [ -e "$0.pid" ]; do sleep 0.01; done
}"#;

/// A VRRP instance, and later the group of the same name.
struct Instance {
    name: &'static str,
    address: &'static str,
    master: &'static str,
}

const WEB: Instance = Instance { name: "web", address: "10.77.0.100", master: "alpha" };
const MAIL: Instance = Instance { name: "mail", address: "10.77.0.101", master: "beta" };

#[test]
#[ignore = "needs keepalived: tests/run imports"]
fn the_address_of_a_master_is_away_for_under_a_second() {
    hand_over(&[WEB]);
}

#[test]
#[ignore = "needs keepalived: tests/run imports"]
fn the_addresses_of_two_masters_are_away_for_under_a_second() {
    hand_over(&[WEB, MAIL]);
}

fn hand_over(instances: &[Instance]) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    for node in TWO {
        start_keepalived(&lab, node, instances);
    }
    lab.wait("only the masters have their addresses", LIMIT, |lab| are_at_home(lab, instances));
    let watch = |instance: &Instance| {
        let probe = lab.probe(&format!("{}:80", instance.address), Duration::from_millis(10));
        probe.wait_for(instance.master, Instant::now(), LIMIT);
        probe
    };
    let probes: Vec<Probe> = instances.iter().map(watch).collect();

    let [hosts, alpha, beta] = ["hosts", "alpha.conf", "beta.conf"].map(|name| path(&lab, name));
    fs::write(&hosts, "10.77.0.1 alpha\n10.77.0.2 beta\n").expect("a file");
    let yaml = lab.node("alpha").crm(&["import", "keepalived", &alpha, &beta, "--hosts", &hosts]);
    let init: Vec<&str> = command("crm init").split(' ').skip(1).collect();
    lab.found_with(&init, &["alpha".to_owned(), "beta".to_owned()], &yaml);
    lab.beats("alpha", 8);
    assert!(are_at_home(&lab, instances), "{}", lab.logs());

    run(&lab, "beta", command("systemctl stop keepalived"));
    run(&lab, "alpha", command("crm maintenance off"));
    lab.wait("keepalived has ended", LIMIT, |_| {
        fs::exists(format!("{alpha}.pid")).is_ok_and(|exists| !exists)
    });

    for (instance, probe) in instances.iter().zip(&probes) {
        lab.wait_running(instance.name, instance.master);
        probe.wait_for(instance.master, Instant::now(), LIMIT);
        let away = longest_gap(probe);
        say(format!("{} was away for {away:?}", instance.address));
        assert!(away < Duration::from_secs(1), "away for {away:?}\n{}", lab.logs());

        // keepalived's call for its own stop must not be the last.
        let calls = path(&lab, &format!("{}-{}.calls", instance.master, instance.name));
        lab.wait("the last notification is MASTER", LIMIT, |_| {
            fs::read_to_string(&calls).is_ok_and(|it| it.ends_with("STOP\nMASTER\n"))
        });
    }
    assert!(are_at_home(&lab, instances), "{}", lab.logs());
    lab.wait("the status shows no problem", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status", "--check"]).code == 0
    });
}

fn path(lab: &Laboratory, name: &str) -> String {
    lab.directory.join(name).display().to_string()
}

/// Also starts a web server, which answers on every address of the node.
fn start_keepalived(lab: &Laboratory, node: &str, instances: &[Instance]) {
    let peer = if node == "alpha" { "beta" } else { "alpha" };
    let (own, other) = (lab.address(node, 0), lab.address(peer, 0));
    let mut text = "global_defs {\nscript_user root\n}\n".to_owned();
    for (number, Instance { name, address, master }) in (51..).zip(instances) {
        let priority = if *master == node { 150 } else { 100 };
        let calls = path(lab, &format!("{node}-{name}.calls"));
        let _ = write!(
            text,
            "vrrp_instance {name} {{\ninterface eth0\nvirtual_router_id {number}\n\
             priority {priority}\nunicast_src_ip {own}\nunicast_peer {{\n{other}\n}}\n\
             virtual_ipaddress {{\n{address}/24\n}}\n\
             notify_master \"/bin/sh -c 'echo MASTER >>{calls}'\"\n\
             notify_stop \"/bin/sh -c 'echo STOP >>{calls}'\"\n}}\n"
        );
    }
    let file = path(lab, &format!("{node}.conf"));
    fs::write(&file, text).expect("a file");

    let web = env!("CARGO_BIN_EXE_lab-web");
    let start = format!("exec >/dev/null 2>&1; {web} & {KEEPALIVED}");
    assert_eq!(lab.node(node).run("unshare", &["--mount", "sh", "-c", &start, &file]).code, 0);
}

fn are_at_home(lab: &Laboratory, instances: &[Instance]) -> bool {
    instances.iter().all(|it| {
        TWO.iter().all(|node| lab.node(node).has_address(it.address) == (*node == it.master))
    })
}

/// The first piece of code on the page that contains these words.
fn command(words: &str) -> &'static str {
    let mut code = PAGE.split('`').skip(1).step_by(2);
    code.find(|it| it.contains(words)).expect(words).trim_start_matches("sh\n").trim()
}

fn run(lab: &Laboratory, node: &str, command: &str) {
    let file = path(lab, &format!("{node}.conf"));
    let done = lab.node(node).run("sh", &["-c", &format!("{SYSTEMCTL}\n{command}"), &file]);
    assert_eq!(done.code, 0, "{command}: {}{}", done.stdout, done.stderr);
}

fn longest_gap(probe: &Probe) -> Duration {
    let answers = probe.answers().into_iter().filter(|answer| answer.from.is_some());
    let times: Vec<Instant> = answers.map(|answer| answer.done).collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).max().expect("two answers")
}
