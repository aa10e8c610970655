//! Two light machines with a managed MariaDB, and a third with its clients.

use std::time::{Duration, Instant};

use crm_collections::SortedSet;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use crate::minimal_nodes::{SERVICE, found, spawn_daemon};

/// A recovery or a new copy on an emulated processor.
pub(super) const LONG: Duration = Duration::from_secs(300);
pub(super) const NAMES: [&str; 2] = ["alpha", "beta"];
pub(super) const CLIENTS: u64 = 4;
pub(super) const DATADIR: &str = "/var/lib/mysql";
/// The client for the server of the same machine.
pub(super) const LOCAL: &str = "mariadb --no-defaults -N -S /run/mysqld/mysqld.sock";

const CONFIGURATION: &str = "cluster: shop
nodes:
  alpha: {links: [10.9.0.1, 10.9.1.1]}
  beta: {links: [10.9.0.2, 10.9.1.2]}
heartbeat: {keepalive: 500ms, warntime: 2s, deadtime: 5s, initdead: 60s, rejoin_after: 1s}
fencing_delay: 4s
fencing:
  alpha: {agent: command, command: /usr/local/sbin/lab-fence off alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/lab-fence off beta, timeout: 10s}
services:
  db:
    agent: mysql
    datadir: /var/lib/mysql
    config: /etc/mysql/shop.cnf
    socket: /run/mysqld/mysqld.sock
    replicator: repl
    password_file: /etc/crm/db.password
groups:
  writers: {follow: db primary, resources: [vip: 10.9.0.100/24]}
";

/// A small server. What is flushed, and when, is left to the agent.
const OPTIONS: &str = "[mysqld]
log_bin=binlog
log_error=/var/log/mysql/error.log
bind_address=0.0.0.0
skip_name_resolve
innodb_log_file_size=8M
innodb_log_buffer_size=2M
innodb_buffer_pool_size=24M
innodb_buffer_pool_load_at_startup=0
aria_pagecache_buffer_size=4M
key_buffer_size=1M
";

const SHOP: &str = "CREATE USER repl@'%' IDENTIFIED BY 'secret';
GRANT REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO repl@'%';
CREATE DATABASE shop;
CREATE TABLE shop.orders (id INT PRIMARY KEY) ENGINE=InnoDB;
CREATE USER app@'%';
GRANT INSERT, SELECT ON shop.* TO app@'%';";

/// What systemd would do at each boot.
const RUN_DIRECTORY: &str = "install -d -o mysql /run/mysqld";

pub(super) struct Site {
    pub(super) nodes: [Machine; 2],
    pub(super) client: Machine,
    started: Instant,
    // Ends last.
    pub(super) lab: Laboratory,
}

impl Site {
    /// Hands the database on alpha to the cluster, which copies it to beta, and starts the clients.
    pub(super) fn new() -> Self {
        let mut lab = Laboratory::new().unwrap();
        let mut machine = |name| {
            let mut machine = lab.machine(&Specification::light_services(name)).unwrap();
            machine.power_on().unwrap();
            machine
        };
        let (nodes, client) = (NAMES.map(&mut machine), machine("client"));
        let mut site = Self { nodes, client, started: Instant::now(), lab };

        for (id, node) in (1..).zip(&mut site.nodes) {
            node.write_file("/etc/mysql/shop.cnf", &format!("{OPTIONS}server_id={id}\n")).unwrap();
            node.ok(&format!("{RUN_DIRECTORY} /var/log/mysql && mkdir -p /etc/crm")).unwrap();
            node.ok("umask 077; echo secret >/etc/crm/db.password").unwrap();
        }
        let [alpha, beta] = &mut site.nodes;
        create_shop(alpha);
        beta.ok(&format!("find {DATADIR} -mindepth 1 -delete")).unwrap();
        found(&mut site.nodes, CONFIGURATION);
        on_both(&mut site.nodes, |node| node.ok("sync").map(drop)).unwrap();
        site.log("the cluster is founded");
        println!("{}", site.nodes[0].until("crm service init db --yes", LONG).unwrap());

        site.client.write_file("/root/clients.py", include_str!("clients.py")).unwrap();
        site.client.ok("touch /run/acknowledged /run/read").unwrap();
        site.client.spawn(&format!("exec python3 /root/clients.py {SERVICE} {CLIENTS}")).unwrap();
        site
    }

    /// The output of a command that succeeds. The node may be off, or be fenced meanwhile.
    pub(super) fn ask(&mut self, node: usize, command: &str) -> Option<String> {
        self.nodes[node].ok(command).ok()
    }

    /// The node whose kernel has the address.
    pub(super) fn primary(&mut self) -> Option<usize> {
        let has_address = format!("ip -4 -o addr show | grep -q ' {SERVICE}/'");
        (0..2).find(|&node| self.ask(node, &has_address).is_some())
    }

    /// Boots the nodes that are off, and starts their daemons.
    pub(super) fn power_on(&mut self) {
        let off = Vec::from_iter((0..2).filter(|&node| !self.nodes[node].is_on()));
        for &node in &off {
            self.log(&format!("{} is switched on", NAMES[node]));
            self.nodes[node].power_on().unwrap();
        }
        for node in off {
            let node = &mut self.nodes[node];
            let booted = node.ok(RUN_DIRECTORY).and_then(|_| spawn_daemon(node));
            assert!(booted.is_ok() || !node.is_on(), "{booted:?}");
        }
    }

    /// A row that a session has read counts too.
    pub(super) fn acknowledged(&mut self) -> SortedSet<u64> {
        let mut rows = self.rows_in("/run/acknowledged");
        rows.extend(self.rows_in("/run/read"));
        rows
    }

    pub(super) fn rows_in(&mut self, file: &str) -> SortedSet<u64> {
        // A line may be half written.
        let text = self.client.ok(&format!("cat {file}")).unwrap();
        numbers(text.rsplit_once('\n').unwrap_or_default().0)
    }

    pub(super) fn writes(&mut self) -> u64 {
        self.client.ok("wc -l </run/acknowledged").unwrap().trim().parse().unwrap()
    }

    /// Repeats `look` until it finds something, or the time is over.
    pub(super) fn poll<T>(
        &mut self,
        within: Duration,
        mut look: impl FnMut(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let deadline = Instant::now() + within;
        loop {
            let found = look(self);
            if found.is_some() || Instant::now() > deadline {
                return found;
            }
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    pub(super) fn wait<T>(&mut self, what: &str, look: impl FnMut(&mut Self) -> Option<T>) -> T {
        self.poll(LONG, look).unwrap_or_else(|| panic!("waited {LONG:?} until {what}"))
    }

    pub(super) fn log(&self, text: &str) {
        println!("{:6.1} s  {text}", self.started.elapsed().as_secs_f32());
    }
}

/// The machines themselves show the daemons' logs.
impl Drop for Site {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let show = "tail -n 80 /var/log/mysql/error.log; crm service status db; true";
        for (node, name) in NAMES.into_iter().enumerate() {
            eprintln!("---- {name}: server\n{}", self.ask(node, show).unwrap_or_default());
        }
    }
}

pub(super) fn numbers(text: &str) -> SortedSet<u64> {
    text.lines().map(|line| line.parse().expect(line)).collect()
}

/// Adds the accounts and the table to the data directory that Debian's package has made.
fn create_shop(node: &mut Machine) {
    node.spawn(&format!(
        "exec mariadbd --defaults-file=/etc/mysql/shop.cnf --user=mysql --datadir={DATADIR} \
         --socket=/run/mysqld/mysqld.sock"
    ))
    .unwrap();
    node.until(&format!("[ -S /run/mysqld/mysqld.sock ] && {LOCAL} -e 'DO 1'"), LONG).unwrap();
    node.ok(&format!("{LOCAL} -e \"{SHOP} SHUTDOWN\"")).unwrap();
    node.until("! pgrep -x -r D,R,S mariadbd", LONG).unwrap();
}
