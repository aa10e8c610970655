//! What happens before a planned stop, and not before any other.

use super::support::{TWO, WEB, bring_home, patient, with_device};
use crm_core::data::status::NeedState;
use crm_tests::namespaces::{Disk, Laboratory, Options, in_network_of};
use crm_tests::postgresql::{Connection, Pair};
use std::io::{Read, Write};
use std::net::{IpAddr, TcpStream};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);
const WEB6: &str = "fd77::100";

/// It starts more slowly than a client gives ARP up, and answers each `?` with its node's initial.
const SERVER: &str = "import socket, socketserver, time
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        while byte := self.request.recv(1):
            if byte == b'?': self.request.send(socket.gethostname()[0].encode())
class Server(socketserver.ThreadingTCPServer):
    address_family, allow_reuse_address = socket.AF_INET6, True
time.sleep(4)
Server(('::', 80), Handler).serve_forever()
";

fn pair(drain: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let own = |last: u8| format!("ip address add fd77::{last}/64 dev eth0 nodad");
    for (node, last) in lab.nodes.values().zip(1..) {
        node.script(&own(last));
    }
    assert!(lab.client("sh").args(["-c", &own(250)]).status().expect("ip").success());
    let server = lab.directory.join("server.py");
    std::fs::write(&server, SERVER).expect("a file");
    let group = format!(
        "  web:
    prefer: alpha
    drain: {drain}
    before_stop: echo $CRM_PLANNED_STOP >>/run/lock/stops
    on_drain: touch /run/lock/draining
    resources:
      - process: {{command: python3 {}, ready_tcp: '127.0.0.1:80'}}
      - vip: {WEB}/24
      - vip: {WEB6}/64
",
        server.display()
    );
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "web", "alpha");
    lab
}

fn connect(client: i32, address: &str) -> TcpStream {
    let address = (address.parse::<IpAddr>().expect("an address"), 80).into();
    in_network_of(client, || TcpStream::connect_timeout(&address, LIMIT)).expect("a connection")
}

fn ask(mut stream: &TcpStream) -> char {
    let mut answer = [0];
    stream.write_all(b"?").and_then(|()| stream.read_exact(&mut answer)).expect("an answer");
    answer[0].into()
}

fn wait_for(lab: &Laboratory, node: &str, test: &str) {
    lab.wait(test, LIMIT, |lab| lab.node(node).run("sh", &["-c", test]).code == 0);
}

/// A connection with a request that gets no answer.
fn begin_request(lab: &Laboratory, address: &str) -> TcpStream {
    let mut stream = connect(lab.client_process(), address);
    stream.write_all(b".").expect("a request");
    stream
}

/// Returns a connection that keeps the drain from ending.
fn begin_drain(lab: &Laboratory) -> TcpStream {
    let open = begin_request(lab, WEB);
    lab.node("beta").crm(&["migrate", "web", "beta", "--no-wait"]);
    wait_for(lab, "alpha", "test -e /run/lock/draining");
    open
}

#[test]
fn a_failing_nft_is_reported_before_a_drain_needs_it() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    lab.node("beta").script("mount --bind /bin/false \"$(command -v nft)\"");
    let group = format!("  web: {{drain: 5s, resources: [vip: {WEB}/24]}}\n");
    lab.found(&patient(&with_device(&lab, &group)));
    let is_reported = |lab: &Laboratory| {
        lab.node("alpha").run("crm", &["status"]).stdout.contains("`nft`, which fails")
    };
    lab.wait("the fault is reported", LIMIT, is_reported);

    lab.node("beta").script("umount \"$(command -v nft)\"");
    lab.wait("no node reports the fault", LIMIT, |lab| !is_reported(lab));
}

#[test]
fn r43_open_connections_finish_and_new_ones_wait_for_the_next_node() {
    let lab = pair("100s");
    lab.node("alpha").script("nft add table inet mine");
    let (open, client) = (begin_drain(&lab), lab.client_process());
    let newcomers = || [WEB, WEB6].map(|it| std::thread::spawn(move || ask(&connect(client, it))));

    let early = newcomers();
    lab.beats("alpha", 3);
    assert_eq!(ask(&open), 'a');
    drop(open);
    lab.wait("the address has gone", LIMIT, |lab| !lab.node("alpha").has_address(WEB));
    lab.beats("alpha", 3);
    lab.client("ip").args(["neighbour", "flush", "dev", "eth0"]).status().expect("ip");
    for newcomer in early.into_iter().chain(newcomers()) {
        assert_eq!(newcomer.join().ok(), Some('b'), "{}", lab.logs());
    }
    wait_for(&lab, "alpha", "test \"$(nft list tables)\" = 'table inet mine'");
}

#[test]
fn the_command_counts_what_it_cuts_and_hooks_learn_whether_a_stop_is_planned() {
    let lab = pair("2s");
    let _open = [WEB, WEB6].map(|address| begin_request(&lab, address));
    let idle = connect(lab.client_process(), WEB);
    assert_eq!(ask(&idle), 'a');
    let said = lab.node("beta").crm(&["migrate", "web", "beta"]);
    assert!(said.contains("2 connections were cut"), "{said}");
    lab.node("alpha").script("grep -x yes /run/lock/stops");

    lab.node("beta").script("rm -f /run/lock/draining; pkill -9 python3");
    wait_for(&lab, "beta", "grep -x no /run/lock/stops && ! test -e /run/lock/draining");
}

#[test]
fn r43_an_idle_connection_holds_no_move_up() {
    // The command would give up before this drain has ended.
    let lab = pair("120s");
    let idle = connect(lab.client_process(), WEB);
    assert_eq!(ask(&idle), 'a');
    let said = lab.node("beta").crm(&["migrate", "web", "beta", "--timeout", "60s"]);
    assert!(said.contains("0 connections were cut"), "{said}");
}

/// As a proxy does with TLS 1.3 or HTTP/2, it sends a few bytes before its backend has answered.
const PROXY: &str = "import socket
front, backend = socket.create_server(('', 81)), socket.create_server(('127.0.0.1', 82))
client = front.accept()[0]; client.recv(1)
call = socket.create_connection(('127.0.0.1', 82)); call.send(b'?'); client.send(b'.')
client.recv(1)
";

#[test]
fn r43_a_request_that_waits_for_a_backend_is_in_progress_whatever_the_proxy_has_sent() {
    let lab = pair("4s");
    let mut proxy = lab.node("alpha").command("timeout");
    let mut proxy = proxy.args(["60", "python3", "-c", PROXY]).spawn().expect("python3");
    wait_for(&lab, "alpha", "ss -Hltn sport 82 | grep .");
    let client = in_network_of(lab.client_process(), || TcpStream::connect((WEB, 81)));
    assert_eq!(ask(client.as_ref().expect("a connection")), '.');

    let said = lab.node("beta").crm(&["migrate", "web", "beta"]);
    assert!(said.contains("1 connection was cut"), "{said}");
    lab.power_off("alpha");
    proxy.wait().expect("the proxy");
}

#[test]
fn r43_a_move_that_is_called_off_during_its_drain_stops_nothing() {
    let lab = pair("120s");
    let open = begin_drain(&lab);
    lab.node("beta").crm(&["migrate", "web", "alpha"]);
    assert_eq!(ask(&connect(lab.client_process(), WEB)), 'a');
    assert_eq!(ask(&open), 'a');
}

#[test]
fn r43_a_drain_fails_no_check_of_its_address_and_hides_no_other_failure() {
    let lab = pair("120s");
    let (alpha, beta) = (lab.node("alpha"), lab.node("beta"));
    let quick = "interval: 200ms, timeout: 200ms";
    let text = alpha.crm(&["config"])
        + &format!(
            "checks:\n  site: {{tcp: '{WEB}:80', {quick}}}\n  \
             file: {{command: test ! -e /run/lock/broken, {quick}}}\n"
        );
    std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
    alpha.crm(&["apply", "--yes"]);
    let state = |lab: &Laboratory, name: &str| {
        let check = lab.view()?.checks.into_iter().find(|check| check.name == name)?;
        Some(check.nodes.get(&"beta".into())?.state)
    };
    lab.wait("the check passes", LIMIT, |lab| state(lab, "site") == Some(NeedState::Healthy));

    let _open = begin_drain(&lab);
    lab.beats("alpha", 20);
    beta.script("touch /run/lock/broken");
    lab.wait("the other check fails", LIMIT, |lab| state(lab, "file") == Some(NeedState::Failed));
    assert_eq!(state(&lab, "site"), Some(NeedState::Healthy));
}

#[test]
fn r43_a_failure_ends_the_drain() {
    let lab = pair("120s");
    let _open = begin_drain(&lab);
    lab.node("alpha").script(&format!("ip address del {WEB6}/64 dev eth0"));
    assert_eq!(ask(&connect(lab.client_process(), WEB)), 'b');
}

#[test]
fn the_hold_expires_when_the_daemon_has_died() {
    let mut lab = pair("120s");
    let _open = begin_drain(&lab);
    TWO.iter().for_each(|node| lab.node_mut(node).kill_daemon());
    assert_eq!(ask(&connect(lab.client_process(), WEB)), 'a');
}

#[test]
fn mariadb_is_flushed_before_a_move_and_gets_its_settings_back_if_that_is_cancelled() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let disk = Disk::ext4(&lab.directory, 700);
    crate::database::install(&disk);
    let options = "user: root, options: --innodb-buffer-pool-size=256M --innodb-log-file-size=256M";
    let group = crate::database::group(&disk, "alpha").replace("user: root", options);
    lab.found(&patient(&with_device(&lab, &group)));
    bring_home(&lab, "database", "alpha");
    let sql = |text: &str| {
        format!("mariadb --no-defaults -NS /run/lock/data/db/mysqld.sock shop -e '{text}'")
    };
    let has_capacity = |value| format!("{} | grep -x {value}", sql("SELECT @@innodb_io_capacity"));
    lab.node("alpha")
        .script(&sql("CREATE TABLE big AS SELECT REPEAT(seq, 100) FROM seq_1_to_100000"));

    // A stopped agent stands for a slow flush.
    std::thread::scope(|scope| {
        let stop =
            format!("until {}; do :; done; pkill -STOP -f 'mysql [p]repare'", has_capacity(20000));
        let mut watcher = lab.node("alpha").command("timeout");
        scope.spawn(move || {
            assert!(watcher.args(["60", "sh", "-c", &stop]).output().expect("sh").status.success())
        });
        lab.node("beta").crm(&["standby", "alpha", "--no-wait"]);
    });
    lab.node("beta").crm(&["online", "alpha"]);
    wait_for(&lab, "alpha", &has_capacity(200));
    assert_eq!(lab.place("database"), Some(("alpha".to_owned(), true)));

    lab.node("beta").crm(&["migrate", "database", "beta"]);
    assert!(lab.node("alpha").log().contains("is prepared for its move"), "{}", lab.logs());
}

#[test]
fn r43_a_primary_serves_until_the_hook_of_its_address_has_ended() {
    let pair = Pair::new(&[]);
    let (primary, standby) = pair.wait_for_standby();
    let node = pair.lab.node(primary);
    let hook = format!("sleep 2 && pg_isready -h {WEB} && touch /run/lock/served");
    let text =
        node.crm(&["config"]).replace("pg primary,", &format!("pg primary, before_stop: {hook},"));
    std::fs::write(node.etc("cluster.yaml"), text).expect("an edit");
    node.crm(&["apply", "--yes", "--wait"]);

    node.crm(&["migrate", "pg", standby]);
    node.script("test -e /run/lock/served");
}

#[test]
fn r43_a_switchover_waits_for_a_lock_and_can_be_called_off_meanwhile() {
    let pair = Pair::new(&[]);
    let (primary, standby) = pair.wait_for_standby();
    let node = pair.lab.node(primary);
    let keys = "pg primary, drain: 120s, on_drain: touch /run/lock/draining,";
    let text = node.crm(&["config"]).replace("pg primary,", keys);
    std::fs::write(node.etc("cluster.yaml"), text).expect("an edit");
    node.crm(&["apply", "--yes", "--wait"]);

    let open = || in_network_of(pair.lab.client_process(), || Connection::open(WEB, LIMIT));
    let [mut idle, mut holder] = [open(), open()].map(|session| session.expect("a session"));
    idle.query("SELECT 1").expect("an answer");
    holder.query("SELECT pg_advisory_lock(1)").expect("a lock");
    let sessions = "SELECT count(*) FROM pg_stat_activity WHERE client_addr = '10.77.0.250'";

    node.crm(&["migrate", "pg", standby, "--no-wait"]);
    pair.lab.wait("the idle session ends", LIMIT, |_| pair.sql(primary, sessions).trim() == "1");
    assert!(idle.query("SELECT 1").is_err());
    pair.lab.beats(primary, 30);
    node.crm(&["migrate", "pg", primary]);
    pair.lab.wait("a new client is served", LIMIT, |_| open().is_ok());
    holder.query("SELECT pg_advisory_unlock(1)").expect("the session has survived");

    let said = node.crm(&["migrate", "pg", standby, "--timeout", "60s"]);
    assert!(said.contains("0 connections were cut"), "{said}");
}
