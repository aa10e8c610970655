//! A managed database in namespaces, for the operator of ordinary days and its judge.

mod client;

pub(crate) use client::Session;

use crate::mariadb::shell;
use client::Client;
use crm_collections::SortedSet;
use crm_tests::namespaces::{FenceMode, Laboratory};
use crm_tests::ordinary_days::{NAMES, REBOOT_YAML, Site, Times, Write, start_daemon};
use std::path::PathBuf;
use std::time::Duration;

/// On a link of this speed, a replica needs some seconds for a bulk load or a new copy.
const SLOW_LINK: &str = "tbf rate 20mbit burst 64k latency 20ms";

/// The shell scripts of a server. They run on a node, and use its socket.
pub(crate) struct Scripts {
    pub(crate) backup: String,
    pub(crate) bulk_load: String,
    /// Prints the numbers of the rows.
    pub(crate) rows: String,
    /// Runs a server outside the cluster.
    pub(crate) private_server: String,
}

/// A pair whose service is set up, with the times of `support::patient`.
pub(crate) trait Database {
    const IS_ASYNCHRONOUS: bool;

    fn lab(&self) -> &Laboratory;

    /// Gives a machine its power and its disk.
    fn power_on(&self, node: &str);

    /// The folder with the server's files on a node's disk, and where the node mounts it.
    fn disk(&self) -> (&'static str, String);

    fn scripts(&self) -> Scripts;

    /// What connects a client to the cluster's address.
    fn connector(&self) -> impl Fn() -> std::io::Result<Session> + Send + 'static;

    /// The server's log files, relative to a node's disk.
    fn logs(&self) -> &'static [&'static str];
}

pub(crate) struct DatabaseSite<D> {
    client: Client,
    database: D,
}

impl<D: Database> DatabaseSite<D> {
    pub(crate) fn new(database: D) -> Self {
        let alpha = database.lab().node(NAMES[0]);
        let text = alpha.crm(&["config"]) + REBOOT_YAML;
        std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
        alpha.crm(&["apply", "--yes"]);

        let mut site = DatabaseSite { client: Client::start(&database), database };
        for (node, name) in NAMES.iter().enumerate() {
            // The daemon that has founded the cluster makes room for one with an init.
            site.lab().node(name).crm(&["keep"]);
            site.start(node);
            crate::support::wait_whole(site.lab());
        }
        site
    }

    fn lab(&self) -> &Laboratory {
        self.database.lab()
    }

    fn disk(&self, node: usize) -> PathBuf {
        self.lab().node(NAMES[node]).disk.clone()
    }

    fn start(&mut self, node: usize) {
        let port = format!("p0{}", NAMES[node]);
        let mut tc = self.lab().switch("tc");
        tc.args(["qdisc", "add", "dev", &port, "root"]).args(SLOW_LINK.split(' '));
        assert!(tc.status().expect("tc").success() || !self.is_on(node));
        self.client.set_process(node, self.lab().try_process_of(NAMES[node]));

        // After a reload the servers are orphans, and the first process of a node reaps none.
        let log = self.disk(node).join("log").display().to_string();
        start_daemon(self, node, "tini -s --", &log);
    }

    /// Starts a server on a copy of the node's files, in namespaces of its own.
    fn rows_on_disk(&self, node: usize) -> Option<String> {
        let (Scripts { rows, private_server, .. }, (folder, at)) =
            (self.database.scripts(), self.database.disk());
        let files = self.disk(node).join(folder).display().to_string();
        let script = format!(
            "exec 2>/dev/null; mount -t tmpfs none /run/lock; mkdir -p {at}; \
             mount -t tmpfs none {at}; cp -a {files}/. {at}; ({private_server}) >/dev/null & \
             until ({rows}) >/run/lock/rows; do kill -0 $! || exit; sleep 0.3; done; \
             cat /run/lock/rows"
        );
        let mut command = self.lab().client("timeout");
        command.args(["-sKILL", "30", "unshare", "--mount", "--net", "--ipc", "--pid"]);
        let done = command.args(["--kill-child", "sh", "-c", &script]).output().expect("a shell");
        done.status.success().then(|| String::from_utf8_lossy(&done.stdout).into_owned())
    }
}

impl<D: Database> Site for DatabaseSite<D> {
    fn times(&self) -> Times {
        Times {
            detection: Duration::from_secs(5),
            initdead: Duration::from_secs(12),
            resources: Duration::from_secs(20),
            poll: Duration::from_millis(400),
        }
    }

    fn is_asynchronous(&self) -> bool {
        D::IS_ASYNCHRONOUS
    }

    fn is_on(&self, node: usize) -> bool {
        self.lab().node(NAMES[node]).is_up()
    }

    fn power_on(&mut self, node: usize) {
        // A fencing in the middle of this would leave a machine without its disk. It is refused,
        // because a delayed one would hit a node that already serves again.
        self.lab().set_fencing(FenceMode::Fails);
        self.database.power_on(NAMES[node]);
        let id = "cd /proc/sys/kernel/random; cat uuid >/run/lock/id";
        shell(self.lab(), NAMES[node], &format!("{id}; mount --bind /run/lock/id boot_id"));
        self.start(node);
        self.lab().set_fencing(FenceMode::Works);
    }

    fn power_off(&mut self, node: usize) {
        self.lab().power_off(NAMES[node]);
        self.client.set_process(node, None);
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        let done = self.lab().node(NAMES[node]).try_run("sh", &["-c", script])?;
        Some((done.code, done.stdout))
    }

    fn backup_script(&self) -> String {
        self.database.scripts().backup
    }

    fn bulk_load_script(&self) -> String {
        self.database.scripts().bulk_load
    }

    fn take_writes(&mut self) -> Vec<Write> {
        self.client.take_writes()
    }

    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        let running = self.run(node, &self.database.scripts().rows).filter(|(code, _)| *code == 0);
        let rows = running.map(|(_, rows)| rows).or_else(|| self.rows_on_disk(node))?;
        rows.split_whitespace().map(|row| row.parse().ok()).collect()
    }

    fn log(&self, node: usize) -> String {
        let read = |file: &&str| std::fs::read_to_string(self.disk(node).join(file)).ok();
        ["log"].iter().chain(self.database.logs()).filter_map(read).collect()
    }
}
