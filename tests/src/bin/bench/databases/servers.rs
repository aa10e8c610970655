//! What differs between the databases. The scripts run on a node, where `ask` is the local client.

use super::client::{self, Protocol};

type Parameters = &'static [(&'static str, &'static str)];

#[derive(Clone, Copy)]
pub(super) struct Database {
    pub(super) name: &'static str,
    pub(super) protocol: Protocol,
    /// The name of the built-in agent, and of the shell agent.
    pub(super) agent: &'static str,
    pub(super) built_in_parameters: Parameters,
    pub(super) ocf_parameters: Parameters,
    /// Each node mounts its own disk here.
    pub(super) home: &'static str,
    pub(super) pid_file: &'static str,
    pub(super) client: &'static str,
    /// Runs in `home`. `$id` is the number of the node.
    pub(super) install: &'static str,
    pub(super) start: &'static str,
    pub(super) ping: &'static str,
    /// Prints `master` or another word, and the counter that the client increases.
    pub(super) state: &'static str,
    /// Stops the writes, and prints the position.
    pub(super) freeze: &'static str,
    /// Waits for `$position`, if that is set, and accepts writes.
    pub(super) promote: &'static str,
    /// Replicates from `$primary`.
    pub(super) follow: &'static str,
}

pub(super) const MARIADB: Database = Database {
    name: "MariaDB",
    protocol: client::MARIADB,
    agent: "mysql",
    built_in_parameters: &[
        ("datadir", "/run/lock/mysql/data"),
        ("config", "/run/lock/mysql/my.cnf"),
        ("socket", "/run/lock/mysql/socket"),
        ("replicator", "repl"),
        ("password_file", "/run/lock/mysql/password"),
    ],
    ocf_parameters: &[
        ("binary", "/usr/sbin/mariadbd"),
        ("datadir", "/run/lock/mysql/data"),
        ("config", "/run/lock/mysql/my.cnf"),
        ("socket", "/run/lock/mysql/socket"),
        ("pid", "/run/lock/mysql/data/mysqld.pid"),
        ("log", "/run/lock/mysql/error.log"),
        ("replication_user", "repl"),
        ("replication_passwd", "secret"),
    ],
    home: "/run/lock/mysql",
    pid_file: "/run/lock/mysql/data/mysqld.pid",
    client: "mariadb --no-defaults -S /run/lock/mysql/socket --skip-column-names -e",
    install: include_str!("install-mariadb.sh"),
    start: "cd /run/lock/mysql; mariadbd --defaults-file=$PWD/my.cnf --user=mysql \
        --datadir=$PWD/data --socket=$PWD/socket --pid-file=mysqld.pid >error.log 2>&1 &",
    ping: "ask 'SELECT 1'",
    state: "ask \"SELECT IF(@@read_only, 'slave', 'master'), n FROM shop.counter\"",
    freeze: "ask 'SET GLOBAL read_only=1; SELECT @@gtid_binlog_pos'",
    promote: "ask \"DO MASTER_GTID_WAIT('$position'); STOP SLAVE; RESET SLAVE ALL; \
        SET GLOBAL read_only=0\"",
    follow: "ask \"SET GLOBAL gtid_slave_pos=@@gtid_binlog_pos; CHANGE MASTER TO \
        MASTER_HOST='$primary', MASTER_USER='repl', MASTER_PASSWORD='secret', \
        MASTER_USE_GTID=slave_pos; START SLAVE\"",
};

pub(super) const REDIS: Database = Database {
    name: "Redis",
    protocol: client::REDIS,
    agent: "redis",
    built_in_parameters: &[
        ("config", "/run/lock/redis/redis.conf"),
        ("user", "root"),
        ("socket", "/run/lock/redis/redis.sock"),
        ("pid_file", "/run/lock/redis/redis-server.pid"),
    ],
    ocf_parameters: &[
        ("config", "/run/lock/redis/redis.conf"),
        ("user", "root"),
        ("rundir", "/run/lock/redis"),
    ],
    home: "/run/lock/redis",
    pid_file: "/run/lock/redis/redis-server.pid",
    client: "redis-cli -s /run/lock/redis/redis.sock",
    install: "printf '%s\\n' \"dir $PWD\" 'save \"\"' 'protected-mode no' \
        'repl-diskless-sync-delay 0' 'repl-diskless-load swapdb' >redis.conf",
    start: "cd /run/lock/redis; redis-server $PWD/redis.conf --daemonize yes \
        --unixsocket $PWD/redis.sock --pidfile $PWD/redis-server.pid",
    ping: "ask PING",
    state: "ask ROLE | head -1; ask GET counter",
    freeze: "printf 'CLIENT PAUSE 10000 WRITE\\nROLE\\n' | ask | sed -n 3p",
    promote: "while [ \"$position\" ] && [ $(ask ROLE | tail -1) -lt $position ]; do :; done; \
        ask REPLICAOF NO ONE",
    follow: "ask REPLICAOF $primary 6379; ask CLIENT UNPAUSE",
};
