//! The two kinds of servers: how to install them, read their rows and break their replication.

use crate::mariadb::{self, shell};
use crate::support::{Agent, HEARTBEAT, TWO, WEB, patient};
use crm_tests::namespaces::{Laboratory, Options};
use std::process::Command;

/// Each node mounts its own disk here.
pub(super) const REDIS_AT: &str = "/var/lib/redis";
/// What docs/layouts/redis.md adds to the packaged `redis.conf`.
const REDIS_LAYOUT: &str =
    "bind * -::*\nrequirepass secret\nmasterauth secret\nrepl-ping-replica-period 1\n";

/// A stream with a pending entry, an expiry, a function, another database, and a binary key.
const AWKWARD_KEYS: &str = r##"XGROUP CREATE jobs workers $ MKSTREAM
XADD jobs 1-1 a b
XREADGROUP GROUP workers one STREAMS jobs >
SET session x EX 86400
FUNCTION LOAD "#!lua name=shop\nredis.register_function{function_name='seven', callback=function() return 7 end, flags={'no-writes'}}"
SELECT 5
EVAL "for n = 1, 5000 do redis.call('HSET', KEYS[1], n, n) end" 1 wide
SET "\x00\xff\r\nkey" 1
"##;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Mariadb,
    Redis,
}

/// A way to break the replication while the heartbeats go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Break {
    /// A firewall drops the packets, and both servers believe that they are connected.
    Silent,
    /// The replica has no connection, and tries in vain to get one.
    Reconnecting,
    /// An operator has stopped the replication, or has set a wrong password.
    Misconfigured,
}

/// What happens to the files of a node while it is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Damage {
    Wipe,
    /// An older backup of the same node replaces them.
    Restore,
}

/// `CRM_REDIS=valkey` chooses that server.
fn flavour() -> String {
    std::env::var("CRM_REDIS").unwrap_or("redis".to_owned())
}

impl Kind {
    /// A cluster with the service `db`. `more` has further settings for Redis.
    pub(super) fn install(self, options: Options, agent: Agent, more: &str) -> Laboratory {
        if self == Kind::Mariadb {
            return mariadb::installed_as_packaged(options, agent);
        }
        let mut lab = Laboratory::new(options);
        let packaged = std::fs::read_to_string(format!("/etc/{0}/{0}.conf", flavour()));
        // Valkey's paths become those of Redis.
        let packaged = packaged.expect("the packaged settings").replace("/valkey", "/redis");
        let settings = [&packaged, REDIS_LAYOUT, more].concat();
        for node in TWO {
            self.mount_disk(&lab, node);
            std::fs::write(lab.node(node).disk.join("redis/redis.conf"), &settings)
                .expect("written");
        }
        let parameters = match agent {
            Agent::OcfName => "agent: ocf:heartbeat:redis, rundir: /run/lock/redis".to_owned(),
            Agent::BuiltIn(_) => format!(
                "agent: redis, program: {}, socket: /run/lock/redis/redis.sock, \
                 pid_file: /run/lock/redis/redis.pid",
                self.program()
            ),
        };
        lab.found(&patient(&format!(
            "cluster: lab\n{}{HEARTBEAT}{}services:\n\
             \x20 db: {{{parameters}, sync: off, user: root, \
             config: {REDIS_AT}/redis.conf}}\n\
             groups:\n  writers: {{follow: db primary, resources: [vip: {WEB}/24]}}\n",
            lab.nodes_yaml(),
            lab.fencing_yaml("5s", "300ms"),
        )));
        lab
    }

    pub(super) fn mount_disk(self, lab: &Laboratory, node: &str) {
        let folder = lab.node(node).disk.join("redis").display().to_string();
        let mount = format!("for at in {REDIS_AT} /var/log/redis; do mount -B {folder} $at; done");
        match self {
            Kind::Mariadb => mariadb::mount_disk(lab, node),
            Kind::Redis => shell(lab, node, &format!("mkdir -p {folder}; {mount}")),
        }
    }

    /// Runs a script in the node's data directory, also while the node is off. `$backup` is a
    /// directory beside it.
    fn in_data_directory(self, lab: &Laboratory, node: &str, script: &str) {
        let disk = &lab.node(node).disk;
        let mut shell = Command::new("sh");
        shell.current_dir(disk.join(self.either("mysql/data", "redis")));
        let done = shell.env("backup", disk.join("backup")).args(["-ec", script]).status();
        assert!(done.expect("a shell").success(), "{script}");
    }

    /// Copies the files of a running server, as a snapshot of its volume would.
    pub(super) fn back_up(self, lab: &Laboratory, node: &str) {
        shell(lab, node, &format!("pkill -STOP -x {}", self.program()));
        self.in_data_directory(lab, node, "rm -rf $backup; cp -a . $backup");
        shell(lab, node, &format!("pkill -CONT -x {}", self.program()));
    }

    pub(super) fn damage(self, lab: &Laboratory, node: &str, how: Damage) {
        self.in_data_directory(lab, node, "find . -mindepth 1 ! -name redis.conf -delete");
        if how == Damage::Restore {
            self.in_data_directory(lab, node, "cp -a $backup/. .");
        }
    }

    pub(super) fn either<T>(self, mariadb: T, redis: T) -> T {
        if self == Kind::Mariadb { mariadb } else { redis }
    }

    pub(super) fn port(self) -> u16 {
        self.either(3306, 6379)
    }

    pub(super) fn program(self) -> &'static str {
        self.either(
            "mariadbd",
            if flavour() == "valkey" { "valkey-server" } else { "redis-server" },
        )
    }

    /// The command that connects to the server of the node on which it runs.
    pub(super) fn client(self) -> &'static str {
        self.either(
            "mariadb --no-defaults --skip-ssl -N -S /run/lock/mysqld/socket",
            "env REDISCLI_AUTH=secret redis-cli -s /run/lock/redis/redis.sock",
        )
    }

    /// Runs commands on a node's server, one on each line.
    pub(super) fn ask(self, lab: &Laboratory, node: &str, commands: &str) -> Option<String> {
        let script = format!("echo '{commands}' | timeout 20 {}", self.client());
        let done = lab.node(node).try_run("sh", &["-c", &script])?;
        (done.code == 0 && done.stderr.is_empty()).then_some(done.stdout)
    }

    pub(super) fn add_awkward_data(self, lab: &Laboratory, node: &str) {
        let schema = include_str!("../mariadb/awkward.sql").replace("1_to_50000", "1_to_2000");
        let (file, database) = (lab.directory.join("awkward"), self.either("shop", "-e"));
        std::fs::write(&file, self.either(schema.as_str(), AWKWARD_KEYS)).expect("written");
        shell(lab, node, &format!("{} {database} <{}", self.client(), file.display()));
    }

    pub(super) fn disconnect(self, lab: &Laboratory, replica: &str, how: Break) {
        if how != Break::Misconfigured {
            let chain = "type filter hook input priority 0";
            let rule = format!("tcp sport {} drop", self.port());
            shell(
                lab,
                replica,
                &format!("nft 'table ip fault {{ chain in {{ {chain}; {rule}; }}; }}'"),
            );
        }
        let commands = match how {
            Break::Silent => return,
            Break::Reconnecting => {
                self.either("STOP SLAVE; START SLAVE", "CLIENT KILL TYPE master")
            }
            Break::Misconfigured => self.either(
                "STOP SLAVE IO_THREAD",
                "CONFIG SET masterauth wrong\nCLIENT KILL TYPE master",
            ),
        };
        self.ask(lab, replica, commands).expect("the replica disconnects");
    }

    /// A new connection saves the wait for TCP's retransmissions.
    pub(super) fn reconnect(self, lab: &Laboratory, replica: &str, how: Break) {
        if self == Kind::Redis {
            self.ask(lab, replica, "CLIENT KILL TYPE master\nCONFIG SET masterauth secret");
        }
        if how != Break::Misconfigured {
            lab.node(replica).try_run("nft", &["delete table ip fault"]);
        }
        if self == Kind::Mariadb {
            // It fails if the replica was promoted.
            self.ask(lab, replica, "STOP SLAVE IO_THREAD; START SLAVE");
        }
    }
}
