//! The agent `mysql`: copies, the replica's own statements, `sync`, and servers that fail.

mod options;

use super::{AT, LIMIT, Pair, shell};
use crate::support::{Agent, TWO, WEB, holds, pids};
use crm_core::model::SyncMode;
use crm_tests::namespaces::Options;

const ASYNCHRONOUS: Agent = Agent::BuiltIn(SyncMode::Off);
const DROP_REPLICATION: &str = "nft 'table ip fault { chain in { type filter hook input priority 0; tcp sport 3306 drop; }; }'";
const FIRST_WAITING: &str =
    "SELECT MIN(id) FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%'";

impl Pair {
    fn status(&self) -> String {
        self.lab.node("alpha").run("crm", &["status"]).stdout
    }

    fn wait_status(&self, words: &str) {
        self.lab.wait(words, LIMIT, |_| self.status().contains(words));
    }
}

#[test]
fn i8_an_empty_replica_gets_a_copy_and_takes_over_with_every_order() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::On), "");
    pair.wait_status("no problems");
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    pair.wait_standby("alpha");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i8_maintenance_on_a_replica_costs_nothing_but_a_write_of_its_own_is_kept_aside() {
    for settings in ["", "gtid_strict_mode=1\nlog_slave_updates=1\n"] {
        let pair = Pair::serving(ASYNCHRONOUS, settings);
        let server = pair.server_pid("beta");
        let maintenance =
            "FLUSH PRIVILEGES; FLUSH SLOW LOGS; CREATE TEMPORARY TABLE scratch (n INT)";
        for _ in 0..2 {
            pair.wait_standby("beta");
            pair.ask_node("beta", maintenance).expect("maintenance");
            let analyze = "FLUSH PRIVILEGES;\nconnect\nANALYZE TABLE orders";
            pair.lab.wait("statistics", LIMIT, |_| pair.ask_node("beta", analyze).is_some());
        }
        pair.lab.node("alpha").crm(&["migrate", "db", "beta", "--safe"]);
        assert_eq!(pair.server_pid("beta"), server);
        pair.wait_standby("alpha");
        pair.switch_over("alpha", "beta");
        assert!(!pair.lab.logs().contains("new copy from beta"), "{}", pair.lab.logs());

        // Root has its privilege back until the next status check.
        let write = "FLUSH PRIVILEGES;\nconnect\nINSERT INTO orders VALUES (777777)";
        pair.lab.wait("a write", LIMIT, |_| pair.ask_node("beta", write).is_some());
        pair.lab.wait("the write is kept", LIMIT, |_| pair.copy("beta").lost == 1);
        pair.wait_standby("beta");
        assert_eq!(pair.orders_on("alpha"), pair.orders_on("beta"));
        let exported = pair.lab.node("beta").crm(&["service", "lost", "db", "--export"]);
        assert!(exported.contains("777777") && !exported.contains("FLUSH"), "{exported}");
    }
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_planned_move_waits_until_the_replica_has_applied_a_job_that_has_just_arrived() {
    let pair = Pair::serving(ASYNCHRONOUS, "");
    let job =
        "SET binlog_format=STATEMENT; INSERT INTO orders SELECT 777777 + SLEEP(10 * @@read_only)";
    pair.ask_node("alpha", job).expect("a job");
    pair.lab.node("alpha").run("crm", &["migrate", "db", "beta", "--no-wait"]);
    pair.lab.wait("the replica has applied it", LIMIT, |_| {
        let (writer, is_applied) = (pair.order(), pair.orders_on("beta").contains(&777_777));
        assert!(is_applied || writer.as_deref() == Some("alpha"), "{}", pair.lab.logs());
        is_applied
    });

    // The command is refused if the replica has already reported its lag.
    pair.lab.wait("beta serves", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["migrate", "db", "beta"]);
        holds(lab.node("beta"), WEB)
    });
    pair.wait_standby("alpha");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_with_sync_required_a_commit_waits_and_one_that_was_released_ends_the_failover() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Required), "");
    pair.wait_status("no problems");
    pair.lab.node("beta").script(DROP_REPLICATION);
    // The server's own timeout is ten seconds.
    for _ in 0..3 {
        assert_eq!(pair.order(), None, "a commit has not waited");
    }
    pair.wait_status("to `sync: on`");

    let session = pair.ask_node("alpha", FIRST_WAITING).expect("a session");
    pair.ask_node("alpha", &format!("KILL QUERY {session}")).expect("released");
    pair.lab.wait("beta is no longer in sync", LIMIT, |lab| {
        let service = lab.view().and_then(|mut status| status.services.pop()?.managed);
        service.is_some_and(|it| !it.is_current(&"beta".into()))
    });

    pair.lab.node("beta").script("nft delete table ip fault");
    pair.wait_standby("beta");
    pair.wait_status("[group-recovered]");
    pair.lab.wait("only the note of that outage remains", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status", "--check"]).code == 0
    });
    pair.fails_over("power cut", "beta", || pair.crash("alpha"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_replica_stops_counting_until_it_has_a_group_of_commits_that_was_released() {
    let grouping = "binlog_commit_wait_count=3\nbinlog_commit_wait_usec=1000000\n";
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Required), grouping);
    pair.wait_status("no problems");
    pair.lab.node("beta").script(DROP_REPLICATION);

    let client = "mariadb --no-defaults -S /run/lock/mysqld/socket -N shop -e";
    let script = format!(
        "for n in 1 2 3; do \
           timeout 12 {client} \"INSERT INTO orders VALUES (7000$n)\" && echo acknowledged & \
         done; \
         until id=$({client} \"{FIRST_WAITING}\") && [ $id != NULL ]; do sleep 0.1; done; \
         {client} \"KILL QUERY $id\"; wait"
    );
    let done = pair.lab.node("alpha").run("timeout", &["30", "sh", "-c", &script]);
    assert!(done.stdout.contains("acknowledged"), "{}", done.stderr);
    let is_current = || {
        let service = pair.lab.view().and_then(|mut status| status.services.pop()?.managed);
        service.map(|it| it.is_current(&"beta".into()))
    };
    pair.lab.wait("beta is no longer in sync", LIMIT, |_| is_current() == Some(false));
    pair.lab.beats("alpha", 20);
    assert_ne!(is_current(), Some(true));

    pair.lab.node("beta").script("nft delete table ip fault");
    pair.lab.wait("beta is in sync", LIMIT, |_| is_current() == Some(true));
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    assert_eq!(pair.orders_on("beta").iter().filter(|it| **it > 70_000).count(), 3);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_primary_that_was_shut_down_by_hand_keeps_its_role_if_the_replica_lacks_its_end() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Required), "");
    pair.wait_status("no problems");
    pair.lab.node("beta").script(DROP_REPLICATION);
    assert_eq!(pair.order(), None);
    let server = pair.server_pid("alpha");
    pair.lab.node("alpha").run("kill", &[&server]);
    pair.lab.wait("it runs again", LIMIT, |lab| {
        assert!(!holds(lab.node("beta"), WEB), "{}", lab.logs());
        !pids(lab, "alpha", "mariadbd").contains(&server)
            && pair
                .ask_node("alpha", "SELECT @@read_only")
                .is_some_and(|it| it == "0" || it == "OFF")
    });
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn a_server_that_exits_at_its_start_says_why_and_the_replica_takes_over() {
    let pair = Pair::serving(ASYNCHRONOUS, "");
    shell(&pair.lab, "alpha", &format!("echo max_conections=9 >>{AT}/my.cnf"));
    pair.fails_over("a slip in the options", "beta", || {
        pair.lab.node("alpha").run("crm", &["restart", "db", "--no-wait"]);
    });
    pair.wait_status("max_conections");
}

#[test]
fn the_set_up_names_a_server_that_no_replica_could_follow() {
    let pair = Pair::installed(Options::new(TWO, 1), ASYNCHRONOUS, "bind_address=127.0.0.1\n");
    pair.lab.wait("the fault is reported", LIMIT, |_| {
        TWO.iter().all(|it| pair.copy(it).unfit.is_some())
    });
    let refusal = pair.lab.node("alpha").run("crm", &["service", "init", "db"]);
    assert!(refusal.code != 0 && refusal.stderr.contains("bind_address"), "{}", refusal.stderr);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i4_a_replica_gets_its_copy_while_every_commit_waits_for_it() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Required), "");
    pair.ask_address("CREATE TABLE places (x FLOAT)").expect("a table");
    pair.lab.node("beta").crm(&["standby", "beta", "--yes"]);
    pair.lab.wait("its server stops", LIMIT, |lab| pids(lab, "beta", "mariadbd").is_empty());
    shell(&pair.lab, "beta", &format!("find {AT}/data -mindepth 1 -delete"));
    assert_eq!(pair.ask_address("INSERT INTO places VALUES (1234567)"), None);

    pair.lab.node("beta").crm(&["online", "beta", "--no-wait"]);
    pair.wait_standby("beta");
    assert_eq!(pair.ask_node("beta", "SELECT x + 0e0 FROM places").as_deref(), Some("1234567"));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i4_a_replica_returns_by_itself_after_a_power_cut_has_torn_its_files() {
    let mut pair = Pair::serving(Agent::BuiltIn(SyncMode::On), "");
    for damage in [
        "truncate -s 0 master.info",
        "truncate -s 0 master.info; truncate -s 200 master.info",
        "truncate -s 5 relay-log.info",
        "truncate -s 0 relay.0*",
        "rm relay.0*",
        "truncate -s 0 relay.index",
        "truncate -s 0 relay.index; truncate -s 30 relay.index",
    ] {
        pair.lab.power_off("beta");
        let data = pair.lab.node("beta").disk.join("mysql/data");
        shell(&pair.lab, "alpha", &format!("cd {}; {damage}", data.display()));
        pair.fails_over(damage, "alpha", || ());
        pair.boot("beta");
        pair.wait_standby("beta");
    }
    shell(&pair.lab, "beta", &format!("! ls {AT}/data/.crm/old-*"));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn i4_waiting_commits_that_hold_every_connection_do_not_block_the_service_for_good() {
    // Only the agent can end the first wait, and only the replica the second.
    for (sync, user) in [(SyncMode::On, "root"), (SyncMode::Required, "app")] {
        let mut pair = Pair::serving(Agent::BuiltIn(sync), "max_connections=10\n");
        pair.wait_status("no problems");
        pair.lab.power_off("beta");
        let insert = format!("mariadb --no-defaults -S /run/lock/mysqld/socket -u {user} shop -e");
        let clients = format!(
            "for n in $(seq 20); do timeout 9 {insert} \"INSERT INTO orders VALUES (7000$n)\" & done; wait"
        );
        pair.lab.node("alpha").run("sh", &["-c", &clients]);

        if sync == SyncMode::Required {
            pair.boot("beta");
        }
        pair.fails_over("a full server", "alpha", || ());
    }
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn r30_maintenance_before_a_promotion_is_no_sign_of_lost_data() {
    let pair = Pair::serving(ASYNCHRONOUS, "");
    let (alpha, beta) = (pair.lab.node("alpha"), pair.lab.node("beta"));
    pair.ask_node("beta", "FLUSH PRIVILEGES").expect("maintenance");
    alpha.crm(&["migrate", "db", "beta"]);
    pair.lab.wait("alpha has received it", LIMIT, |_| {
        pair.copy("alpha").data_position > pair.copy("beta").data_position
    });
    beta.crm(&["stop", "db", "--yes"]);
    pair.fails_over("start", "beta", || _ = beta.crm(&["start", "db", "--no-wait"]));
}
