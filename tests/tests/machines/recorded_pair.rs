//! Two light nodes that run the record server on DRBD, and a client that writes to it all the time.
//!
//! The backing device is a device-mapper volume on `/dev/vdb`, so that it can fail, grow and appear late.
//! A pair may also have its volume in a file.

use std::time::{Duration, Instant};

use crm_tests::machines::records::{self, Acknowledgement, RecordClient};
use crm_tests::machines::snapshot::{Contents, Snapshot};
use crm_tests::machines::{Laboratory, Machine, Result, Specification};
use serde_json::Value;

use crate::minimal_nodes::{self, ALL_GOOD, FENCED, LONG, SERVICE};
use crate::resource_files::{ResourceFile, apply_with_unsafe_file};

pub(crate) const NAMES: [&str; 2] = ["alpha", "beta"];
pub(crate) const BACKING: &str = "/dev/mapper/data";
pub(crate) const RECORDS: &str = "/srv/web/records";
/// The device-mapper table of the backing device: the first 12 MiB of the disk.
pub(crate) const GOOD_DISK: &str = "0 24576 linear /dev/vdb 0";

pub(crate) const VOLUME_FILE: &str = "/srv/r0.img";
/// Also gives a node a new file, if it has lost its own.
pub(crate) const CREATE_IN_FILE: &str =
    "crm drbd create r0 --disk /srv/r0.img --size 20M --mount /srv/web --yes";

/// The console is a file on the host, so these logs survive a power cut.
const EARLY_BOOT: &str = "modprobe -a drbd dm_mod && mount -t debugfs none /sys/kernel/debug && dmesg -n 7 && \
    : >/var/log/crmd.log && { setsid tail -f /var/log/crmd.log >/dev/console 2>&1 & }";

/// The manual asks for this setting beside the generated resource file.
const REMOVE_HANDLER_TIMEOUT: &str =
    "sed -i 's/^global {/& cmd-timeout-long 0;/' /etc/drbd.d/global_common.conf && sync";

pub(crate) struct RecordedPair {
    pub(crate) nodes: [Machine; 2],
    pub(crate) client: RecordClient,
    file: ResourceFile,
    // Ends last.
    pub(crate) lab: Laboratory,
}

impl RecordedPair {
    /// Both nodes have the resource file and an empty backing device. Neither DRBD nor the cluster is set up.
    pub(crate) fn booted(file: ResourceFile) -> Self {
        let mut lab = Laboratory::new().unwrap();
        let nodes = NAMES.map(|name| {
            let disk = lab.blank_disk(name, 64 << 20).unwrap();
            let mut node = lab.machine(&Specification::light(name).with_disk(&disk)).unwrap();
            node.power_on().unwrap();
            node
        });
        let interval = Duration::from_millis(200);
        let client = RecordClient::start(&lab, SERVICE.parse().unwrap(), interval).unwrap();

        let mut pair = Self { nodes, client, file, lab };
        for node in &mut pair.nodes {
            node.ok(EARLY_BOOT).unwrap();
            node.ok(&create_backing(GOOD_DISK)).unwrap();
            records::install_server(node).unwrap();
            node.write_file("/root/note.py", include_str!("replication_note.py")).unwrap();
            node.write_file("/etc/drbd.d/r0.res", &file.text(BACKING)).unwrap();
            if file == ResourceFile::Ours {
                node.ok(REMOVE_HANDLER_TIMEOUT).unwrap();
            }
        }
        pair
    }

    /// The cluster runs the server on a new filesystem.
    pub(crate) fn serving(file: ResourceFile) -> Self {
        let mut pair = Self::booted(file);
        pair.on_both("drbdadm create-md --force r0 && drbdadm up r0");
        let alpha = &mut pair.nodes[0];
        alpha.until("drbdadm dstate r0 | grep -q /Inconsistent", LONG).unwrap();
        alpha.ok("drbdadm -- --clear-bitmap new-current-uuid r0/0").unwrap();
        alpha.until(ALL_GOOD, LONG).unwrap();
        alpha
            .ok("drbdadm primary r0 && mke2fs -qt ext4 /dev/drbd0 && drbdadm secondary r0")
            .unwrap();
        pair.start_cluster();
        pair
    }

    /// The same in a file, which `crm drbd create` makes.
    pub(crate) fn serving_from_file() -> Self {
        let mut pair = Self::booted(ResourceFile::Ours);
        pair.on_both("rm /etc/drbd.d/r0.res");
        let cluster = pair.found_cluster();
        pair.nodes[0].ok(CREATE_IN_FILE).unwrap();
        pair.add_group(&cluster);
        pair
    }

    /// Founds the cluster, adds the group `web`, and waits for its first write.
    pub(crate) fn start_cluster(&mut self) {
        let cluster = self.found_cluster();
        self.add_group(&cluster);
    }

    /// Returns the configuration.
    fn found_cluster(&mut self) -> String {
        let cluster = FENCED
            .replace("200ms, warntime: 1s, deadtime: 10s", "500ms, warntime: 3s, deadtime: 5s");
        // Shorter than the safe default, to save time. At worst, a tie switches both nodes off.
        let cluster = format!("{cluster}fencing_delay: 4s\n");
        minimal_nodes::found(&mut self.nodes, &cluster);
        cluster
    }

    fn add_group(&mut self, cluster: &str) {
        let server = records::SERVER;
        let with_group = format!(
            "{cluster}groups:
  web:
    prefer: [alpha, beta]
    resources:
      - drbd: r0
      - filesystem: {{device: /dev/drbd0, at: /srv/web, type: ext4}}
      - process: {{name: server, command: {server} {RECORDS} /root/note.py}}
      - vip: {SERVICE}/24
"
        );
        self.nodes[0].write_file("/root/cluster.yaml", &with_group).unwrap();
        match self.file {
            ResourceFile::Ours => {
                self.nodes[0].ok("crm apply --yes /root/cluster.yaml").unwrap();
            }
            _ => apply_with_unsafe_file(&mut self.nodes[0]),
        }
        self.on_both("sync");
        self.wait_write();
    }

    pub(crate) fn on_both(&mut self, command: &str) {
        for node in &mut self.nodes {
            node.ok(command).unwrap();
        }
    }

    /// The index of the node that acknowledged the latest record.
    pub(crate) fn owner(&self) -> usize {
        usize::from(self.client.latest().unwrap().node == NAMES[1])
    }

    /// Waits until a record that is sent from now on is acknowledged.
    #[track_caller]
    pub(crate) fn wait_write(&self) -> Acknowledgement {
        self.client.wait_write(Instant::now(), LONG).unwrap()
    }

    /// Takes a snapshot, and returns when it lacks the records of five seconds.
    pub(crate) fn aged_snapshot(&mut self, node: usize, contents: Contents) -> Snapshot {
        let snapshot = Snapshot::take(&mut self.nodes[node], contents).unwrap();
        let aged = self.wait_write().received + Duration::from_secs(5);
        self.client.wait_write(aged, LONG).unwrap();
        snapshot
    }

    /// The acknowledged records that the owner does not have.
    pub(crate) fn missing(&mut self) -> Result<Vec<Acknowledgement>> {
        let owner = self.owner();
        self.client.missing(&mut self.nodes[owner], RECORDS)
    }

    /// What the kernel and the daemon of a node have logged, over all its boots.
    pub(crate) fn console(&self, node: usize) -> String {
        let path = self.lab.directory().join(format!("{}.console", NAMES[node]));
        String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
    }
}

impl Drop for RecordedPair {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (node, name) in NAMES.iter().enumerate() {
                eprintln!("---- {name}: all boots\n{}", self.console(node));
            }
        }
    }
}

/// The command that creates the backing device from a device-mapper table.
pub(crate) fn create_backing(table: &str) -> String {
    format!("DM_DISABLE_UDEV=1 dmsetup create data --table '{table}'")
}

/// The command that replaces the table while the device is in use.
pub(crate) fn change_backing(table: &str) -> String {
    format!(
        "export DM_DISABLE_UDEV=1; dmsetup load data --table '{table}' && dmsetup resume --nolockfs data"
    )
}

/// Switches a node on and starts its daemon. Without a table, the backing device is missing.
pub(crate) fn boot(node: &mut Machine, table: Option<&str>) -> Result<()> {
    boot_without_daemon(node, table)?;
    minimal_nodes::spawn_daemon(node)?;
    node.until("test -S /run/crm/crm.sock", LONG).map(drop)
}

pub(crate) fn boot_without_daemon(node: &mut Machine, table: Option<&str>) -> Result<()> {
    node.power_on()?;
    node.ok(EARLY_BOOT)?;
    table.map_or(Ok(()), |table| node.ok(&create_backing(table)).map(drop))
}

/// Shuts a node down as init would. Returns false if the daemon did not exit in time; the node is off in any case.
pub(crate) fn shut_down(node: &mut Machine, within: Duration) -> bool {
    let stop = "read loop </run/lab-crmd.pid; daemon=$(pgrep -x -P $loop crmd); kill $loop $daemon; \
        tail -s 0.2 --pid $daemon -f /dev/null && { drbdadm down r0; sync; }";
    let stopped = node.run_within(stop, within).is_ok_and(|output| output.code == 0);
    node.power_cut().unwrap();
    stopped
}

/// The node's `crm status --json`, unless the node is off or its daemon does not answer.
pub(crate) fn status(node: &mut Machine) -> Option<Value> {
    serde_json::from_str(&node.run("crm status --json 2>/dev/null").ok()?.text).ok()
}

/// The commands that a status asks for after a rollback, each with the index of its node.
pub(crate) fn rollback_repairs(status: &Value) -> Vec<(usize, String)> {
    let repair = |problem: &Value| {
        let node = NAMES.iter().position(|name| problem["details"]["node"] == *name)?;
        let command = match problem["code"].as_str()? {
            "copy-rolled-back" => {
                problem["next"].as_str()?.strip_prefix("run `")?.split('`').next()?.to_owned()
            }
            // The loop that restarts the daemon is held meanwhile.
            "state-rolled-back" => format!(
                "read loop </run/lab-crmd.pid; kill -STOP $loop; pkill -x -P $loop crmd; \
                 flock /var/lib/crm/lock find /var/lib/crm -mindepth 1 -delete; \
                 crm join 10.9.0.{}; joined=$?; kill -CONT $loop; exit $joined",
                2 - node
            ),
            _ => return None,
        };
        Some((node, command))
    };
    status["problems"].as_array().unwrap().iter().filter_map(repair).collect()
}

/// The RISK and DOWN problems of a status, each as its JSON text.
pub(crate) fn serious_problems(status: &Value) -> Vec<String> {
    let problems = status["problems"].as_array().unwrap().iter();
    problems.filter(|problem| problem["gravity"] != "note").map(Value::to_string).collect()
}
