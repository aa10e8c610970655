//! A managed database in namespaces, with its clients and a recipient of alerts.

use super::client::{Client, Connector};
use crate::mariadb::shell;
use crm_collections::SortedSet;
use crm_tests::campaign::{
    Alerts, Jobs, NAMES, REBOOT_YAML, Replication, Site, Step, Times, Write, start_daemon, steps,
};
use crm_tests::namespaces::{FenceMode, Laboratory, Pager};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Duration;

/// The shell scripts of one node's server. They use its socket.
pub(super) struct Scripts {
    /// Prints the numbers of the rows.
    pub(super) rows: String,
    /// Prints a digest of the awkward data.
    pub(super) other_data: String,
    /// Runs a server outside the cluster, on a copy of the files.
    pub(super) private_server: String,
    pub(super) logs: Vec<PathBuf>,
}

/// A pair whose service is set up, with the times of `support::patient`.
pub(super) trait Database: Sized + 'static {
    const GROUPS: &[&str];
    const RECORD_TOLERANCE: Duration;
    /// At this speed of the links, a replica needs some seconds to catch up or for a new copy.
    const LINK_RATE: &str;

    /// Apart from ordinary days.
    fn steps(&self) -> Vec<Step<DatabaseSite<Self>>>;

    fn replication(&self) -> Replication;

    fn lab(&self) -> &Laboratory;

    /// Gives a machine its power and its disk.
    fn power_on(&self, node: &str);

    fn power_off(&self, node: &str) {
        self.lab().power_off(node);
    }

    fn heal(&mut self);

    fn jobs(&self) -> Jobs;

    fn scripts(&self, node: &str) -> Scripts;

    fn writer(&self) -> Connector;

    fn reader(&self) -> Option<Connector> {
        None
    }
}

pub(super) struct DatabaseSite<D> {
    writer: Client,
    reader: Option<Client>,
    /// A plain site has neither alerts nor awkward data.
    pager: Option<Pager>,
    pub(super) database: D,
}

impl<D: Database> DatabaseSite<D> {
    pub(super) fn new(database: D) -> Self {
        Self::with(database, Some(Pager::default()))
    }

    pub(super) fn plain(database: D) -> Self {
        Self::with(database, None)
    }

    fn with(database: D, pager: Option<Pager>) -> Self {
        let (lab, alpha) = (database.lab(), database.lab().node(NAMES[0]));
        let alerts = pager.as_ref().map(|_| Pager::yaml(lab)).unwrap_or_default();
        let text = alpha.crm(&["config"]) + REBOOT_YAML + &alerts;
        std::fs::write(alpha.etc("cluster.yaml"), text).expect("an edit");
        alpha.crm(&["apply", "--yes"]);

        let writer = Client::start(lab, database.writer());
        let reader = database.reader().map(|connect| Client::start(lab, connect));
        let mut site = DatabaseSite { writer, reader, pager, database };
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

    fn daemon_log(&self, node: usize) -> PathBuf {
        self.lab().node(NAMES[node]).disk.join("log")
    }

    fn start(&mut self, node: usize) {
        let is_added = |link: &usize| {
            let mut tc = self.lab().switch("tc");
            tc.args(["qdisc", "add", "dev", &format!("p{link}{}", NAMES[node]), "root"]);
            tc.args(["tbf", "rate", D::LINK_RATE, "burst", "256k", "latency", "20ms"]);
            tc.output().expect("tc").status.success()
        };
        assert!((0..2).filter(is_added).count() > 0 || !self.is_on(node));
        self.note_process(node);

        // After a reload the servers are orphans, and the first process of a node reaps none.
        let log = self.daemon_log(node).display().to_string();
        start_daemon(self, node, "tini -s --", &log, "");
        if let Some(pager) = &mut self.pager {
            pager.keep_running(self.database.lab());
        }
    }

    fn note_process(&self, node: usize) {
        let process = self.lab().try_process_of(NAMES[node]);
        self.reader.iter().chain([&self.writer]).for_each(|it| it.set_process(node, process));
    }

    /// Starts a server on a copy of the node's files, in namespaces of its own.
    fn rows_on_disk(&self, node: usize) -> Option<String> {
        let Scripts { rows, private_server, .. } = self.database.scripts(NAMES[node]);
        let script = format!(
            "exec 2>/dev/null; mount -t tmpfs none /run/lock; ({private_server}) >/dev/null & \
             until ({rows}) >/run/lock/rows; do kill -0 $! || exit; sleep 0.3; done; \
             cat /run/lock/rows"
        );
        let mut command = self.lab().client("timeout");
        command.args(["-sKILL", "30", "unshare", "--mount", "--net", "--ipc", "--pid"]);
        let done = command.args(["--kill-child", "sh", "-c", &script]).output().expect("a shell");
        done.status.success().then(|| String::from_utf8_lossy(&done.stdout).into_owned())
    }

    fn output(&mut self, node: usize, script: &str) -> Option<String> {
        self.run(node, script).filter(|(code, _)| *code == 0).map(|(_, text)| text)
    }
}

impl<D: Database> Site for DatabaseSite<D> {
    const GROUPS: &[&str] = D::GROUPS;
    const OVERLAPS: usize = 2;
    const HAS_READABLE_STANDBY: bool = true;

    fn steps(&self) -> Vec<Step<Self>> {
        let mut all = self.database.steps();
        all.extend((0..2).map(|_| steps::ordinary_days(self.database.jobs())));
        all
    }

    fn times(&self) -> Times {
        Times {
            detection: Duration::from_secs(5),
            initdead: Duration::from_secs(12),
            resources: Duration::from_secs(20),
            poll: Duration::from_millis(400),
            record_tolerance: D::RECORD_TOLERANCE,
        }
    }

    fn replication(&self) -> Replication {
        self.database.replication()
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
        self.database.power_off(NAMES[node]);
        self.note_process(node);
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        let done = self.lab().node(NAMES[node]).try_run("sh", &["-c", script])?;
        Some((done.code, done.stdout))
    }

    fn take_writes(&mut self) -> Vec<Write> {
        self.writer.take_writes()
    }

    fn take_other_rows(&mut self) -> Vec<Write> {
        self.reader.iter().flat_map(Client::take_writes).collect()
    }

    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        let running = self.output(node, &self.database.scripts(NAMES[node]).rows);
        let rows = running.or_else(|| self.rows_on_disk(node))?;
        rows.split_whitespace().map(|row| row.parse().ok()).collect()
    }

    fn heal(&mut self) {
        self.database.heal();
    }

    fn repair(&mut self, _: usize, status: &Value) -> Result<(), String> {
        let copies = status["services"][0]["managed"]["copies"].as_object().into_iter().flatten();
        copies.into_iter().any(|(_, copy)| copy["streams"] == true).ok_or("no replica streams")?;
        if self.pager.is_none() {
            return Ok(());
        }
        let [alpha, beta] =
            [0, 1].map(|node| self.output(node, &self.database.scripts(NAMES[node]).other_data));
        match (alpha, beta) {
            (Some(alpha), Some(beta)) if alpha == beta => Ok(()),
            (Some(alpha), Some(beta)) => Err(format!("the data differ:\n{alpha}\n{beta}")),
            _ => Err("a server does not answer".to_owned()),
        }
    }

    fn alerts(&mut self) -> Alerts {
        Pager::alerts(self.lab())
    }

    fn log(&self, node: usize) -> String {
        let files = [vec![self.daemon_log(node)], self.database.scripts(NAMES[node]).logs].concat();
        files.iter().filter_map(|file| std::fs::read_to_string(file).ok()).collect()
    }
}
