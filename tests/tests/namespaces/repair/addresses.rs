//! What follows when an address returns or stays: announcements, hooks, the source address, and no
//! needless stop.

use crate::support::{
    A_WHILE, TWO, WEB, bring_home, pids, wait_whole, with_device, without_device,
};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(15);
const SECOND: &str = "10.77.0.101";

fn shell(lab: &Laboratory, node: &str, script: &str) -> String {
    let done = lab.node(node).run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{script}: {}", done.stderr);
    done.stdout
}

fn on_client(lab: &Laboratory, words: &str) -> String {
    let done = lab.client("ip").args(words.split(' ')).output().expect("ip");
    assert!(done.status.success(), "ip {words}: {done:?}");
    String::from_utf8_lossy(&done.stdout).into_owned()
}

/// The node that gives the address up takes longer for it than the repeats of one announcement
/// last.
fn the_remaining_owner_announces_after_a_split(owner: &str, remaining: &str) {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let slow = lab.directory.join("slow");
    let group = format!(
        "  web:\n    prefer: [{owner}]\n    resources: [vip: {WEB}/24]\n    \
         before_stop: \"! test -e {} || sleep 8\"\n",
        slow.display()
    );
    lab.found(&crate::support::without_pause(&without_device(&lab, &group)));
    bring_home(&lab, "web", owner);
    std::fs::write(slow, "").expect("a file");
    let mac = |node| {
        let link = shell(&lab, node, "ip -br link show eth0");
        link.split_whitespace().nth(2).expect("a hardware address").to_owned()
    };
    let (old, new) = (mac(owner), mac(remaining));
    lab.isolate(remaining, 0, true);
    lab.wait("both hold the address", LIMIT, |lab| lab.node(remaining).has_address(WEB));
    lab.isolate(remaining, 0, false);
    // As long as the old owner holds the address, it may answer the client's questions.
    lab.wait("the old owner gives it up", LIMIT, |lab| {
        on_client(lab, &format!("neigh replace {WEB} lladdr {old} dev eth0 nud reachable"));
        !lab.node(owner).has_address(WEB)
    });
    lab.wait("the client has learnt the remaining owner", Duration::from_secs(8), |lab| {
        on_client(lab, &format!("neigh show {WEB}")).contains(&new)
    });
}

#[test]
fn after_a_split_the_address_is_announced_by_the_former_follower() {
    the_remaining_owner_announces_after_a_split("alpha", "beta");
}

#[test]
fn after_a_split_the_address_is_announced_by_the_former_coordinator() {
    the_remaining_owner_announces_after_a_split("beta", "alpha");
}

/// Two addresses under a server, with a hook that adds a route. Heartbeats also have a second link.
fn pair_with_a_route() -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 2));
    let group = format!(
        "  web:\n    prefer: [alpha]\n    resources: [vip: {WEB}/24, vip: {SECOND}/24, process: /bin/sleep 600]\n    \
         after_start: ip route replace 198.51.100.0/24 via 10.77.0.50 src {WEB}\n"
    );
    lab.found(&with_device(&lab, &group).replace("deadtime: 1s", "deadtime: 3s"));
    bring_home(&lab, "web", "alpha");
    wait_whole(&lab);
    lab
}

/// Runs each script on alpha. Afterwards everything must be as before, with the very same server.
fn survives(scripts: &[&str]) {
    let lab = pair_with_a_route();
    let server = pids(&lab, "alpha", "sleep");
    for script in scripts {
        shell(&lab, "alpha", &script.replace("OWN", "10.77.0.1/24 dev eth0"));
        lab.wait(&format!("all is back after `{script}`"), LIMIT, |lab| {
            let routes = shell(lab, "alpha", "ip route; ip route get 10.77.0.50 || true");
            routes.contains("198.51.100.0/24")
                && routes.contains("10.77.0.50 dev eth0 src 10.77.0.1 ")
                && [WEB, SECOND].iter().all(|address| lab.node("alpha").has_address(address))
                && lab.place("web") == Some(("alpha".to_owned(), true))
        });
    }
    lab.beats("alpha", A_WHILE);
    assert_eq!(pids(&lab, "alpha", "sleep"), server, "{}", lab.logs());
    let repairs = lab.node("alpha").log().matches("kind=\"repairing\"").count();
    assert!(repairs <= 4 * scripts.len(), "the addresses displace each other\n{}", lab.logs());
}

#[test]
fn after_start_runs_again_when_the_kernel_has_dropped_its_route() {
    survives(&[
        "ip address del 10.77.0.100/24 dev eth0",
        "printf 'address %s 10.77.0.100/24 dev eth0\\n' del replace | ip -batch -",
        "ip link set eth0 down; ip link set eth0 up",
        "ip link set eth0 down; sleep 0.5; ip link set eth0 up",
    ]);
}

#[test]
fn a_virtual_address_does_not_stay_the_source_when_the_own_address_returns_last() {
    let promote = "sysctl -qw net.ipv4.conf.eth0.promote_secondaries=1";
    survives(&[&format!("{promote}; ip address del OWN; sleep 1; ip address add OWN")]);
}

#[test]
fn a_network_restart_within_the_dead_time_stops_nothing() {
    survives(&["ip address flush dev eth0; sleep 2; ip address add OWN"]);
}
