//! The pair with Debian's paths and tools, on which the commands of the manual's pages run as they
//! are written.

use crate::how_to::commands;
use crate::support::TWO;
use crm_collections::SortedMap;
use crm_tests::namespaces::{Disk, Options};
use crm_tests::postgresql::{LIMIT, PASSWORD, Pair};
use std::fs;

const LAYOUT: &str = include_str!("../../../../docs/layouts/postgresql.yaml");

pub(crate) struct Debian {
    pub(crate) pair: Pair,
    /// Empty if the nodes keep their data in folders.
    pub(crate) disks: SortedMap<&'static str, Disk>,
}

impl Debian {
    /// Each node has the cluster `main`. That of alpha runs, with the roles and the table `t`.
    pub(crate) fn install(options: Options) -> Debian {
        Debian { pair: Pair::without_database(options), disks: SortedMap::new() }
            .with_clusters("--data-checksums")
    }

    /// The same without checksums, as the package makes it, and on disks that can fill up.
    pub(crate) fn install_on_disks(options: Options) -> Debian {
        let pair = Pair::without_database(options);
        let disks = TWO.iter().map(|name| (*name, Disk::ext4(&pair.lab.node(name).disk, 3000)));
        Debian { disks: disks.collect(), pair }.with_clusters("")
    }

    pub(crate) fn version(&self) -> &str {
        self.pair.servers.programs.rsplit('/').nth(1).expect("a version")
    }

    /// The nodes share `/dev/shm`, in which a server that is killed would leave its files.
    fn with_clusters(self, options: &str) -> Debian {
        let (debian, version) = (&self, self.version());
        for name in TWO {
            debian.mount(name);
            debian.run(
                name,
                &format!(
                    "
                pg_createcluster --start-conf manual --locale C.UTF-8 {version} main -- -N {options}
                ln -s {version}/main /var/lib/postgresql/main
                cd /etc/postgresql/{version}/main
                pg_conftool {version} main set listen_addresses '*'
                pg_conftool {version} main set dynamic_shared_memory_type mmap
                echo 'host all client 10.77.0.0/16 trust' >>pg_hba.conf"
                ),
            );
        }
        debian.run("alpha", &format!("pg_ctlcluster {version} main start"));
        debian.sql("alpha", &format!(
            "CREATE ROLE replicator LOGIN REPLICATION PASSWORD '{PASSWORD}'; CREATE ROLE client LOGIN; \
             CREATE TABLE t (n bigint); GRANT ALL ON t TO client"
        ));
        self
    }

    /// A pair that crm manages.
    pub(crate) fn managed() -> Debian {
        let mut debian = Debian::install(Options::new(TWO, 1));
        debian.manage(&debian.configuration(true));
        debian
    }

    pub(crate) fn manage(&mut self, configuration: &str) {
        for name in TWO {
            self.run(
                name,
                &format!(
                    "
                cd /etc/postgresql/*/main
                echo 'host all,replication replicator 10.77.0.0/16 scram-sha-256' >>pg_hba.conf
                su - postgres -c 'umask 077; echo \"*:*:*:replicator:{PASSWORD}\" >.pgpass'"
                ),
            );
        }
        self.sql("alpha", "ALTER ROLE replicator SUPERUSER; SELECT pg_reload_conf()");
        self.pair.lab.found(configuration);
        if !self.disks.is_empty() {
            // It offers the settings that a rewind needs, and asks for a restart.
            let lab = &self.pair.lab;
            lab.wait("both have reported", LIMIT, |_| self.pair.service().copies.len() == 2);
            let restart = format!("pg_ctlcluster {} main restart", self.version());
            self.run("alpha", &format!("! crm service init pg --yes; {restart}"));
        }
        self.pair.init();
    }

    pub(crate) fn configuration(&self, with_service: bool) -> String {
        let (_, service) = LAYOUT.split_once("services:").expect("the manual's service");
        let service = crm_tests::layouts::without_uplink(service).replace("192.0.2.", "10.77.0.");
        let service =
            format!("services:{}", service.replace("/15/", &format!("/{}/", self.version())));
        let (nodes, devices) = (self.pair.lab.nodes_yaml(), self.pair.protection_yaml());
        format!("cluster: lab\n{nodes}{devices}{}", if with_service { &service } else { "" })
    }

    /// Gives a node its own directories. Only the backup repository is shared.
    fn mount(&self, name: &str) {
        let (disk, lab) =
            (self.pair.lab.node(name).disk.display(), self.pair.lab.directory.display());
        if let Some(Disk { device, .. }) = self.disks.get(name) {
            let (device, home) = (device.display(), &self.pair.servers.home);
            self.run(name, &format!("mount {device} {disk}/postgresql; mount {device} {home}"));
        }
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

    pub(crate) fn configure_pgbackrest(&self, text: &str) {
        let path = self.pair.lab.directory.join("pgbackrest.conf");
        // The nodes share /tmp.
        let text = text.replace("[global]", "[global]\nlock-path=/run/postgresql");
        fs::write(&path, text).expect("pgbackrest.conf");
        for name in TWO {
            self.run(name, &format!("mount --bind {} /etc/pgbackrest.conf", path.display()));
        }
    }

    /// Adds a version from `tests/postgresql-versions` to Debian's.
    pub(crate) fn install_version(&self, version: &str) {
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

    pub(crate) fn power_on(&self, name: &str) {
        self.pair.power_on(name);
        self.mount(name);
    }

    pub(crate) fn boot(&mut self, name: &str) {
        self.power_on(name);
        self.pair.lab.node_mut(name).start_daemon(&[]);
    }

    /// Runs the commands in one section of a page, on the nodes that its comments name.
    pub(crate) fn follow(&self, page: &str, heading: &str) {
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
    pub(crate) fn run(&self, name: &str, script: &str) -> String {
        let node = self.pair.lab.node(name);
        let done = node.run("sh", &["-ec", &format!("cd /; {script}")]);
        let logs = || {
            node.run("sh", &["-c", "tail -n 30 /var/log/postgresql/*.log"]).stdout
                + &self.pair.lab.logs()
        };
        assert_eq!(done.code, 0, "{name}: {script}: {}{}\n{}", done.stdout, done.stderr, logs());
        done.stdout.trim().to_owned()
    }

    pub(crate) fn sql(&self, name: &str, statement: &str) -> String {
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
