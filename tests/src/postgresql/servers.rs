//! Installs PostgreSQL on each node, as an administrator would. Every node mounts its own disk at
//! the same path.

use crate::namespaces::{Laboratory, Node};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

pub const PASSWORD: &str = "very-secret";

#[derive(Clone, Debug)]
pub struct Servers {
    /// Holds the socket, the password file and the data directory `main`.
    pub home: String,
    pub programs: String,
}

impl Servers {
    #[must_use]
    pub fn new(lab: &Laboratory) -> Servers {
        let home = lab.directory.join("postgresql");
        fs::create_dir_all(&home).expect("a mount point");
        let versions = fs::read_dir("/usr/lib/postgresql").expect("the package postgresql");
        let programs = versions.flatten().map(|version| version.path().join("bin"));
        let newest: Option<PathBuf> = programs.filter(|bin| bin.join("postgres").exists()).max();
        let programs = newest.expect("the package postgresql").display().to_string();
        Servers { home: home.display().to_string(), programs }
    }

    /// After each boot of the node.
    pub fn mount(&self, node: &Node) {
        let disk = node.disk.join("postgresql").display().to_string();
        self.as_root(node, &format!("mkdir -p {disk} && mount --bind {disk} {}", self.home));
    }

    /// Makes the password file and an empty data directory.
    pub fn install(&self, node: &Node) {
        self.as_root(node, &format!("chown postgres {}", self.home));
        self.shell(
            node,
            &format!("umask 077; mkdir main; echo '*:*:*:replicator:{PASSWORD}' >.pgpass"),
        );
    }

    /// Makes a database that does not run yet.
    pub fn initdb(&self, node: &Node, options: &str) {
        let settings = format!(
            "listen_addresses = '*'\nunix_socket_directories = '{}'\nshared_buffers = 16MB\ndynamic_shared_memory_type = mmap\n\
             password_encryption = 'scram-sha-256'",
            self.home
        );
        let rules = "local all all trust\nhost all client 10.77.0.0/16 trust\n\
            host all,replication replicator 10.77.0.0/16 scram-sha-256";
        self.shell(node, &format!(
            "initdb --no-sync --no-locale --wal-segsize=1 {options}; echo \"{settings}\" >>main/postgresql.conf; \
             echo '{rules}' >main/pg_hba.conf"
        ));
    }

    /// Starts the database by hand, and makes the roles and the table `t`.
    pub fn start_first(&self, node: &Node) {
        self.shell(node, "pg_ctl start -l log");
        self.sql(node, &format!(
            "CREATE ROLE replicator LOGIN SUPERUSER REPLICATION PASSWORD '{PASSWORD}'; CREATE ROLE client LOGIN; \
             CREATE TABLE t (n bigint); GRANT ALL ON t TO client"
        ));
    }

    /// Over the node's own socket.
    pub fn sql(&self, node: &Node, statement: &str) -> String {
        self.shell(node, &format!("psql -XAtq -c \"{statement}\""))
    }

    /// Runs a script as the user `postgres`, in the home. It must succeed.
    pub fn shell(&self, node: &Node, script: &str) -> String {
        let Servers { home, programs } = self;
        let script = format!(
            "cd {home}; export PATH={programs}:$PATH PGHOST={home} PGDATA={home}/main; {script}"
        );
        let done = node.run(
            "setpriv",
            &["--reuid=postgres", "--regid=postgres", "--init-groups", "sh", "-ec", &script],
        );
        assert_eq!(done.code, 0, "{script}: {}{}", done.stdout, done.stderr);
        done.stdout.trim().to_owned()
    }

    pub fn as_root(&self, node: &Node, script: &str) {
        let done = node.run("sh", &["-ec", script]);
        assert_eq!(done.code, 0, "{script}: {}{}", done.stdout, done.stderr);
    }

    /// Kills the server and all its processes.
    pub fn kill(&self, node: &Node) {
        self.shell(
            node,
            "server=$(head -1 main/postmaster.pid); kill -9 $server $(pgrep -P $server) || true",
        );
    }

    /// The nodes share the host's shared memory, where a server that is killed leaves a segment. This marks it for removal.
    pub fn free_memory(&self, lab: &Laboratory, node: &Node) {
        let home = match lab.try_process_of(&node.name) {
            Some(pid) => PathBuf::from(format!("/proc/{pid}/root{}", self.home)),
            None => node.disk.join("postgresql"),
        };
        let text = fs::read_to_string(home.join("main/postmaster.pid")).unwrap_or_default();
        if let Some(id) = text.lines().nth(6).and_then(|line| line.split_whitespace().nth(1)) {
            let _ = Command::new("ipcrm").args(["-m", id]).output();
        }
    }
}
