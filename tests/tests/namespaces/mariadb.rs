//! The layout docs/layouts/mariadb.md, with Debian's unmodified agent `mysql`.

use super::support::{HEARTBEAT, TWO, WEB, holds, patient, pids, say, wait_whole};
use crm_collections::SortedSet;
use crm_core::data::replication::{CopyReport, Server};
use crm_core::data::status::NodeState;
use crm_tests::namespaces::{Laboratory, Options};
use std::cell::RefCell;
use std::process::Command;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_secs(150);
/// Each node mounts its own disk here.
const AT: &str = "/run/lock/mysql";

const ACCOUNTS: &str = "FLUSH PRIVILEGES;\n\
    CREATE DATABASE shop;\n\
    CREATE TABLE shop.orders (number INT PRIMARY KEY);\n\
    CREATE USER app@'%';\n\
    GRANT ALL ON shop.* TO app@'%';\n\
    CREATE USER repl@'%' IDENTIFIED BY 'secret', repl@localhost IDENTIFIED BY 'secret';\n\
    GRANT REPLICATION SLAVE ON *.* TO repl@'%';\n\
    GRANT RELOAD, PROCESS, SUPER, READ_ONLY ADMIN, BINLOG MONITOR, SLAVE MONITOR, \
    REPLICATION SLAVE ADMIN ON *.* TO repl@localhost;\n";

/// Two servers, and a client that knows only the address.
struct Pair {
    lab: Laboratory,
    /// The numbers of the orders that were tried, each with whether it was acknowledged.
    orders: RefCell<Vec<bool>>,
}

impl Pair {
    /// Both nodes have a copy of one new database, and no server runs.
    fn installed() -> Pair {
        let mut lab = Laboratory::new(Options::new(TWO, 1));
        let (alpha, beta) = (lab.node("alpha").disk.display(), lab.node("beta").disk.display());
        std::fs::write(lab.directory.join("accounts.sql"), ACCOUNTS).expect("written");
        let small = "--innodb-buffer-pool-size=32M --innodb-log-file-size=16M";
        let install = format!(
            "mkdir -p {alpha}/mysql/tmp; export TMPDIR={alpha}/mysql/tmp; \
             mariadb-install-db --no-defaults --datadir={alpha}/mysql/data --skip-test-db {small} \
             --extra-file={}/accounts.sql; chown -R mysql: {alpha}/mysql; cp -a {alpha}/mysql {beta}",
            lab.directory.display()
        );
        shell(&lab, "alpha", &install);
        for (node, id) in TWO.iter().zip(1..) {
            let settings = format!(
                "[mysqld]\nserver_id={id}\nlog_bin=binlog\nrelay_log=relay\nsync_binlog=1\nread_only=1\n\
                 skip_name_resolve\ntmpdir={AT}/tmp\n{}\n",
                small.replace("--", "").replace(' ', "\n")
            );
            std::fs::write(lab.node(node).disk.join("mysql/my.cnf"), settings).expect("written");
            mount_disk(&lab, node);
        }

        lab.found(&patient(&format!(
            "cluster: lab\n{}{HEARTBEAT}{}services:\n\
             \x20 db: {{agent: ocf:heartbeat:mysql, sync: off, binary: /usr/sbin/mariadbd, \
             replication_user: repl, replication_passwd: secret, config: {AT}/my.cnf, datadir: {AT}/data, \
             log: {AT}/error.log, pid: /run/lock/mysqld/pid, socket: /run/lock/mysqld/socket}}\n\
             groups:\n  writers: {{follow: db primary, resources: [vip: {WEB}/24]}}\n\
             \x20 weight: {{priority: 100, resources: [vip: 10.77.0.199/24]}}\n",
            lab.nodes_yaml(),
            lab.fencing_yaml("5s", "300ms"),
        )));
        Pair { lab, orders: RefCell::default() }
    }

    /// alpha is the primary, and beta its standby.
    fn serving() -> Pair {
        let pair = Pair::installed();
        pair.lab.node("alpha").crm(&["service", "init", "db"]);
        pair.lab.wait_running("writers", "alpha");
        pair.wait_standby("beta");
        pair
    }

    fn ask_address(&self, statement: &str) -> Option<String> {
        answer(self.lab.client("timeout"), &["-h", WEB, "-u", "app"], statement)
    }

    /// Asks as root through the node's socket.
    fn ask_node(&self, node: &str, statement: &str) -> Option<String> {
        let command = self.lab.node(node).try_command("timeout")?;
        answer(command, &["-S", "/run/lock/mysqld/socket"], statement)
    }

    /// Tries one new order. Returns the node that acknowledged it.
    fn order(&self) -> Option<String> {
        let number = self.orders.borrow().len();
        let node =
            self.ask_address(&format!("INSERT INTO orders VALUES ({number}); SELECT @@hostname"));
        self.orders.borrow_mut().push(node.is_some());
        node
    }

    fn orders_on(&self, node: &str) -> SortedSet<usize> {
        let rows = self.ask_node(node, "SELECT number FROM orders").expect("the orders");
        rows.lines().map(|row| row.parse().expect("a number")).collect()
    }

    /// The acknowledged orders that the node lacks.
    fn missing_on(&self, node: &str) -> Vec<usize> {
        let (orders, present) = (self.orders.borrow(), self.orders_on(node));
        (0..orders.len()).filter(|number| orders[*number] && !present.contains(number)).collect()
    }

    fn copy(&self, node: &str) -> CopyReport {
        let service = self.lab.view().and_then(|mut status| status.services.pop()?.managed);
        service.and_then(|mut service| service.copies.remove(&node.into())).unwrap_or_default()
    }

    /// Waits until the node may take over, and has every acknowledged order.
    fn wait_standby(&self, node: &str) {
        self.lab.wait("the standby counts", LIMIT, |lab| {
            let ledger = lab.view().and_then(|mut status| status.services.pop()?.managed?.ledger);
            self.order().is_some()
                && ledger.is_some_and(|ledger| ledger.standing(&node.into()).is_some())
                && self.copy(node).streams
        });
        self.lab.wait("the standby has all orders", LIMIT, |_| self.missing_on(node).is_empty());
    }

    fn assert_one_writer(&self) {
        // One node is asked before and after the other, so that a change of roles in between
        // does not look like an overlap.
        let on_both = |is: &dyn Fn(&str) -> bool| ["alpha", "beta", "alpha"].into_iter().all(is);
        assert!(!on_both(&|node| holds(self.lab.node(node), WEB)), "two nodes have the address");
        let is_writable =
            |node: &str| self.ask_node(node, "SELECT @@read_only").is_some_and(|it| it == "0");
        assert!(!on_both(&is_writable), "two servers are writable\n{}", self.lab.logs());
    }

    /// Causes a fault, and writes until `node` acknowledges an order. It must have all earlier ones.
    fn fails_over(&self, what: &str, node: &str, fault: impl FnOnce()) {
        fault();
        let (mut last, mut outage) = (Instant::now(), Duration::ZERO);
        self.lab.wait(what, LIMIT, |_| {
            self.assert_one_writer();
            let Some(writer) = self.order() else { return false };
            (outage, last) = (outage.max(last.elapsed()), Instant::now());
            writer == node
        });
        say(format!("{what}: no write for {outage:.1?}"));
        assert_eq!(self.missing_on(node), [0; 0], "{what}\n{}", self.lab.logs());
    }

    /// Begins a new file of the binary log, and returns its name.
    fn rotate_log(&self, node: &str) -> String {
        let row = self.ask_node(node, "FLUSH BINARY LOGS; SHOW MASTER STATUS").expect("a log");
        row.split('\t').next().expect("a file").to_owned()
    }

    /// Removes all but a new file. The server keeps those that it or a replica still needs.
    fn purge_logs(&self, node: &str) {
        let purge = format!("PURGE BINARY LOGS TO '{}'; SHOW BINARY LOGS", self.rotate_log(node));
        self.lab.wait("the logs are purged", LIMIT, |_| {
            self.ask_node(node, &purge).is_some_and(|files| files.lines().count() == 1)
        });
    }

    /// The status must name the repair, no move may promote the standby, and the repair must work.
    fn needs_new_copy(&self, primary: &str, standby: &str, cause: &str) {
        let node = self.lab.node(primary);
        self.lab.wait("the status names the repair", LIMIT, |_| {
            node.problem_list().into_iter().flatten().any(|problem| {
                let text = problem.to_string();
                problem["gravity"] == "risk" && text.contains(cause) && text.contains("a new copy")
            })
        });
        assert_ne!(node.run("crm", &["migrate", "db", standby]).code, 0);
        self.fails_over("refused move", primary, || ());

        make_new_copy(&self.lab, primary, standby);
        self.wait_standby(standby);
    }

    fn switch_over(&self, to: &str, from: &str) {
        self.fails_over("switchover", to, || {
            self.lab.node(to).crm(&["migrate", "db", to, "--no-wait"]);
        });
        self.wait_standby(from);
    }

    fn crash(&self, node: &str) {
        self.lab.node(node).run("kill", &["-9", &pids(&self.lab, node, "mariadbd")[0]]);
    }

    fn boot(&mut self, node: &str) {
        self.lab.power_on(node);
        mount_disk(&self.lab, node);
        self.lab.node_mut(node).start_daemon(&[]);
        wait_whole(&self.lab);
    }
}

/// A cluster whose service `db` waits for `crm service init`.
pub(crate) fn installed() -> Laboratory {
    Pair::installed().lab
}

pub(crate) fn shell(lab: &Laboratory, node: &str, script: &str) {
    let done = lab.node(node).run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{script}\n{}{}", done.stdout, done.stderr);
}

/// The agent's temporary files must not be shared between nodes either.
pub(crate) fn mount_disk(lab: &Laboratory, node: &str) {
    let disk = lab.node(node).disk.display();
    let script = format!(
        "mkdir -p {AT} /run/resource-agents; mount --bind {disk}/mysql {AT}; \
         mount -t tmpfs none /run/resource-agents"
    );
    shell(lab, node, &script);
}

/// These are the steps of the manual.
pub(crate) fn make_new_copy(lab: &Laboratory, primary: &str, replica: &str) {
    let (dump, client) =
        (lab.directory.join("dump.sql"), "--no-defaults -S /run/lock/mysqld/socket");
    let (dump, host) = (dump.display(), lab.address(primary, 0));
    let options = "--single-transaction --master-data=2 --add-drop-database --databases shop";
    shell(lab, primary, &format!("mariadb-dump {client} {options} >{dump}"));

    let load = format!(
        "mariadb {client} -e 'STOP SLAVE; RESET SLAVE ALL'; \
         mariadb {client} --init-command='SET sql_log_bin=0' <{dump}; \
         position=$(sed -n 's/^-- CHANGE MASTER TO \\(MASTER_LOG_FILE.*\\);/\\1/p' {dump}); \
         gtid=$(sed -n 's/^-- \\(SET GLOBAL gtid_slave_pos.*\\);/\\1/p' {dump}); \
         mariadb {client} -e \"RESET MASTER; $gtid; CHANGE MASTER TO MASTER_HOST='{host}', \
         MASTER_USER='repl', MASTER_PASSWORD='secret', MASTER_CONNECT_RETRY=1, \
         MASTER_HEARTBEAT_PERIOD=1, $position; START SLAVE\"; \
         rm -f {AT}/data/crm-primary"
    );
    shell(lab, replica, &load);
}

/// Runs the client under `timeout`. `None` if the statement failed.
fn answer(mut timeout: Command, login: &[&str], statement: &str) -> Option<String> {
    timeout.args(["5", "mariadb", "--no-defaults", "--connect-timeout=1", "--skip-column-names"]);
    let done = timeout.args(login).args(["shop", "-e", statement]).output().expect("the client");
    done.status.success().then(|| String::from_utf8_lossy(&done.stdout).trim().to_owned())
}

#[test]
#[ignore = "takes minutes: tests/run imports"]
fn the_orders_survive_a_switchover_a_crash_a_power_cut_and_a_cut_link() {
    let mut pair = Pair::serving();
    pair.fails_over("switchover", "beta", || {
        pair.lab.node("alpha").crm(&["migrate", "db", "beta", "--no-wait"]);
    });
    pair.wait_standby("alpha");

    pair.fails_over("crash", "alpha", || pair.crash("beta"));
    pair.wait_standby("beta");
    pair.lab.node("alpha").crm(&["clear", "db"]);

    pair.fails_over("power cut", "beta", || pair.lab.power_off("alpha"));
    pair.boot("alpha");
    pair.wait_standby("alpha");

    // The group `weight` makes the standby win the tie, against a primary that keeps running.
    pair.lab.node("alpha").crm(&["migrate", "weight", "alpha"]);
    pair.fails_over("cut link", "alpha", || pair.lab.isolate("beta", 0, true));
    assert_eq!(pair.lab.fenced().last().map(String::as_str), Some("beta"));
    pair.boot("beta");
    pair.wait_standby("beta");
    assert_eq!(pair.orders_on("alpha"), pair.orders_on("beta"));
}

#[test]
#[ignore = "takes a minute: tests/run imports"]
fn a_standby_applies_its_relay_log_before_it_is_promoted() {
    let pair = Pair::serving();
    pair.ask_node("beta", "STOP SLAVE; CHANGE MASTER TO MASTER_DELAY=12; START SLAVE")
        .expect("a delay");
    assert_eq!(pair.order().as_deref(), Some("alpha"));
    let written = pair.ask_node("alpha", "SHOW MASTER STATUS").expect("a position");
    let written = written.split('\t').take(2).collect::<Vec<_>>().join("\t");
    pair.lab.wait("beta has received the order", LIMIT, |_| {
        pair.ask_node("beta", "SHOW SLAVE STATUS").is_some_and(|row| row.contains(&written))
    });
    assert_eq!(pair.missing_on("beta").len(), 1);
    pair.fails_over("crash with a relay log", "beta", || pair.crash("alpha"));
}

#[test]
#[ignore = "takes a minute: tests/run imports"]
fn a_former_primary_gets_what_was_written_before_its_successor_restarted() {
    let mut pair = Pair::serving();
    pair.fails_over("power cut", "beta", || pair.lab.power_off("alpha"));
    pair.fails_over("restart", "beta", || _ = pair.lab.node("beta").crm(&["restart", "db"]));
    pair.boot("alpha");
    pair.wait_standby("alpha");
}

#[test]
#[ignore = "takes a minute: tests/run imports"]
fn r29_after_a_failed_promotion_the_role_returns_to_the_former_primary() {
    let pair = Pair::serving();
    let revoke = "SET sql_log_bin=0; REVOKE SUPER, READ_ONLY ADMIN ON *.* FROM repl@localhost";
    pair.ask_node("beta", revoke).expect("revoked");
    pair.fails_over("failed switchover", "alpha", || {
        let output = pair.lab.node("alpha").run("crm", &["migrate", "db", "beta", "--yes"]);
        assert!(output.stderr.contains("promote of"), "{}{}", output.stdout, output.stderr);
    });
}

#[test]
#[ignore = "takes a minute: tests/run imports"]
fn a_diverged_former_primary_is_reported_and_counts_again_after_a_new_copy() {
    let pair = Pair::serving();
    // This order stands for one that had not reached the standby.
    let order = "INSERT INTO orders VALUES (1000000)";
    pair.ask_node("alpha", &format!("SET sql_log_bin=0; {order}")).expect("an order");
    pair.fails_over("crash", "beta", || pair.crash("alpha"));
    pair.wait_standby("alpha");

    pair.ask_address(order).expect("the same order");
    pair.lab.wait("the conflict is reported", LIMIT, |_| pair.copy("alpha").unfit.is_some());
    let status = pair.lab.node("beta").run("crm", &["status"]).stdout;
    assert!(status.contains("replication has failed"), "{status}");
    assert_ne!(pair.lab.node("beta").run("crm", &["migrate", "db", "alpha"]).code, 0);
    assert_eq!(pair.order().as_deref(), Some("beta"));

    make_new_copy(&pair.lab, "beta", "alpha");
    pair.wait_standby("alpha");
    pair.fails_over("switchover", "alpha", || {
        pair.lab.node("alpha").crm(&["migrate", "db", "alpha", "--no-wait"]);
    });
}

#[test]
#[ignore = "takes minutes: tests/run imports"]
fn i8_a_standby_that_was_away_during_a_reset_of_the_log_needs_a_new_copy() {
    let mut pair = Pair::serving();
    pair.purge_logs("alpha");
    pair.fails_over("restart", "alpha", || _ = pair.lab.node("alpha").crm(&["restart", "db"]));
    pair.wait_standby("beta");
    pair.switch_over("beta", "alpha");

    // The standby stops at the start of a file, which the new log then has too.
    let file = pair.rotate_log("beta");
    pair.lab.wait("alpha has reached that file", LIMIT, |_| {
        pair.ask_node("alpha", "SHOW SLAVE STATUS").is_some_and(|row| row.contains(&file))
    });
    pair.lab.power_off("alpha");
    pair.lab.wait("alpha is proved dead", LIMIT, |lab| {
        lab.view().is_some_and(|status| status.nodes[0].state == NodeState::Dead)
    });
    pair.fails_over("the standby's absence", "beta", || ());
    pair.ask_node("beta", "RESET MASTER").expect("a reset");
    while pair.rotate_log("beta") < file {}
    assert_eq!(pair.order().as_deref(), Some("beta"));

    pair.boot("alpha");
    pair.needs_new_copy("beta", "alpha", "binary log was reset");
    pair.switch_over("alpha", "beta");
}

#[test]
#[ignore = "takes minutes: tests/run imports"]
fn i8_a_move_right_after_a_reset_of_the_log_loses_nothing_and_a_purge_is_reported() {
    let pair = Pair::serving();
    pair.fails_over("move after a reset", "alpha", || {
        pair.ask_node("alpha", "RESET MASTER").expect("a reset");
        assert_eq!(pair.order().as_deref(), Some("alpha"));
        assert_ne!(pair.lab.node("alpha").run("crm", &["migrate", "db", "beta"]).code, 0);
    });
    pair.needs_new_copy("alpha", "beta", "binary log was reset");

    pair.ask_node("beta", "STOP SLAVE IO_THREAD").expect("a pause");
    assert_eq!(pair.order().as_deref(), Some("alpha"));
    pair.purge_logs("alpha");
    pair.ask_node("beta", "START SLAVE").expect("a start");
    pair.needs_new_copy("alpha", "beta", "error 1236");
}

#[test]
#[ignore = "takes a minute: tests/run imports"]
fn a_running_pair_is_taken_over_without_a_restart_of_its_primary() {
    let pair = Pair::installed();
    let hosts = format!("{} alpha", pair.lab.address("alpha", 0));
    for node in TWO {
        let start = format!(
            "echo '{hosts}' >{AT}/hosts; mount --bind {AT}/hosts /etc/hosts; \
             install -d -o mysql /run/lock/mysqld; \
             sh -c 'mariadbd --defaults-file={AT}/my.cnf --user=mysql --datadir={AT}/data \
             --pid-file=/run/lock/mysqld/pid --socket=/run/lock/mysqld/socket; true' >/dev/null 2>&1 &"
        );
        shell(&pair.lab, node, &start);
        pair.lab.wait("the server answers", LIMIT, |_| pair.ask_node(node, "SELECT 1").is_some());
    }
    let follow = "CHANGE MASTER TO MASTER_HOST='alpha', MASTER_USER='repl', MASTER_PASSWORD='secret', \
                  MASTER_USE_GTID=no; START SLAVE";
    pair.ask_node("beta", follow).expect("a replica");
    pair.ask_node("alpha", "SET GLOBAL read_only=0; INSERT INTO orders VALUES (1000000)")
        .expect("a primary");
    pair.lab.wait("both have the order", LIMIT, |_| !pair.orders_on("beta").is_empty());
    pair.lab.wait("the primary is seen", LIMIT, |_| pair.copy("alpha").server == Server::Primary);

    let server = pids(&pair.lab, "alpha", "mariadbd");
    pair.lab.node("alpha").crm(&["service", "init", "db"]);
    pair.wait_standby("beta");
    assert_eq!(pids(&pair.lab, "alpha", "mariadbd"), server);
    assert_eq!(pair.orders_on("alpha"), pair.orders_on("beta"));
}
