//! The commands of the MariaDB how-to, with Debian's paths and option files.

use super::{LIMIT, Pair, shell};
use crate::how_to::commands;
use crate::support::{A_WHILE, HEARTBEAT, TWO, holds, patient, wait_whole};
use crm_tests::layouts::without_uplink;
use crm_tests::namespaces::{Laboratory, Options};
use std::cell::RefCell;

const PAGE: &str = include_str!("../../../../docs/how-to/operate-a-mariadb-pair.md");
const LAYOUT: &str = include_str!("../../../../docs/layouts/mariadb.yaml");
const READERS: &str = "10.77.0.101";

/// The nodes have no systemd, so these stand in for the package's unit.
const START: &str = "mariadbd --user=mysql >/var/log/mariadb.out 2>&1 & \
    until mariadb-admin --silent ping; do sleep 0.2; done";
const STOP: &str = "mariadb-admin shutdown; while pgrep -xr D,R,S mariadbd; do sleep 0.2; done";
/// Only one version is installed, so the tables are marked as older in place of an upgrade.
const INSTALL: &str = "echo 10.5.0-MariaDB | tee /var/lib/mysql/mysql_upgrade_info \
    >/var/lib/mysql/mariadb_upgrade_info; chown mysql: /var/lib/mysql/*_upgrade_info";

/// Gives a node its own directories.
fn mount(lab: &Laboratory, node: &str) {
    let disk = lab.node(node).disk.display();
    let script = format!(
        "test -d {disk}/etc-mysql || cp -rL /etc/mysql {disk}/etc-mysql
        mount --bind {disk}/etc-mysql /etc/mysql
        for at in lib/mysql log backups; do
            install -d -o mysql {disk}/var/$at; mount --bind {disk}/var/$at /var/$at
        done
        install -d -o mysql /var/log/mysql /run/mysqld /run/lock/mysqld /run/resource-agents
        for at in mysqld resource-agents; do mount -t tmpfs -o uid=mysql,mode=755 run /run/$at; done
        ln -s /run/mysqld/mysqld.sock /run/lock/mysqld/socket"
    );
    shell(lab, node, &script);
}

/// Puts the laboratory's addresses and paths into a text of the manual.
fn localised(text: &str) -> String {
    text.replace("192.0.2.", "10.77.0.").replace("/etc/crm/mariadb.", "/etc/mysql/mariadb.")
}

impl Pair {
    /// Both servers run as the package leaves them, and that of alpha has the application's table.
    fn packaged() -> Pair {
        let mut lab = Laboratory::new(Options::new(TWO, 1));
        for node in TWO {
            mount(&lab, node);
            let script = format!(
                "printf '%s\\n' [mysqld] innodb_buffer_pool_size=32M innodb_log_file_size=16M \
                    tmpdir=/run/mysqld skip_name_resolve >/etc/mysql/mariadb.conf.d/80-small.cnf
                mariadb-install-db --user=mysql --skip-test-db; {START}"
            );
            shell(&lab, node, &script);
        }
        let schema = "CREATE DATABASE shop; CREATE TABLE shop.orders (number INT PRIMARY KEY); \
            CREATE USER app; GRANT ALL ON shop.* TO app";
        shell(&lab, "alpha", &format!("mariadb -e '{schema}'"));

        let (nodes, fencing) = (lab.nodes_yaml(), lab.fencing_yaml("5s", "300ms"));
        lab.found(&patient(&format!("cluster: lab\n{nodes}{HEARTBEAT}{fencing}")));
        Pair { lab, orders: RefCell::default() }
    }

    fn adopted() -> Pair {
        let pair = Pair::packaged();
        let service = &LAYOUT[LAYOUT.find("services:").expect("the layout's service")..];
        pair.edit(|text| format!("{text}{}", without_uplink(service)));
        pair.follow("Adopt a running server");
        pair.wait_roles("alpha", "beta");
        pair
    }

    fn edit(&self, change: impl FnOnce(String) -> String) {
        let alpha = self.lab.node("alpha");
        let text = localised(&change(alpha.crm(&["config"])));
        std::fs::write(alpha.etc("cluster.yaml"), text).expect("written");
    }

    fn follow(&self, heading: &str) {
        self.type_in(&commands(PAGE, heading));
    }

    fn type_in(&self, commands: &[(&str, &str)]) {
        for (node, command) in commands {
            let command = localised(command)
                .replace("systemctl disable --now mariadb", STOP)
                .replace("systemctl restart mariadb", &format!("{STOP}; {START}"))
                .replace("systemctl disable mariadb", "true")
                .replace("apt-get install mariadb-server mariadb-backup", INSTALL);
            let asks = command.starts_with("crm service") || command.starts_with("crm apply");
            let command = if asks { format!("{command} --yes") } else { command };
            let done = self.lab.node(node).run("bash", &["-eo", "pipefail", "-c", &command]);
            let (said, logs) = (done.stdout + &done.stderr, self.lab.logs());
            assert_eq!(done.code, 0, "{node}: {command}\n{said}\n{logs}");
        }
    }

    fn wait_roles(&self, primary: &str, replica: &str) {
        self.lab.wait_running("writers", primary);
        self.wait_standby(replica);
        self.lab.wait("the replica is in sync", LIMIT, |lab| {
            let service = lab.view().and_then(|mut status| status.services.pop()?.managed);
            service.is_some_and(|service| service.is_current(&replica.into()))
        });
    }

    /// Returns how many orders have been tried so far.
    fn add_orders(&self) -> usize {
        (0..10).for_each(|_| assert!(self.order().is_some()));
        self.orders.borrow().len()
    }

    /// The node serves the acknowledged ones among the first `count` orders, and no later one.
    fn assert_restored(&self, node: &str, count: usize) {
        self.lab.wait_running("writers", node);
        assert_eq!(self.orders_on(node).last(), Some(&(count - 1)));
        self.orders.borrow_mut()[count..].fill(false);
        assert_eq!(self.missing_on(node), [0; 0]);
    }

    /// Returns how many orders the backup has.
    fn back_up(&self) -> usize {
        let count = self.add_orders();
        self.lab.wait("beta has the orders", LIMIT, |_| self.missing_on("beta").is_empty());
        shell(&self.lab, "beta", "rm -rf /var/backups/mariadb");
        self.follow("Back up");
        count
    }

    /// Replaces beta's data by the backup. Returns the commands that the page has after that.
    fn copy_back(&self) -> Vec<(&'static str, &'static str)> {
        let mut restore = commands(PAGE, "Restore");
        let adoption = restore.iter().position(|(_, it)| it.starts_with("crm service adopt"));
        let rest = restore.split_off(adoption.expect("the command"));
        self.type_in(&restore);
        rest
    }
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn a_backup_of_the_replica_is_restored_and_rolled_forward_across_a_failover() {
    let mut pair = Pair::adopted();
    let count = pair.back_up();
    pair.add_orders();
    pair.follow("Restore");
    pair.assert_restored("beta", count);
    pair.wait_roles("beta", "alpha");
    pair.switch_over("alpha", "beta");
    pair.wait_roles("alpha", "beta");

    pair.back_up();
    pair.add_orders();
    pair.fails_over("power cut", "beta", || pair.lab.power_off("alpha"));
    pair.lab.power_on("alpha");
    mount(&pair.lab, "alpha");
    pair.lab.node_mut("alpha").start_daemon(&[]);
    wait_whole(&pair.lab);
    pair.wait_roles("beta", "alpha");

    // The log has times in whole seconds.
    let count = pair.add_orders();
    let moment = pair.ask_node("beta", "SELECT NOW() + INTERVAL 1 SECOND; DO SLEEP(1)");
    pair.ask_address("DELETE FROM orders").expect("the mistake");
    pair.add_orders();

    let rest = pair.copy_back();
    let page = PAGE.replace("2026-03-01 12:00:00", &moment.expect("the time"));
    pair.type_in(&commands(&page, "Restore to a point in time"));
    pair.type_in(&rest);
    pair.assert_restored("beta", count);
    pair.wait_roles("beta", "alpha");
    pair.switch_over("alpha", "beta");
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn r30_a_restored_primary_waits_for_a_choice_and_a_new_disk_does_not() {
    let pair = Pair::adopted();
    let beta = pair.lab.node("beta");
    let count = pair.back_up();
    pair.switch_over("beta", "alpha");
    pair.wait_roles("beta", "alpha");
    let choose_the_backup = || {
        pair.lab.wait("the status names the choice", LIMIT, |_| {
            beta.run("crm", &["status"]).stdout.contains("keeps the older data")
        });
        pair.lab.wait("alpha has answered", LIMIT, |_| pair.copy("alpha").data_position.is_some());
        pair.lab.beats("beta", A_WHILE);
        assert_eq!(pair.order(), None);

        beta.crm(&["service", "promote", "db", "beta", "--yes", "--no-wait"]);
        pair.assert_restored("beta", count);
        pair.wait_roles("beta", "alpha");
    };
    pair.copy_back();
    beta.run("crm", &["start", "db", "--no-wait"]);
    choose_the_backup();

    // The replica keeps running, and no status check need see the restore.
    beta.crm(&["maintenance", "on", "db"]);
    shell(&pair.lab, "beta", STOP);
    let mut by_hand = commands(PAGE, "Restore");
    by_hand.retain(|(_, command)| !command.starts_with("crm "));
    pair.type_in(&by_hand);
    beta.crm(&["maintenance", "off", "db"]);
    choose_the_backup();

    beta.crm(&["stop", "db"]);
    let reinstall = "find /var/lib/mysql -mindepth 1 -delete; \
        mariadb-install-db --user=mysql --skip-test-db --skip-log-bin";
    shell(&pair.lab, "beta", reinstall);
    pair.fails_over("a new disk", "alpha", || drop(beta.run("crm", &["start", "db", "--no-wait"])));
}

#[test]
#[ignore = "takes minutes: tests/run replicas"]
fn options_the_password_tls_and_the_version_change_without_losing_an_order() {
    let pair = Pair::adopted();
    let back_to_alpha = || {
        let (primary, _) = pair.lab.place("db").expect("a primary");
        pair.wait_roles(&primary, if primary == "alpha" { "beta" } else { "alpha" });
        pair.lab.node("alpha").crm(&["migrate", "db", "alpha"]);
        pair.wait_roles("alpha", "beta");
    };
    pair.follow("Change an option");
    for node in TWO {
        assert_eq!(pair.ask_node(node, "SELECT @@max_connections").as_deref(), Some("300"));
    }
    back_to_alpha();

    pair.follow("Rotate the password");
    pair.switch_over("beta", "alpha");
    back_to_alpha();

    issue_certificates(&pair.lab);
    let line = |key: &str| PAGE.lines().map(str::trim).find(|it| it.starts_with(key)).expect(key);
    pair.edit(|text| {
        let agent = "    agent: mysql\n";
        text.replace(agent, &format!("{agent}    {}\n", line("sslrootcert:")))
            .replace("groups:\n", &format!("groups:\n  {}\n", line("readers:")))
    });
    pair.follow("Add TLS and a readers' address");
    back_to_alpha();
    pair.lab.wait("the replica has the readers", LIMIT, |lab| holds(lab.node("beta"), READERS));
    let is_verified = "mariadb -e 'SHOW SLAVE STATUS\\G' | grep 'Verify_Server_Cert: Yes'";
    shell(&pair.lab, "beta", is_verified);

    for (node, primary) in [("beta", "alpha"), ("alpha", "beta")] {
        pair.type_in(&commands(&PAGE.replace("beta", node), "Upgrade the major version"));
        pair.wait_roles(primary, node);
        shell(&pair.lab, node, "grep -v ^10.5.0 /var/lib/mysql/*_upgrade_info");
    }
    assert_eq!(pair.missing_on("beta"), [0; 0]);
}

fn issue_certificates(lab: &Laboratory) {
    let new_key = "-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes";
    let ca = lab.directory.join("ca").display().to_string();
    let authority = format!("openssl req -x509 {new_key} -subj /CN=ca -days 900");
    shell(lab, "alpha", &format!("{authority} -keyout {ca}.key -out {ca}.crt"));
    for node in TWO {
        let script = format!(
            "mkdir /etc/mysql/tls; cd /etc/mysql/tls; cp {ca}.crt .
            echo subjectAltName=IP:{} >names
            openssl req {new_key} -subj /CN={node} -keyout server.key | openssl x509 -req \
                -CA {ca}.crt -CAkey {ca}.key -days 825 -extfile names -out server.crt
            chown mysql server.key",
            lab.address(node, 0)
        );
        shell(lab, node, &script);
    }
}
