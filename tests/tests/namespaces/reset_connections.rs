//! Clients that wait for a reply are reset when their address moves.

use super::support::{A_WHILE, TWO, WEB, bring_home, say, wait_possible, wait_whole, with_device};
use crm_tests::namespaces::{Laboratory, Options, WaitingClients, in_network_of};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, socket};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

const WEB6: &str = "fd77::100";
const LIMIT: Duration = Duration::from_secs(30);

/// A pair in which alpha has an IPv4 and an IPv6 address. `keys` are further keys of their group.
fn pair(keys: &str) -> Laboratory {
    let group =
        format!("  db: {{{keys}prefer: alpha, resources: [vip: {WEB}/24, vip: {WEB6}/64]}}\n");
    let mut lab = Laboratory::new(Options::new(TWO, 2));
    let own = |last: u8| format!("ip address add fd77::{last}/64 dev eth0 nodad");
    let shells =
        [lab.node("alpha").command("sh"), lab.node("beta").command("sh"), lab.client("sh")];
    for (mut shell, last) in shells.into_iter().zip(1..) {
        assert!(shell.args(["-c", &own(last)]).status().unwrap().success());
    }
    lab.found(&with_device(&lab, &group));
    wait_whole(&lab);
    bring_home(&lab, "db", "alpha");
    wait_possible(&lab, "db", "beta");
    lab
}

/// Clients of an IPv4 server, IPv4 clients of a server that listens on `::`, and IPv6 clients.
fn clients(lab: &Laboratory, node: &str, counts: [usize; 3]) -> Vec<(WaitingClients, usize)> {
    let kinds = [("0.0.0.0", WEB), ("::", WEB), ("::", WEB6)].into_iter().zip(counts);
    kinds.map(|((on, to), n)| (WaitingClients::connect(lab, node, on, to, n), n)).collect()
}

const THOUSAND: [usize; 3] = [400, 200, 400];

fn assert_all_reset(lab: &Laboratory, all: &[(WaitingClients, usize)]) {
    for (clients, count) in all {
        assert_eq!(clients.resets(LIMIT).len(), *count, "{}", lab.logs());
    }
}

/// Nothing that the node's kernel sends in its last moments arrives.
fn kill(lab: &Laboratory, node: &str) {
    (0..2).for_each(|link| lab.isolate(node, link, true));
    lab.power_off(node);
}

#[test]
fn a_move_or_a_stop_resets_a_thousand_waiting_clients_and_no_others() {
    let lab = pair("");
    let bystander = WaitingClients::connect(&lab, "alpha", "::", &lab.address("alpha", 0), 10);
    let all = clients(&lab, "alpha", THOUSAND);
    lab.node("alpha").crm(&["migrate", "db", "beta"]);
    assert_all_reset(&lab, &all);
    lab.wait("the old server's sessions end", LIMIT, |_| {
        all.iter().all(|(clients, _)| clients.sessions_have_ended())
    });
    // There is no next owner, so only the node that stops can reset them.
    lab.wait_running("db", "beta");
    let all = clients(&lab, "beta", [5, 5, 5]);
    lab.node("alpha").crm(&["stop", "db"]);
    assert_all_reset(&lab, &all);
    assert_eq!(bystander.resets(Duration::ZERO), []);
}

/// This is also what happens on a kernel that cannot abort sockets.
#[test]
fn the_next_owner_resets_the_clients_whom_the_old_one_cannot_reach() {
    let lab = pair("");
    let all = clients(&lab, "alpha", THOUSAND);
    lab.cable("alpha", 0, false);
    lab.wait_running("db", "beta");
    assert_all_reset(&lab, &all);
}

#[test]
fn clients_that_run_on_the_next_owner_do_not_hang() {
    let lab = pair("");
    let listener = in_network_of(lab.process_of("alpha"), || TcpListener::bind("[::]:7000"));
    let _listener = listener.unwrap();
    let connect_to = |address: &str| {
        let client = in_network_of(lab.process_of("beta"), || TcpStream::connect((address, 7000)));
        client.unwrap()
    };
    let clients = [WEB, WEB6].map(connect_to);
    let bystander = connect_to("fd77::1");
    lab.isolate("alpha", 0, true);
    lab.node("alpha").crm(&["migrate", "db", "beta"]);
    for mut client in clients {
        client.set_read_timeout(Some(LIMIT)).unwrap();
        let end = client.read(&mut [0]).map_err(|error| error.kind());
        let has_ended =
            matches!(end, Err(ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted));
        assert!(has_ended, "{client:?}: {end:?}\n{}", lab.logs());
    }
    assert!(bystander.peer_addr().is_ok());
}

/// A socket in TIME_WAIT would answer the client's ACK with an ACK of its own, and not with a reset.
#[test]
fn a_client_is_reset_although_the_next_owner_has_closed_a_connection_from_the_same_port() {
    let lab = pair("");
    let connect_to = |node: &str| {
        let listener = in_network_of(lab.process_of(node), || TcpListener::bind("0.0.0.0:7000"));
        let listener = listener.unwrap();
        let client = in_network_of(lab.client_process(), || {
            let flags = SockFlag::SOCK_CLOEXEC;
            let client = socket(AddressFamily::Inet, SockType::Stream, flags, None).unwrap();
            bind(client.as_raw_fd(), &SockaddrIn::new(0, 0, 0, 0, 7001)).unwrap();
            let server: SockaddrIn = format!("{WEB}:7000").parse().unwrap();
            connect(client.as_raw_fd(), &server).unwrap();
            TcpStream::from(client)
        });
        client.set_read_timeout(Some(LIMIT)).unwrap();
        (client, listener.accept().unwrap().0)
    };
    let (mut client, session) = connect_to("alpha");
    drop(session);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    drop(client);
    lab.node("alpha").crm(&["migrate", "db", "beta"]);
    let (mut client, _session) = connect_to("beta");
    lab.cable("beta", 0, false);
    lab.wait_running("db", "alpha");
    let end = client.read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(end, Err(ErrorKind::ConnectionReset), "{}", lab.logs());
}

#[test]
fn a_node_that_leaves_still_hands_over_its_connections() {
    let lab = pair("");
    let all = clients(&lab, "alpha", THOUSAND);
    lab.isolate("alpha", 0, true);
    lab.node("alpha").crm(&["leave"]);
    lab.wait_running("db", "beta");
    assert_all_reset(&lab, &all);
}

/// A pair whose address belongs to an external agent. Its stop waits before it removes the address while
/// `/run/lock/before` exists, and afterwards while `/run/lock/after` exists.
fn pair_with_a_slow_stop() -> Laboratory {
    let agent = r#"#!/bin/sh
case $1 in
meta-data) echo '{"name": "slow-address", "stateless": true, "parameters": [{"name": "ip", "claim": "address"}]}' ;;
start) ip address add $CRM_IP/24 dev eth0 ;;
status) ip -o address | grep -q " $CRM_IP/" || exit 7 ;;
stop)
    while [ -e /run/lock/before ]; do sleep 0.05; done
    ip address del $CRM_IP/24 dev eth0
    while [ -e /run/lock/after ]; do sleep 0.05; done ;;
esac
"#;
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    for node in TWO {
        let path = lab.node(node).disk.join("agents/slow-address");
        let install = "printf %s \"$1\" >\"$0\" && chmod +x \"$0\"";
        assert_eq!(
            lab.node(node).run("sh", &["-c", install, path.to_str().unwrap(), agent]).code,
            0
        );
    }
    let group = format!("  db: {{prefer: alpha, resources: [slow-address: {{ip: {WEB}}}]}}\n");
    lab.found(&with_device(&lab, &group));
    bring_home(&lab, "db", "alpha");
    wait_possible(&lab, "db", "beta");
    lab
}

/// Begins to move the slow address, and returns when its old connections are reset.
fn begin_slow_move(lab: &Laboratory) {
    let first = WaitingClients::connect(lab, "alpha", "0.0.0.0", WEB, 10);
    lab.node("alpha").run("touch", &["/run/lock/before", "/run/lock/after"]);
    lab.node("alpha").crm(&["migrate", "db", "beta", "--no-wait"]);
    assert_eq!(first.resets(LIMIT).len(), 10, "{}", lab.logs());
}

fn finish_slow_move(lab: &Laboratory) {
    lab.node("alpha").run("rm", &["-f", "/run/lock/before", "/run/lock/after"]);
    // This agent announces nothing, so the client has to ask for the address again.
    lab.wait_running("db", "beta");
    assert!(lab.client("ip").args(["neighbour", "flush", "all"]).status().unwrap().success());
}

#[test]
fn a_client_that_reconnects_during_the_stop_is_reset_too() {
    let lab = pair_with_a_slow_stop();
    begin_slow_move(&lab);
    let second = WaitingClients::connect(&lab, "alpha", "0.0.0.0", WEB, 10);
    finish_slow_move(&lab);
    assert_eq!(second.resets(LIMIT).len(), 10, "{}", lab.logs());
    lab.wait("the old server's sessions end", LIMIT, |_| second.sessions_have_ended());
}

/// The server's own resets cannot be sent any more, and no socket is left that tells of its clients.
#[test]
fn a_client_that_connects_during_the_stop_is_reset_although_its_server_ends_just_after_the_address()
{
    let lab = pair_with_a_slow_stop();
    let listener = in_network_of(lab.process_of("alpha"), || TcpListener::bind("0.0.0.0:7000"));
    let listener = listener.unwrap();
    begin_slow_move(&lab);
    let mut client =
        in_network_of(lab.client_process(), || TcpStream::connect((WEB, 7000))).unwrap();

    lab.node("alpha").run("rm", &["/run/lock/before"]);
    lab.wait("the address has gone", LIMIT, |lab| !lab.node("alpha").has_address(WEB));
    drop(listener);
    finish_slow_move(&lab);

    client.set_read_timeout(Some(LIMIT)).unwrap();
    let end = client.read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(end, Err(ErrorKind::ConnectionReset), "{}", lab.logs());
}

#[test]
fn the_successor_of_a_dead_node_resets_ten_thousand_waiting_clients() {
    let lab = pair("");
    // These are in the first listing. The setting takes effect without a restart of the address.
    let mut all = clients(&lab, "alpha", [6_000, 0, 3_000]);
    let file = lab.node("alpha").etc("cluster.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("db: {", "db: {reset_connections: always, ")).unwrap();
    lab.node("alpha").crm(&["apply", "--yes"]);
    wait_whole(&lab);
    all.extend(clients(&lab, "alpha", THOUSAND));
    // Long enough for a listing, since a burst of connections can overflow the queue of arrivals.
    lab.beats("beta", 2 * 60);
    assert!(all.iter().all(|(clients, _)| clients.resets(Duration::ZERO).is_empty()));
    // These are reported as they arrive.
    all.extend(clients(&lab, "alpha", [5, 5, 5]));
    lab.beats("beta", 6);
    assert!(!lab.node("beta").log().contains("peer-lost"), "{}", lab.logs());
    kill(&lab, "alpha");
    let killed = Instant::now();
    assert_all_reset(&lab, &all);
    say(format!("10,015 clients were reset {:?} after the death", killed.elapsed()));
}

#[test]
fn without_the_feature_the_clients_hang() {
    let lab = pair("reset_connections: never, ");
    let all = clients(&lab, "alpha", THOUSAND);
    lab.node("alpha").crm(&["migrate", "db", "beta"]);
    lab.wait_running("db", "beta");
    lab.beats("beta", 2 * A_WHILE);
    assert!(all.iter().all(|(clients, _)| clients.resets(Duration::ZERO).is_empty()));
}

#[test]
fn the_repair_of_a_removed_address_keeps_its_connections() {
    let lab = pair("reset_connections: always, ");
    let listener = in_network_of(lab.process_of("alpha"), || TcpListener::bind("0.0.0.0:7000"));
    let listener = listener.unwrap();
    let mut client =
        in_network_of(lab.client_process(), || TcpStream::connect((WEB, 7000))).unwrap();
    let (mut session, _) = listener.accept().unwrap();
    lab.node("alpha").run("ip", &["address", "del", &format!("{WEB}/24"), "dev", "eth0"]);
    lab.wait("the address is repaired", LIMIT, |lab| lab.node("alpha").has_address(WEB));
    lab.beats("alpha", A_WHILE);
    client.write_all(b"?").unwrap();
    session.set_read_timeout(Some(LIMIT)).unwrap();
    assert_eq!(session.read(&mut [0]).unwrap(), 1);
}

#[test]
fn clients_of_an_address_that_follows_a_role_are_reset_by_a_switchover_and_by_a_failover() {
    let mut lab = Laboratory::new(Options::new(TWO, 2));
    let set_role = |lab: &Laboratory, node: &str, role: &str| {
        lab.node(node).run("sh", &["-c", &format!("echo {role} >/run/lock/role")]);
    };
    set_role(&lab, "alpha", "primary");
    set_role(&lab, "beta", "standby");
    let group = format!(
        "  db: {{follow: pg primary, reset_connections: always, resources: [vip: {WEB}/24]}}\n\
         services:\n  pg: {{observe: cat /run/lock/role, interval: 200ms}}\n"
    );
    lab.found(&with_device(&lab, &group));
    lab.wait_running("db", "alpha");
    let clients = WaitingClients::connect(&lab, "alpha", "0.0.0.0", WEB, 50);
    set_role(&lab, "alpha", "standby");
    set_role(&lab, "beta", "primary");
    assert_eq!(clients.resets(LIMIT).len(), 50, "{}", lab.logs());
    lab.wait_running("db", "beta");
    let clients = WaitingClients::connect(&lab, "beta", "0.0.0.0", WEB, 50);
    lab.beats("alpha", 6);
    kill(&lab, "beta");
    set_role(&lab, "alpha", "primary");
    assert_eq!(clients.resets(LIMIT).len(), 50, "{}", lab.logs());
}
