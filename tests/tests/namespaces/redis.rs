//! The layout docs/layouts/redis.md. Unless a test says so, the servers have no
//! persistence, so a key survives only if the right one is promoted.

use super::certificates::{is_reported_until_renewed, issue_certificate};
use super::support::{HEARTBEAT, TWO, WEB, bring_back, holds, patient, pids, say, wait_whole};
use crm_core::data::replication::Server;
use crm_tests::namespaces::{Laboratory, Options, in_network_of};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(120);
/// Such a replica cannot report its data position while it has no primary.
const NO_STALE_READS: &str = "replica-serve-stale-data no\n";

fn pair() -> Laboratory {
    pair_with("", "")
}

fn pair_with(more_settings: &str, more_groups: &str) -> Laboratory {
    let lab = cluster(more_settings, more_groups);
    lab.node("alpha").crm(&["service", "init", "kv"]);
    lab.wait_running("writers", "alpha");
    assert_eq!(ask(&lab, WEB, &["set", "kept", "yes"]), "OK");
    wait_standby(&lab, "beta");
    lab
}

/// The service is not set up yet.
fn cluster(more_settings: &str, more_groups: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let file = lab.directory.join("redis.conf");
    // Each node has its own `/run`, so a server finds only its own snapshot.
    let settings = "save \"\"\ndir /run/lock/redis\nprotected-mode no\n\
                    repl-diskless-sync-delay 0\nrepl-diskless-load swapdb\n";
    std::fs::write(&file, [settings, more_settings].concat()).expect("written");
    lab.found(&patient(&format!(
        "cluster: lab\n{}{HEARTBEAT}{}services:\n\
         \x20 kv: {{agent: redis, sync: off, user: root, socket: /run/lock/redis/socket, \
         pid_file: /run/lock/redis/pid, config: {}}}\n\
         groups:\n  writers: {{follow: kv primary, resources: [vip: {WEB}/24]}}\n{more_groups}",
        lab.nodes_yaml(),
        lab.fencing_yaml("5s", "300ms"),
        file.display(),
    )));
    lab
}

fn ask(lab: &Laboratory, address: &str, words: &[&str]) -> String {
    let output = lab.client("timeout").args(["3", "redis-cli", "-h", address]).args(words).output();
    String::from_utf8_lossy(&output.expect("redis-cli").stdout).trim().to_owned()
}

/// Waits until the node may take over, and receives new writes.
fn wait_standby(lab: &Laboratory, node: &str) {
    lab.wait("the standby counts", LIMIT, |lab| {
        let service =
            lab.view().and_then(|mut status| status.services.pop()?.managed).unwrap_or_default();
        service.ledger.is_some_and(|ledger| ledger.standing(&node.into()).is_some())
            && service.copies.values().any(|copy| copy.server == Server::Standby)
    });
    let count: u32 = ask(lab, WEB, &["incr", "count"]).parse().expect("a write");
    lab.wait("the standby has the write", LIMIT, |lab| {
        ask(lab, &lab.address(node, 0), &["get", "count"]) == count.to_string()
    });
}

/// Causes a fault, and waits until clients can write to `node`, which must have the data.
fn fails_over(lab: &Laboratory, what: &str, node: &str, fault: impl FnOnce()) {
    let begun = Instant::now();
    fault();
    lab.wait(what, LIMIT, |lab| {
        let has_moved = holds(lab.node(node), WEB);
        let is_elsewhere = TWO.iter().any(|other| *other != node && holds(lab.node(other), WEB));
        assert!(!(has_moved && is_elsewhere), "two servers have the address");
        has_moved && ask(lab, WEB, &["set", "written", "yes"]) == "OK"
    });
    say(format!("{what}: writable after {:.1?}", begun.elapsed()));
    assert_eq!(ask(lab, WEB, &["get", "kept"]), "yes", "{what}\n{}", lab.logs());
}

#[test]
fn a_certificate_of_the_replication_is_named_before_it_expires() {
    let directory = crm_test_support::TempDir::new();
    let (expires, at) = (issue_certificate(&directory, "13 days"), directory.path().display());
    let settings = format!(
        "tls-port 6380\ntls-replication yes\ntls-cert-file {at}/server.pem\n\
         tls-key-file {at}/key.pem\ntls-ca-cert-file {at}/ca.pem\n"
    );
    is_reported_until_renewed(&pair_with(&settings, ""), &directory, &expires);
}

#[test]
fn init_asks_before_it_replaces_the_data_of_another_node_and_keeps_them() {
    let lab = cluster("", "");
    let (alpha, beta) = (lab.node("alpha"), lab.node("beta"));
    alpha.script(
        "mkdir -p /run/lock/redis; cd /run/lock/redis; redis-server --port 7000 >/dev/null & \
         until redis-cli -p 7000 set precious yes; do sleep 0.1; done; \
         redis-cli -p 7000 shutdown save; wait",
    );
    lab.wait("alpha reports its data", LIMIT, |lab| {
        let service = lab.node("beta").try_status().and_then(|mut it| it.services.pop()?.managed);
        service.and_then(|it| it.copies.get(&"alpha".into())?.data_position) == Some(1)
    });
    let refusal = beta.run("crm", &["service", "init", "kv"]);
    assert!(refusal.code != 0 && refusal.stderr.contains("alpha has data"), "{}", refusal.stderr);

    beta.crm(&["service", "init", "kv", "--yes"]);
    alpha.script("grep -q precious /run/lock/redis/crm-old-*/dump.rdb");
}

#[test]
fn a_crashed_primary_is_replaced_and_rejoins() {
    let lab = pair();
    fails_over(&lab, "crash", "beta", || {
        lab.node("alpha").run("kill", &["-9", &pids(&lab, "alpha", "redis-server")[0]]);
    });
    wait_standby(&lab, "alpha");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn r29_a_replica_that_refuses_stale_reads_is_promoted_unless_it_loses_its_data() {
    let lab = pair_with(NO_STALE_READS, "");
    fails_over(&lab, "crash", "beta", || {
        lab.node("alpha").run("kill", &["-9", &pids(&lab, "alpha", "redis-server")[0]]);
    });
    drop(lab);

    lose_data_before_promotion(NO_STALE_READS);
}

#[test]
fn r29_a_replica_that_loses_its_data_just_before_its_promotion_waits_for_an_operator() {
    lose_data_before_promotion("");
}

fn lose_data_before_promotion(settings: &str) {
    // The promotion waits for the readers to stop.
    let lab = pair_with(
        settings,
        "  readers: {follow: kv standby, resources: [process: {command: sleep 7001}],
    before_stop: 'until [ -e /run/lock/go-on ]; do sleep 0.1; done'}\n",
    );
    lab.wait_running("readers", "beta");
    lab.node("alpha").run("kill", &["-9", &pids(&lab, "alpha", "redis-server")[0]]);
    let service = || lab.view().and_then(|mut status| status.services.pop()?.managed);
    lab.wait("the replica is chosen", LIMIT, |_| {
        let ledger = service().and_then(|service| service.ledger);
        ledger.is_some_and(|ledger| ledger.primary.as_str() == "beta")
    });
    lab.node("beta").run("kill", &["-9", &pids(&lab, "beta", "redis-server")[0]]);
    lab.wait("its crash is noticed", LIMIT, |_| {
        service().is_some_and(|it| it.copies[&"beta".into()].server != Server::Standby)
    });
    lab.node("beta").script("touch /run/lock/go-on");

    lab.wait("the status names the choices", LIMIT, |lab| {
        assert!(!holds(lab.node("beta"), WEB), "the empty server was promoted");
        let status = lab.node("alpha").run("crm", &["status"]).stdout;
        status.contains("promote kv alpha") && lab.place("kv").is_none()
    });

    lab.node("alpha").crm(&["service", "promote", "kv", "beta", "--yes"]);
    lab.wait("it serves", LIMIT, |lab| ask(lab, WEB, &["set", "written", "yes"]) == "OK");
    wait_standby(&lab, "alpha");
}

#[test]
fn r29_after_a_failed_promotion_the_role_returns_to_the_former_primary_with_its_data() {
    let lab = pair();
    fails_over(&lab, "failed switchover", "alpha", || fail_promotion(&lab));
    wait_standby(&lab, "beta");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn r29_a_failed_promotion_loses_nothing_even_if_the_former_primary_could_not_save() {
    let lab = pair();
    let (alpha, beta) = (lab.node("alpha"), lab.node("beta"));
    assert_eq!(ask(&lab, WEB, &["acl", "setuser", "default", "-bgsave", "-save"]), "OK");
    fail_promotion(&lab);
    lab.wait("the status names the choices", LIMIT, |lab| {
        assert!(!holds(alpha, WEB), "the empty server was promoted");
        beta.run("crm", &["status"]).stdout.contains("promote kv beta") && lab.place("kv").is_none()
    });

    fails_over(&lab, "the operator's choice", "beta", || {
        beta.crm(&["service", "promote", "kv", "beta", "--yes"]);
    });
    wait_standby(&lab, "alpha");
}

/// Switches over to a replica that refuses its promotion until it is restarted.
fn fail_promotion(lab: &Laboratory) {
    let rule = ["acl", "setuser", "default", "-slaveof", "-replicaof"];
    assert_eq!(ask(lab, &lab.address("beta", 0), &rule), "OK");
    let output = lab.node("alpha").run("crm", &["migrate", "kv", "beta", "--yes"]);
    assert!(output.stderr.contains("NOPERM"), "{}{}", output.stdout, output.stderr);
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn a_busy_primary_is_kept_and_a_hung_one_is_replaced_without_fencing() {
    let lab = pair();
    let servers = || ["alpha", "beta"].map(|node| pids(&lab, node, "redis-server"));
    let before = servers();

    // After five seconds, the server answers everything else with an error.
    let script =
        "local began = redis.call('time')[1] while redis.call('time')[1] - began < 20 do end";
    let output = lab.client("redis-cli").args(["-h", WEB, "eval", script, "0"]).output();
    assert!(output.expect("redis-cli").status.success());
    wait_standby(&lab, "beta");
    assert!(holds(lab.node("alpha"), WEB) && servers() == before, "{}", lab.logs());

    // A fenced node would stay off.
    fails_over(&lab, "hang", "beta", || {
        _ = lab.node("alpha").run("kill", &["-STOP", &before[0][0]])
    });
    wait_standby(&lab, "alpha");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn a_replica_behind_a_slow_link_is_a_risk_until_it_has_caught_up() {
    let lab = pair();
    let beta = lab.node("beta");
    beta.script(
        "nft 'table inet slow { chain in { type filter hook input priority 0; \
         tcp sport 6379 limit rate over 100 kbytes/second drop; }; }'",
    );
    let write_40_mb = "for i = 1, 400 do redis.call('set', 'big', string.rep('x', 100000)) end";
    ask(&lab, WEB, &["eval", write_40_mb, "0"]);

    lab.wait("the replica does not count", LIMIT, |lab| {
        let service = lab.view().and_then(|mut status| status.services.pop()?.managed);
        let Some(service) = service else { return false };
        assert!(service.copies[&"beta".into()].streams, "it has lost its connection");
        service.ledger.is_some_and(|ledger| ledger.standbys.is_empty())
    });
    lab.wait("it has lost its role", LIMIT, |lab| {
        let service = lab.view().and_then(|mut status| status.services.pop());
        service.is_some_and(|it| !it.roles.contains_key(&"beta".into()))
    });
    let status = beta.run("crm", &["status"]).stdout;
    assert!(status.contains("RISK"), "{status}");
    say(status);

    beta.script("nft delete table inet slow");
    wait_standby(&lab, "beta");
}

#[test]
fn r39_a_node_that_went_back_in_time_is_not_promoted_until_an_operator_confirms_its_copy() {
    let mut lab = pair();
    // In a quiet cluster, this file is all that tells a snapshot from the present.
    let file = lab.node("beta").disk.join("state/counters");
    let read = || std::fs::read_to_string(&file).expect("the counters");
    let own = |text: &str| text.split_whitespace().nth(1).and_then(|it| it.parse::<u64>().ok());
    let snapshot = read();
    lab.wait("the snapshot ages", LIMIT, |_| own(&read()) > own(&snapshot).map(|it| it + 1));
    lab.power_off("beta");
    std::fs::write(&file, &snapshot).expect("reverted");
    bring_back(&mut lab, "beta");
    wait_standby(&lab, "beta");

    let alpha = lab.node("alpha");
    let confirm = ["clear", "kv", "--node", "beta", "--resynced"];
    lab.wait("the status names the command", LIMIT, |_| {
        alpha.run("crm", &["status"]).stdout.contains(&confirm.join(" "))
    });
    let refusal = alpha.run("crm", &["migrate", "kv", "beta", "--yes"]).stderr;
    assert!(refusal.contains("went back in time") && holds(alpha, WEB), "{refusal}");

    alpha.crm(&confirm);
    fails_over(&lab, "switchover", "beta", || _ = alpha.crm(&["migrate", "kv", "beta"]));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn the_data_survive_a_switchover_a_power_cut_a_reboot_and_a_cut_link() {
    let mut lab = pair();
    fails_over(&lab, "switchover", "beta", || {
        _ = lab.node("alpha").crm(&["migrate", "kv", "beta"])
    });
    wait_standby(&lab, "alpha");

    fails_over(&lab, "power cut", "alpha", || lab.power_off("beta"));
    bring_back(&mut lab, "beta");
    wait_standby(&lab, "beta");

    // The primary's node is back, without its data, before it counts as lost.
    lab.power_off("alpha");
    bring_back(&mut lab, "alpha");
    fails_over(&lab, "reboot", "beta", || {});
    wait_standby(&lab, "alpha");

    fails_over(&lab, "rolling restart", "alpha", || {
        lab.node("alpha").crm(&["service", "restart", "kv", "--yes"]);
    });
    wait_standby(&lab, "beta");

    wait_whole(&lab);
    let fenced = lab.fenced().len();
    lab.isolate("alpha", 0, true);
    lab.wait("one node is fenced", LIMIT, |lab| {
        assert!(!(holds(lab.node("beta"), WEB) && holds(lab.node("alpha"), WEB)));
        lab.fenced().len() > fenced
    });
    match lab.fenced()[fenced].as_str() {
        "alpha" => fails_over(&lab, "cut link", "beta", || {}),
        _ => fails_over(&lab, "cut link", "alpha", || lab.isolate("alpha", 0, false)),
    }
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn the_service_returns_after_a_restart_a_stop_and_a_boot_of_all_nodes() {
    let mut lab = pair();
    let returns = |lab: &Laboratory, what: &str| {
        let begun = Instant::now();
        lab.wait(what, LIMIT, |lab| ask(lab, WEB, &["set", "written", "yes"]) == "OK");
        say(format!("{what}: writable after {:.1?}", begun.elapsed()));
        wait_standby(lab, if holds(lab.node("alpha"), WEB) { "beta" } else { "alpha" });
    };
    lab.node("alpha").crm(&["restart", "kv"]);
    returns(&lab, "restart");
    assert!(holds(lab.node("alpha"), WEB), "it restarts in place");

    lab.node("alpha").crm(&["stop", "kv", "--yes"]);
    lab.node("alpha").crm(&["start", "kv"]);
    returns(&lab, "start");
    assert_eq!(ask(&lab, WEB, &["get", "kept"]), "yes");

    TWO.iter().for_each(|node| lab.power_off(node));
    TWO.iter().for_each(|node| lab.power_on(node));
    TWO.iter().for_each(|node| lab.node_mut(node).start_daemon(&[]));
    returns(&lab, "boot");
}

fn wait_status(lab: &Laboratory, words: &str) {
    lab.wait(words, LIMIT, |lab| lab.node("alpha").run("crm", &["status"]).stdout.contains(words));
}

#[test]
fn the_data_position_is_in_no_key_and_outlasts_flushall() {
    let lab = pair_with("rename-command CONFIG \"\"\n", "");
    assert_eq!(ask(&lab, WEB, &["flushall"]), "OK");
    assert_eq!(ask(&lab, WEB, &["set", "kept", "yes"]), "OK");
    fails_over(&lab, "restart", "alpha", || _ = lab.node("alpha").crm(&["restart", "kv"]));
    let keyspace = ask(&lab, WEB, &["info", "keyspace"]);
    assert!(keyspace.contains("db0:keys=2,") && keyspace.lines().count() == 2, "{keyspace}");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_replica_whose_position_key_is_gone_counts_and_takes_over() {
    // Such a server keeps its position in a key and cannot pause its writes, like Redis 6.0.
    let mut lab = pair_with("rename-command FUNCTION \"\"\nrename-command CLIENT \"\"\n", "");
    assert_eq!(ask(&lab, WEB, &["-n", "15", "exists", "crm:position"]), "1");
    assert_eq!(ask(&lab, WEB, &["acl", "setuser", "default", "-hset"]), "OK");
    assert_eq!(ask(&lab, WEB, &["-n", "15", "del", "crm:position"]), "1");
    lab.power_off("beta");
    bring_back(&mut lab, "beta");
    lab.wait("beta is ready", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status", "--check"]).code == 0
    });
    wait_standby(&lab, "beta");
    fails_over(&lab, "power cut", "beta", || lab.power_off("alpha"));

    bring_back(&mut lab, "alpha");
    wait_standby(&lab, "alpha");
    fails_over(&lab, "switchover", "alpha", || {
        _ = lab.node("beta").crm(&["migrate", "kv", "alpha"])
    });
}

#[test]
fn a_full_server_keeps_its_role_and_its_clients() {
    let lab = pair_with("maxclients 20\n", "");
    let (server, address) = (pids(&lab, "alpha", "redis-server"), format!("{WEB}:6379"));
    let connect = || Vec::from_iter((0..30).flat_map(|_| TcpStream::connect(&address)));
    let clients = in_network_of(lab.client_process(), connect);
    wait_status(&lab, "max number of clients");

    drop(clients);
    wait_status(&lab, "no problems");
    assert!(holds(lab.node("alpha"), WEB) && pids(&lab, "alpha", "redis-server") == server);
}

#[test]
fn a_server_that_exits_or_refuses_the_agent_fails_its_start_with_its_own_message() {
    for (setting, message) in
        [("maxmemroy 1gb", "maxmemroy"), ("user default on >new ~* +@all", "NOAUTH")]
    {
        let lab = pair();
        let file = lab.directory.join("redis.conf");
        let settings = std::fs::read_to_string(&file).expect("the settings");
        std::fs::write(&file, settings + setting).expect("written");
        fails_over(&lab, setting, "beta", || {
            lab.node("alpha").run("crm", &["restart", "kv", "--no-wait"]);
        });
        wait_status(&lab, message);
    }
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_rejoin_keeps_the_old_data_and_a_new_password_needs_only_a_restart() {
    let lab = pair();
    lab.node("alpha").crm(&["service", "rejoin", "kv", "beta", "--yes"]);
    wait_standby(&lab, "beta");
    lab.node("beta").script("test -s /run/lock/redis/crm-old-*/dump.rdb");

    // The running servers still have the earlier password when the file already has the next.
    let file = lab.directory.join("redis.conf");
    let settings = std::fs::read_to_string(&file).expect("the settings");
    for password in ["first", "second"] {
        let text = format!("{settings}requirepass {password}\nmasterauth {password}\n");
        std::fs::write(&file, text).expect("written");
        lab.node("alpha").crm(&["stop", "kv", "--yes"]);
        lab.node("alpha").crm(&["start", "kv"]);
        wait_status(&lab, "no problems");
        assert_eq!(ask(&lab, WEB, &["--no-auth-warning", "-a", password, "get", "kept"]), "yes");
    }
}
