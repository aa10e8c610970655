//! The options that the agent sets, refuses or compares, and what else keeps two copies equal.

use crate::certificates::issue_certificate;
use crate::mariadb::{AT, LIMIT, Pair, shell};
use crate::support::{Agent, TWO};
use crm_core::model::SyncMode;
use crm_test_support::TempDir;
use crm_tests::namespaces::Options;

const SYNCHRONOUS: Agent = Agent::BuiltIn(SyncMode::On);

impl Pair {
    fn wait_reported(&self, words: &str) {
        let status = || self.lab.node("alpha").run("crm", &["service", "status", "db"]).stdout;
        self.lab.wait(words, LIMIT, |_| status().contains(words));
    }

    fn wait_equal(&self, query: &str) {
        self.lab.wait(query, LIMIT, |_| {
            self.ask_node("alpha", query).is_some_and(|it| Some(it) == self.ask_node("beta", query))
        });
    }

    fn copies_taken(&self) -> usize {
        self.lab.logs().matches("takes a new copy from").count()
    }

    fn counts(&self, node: &str) -> bool {
        let ledger = self.lab.view().and_then(|mut status| status.services.pop()?.managed?.ledger);
        ledger.is_none_or(|ledger| ledger.standing(&node.into()).is_some())
    }
}

fn start_by_hand(option: &str) -> String {
    format!(
        "install -d -o mysql /run/lock/mysqld; setsid -f mariadbd --defaults-file={AT}/my.cnf \
         --user=mysql --datadir={AT}/data --socket=/run/lock/mysqld/socket {option} >/dev/null 2>&1"
    )
}

#[test]
fn the_set_up_names_a_filter_and_a_running_server_that_is_older_than_its_options() {
    let pair = Pair::installed(Options::new(TWO, 1), SYNCHRONOUS, "");
    shell(&pair.lab, "beta", &format!("echo replicate_ignore_db=blog >>{AT}/my.cnf"));
    shell(&pair.lab, "alpha", &start_by_hand("--skip-log-bin"));
    pair.lab.wait("the faults are reported", LIMIT, |_| {
        TWO.iter().all(|it| pair.copy(it).unfit.is_some())
    });

    let refusal = pair.lab.node("alpha").run("crm", &["service", "init", "db"]);
    let is_named = ["log_bin", "replicate_ignore_db"].iter().all(|it| refusal.stderr.contains(it));
    assert!(refusal.code != 0 && is_named, "{}", refusal.stderr);
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_careless_options_and_statements_leave_the_copies_equal() {
    let careless = "binlog_format=STATEMENT\ninnodb_flush_log_at_trx_commit=0\n\
        slave_parallel_threads=2\nevent_scheduler=ON\n";
    let pair = Pair::serving(SYNCHRONOUS, careless);
    let owned = "SELECT @@global.binlog_format, @@innodb_flush_log_at_trx_commit, \
        @@log_slave_updates, @@expire_logs_days > 0";
    pair.ask_node("beta", "SET GLOBAL binlog_format = MIXED, GLOBAL max_connections = 77")
        .expect("set");
    pair.wait_reported("max_connections differs");
    pair.wait_equal(owned);
    assert_eq!(pair.ask_node("beta", owned).as_deref(), Some("ROW\t1\t1\t1"));

    assert_eq!(pair.ask_node("beta", "INSERT INTO orders VALUES (777777)"), None);
    pair.ask_node("beta", "CREATE TEMPORARY TABLE scratch (n INT)").expect("a reader's table");
    pair.wait_equal("CHECKSUM TABLE mysql.global_priv");

    // Only the last change gives each server its own values.
    let copies = pair.copies_taken();
    let harmless = "CREATE TABLE empty (n INT); ALTER TABLE empty ADD id UUID DEFAULT UUID(); \
        CREATE TABLE items (n INT PRIMARY KEY) SELECT seq AS n FROM seq_1_to_9; \
        ALTER TABLE items ADD at DATETIME DEFAULT NOW()";
    pair.ask_address(harmless).expect("changed");
    pair.wait_equal("SELECT * FROM items");
    pair.lab.beats("beta", 20);
    assert_eq!((pair.copy("beta").unfit, pair.copies_taken()), (None, copies));
    for (column, compress) in [("id", "OFF"), ("other_id", "ON")] {
        let settings = format!("SET GLOBAL log_bin_compress = {compress}");
        pair.ask_node("beta", &settings).expect("set");
        let long = "x".repeat(300);
        let change =
            format!("ALTER TABLE items\nADD {column} UUID DEFAULT UUID() COMMENT '{long}'");
        pair.ask_address(&change).expect("changed");
        pair.wait_equal("SELECT * FROM items");
        pair.wait_standby("beta");
    }
    shell(&pair.lab, "beta", &format!("ls {AT}/data/.crm/logs/binlog.*"));

    let events = "CREATE TABLE ticks (n SERIAL, event CHAR, host TEXT); \
        CREATE EVENT a ON SCHEDULE EVERY 1 SECOND \
        DO INSERT INTO ticks VALUES (0, 'a', @@hostname); \
        CREATE EVENT b ON SCHEDULE EVERY 1 SECOND DISABLE DO INSERT INTO ticks VALUES (0, 'b', '')";
    pair.ask_address(events).expect("two events");
    let definitions = "SELECT name, definer, status FROM mysql.event";
    let before = pair.ask_node("alpha", definitions);
    pair.lab.wait("the events are listed", LIMIT, |_| {
        pair.ask_node("beta", "SELECT COUNT(*) FROM mysql.crm_events").as_deref() == Some("2")
    });
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    pair.lab.wait("the event runs on beta", LIMIT, |_| {
        pair.ask_address("SELECT n FROM ticks WHERE host = 'beta'").is_some_and(|it| !it.is_empty())
    });
    assert_eq!(pair.ask_node("beta", definitions), before);
    pair.wait_standby("alpha");

    shell(&pair.lab, "alpha", &format!("cd {AT}/data; rm -f *upgrade_info"));
    shell(&pair.lab, "alpha", &format!("echo 10.3.1-MariaDB >{AT}/data/mysql_upgrade_info"));
    pair.wait_reported("mariadb-upgrade");

    let server = pair.server_pid("beta");
    pair.ask_node("beta", "ALTER USER root@localhost IDENTIFIED BY 'new'").expect("a password");
    pair.lab.wait("alpha no longer counts", LIMIT, |_| !pair.counts("alpha"));
    pair.wait_reported("client_options");
    pair.lab.beats("beta", 40);
    assert_eq!((pair.order().as_deref(), pair.server_pid("beta")), (Some("beta"), server));
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_crashed_primary_cuts_off_its_waiting_commits_and_needs_no_copy() {
    let mut pair = Pair::serving(Agent::BuiltIn(SyncMode::Required), "");
    pair.lab.wait("beta is in sync", LIMIT, |lab| {
        lab.node("alpha").run("crm", &["status", "--check"]).code == 0
    });
    let (copies, beta) = (pair.copies_taken(), pair.lab.node("beta"));
    let drop_packets = |hook: &str, port: &str| {
        let chain = format!("type filter hook {hook} priority 0; tcp {port} 3306 drop;");
        beta.script(&format!("nft 'table ip fault {{ chain {hook}s {{ {chain} }}; }}'"));
    };
    let insert = |number: usize| {
        let client = "mariadb --no-defaults -S /run/lock/mysqld/socket shop";
        let script =
            format!("{client} -e 'INSERT INTO orders VALUES ({number})' >/dev/null 2>&1 &");
        shell(&pair.lab, "alpha", &script);
    };

    // The recovery cuts both commits off, although the replica has the first.
    drop_packets("output", "dport");
    insert(777_001);
    pair.lab.wait("beta has it", LIMIT, |_| pair.orders_on("beta").contains(&777_001));
    drop_packets("input", "sport");
    let logged = || pair.ask_node("alpha", "SELECT @@gtid_binlog_pos");
    let before = logged();
    insert(777_002);
    pair.lab.wait("alpha has logged the next", LIMIT, |_| logged() != before);
    assert!(pair.orders_on("alpha").iter().all(|it| *it < 777_000), "a waiting commit is visible");

    pair.lab.power_off("alpha");
    beta.script("nft delete table ip fault");
    pair.lab.wait("beta is promoted", LIMIT, |_| pair.copy("beta").published.is_some());
    pair.boot("alpha");
    pair.wait_standby("alpha");
    pair.wait_equal("SELECT * FROM orders");
    assert_eq!(pair.orders_on("alpha").iter().max(), Some(&777_001));
    assert_eq!((pair.copies_taken(), pair.copy("alpha").lost), (copies, 0), "{}", pair.lab.logs());

    pair.switch_over("alpha", "beta");
    pair.wait_equal("SELECT * FROM orders");
    assert_eq!(pair.copies_taken(), copies, "{}", pair.lab.logs());
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i8_a_pair_with_a_filter_serves_but_its_replica_counts_only_after_a_new_copy() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Off), "");
    let restart = |edit: &str| {
        shell(&pair.lab, "alpha", &format!("sed -i '{edit}' {AT}/my.cnf"));
        pair.lab.node("alpha").crm(&["restart", "db"]);
    };
    let copies = pair.copies_taken();
    restart("$ a binlog_ignore_db=blog");
    pair.wait_reported("binlog_ignore_db");
    pair.lab.wait("beta no longer counts", LIMIT, |_| !pair.counts("beta"));
    pair.ask_node("alpha", "CREATE DATABASE blog; USE blog; CREATE TABLE posts SELECT 1 AS n")
        .expect("a post");
    pair.fails_over("a filter", "alpha", || ());
    pair.wait_equal("SELECT * FROM orders");
    assert_eq!(pair.copies_taken(), copies, "{}", pair.lab.logs());

    restart("/binlog_ignore_db/d");
    pair.wait_equal("SELECT * FROM blog.posts");
    pair.wait_standby("beta");

    let skip = |mode: &str| pair.ask_node("beta", &format!("SET GLOBAL slave_exec_mode = {mode}"));
    skip("IDEMPOTENT").expect("set");
    pair.wait_reported("slave_exec_mode");
    pair.lab.wait("beta no longer counts", LIMIT, |_| !pair.counts("beta"));
    skip("STRICT").expect("set");
    pair.wait_standby("beta");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn with_sslrootcert_a_replica_connects_only_with_verified_tls() {
    let pair = Pair::serving(Agent::BuiltIn(SyncMode::Off), "");
    let (alpha, at) = (pair.lab.node("alpha"), pair.lab.directory.display());
    let address = pair.lab.address("alpha", 0);
    let script = format!(
        "cd {at}; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db \
         -keyout db.key -out db.crt -addext subjectAltName=IP:{address},DNS:{address}; \
         chmod 644 db.*; \
         crm config | sed 's|agent: mysql|&, sslrootcert: {at}/db.crt|' >new.yaml; \
         crm apply new.yaml --yes"
    );
    shell(&pair.lab, "alpha", &script);
    pair.wait_reported("SSL");
    let connected = "SELECT COUNT(*) FROM information_schema.processlist WHERE user = 'repl'";
    pair.lab.wait("the replica stays away", LIMIT, |_| {
        pair.ask_node("alpha", connected).as_deref() == Some("0") && !pair.counts("beta")
    });

    let options = format!("printf 'ssl_cert={at}/db.crt\\nssl_key={at}/db.key\\n' >>{AT}/my.cnf");
    shell(&pair.lab, "alpha", &options);
    pair.ask_node("alpha", "ALTER USER repl@'%' REQUIRE SSL").expect("required");
    alpha.crm(&["restart", "db"]);
    pair.wait_standby("beta");
}

#[test]
#[ignore = "takes a minute: tests/run replicas"]
fn i4_required_tls_a_full_log_disk_and_a_readers_lock_leave_no_silent_outage() {
    let directory = TempDir::new();
    issue_certificate(&directory, "900 days");
    let at = directory.path().display();
    let settings =
        format!("ssl_cert={at}/server.pem\nssl_key={at}/key.pem\nrelay_log={AT}/relay/relay\n");
    let relay_disk = format!("mkdir {AT}/relay; mount -t tmpfs -o size=8m none {AT}/relay");
    let pair = Pair::installed_after(&relay_disk, Options::new(TWO, 1), SYNCHRONOUS, &settings);
    let (lab, names) = (&pair.lab, format!("{AT}/data/multi-master.info"));

    shell(lab, "alpha", &format!("echo old >{names}"));
    lab.wait("the named connection is refused", LIMIT, |_| {
        pair.copy("alpha").unfit.is_some_and(|it| it.contains("STOP SLAVE 'old'"))
    });
    shell(lab, "alpha", &format!("rm {names}; {}", start_by_hand("")));
    // Nothing listens at either address, and only the first is not a node's.
    for (host, is_refused) in [("127.0.0.1", true), (&lab.address("beta", 0), false)] {
        let follow = format!(
            "STOP SLAVE; CHANGE MASTER TO MASTER_HOST = '{host}', MASTER_PORT = 3307, \
             MASTER_USER = 'repl'; START SLAVE"
        );
        lab.wait("the server answers", LIMIT, |_| pair.ask_node("alpha", &follow).is_some());
        lab.wait("only a source outside is refused", LIMIT, |_| {
            pair.copy("alpha").unfit.is_some_and(|it| it.contains("outside")) == is_refused
        });
    }
    pair.ask_node("alpha", "STOP SLAVE; RESET SLAVE ALL").expect("reset");
    lab.wait("the refusal ends", LIMIT, |_| pair.copy("alpha").unfit.is_none());
    lab.node("alpha").crm(&["service", "init", "db"]);
    pair.wait_standby("beta");

    pair.ask_node("alpha", "ALTER USER repl@'%' REQUIRE SSL").expect("changed");
    lab.node("alpha").crm(&["service", "rejoin", "db", "beta", "--yes"]);
    pair.wait_standby("beta");

    shell(lab, "beta", &format!("! cat /dev/zero >{AT}/relay/junk"));
    pair.wait_reported("relay is full");
    shell(lab, "beta", &format!("rm {AT}/relay/junk"));
    pair.wait_standby("beta");

    let dump = "setsid -f mariadb --no-defaults -S /run/lock/mysqld/socket shop \
        -e 'LOCK TABLES orders READ; DO SLEEP(600)' >/dev/null 2>&1";
    shell(lab, "beta", dump);
    lab.wait("the lock holds the applier up", LIMIT, |_| {
        let waiting = "SELECT id FROM information_schema.processlist \
            WHERE command = 'Slave_SQL' AND state LIKE '%lock'";
        pair.order().is_some() && pair.ask_node("beta", waiting).is_some_and(|it| !it.is_empty())
    });
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
}
