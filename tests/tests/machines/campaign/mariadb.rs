//! Debian's MariaDB with `sync: on` on two light machines, and a third with its clients.

use std::time::Duration;

use crm_collections::SortedSet;
use crm_tests::campaign::Outcome::MayWait;
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{
    self, Alerts, Campaign, NAMES, Replication, Side, Site, Step, Times, Verdict, Write, steps,
};
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};
use crm_tests::random::Draw;
use serde_json::Value;

use super::alertmanager::Alertmanager;
use super::sql_client::{self, SqlClient};
use crate::minimal_nodes::{SERVICE, found, spawn_daemon};

/// A recovery or a new copy on an emulated processor.
const LONG: Duration = Duration::from_secs(300);
const DATADIR: &str = "/var/lib/mysql";
const SOCKET: &str = "-S /run/mysqld/mysqld.sock";

/// The replica's firewall drops the replication, and both servers believe that they are connected.
const DROP_REPLICATION: &str = "nft 'table ip fault { chain in { \
    type filter hook input priority 0; tcp sport 3306 drop; }; }'";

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
    socket: /run/mysqld/mysqld.sock
    password_file: /etc/crm/db.password
groups:
  writers: {follow: db primary, resources: [vip: 10.9.0.100/24]}
";

/// Those of docs/layouts/mariadb.md. The machines have no journal that would take the log.
const OPTIONS: &str = "[mysqld]
bind_address=*
log_bin=binlog
log_error=/var/log/mysql/error.log
";

const SHOP: &str = "CREATE USER repl@'%' IDENTIFIED BY 'secret';
GRANT REPLICATION SLAVE, CONNECTION ADMIN ON *.* TO repl@'%';
CREATE DATABASE shop;
CREATE TABLE shop.orders (id INT PRIMARY KEY) ENGINE=InnoDB;
CREATE USER app@'%';
GRANT INSERT, SELECT ON shop.* TO app@'%';";

/// What systemd would do at each boot.
const RUN_DIRECTORY: &str = "install -d -o mysql /run/mysqld";

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_on_a_mariadb_pair() {
    campaign::run("mariadb-machines", 20, || MariadbSite::new(false));
}

pub(super) struct MariadbSite {
    nodes: [Machine; 2],
    machine_of_clients: Machine,
    clients: SqlClient,
    pager: Option<Alertmanager>,
    // Ends last.
    lab: Laboratory,
}

impl MariadbSite {
    /// Hands the database on alpha to the cluster, which copies it to beta, and starts the clients.
    pub(super) fn new(has_pager: bool) -> Self {
        let mut lab = Laboratory::new().unwrap();
        let mut machine = |name| {
            let mut machine = lab.machine(&Specification::light_services(name)).unwrap();
            machine.power_on().unwrap();
            machine
        };
        let (mut nodes, mut machine_of_clients) = (NAMES.map(&mut machine), machine("client"));
        let pager = has_pager.then(|| Alertmanager::start(&mut lab));

        for (id, node) in (1..).zip(&mut nodes) {
            let file = "/etc/mysql/mariadb.conf.d/70-pair.cnf";
            node.write_file(file, &format!("{OPTIONS}server_id={id}\n")).unwrap();
            node.ok(&format!("{RUN_DIRECTORY} /var/log/mysql && mkdir -p /etc/crm")).unwrap();
            node.ok("umask 077; echo secret >/etc/crm/db.password").unwrap();
        }
        create_shop(&mut nodes[0]);
        nodes[1].ok(&format!("find {DATADIR} -mindepth 1 -delete")).unwrap();
        let alerts = pager.as_ref().map(Alertmanager::yaml).unwrap_or_default();
        found(&mut nodes, &format!("{CONFIGURATION}{alerts}"));
        on_both(&mut nodes, |node| node.ok("sync").map(drop)).unwrap();
        println!("{}", nodes[0].until("crm service init db --yes", LONG).unwrap());
        nodes.iter_mut().filter(|_| has_pager).for_each(Alertmanager::start_sender);

        let arguments = format!("{SERVICE} 3306 app 1 4 own");
        let clients = SqlClient::start(&mut machine_of_clients, &[arguments]);
        Self { nodes, machine_of_clients, clients, pager, lab }
    }
}

impl Site for MariadbSite {
    const GROUPS: &[&str] = &["db", "writers"];
    const OVERLAPS: usize = 0;
    const HAS_READABLE_STANDBY: bool = true;

    fn steps(&self) -> Vec<Step<Self>> {
        let mut all = vec![
            steps::blackout(),
            super::cut_all_links(|site: &Self| &site.lab),
            power_cut_while_commits_wait(),
        ];
        for side in [Owner, Standby] {
            all.extend([steps::power_cut(side), crash(side)]);
        }
        all.into_iter().map(|step| step.after(rush)).collect()
    }

    fn times(&self) -> Times {
        super::times(LONG.as_secs() / 6)
    }

    fn replication(&self) -> Replication {
        Replication::Synchronous
    }

    fn is_on(&self, node: usize) -> bool {
        self.nodes[node].is_on()
    }

    fn power_on(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        let booted = node.power_on().and_then(|()| node.ok(RUN_DIRECTORY));
        let started = booted.and_then(|_| spawn_daemon(node));
        assert!(started.is_ok() || !node.is_on(), "{started:?}");
        if self.pager.is_some() {
            Alertmanager::start_sender(node);
        }
    }

    fn power_off(&mut self, node: usize) {
        self.nodes[node].power_cut().unwrap();
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        super::run(&mut self.nodes[node], script)
    }

    fn take_writes(&mut self) -> Vec<Write> {
        self.clients.take_writes(&mut self.machine_of_clients)
    }

    fn take_other_rows(&mut self) -> Vec<Write> {
        self.clients.take_other_rows()
    }

    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        sql_client::rows(&mut self.nodes[node], SOCKET)
    }

    fn heal(&mut self) {
        super::heal_links(&self.lab);
    }

    /// The judge of the rows has shown that none of these transactions was acknowledged.
    fn repair(&mut self, owner: usize, status: &Value) -> Result<(), String> {
        if status["problems"].to_string().contains("transactions-lost") {
            self.run(1 - owner, &format!("rm {DATADIR}/.crm/lost/*"));
        }
        Ok(())
    }

    fn alerts(&mut self) -> Alerts {
        self.pager.as_mut().map(Alertmanager::alerts).unwrap_or_default()
    }

    fn log(&self, node: usize) -> String {
        self.nodes[node].console()
    }
}

/// The fault comes among commits at full speed.
fn rush(campaign: &mut Campaign<MariadbSite>) -> Verdict {
    campaign.site.machine_of_clients.spawn("touch /run/rush; sleep 5; rm /run/rush").unwrap();
    let time = campaign.rng.milliseconds(1000, 2500);
    campaign.wait_write(time)
}

fn crash(side: Side) -> Step<MariadbSite> {
    let name = format!("crash of the {side}");
    Step::<MariadbSite>::new(name, side, steps::without(side), |it, node| {
        it.order(node, "pkill -9 -x mariadbd")
    })
}

/// The power fails while commits wait, or just after they have stopped waiting. The replica must
/// not take over if the primary was allowed to go on without it.
fn power_cut_while_commits_wait() -> Step<MariadbSite> {
    let step = Step::<MariadbSite>::new(
        "dropped replication and a power cut",
        Owner,
        MayWait,
        |it, node| {
            it.order(1 - node, DROP_REPLICATION)?;
            std::thread::sleep(it.rng.milliseconds(0, 10_000));
            it.cut_power(node);
            it.order(1 - node, "nft delete table ip fault")?;
            let _ = it.wait_at_most(Duration::from_secs(30), "", |it| it.owner() != node);
            Ok(())
        },
    );
    step.untimed()
}

/// Adds the accounts and the table to the data directory that Debian's package has made.
fn create_shop(node: &mut Machine) {
    node.spawn("exec mariadbd --user=mysql").unwrap();
    node.until(&format!("mariadb {SOCKET} -e 'DO 1'"), LONG).unwrap();
    node.ok(&format!("mariadb {SOCKET} -e \"{SHOP} SHUTDOWN\"")).unwrap();
    node.until("! pgrep -x -r D,R,S mariadbd", LONG).unwrap();
}
