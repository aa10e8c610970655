//! The layout docs/layouts/mariadb.md, with a client that knows only the address.

mod built_in;
mod certificate;
mod copies;
mod copy_port;
mod ocf_name;
mod procedures;

use super::support::{Agent, HEARTBEAT, TWO, WEB, holds, patient, say, wait_whole};
use crm_collections::SortedSet;
use crm_core::data::replication::CopyReport;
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
    CREATE USER repl@'%' IDENTIFIED BY 'secret';\n\
    GRANT REPLICATION SLAVE ON *.* TO repl@'%';\n";
const REPLICA_GRANT: &str = "GRANT CONNECTION ADMIN ON *.* TO repl@'%';\n";
/// The OCF agent uses the replica's account for its own queries too.
const OCF_ACCOUNT: &str = "CREATE USER repl@localhost IDENTIFIED BY 'secret';\n\
    GRANT RELOAD, PROCESS, SUPER, READ_ONLY ADMIN, BINLOG MONITOR, SLAVE MONITOR, \
    REPLICATION SLAVE ADMIN ON *.* TO repl@localhost;\n";

/// Two servers, and a client that knows only the address.
struct Pair {
    lab: Laboratory,
    /// The numbers of the orders that were tried, each with whether it was acknowledged.
    orders: RefCell<Vec<bool>>,
}

impl Pair {
    /// No server runs. Only under the OCF name does beta have a copy of alpha's new database.
    fn installed(options: Options, agent: Agent, more_settings: &str) -> Pair {
        Pair::installed_after(":", options, agent, more_settings)
    }

    /// Runs a script on each node before the database is created.
    fn installed_after(script: &str, options: Options, agent: Agent, more_settings: &str) -> Pair {
        let mut lab = Laboratory::new(options);
        let accounts =
            [ACCOUNTS, if agent == Agent::OcfName { OCF_ACCOUNT } else { REPLICA_GRANT }];
        std::fs::write(lab.directory.join("accounts.sql"), accounts.concat()).expect("written");
        let small = "--innodb-buffer-pool-size=32M --innodb-log-file-size=16M";
        for (node, id) in TWO.iter().zip(1..) {
            let at = lab.node(node).disk.join("mysql");
            let settings = format!(
                "[mysqld]\nserver_id={id}\nlog_bin=binlog\nrelay_log=relay\nsync_binlog=1\n\
                 skip_name_resolve\nlog_error={AT}/error.log\ntmpdir={AT}/tmp\n{}\n{more_settings}",
                small.replace("--", "").replace(' ', "\n")
            );
            shell(&lab, node, &format!("install -d -o mysql {0} {0}/tmp {0}/data", at.display()));
            std::fs::write(at.join("my.cnf"), settings).expect("written");
            std::fs::write(at.join("password"), "secret\n").expect("written");
            mount_disk(&lab, node);
            shell(&lab, node, script);
        }

        let install = format!(
            "cd {AT}; grep -E '^(\\[|innodb|aria|plugin|file_key)' my.cnf >engines.cnf; \
             TMPDIR={AT}/tmp mariadb-install-db --defaults-file={AT}/engines.cnf \
             --datadir={AT}/data --skip-test-db --extra-file={}/accounts.sql; chown -R mysql: */",
            lab.directory.display()
        );
        shell(&lab, "alpha", &install);
        let parameters = match agent {
            Agent::OcfName => {
                let beta = lab.node("beta").disk.display();
                shell(&lab, "alpha", &format!("cp -a {AT}/data {beta}/mysql"));
                format!(
                    "agent: ocf:heartbeat:mysql, sync: off, binary: /usr/sbin/mariadbd, \
                     replication_user: repl, replication_passwd: secret, log: {AT}/error.log, \
                     pid: /run/lock/mysqld/pid"
                )
            }
            Agent::BuiltIn(sync) => {
                format!("agent: mysql, sync: {}, password_file: {AT}/password", sync.as_str())
            }
        };

        lab.found(&patient(&format!(
            "cluster: lab\n{}{HEARTBEAT}{}services:\n\
             \x20 db: {{{parameters}, config: {AT}/my.cnf, datadir: {AT}/data, \
             nodes: [alpha, beta], socket: /run/lock/mysqld/socket}}\n\
             groups:\n  writers: {{follow: db primary, resources: [vip: {WEB}/24]}}\n\
             \x20 weight: {{priority: 100, resources: [vip: 10.77.0.199/24]}}\n",
            lab.nodes_yaml(),
            lab.fencing_yaml("5s", "300ms"),
        )));
        Pair { lab, orders: RefCell::default() }
    }

    /// alpha is the primary, and beta its standby.
    fn serving(agent: Agent, more_settings: &str) -> Pair {
        let pair = Pair::installed(Options::new(TWO, 1), agent, more_settings);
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

    /// The oldest `mariadbd`, because the agent also runs that program to read the options.
    fn server_pid(&self, node: &str) -> String {
        let oldest = self.lab.node(node).run("pgrep", &["-o", "-x", "mariadbd"]).stdout;
        assert!(!oldest.is_empty(), "no server runs on {node}");
        oldest.trim().to_owned()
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
                && Some(self.copy(node)).is_some_and(|copy| copy.streams && copy.unfit.is_none())
        });
        self.lab.wait("the standby has all orders", LIMIT, |_| self.missing_on(node).is_empty());
    }

    fn assert_one_writer(&self) {
        // One node is asked before and after the other, so that a change of roles in between
        // does not look like an overlap.
        let on_both = |is: &dyn Fn(&str) -> bool| ["alpha", "beta", "alpha"].into_iter().all(is);
        assert!(!on_both(&|node| holds(self.lab.node(node), WEB)), "two nodes have the address");
        let is_writable = |node: &str| {
            self.ask_node(node, "SELECT @@read_only").is_some_and(|it| it == "0" || it == "OFF")
        };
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

    fn switch_over(&self, to: &str, from: &str) {
        self.fails_over("switchover", to, || {
            self.lab.node(to).crm(&["migrate", "db", to, "--no-wait"]);
        });
        self.wait_standby(from);
    }

    fn crash(&self, node: &str) {
        self.lab.node(node).run("kill", &["-9", &self.server_pid(node)]);
    }

    fn boot(&mut self, node: &str) {
        self.lab.power_on(node);
        mount_disk(&self.lab, node);
        self.lab.node_mut(node).start_daemon(&[]);
        wait_whole(&self.lab);
    }
}

/// A cluster whose service `db` waits for `crm service init`. Its servers have the packaged
/// options, those of the manual, and each node's own paths.
pub(crate) fn installed_as_packaged(options: Options, agent: Agent) -> Laboratory {
    let script = format!(
        "cd {AT}; install -d -o mysql elsewhere; id=$(grep server_id my.cnf); printf '%s\\n' \
         '!includedir /etc/mysql/conf.d' '!includedir /etc/mysql/mariadb.conf.d' [mysqld] \
         'bind_address=*' log_bin=binlog $id \
         log_error={AT}/error.log tmpdir={AT}/tmp pid_file=/run/lock/mysqld/pid >my.cnf"
    );
    Pair::installed_after(&script, options, agent, "").lab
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

/// Runs the client under `timeout`. `None` if the statement failed.
fn answer(mut timeout: Command, login: &[&str], statement: &str) -> Option<String> {
    timeout.args([
        "5",
        "mariadb",
        "--no-defaults",
        "--skip-ssl",
        "--default-character-set=utf8mb4",
        "--connect-timeout=1",
        "--skip-column-names",
    ]);
    let done = timeout.args(login).args(["shop", "-e", statement]).output().expect("the client");
    done.status.success().then(|| String::from_utf8_lossy(&done.stdout).trim().to_owned())
}
