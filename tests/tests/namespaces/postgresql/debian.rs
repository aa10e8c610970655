//! The pair with Debian's paths and tools, on which the commands of the manual's pages run as they
//! are written.

use crate::how_to::commands;
use crate::support::TWO;
use crm_tests::namespaces::Options;
use crm_tests::postgresql::{PASSWORD, Pair};
use std::fs;

const LAYOUT: &str = include_str!("../../../../docs/layouts/postgresql.yaml");

pub(super) struct Debian {
    pub(super) pair: Pair,
}

impl Debian {
    /// Each node has the cluster `15/main`. That of alpha runs, with the roles and the table `t`.
    pub(super) fn install(options: Options) -> Debian {
        let debian = Debian { pair: Pair::without_database(options) };
        for name in TWO {
            debian.mount(name);
            debian.run(name, "
                pg_createcluster --start-conf manual --locale C.UTF-8 15 main -- --no-sync --data-checksums
                ln -s 15/main /var/lib/postgresql/main
                pg_conftool 15 main set listen_addresses '*'
                pg_conftool 15 main set shared_buffers 16MB
                pg_conftool 15 main set dynamic_shared_memory_type mmap
                echo 'host all client 10.77.0.0/16 trust' >>/etc/postgresql/15/main/pg_hba.conf");
        }
        debian.run("alpha", "pg_ctlcluster 15 main start");
        debian.sql("alpha", &format!(
            "CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}'; CREATE ROLE client LOGIN; \
             CREATE TABLE t (n bigint); GRANT ALL ON t TO client"
        ));
        debian
    }

    /// A pair that crm manages.
    pub(super) fn managed() -> Debian {
        let mut debian = Debian::install(Options::new(TWO, 1));
        for name in TWO {
            debian.run(name, &format!("
                echo 'host all,replication replicator 10.77.0.0/16 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
                su - postgres -c 'umask 077; echo \"*:*:*:replicator:{PASSWORD}\" >.pgpass'"));
        }
        debian.sql("alpha", "ALTER ROLE replicator SUPERUSER; SELECT pg_reload_conf()");
        let configuration = debian.configuration(true);
        debian.pair.lab.found(&configuration);
        debian.pair.init();
        debian
    }

    pub(super) fn configuration(&self, with_service: bool) -> String {
        let (_, service) = LAYOUT.split_once("services:").expect("the manual's service");
        let service = format!(
            "services:{}",
            crm_tests::layouts::without_uplink(service).replace("192.0.2.", "10.77.0.")
        );
        let (nodes, devices) = (self.pair.lab.nodes_yaml(), self.pair.protection_yaml());
        format!("cluster: lab\n{nodes}{devices}{}", if with_service { &service } else { "" })
    }

    /// Gives a node its own directories. Only the backup repository is shared.
    fn mount(&self, name: &str) {
        let (disk, lab) =
            (self.pair.lab.node(name).disk.display(), self.pair.lab.directory.display());
        self.run(name, &format!("
            own() {{ install -d -o postgres -g postgres $1; [ ! -d $2 ] || mount --bind $1 $2; }}
            own {disk}/postgresql /var/lib/postgresql
            own {disk}/etc-postgresql /etc/postgresql
            own {disk}/etc-patroni /etc/patroni
            own {disk}/var-log /var/log/postgresql
            own {disk}/var-log /var/log/pgbackrest
            own {lab}/repository /var/lib/pgbackrest
            mkdir -p /run/postgresql
            mount -t tmpfs -o uid=postgres,mode=755 run /run/postgresql
            [ ! -e {lab}/pgbackrest.conf ] || mount --bind {lab}/pgbackrest.conf /etc/pgbackrest.conf"));
    }

    pub(super) fn configure_pgbackrest(&self, text: &str) {
        let path = self.pair.lab.directory.join("pgbackrest.conf");
        // The nodes share /tmp.
        let text = text.replace("[global]", "[global]\nlock-path=/run/postgresql");
        fs::write(&path, text).expect("pgbackrest.conf");
        for name in TWO {
            self.run(name, &format!("mount --bind {} /etc/pgbackrest.conf", path.display()));
        }
    }

    /// Adds a version from `tests/postgresql-versions` to Debian's.
    pub(super) fn install_version(&self, version: &str) {
        let root = std::env::var("CRM_POSTGRESQL_ROOT").unwrap_or("/opt/crm-postgresql".to_owned());
        for name in TWO {
            let all = self.pair.lab.node(name).disk.join("versions").display().to_string();
            self.run(
                name,
                &format!(
                    "
                test -x {root}/{version}/bin/pg_upgrade
                mkdir -p {all}/15 {all}/{version}
                ln -s {root}/{version}/bin {all}/{version}/bin
                mount --bind /usr/lib/postgresql/15 {all}/15
                mount --rbind {all} /usr/lib/postgresql"
                ),
            );
        }
    }

    pub(super) fn boot(&mut self, name: &str) {
        self.pair.power_on(name);
        self.mount(name);
        self.pair.lab.node_mut(name).start_daemon(&[]);
    }

    /// Runs the commands in one section of a page, on the nodes that its comments name.
    pub(super) fn follow(&self, page: &str, heading: &str) {
        commands(page, heading).into_iter().for_each(|(name, it)| self.type_in(name, it));
    }

    /// Fills in the laboratory's values, and answers questions. The nodes have neither systemd nor
    /// ssh.
    fn type_in(&self, name: &str, command: &str) {
        let lab = &self.pair.lab;
        let theirs = format!("cp -a {}/etc-postgresql", lab.node("alpha").disk.display());
        let command = command
            .replace("192.0.2.", "10.77.0.")
            .replace("PASSWORD", PASSWORD)
            .replace("/etc/crm/cluster.yaml", &lab.node(name).etc("cluster.yaml").to_string_lossy())
            .replace("rsync -a alpha:/etc/postgresql", &theirs)
            .replace("systemctl daemon-reload", "true")
            .replace("systemctl disable --now patroni", STOP_PATRONI);
        let asks = command.starts_with("crm service") || command == "crm apply";
        let consent = if asks { " --yes" } else { "" };
        self.run(name, &format!("{command}{consent}"));
    }

    /// Runs a script as root. It must succeed.
    pub(super) fn run(&self, name: &str, script: &str) -> String {
        let node = self.pair.lab.node(name);
        let done = node.run("sh", &["-ec", &format!("cd /; {script}")]);
        let logs = || {
            node.run("sh", &["-c", "tail -n 30 /var/log/postgresql/*.log"]).stdout
                + &self.pair.lab.logs()
        };
        assert_eq!(done.code, 0, "{name}: {script}: {}{}\n{}", done.stdout, done.stderr, logs());
        done.stdout.trim().to_owned()
    }

    pub(super) fn sql(&self, name: &str, statement: &str) -> String {
        self.run(
            name,
            &format!(
                "runuser -u postgres -- psql -XAtq -h /run/postgresql -p 5432 -c \"{statement}\""
            ),
        )
    }
}

/// As its unit does with `KillMode=process`.
const STOP_PATRONI: &str = "pid=$(cat /run/postgresql/patroni.pid); kill $pid; \
    while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.1; done";
