//! Two addresses that follow the roles of a stand-in for Oracle Data Guard.

use crate::namespaces::{Laboratory, Options, Probe};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// No Oracle was at hand.
const SQLPLUS: &str = include_str!("sqlplus-role");

const NODES: &[&str] = &["alpha", "beta"];
const HEARTBEAT: &str =
    "heartbeat: {keepalive: 100ms, warntime: 400ms, deadtime: 1s, initdead: 5s}\n";

pub const PRIMARY: &str = "PRIMARY;READ WRITE";
pub const STANDBY: &str = "PHYSICAL STANDBY;READ ONLY WITH APPLY";
const MOUNTED: &str = "PHYSICAL STANDBY;MOUNTED";

pub const WRITER: &str = "10.77.0.233";
pub const READER: &str = "10.77.0.234";

/// What clients see of a switchover.
#[derive(Clone, Copy, Debug)]
pub struct Gaps {
    /// How long no node answered at the readers' address.
    pub reader_away: Duration,
    /// How long the writers' address led to a database that was no longer the primary.
    pub writer_stale: Duration,
    /// From the promotion until the writers' address led to the new primary.
    pub writer_away: Duration,
}

/// Two nodes with a database of Data Guard each, and on each a server that says where it runs.
pub struct Pair {
    pub lab: Laboratory,
    lab_web: PathBuf,
    servers: Vec<Child>,
}

impl Pair {
    /// Alpha is the primary. `service` are further keys of the service, `writer` of the group that follows the primary.
    pub fn new(lab_web: PathBuf, service: &str, writer: &str) -> Pair {
        let lab = Laboratory::new(Options::new(NODES, 1));
        let base = lab.directory.join("oracle");
        let bin = base.join("home/bin");
        std::fs::create_dir_all(&bin).expect("ORACLE_HOME");
        std::fs::write(bin.join("sqlplus"), SQLPLUS).expect("sqlplus");
        let mode = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(bin.join("sqlplus"), mode).expect("its mode");
        let profile = format!(
            "ORACLE_BASE={}; export ORACLE_BASE\nexport ORACLE_HOME=$ORACLE_BASE/home\nexport ORACLE_SID=orcl\n",
            base.display()
        );
        std::fs::write(base.join("profile"), profile).expect("the profile");
        let mut pair = Pair { lab, lab_web, servers: Vec::new() };
        pair.database("alpha", PRIMARY);
        pair.database("beta", STANDBY);
        let config = pair.config(service, writer);
        pair.lab.found(&config);
        for node in NODES {
            pair.serve(node);
        }
        pair.lab.wait_running("writer", "alpha");
        pair.lab.wait_running("reader", "beta");
        pair
    }

    pub fn config(&self, service: &str, writer: &str) -> String {
        format!(
            "cluster: lab\n{}{HEARTBEAT}{}services:\n\
             \x20 db: {{agent: oracle-role, user: root, profile: {}{service}}}\n\
             groups:\n\
             \x20 writer: {{follow: db primary, resources: [vip: {WRITER}/24]{writer}}}\n\
             \x20 reader: {{follow: db standby, resources: [vip: {READER}/24]}}\n",
            self.lab.nodes_yaml(),
            self.lab.fencing_yaml("5s", "300ms"),
            self.lab.directory.join("oracle/profile").display(),
        )
    }

    pub fn serve(&mut self, node: &str) {
        let mut command = self.lab.node(node).command(&self.lab_web.to_string_lossy());
        let started = command.arg("0.0.0.0:80").stdin(Stdio::null()).spawn();
        self.servers.push(started.expect("the server"));
    }

    /// What a node's database says from now on.
    pub fn database(&self, node: &str, says: &str) -> Instant {
        let file = self.lab.directory.join(format!("oracle/{node}.orcl"));
        let fresh = file.with_extension("new");
        std::fs::write(&fresh, format!("{says}\n")).expect("written");
        std::fs::rename(fresh, file).expect("renamed");
        Instant::now()
    }

    pub fn apply(&self, config: &str) {
        let file = self.lab.directory.join("next.yaml");
        std::fs::write(&file, config).expect("written");
        self.lab.node("beta").crm(&["apply", "--yes", &file.to_string_lossy()]);
    }

    /// Waits until the cluster knows this role of a node.
    pub fn wait_role(&self, node: &str, role: Option<&str>) {
        self.lab.wait(&format!("{node} tells {role:?}"), Duration::from_secs(30), |lab| {
            let mut answers =
                lab.view().into_iter().flat_map(|view| view.services).flat_map(|it| it.answers);
            answers.any(|(of, answer)| of.as_str() == node && answer.role.as_deref() == role)
        });
    }

    pub fn ask(&self, address: &str) -> Probe {
        self.lab.probe(&format!("{address}:80"), Duration::from_millis(10))
    }

    /// The old primary gives up its role. A second later the other node is promoted, and the old one serves readers.
    ///
    /// # Panics
    /// If an address does not follow, or the old primary answers writers after the new one.
    pub fn switchover(&self, old: &str, new: &str) -> Gaps {
        let (writer, reader) = (self.ask(WRITER), self.ask(READER));
        let begun = Instant::now();
        writer.wait_for(old, begun, Duration::from_secs(10));
        reader.wait_for(new, begun, Duration::from_secs(10));
        let ended = self.database(old, MOUNTED);
        std::thread::sleep(Duration::from_secs(1));
        self.database(old, STANDBY);
        let promoted = self.database(new, PRIMARY);
        let writes = writer.wait_for(new, promoted, Duration::from_secs(20));
        let reads = reader.wait_for(old, promoted, Duration::from_secs(20));

        let last = |probe: &Probe, node: &str| {
            let mut answers = probe.answers().into_iter();
            answers.rfind(|answer| answer.from.as_deref() == Some(node)).expect("an answer").at
        };
        let (read_last, wrote_last) = (last(&reader, new), last(&writer, old));
        assert!(wrote_last < writes, "the address was on both");
        Gaps {
            reader_away: reads.saturating_duration_since(read_last),
            writer_stale: wrote_last.saturating_duration_since(ended),
            writer_away: writes.saturating_duration_since(promoted),
        }
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        for name in NODES {
            self.lab.power_off(name);
        }
        for server in &mut self.servers {
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}
