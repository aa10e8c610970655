//! Two light nodes with `softdog` and a witness, set up for `early_takeover`. They boot by
//! themselves, so a node that was reset rejoins without the test's help.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use crm_collections::SortedSet;
use serde_json::Value;

use super::records::{self, RecordClient};
use super::{LabError, Laboratory, Machine, Result, Specification, on_both};

/// The nodes' names.
pub const NAMES: [&str; 2] = ["alpha", "beta"];
/// The file of the record server.
pub const RECORDS: &str = "/srv/records";
/// A takeover, a boot and a resync have this long.
pub const LONG: Duration = Duration::from_secs(150);
/// The beginning of `cluster.yaml`.
pub const NODES: &str = "cluster: shop
nodes:
  alpha: {links: [10.9.0.1, 10.9.1.1], watchdog: /dev/watchdog}
  beta: {links: [10.9.0.2, 10.9.1.2], watchdog: /dev/watchdog}
witness: 10.9.0.3
";

const SERVICE: Ipv4Addr = Ipv4Addr::new(10, 9, 0, 100);
const DISK_BYTES: u64 = 12 << 20;
/// DRBD's metadata at the end of each disk differ between the nodes.
const DATA_BYTES: u64 = DISK_BYTES - (64 << 10);
/// A command to a node that is reset meanwhile never ends.
const ANSWER_TIME: Duration = Duration::from_secs(10);

/// The consoles are files on the host, so the logs survive a power cut.
const BOOT: &str = "modprobe -a drbd softdog; dmesg -n 7; : >/var/log/crmd.log
tail -f /var/log/crmd.log >/dev/console &
[ ! -e /root/at-boot ] || . /root/at-boot
exec lab-crmd
";
const RESOURCE: &str = include_str!("../../../../docs/layouts/r0.res");

/// The nodes, their witness, and a client that writes all the time.
pub struct GuardedPair {
    /// In the order of [`NAMES`].
    pub nodes: [Machine; 2],
    /// It has the address 10.9.0.3, and answers on both links.
    pub witness: Machine,
    /// It writes to 10.9.0.100.
    pub client: RecordClient,
    volumes: usize,
    /// Ends last.
    pub lab: Laboratory,
}

impl GuardedPair {
    /// Founds a cluster of `configuration` over the resources `r0`, `r1` and so on. `r1` replicates
    /// over link 0, and the others over link 1. `r0` has a filesystem.
    ///
    /// # Errors
    /// When a step of the set-up fails.
    pub fn new(volumes: usize, configuration: &str, interval: Duration) -> Result<Self> {
        let mut lab = Laboratory::new()?;
        let mut node = |name: &str| {
            let mut parts = Specification::light(name).with_memory(384);
            for volume in 0..volumes {
                parts = parts.with_disk(&lab.blank_disk(&format!("{name}-{volume}"), DISK_BYTES)?);
            }
            lab.machine(&parts)
        };
        let mut nodes = [node(NAMES[0])?, node(NAMES[1])?];
        let mut witness = lab.machine(&Specification::light("witness"))?;
        nodes.iter_mut().chain([&mut witness]).try_for_each(Machine::power_on)?;

        on_both(&mut nodes, |node| install(node, volumes))?;
        let [alpha, beta] = &mut nodes;
        alpha.until(
            "[ $(grep -c ds:Inconsistent/Inconsistent /proc/drbd) = $(grep -c cs: /proc/drbd) ]",
            LONG,
        )?;
        alpha.ok("drbdadm -- --clear-bitmap new-current-uuid all && drbdadm primary r0 && \
                  mke2fs -qt ext4 /dev/drbd0 8M && drbdadm secondary r0")?;

        alpha.write_file("/etc/crm/cluster.yaml", configuration)?;
        let keys = alpha.ok("crm init >/dev/console 2>&1 && sync && cat /etc/crm/authkeys")?;
        alpha.spawn("sh /root/boot")?;
        beta.write_file("/etc/crm/authkeys", &keys)?;
        beta.until("chmod 600 /etc/crm/authkeys && crm join 10.9.0.1 && sync", LONG)?;
        beta.spawn("sh /root/boot")?;

        alpha.until("crm keygen --witness", LONG)?;
        let key = alpha.ok("cat /etc/crm/witness.authkeys")?;
        witness.ok("mkdir -p /etc/crm/witness /var/lib/crm-witness")?;
        witness.write_file("/etc/crm/witness/witness.yaml", "clusters: {shop: {}}\n")?;
        witness.write_file("/etc/crm/witness/shop.authkeys", &key)?;
        witness.write_file("/root/boot", "mkdir -p /run/crm-witness; exec crm witness serve\n")?;
        witness.ok(&format!("chmod 600 /etc/crm/witness/shop.authkeys && {START_AT_BOOT}"))?;
        witness.spawn("sh /root/boot >/dev/console 2>&1")?;

        let client = RecordClient::start(&lab, SERVICE, interval)?;
        Ok(Self { nodes, witness, client, volumes, lab })
    }

    /// Runs a command on a node that may be reset at any moment, until it succeeds.
    ///
    /// # Errors
    /// When it does not succeed in time.
    pub fn until(&mut self, node: usize, command: &str) -> Result<String> {
        self.wait(command, |pair| {
            let output = pair.run(node, command)?;
            if output.code == 0 { Ok(output.text) } else { Err(output.text) }
        })
    }

    /// One attempt.
    ///
    /// # Errors
    /// When the node does not answer.
    pub fn run(
        &mut self,
        node: usize,
        command: &str,
    ) -> std::result::Result<super::Output, String> {
        let node = &mut self.nodes[node];
        // After a reset, the old shell is gone.
        while node.wait_reset(Duration::from_millis(1)).is_ok() {}
        node.run_within(command, ANSWER_TIME).map_err(|error| error.to_string())
    }

    /// Repeats `attempt` until it succeeds. Its error says what is still missing.
    ///
    /// # Errors
    /// When it does not succeed in time.
    pub fn wait<T>(
        &mut self,
        what: &str,
        mut attempt: impl FnMut(&mut Self) -> std::result::Result<T, String>,
    ) -> Result<T> {
        let started = Instant::now();
        loop {
            match attempt(self) {
                Ok(done) => return Ok(done),
                Err(last) if started.elapsed() > LONG => {
                    return Err(LabError::Silent { what: what.to_owned(), waited: LONG, last });
                }
                Err(_) => std::thread::sleep(Duration::from_millis(700)),
            }
        }
    }

    /// Waits until the status on `node` is complete and `is_wanted`, and returns it.
    ///
    /// # Errors
    /// When that takes too long.
    pub fn wait_status(
        &mut self,
        node: usize,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        self.wait("waiting for a status", |pair| {
            let text = pair.run(node, "crm status --json 2>/dev/null")?.text;
            let status: Value = serde_json::from_str(&text).map_err(|_| text)?;
            let is_met = status["complete"] == true && is_wanted(&status);
            let summary = || format!("{} {}", status["problems"], status["groups"][0]["takeover"]);
            if is_met { Ok(status) } else { Err(summary()) }
        })
    }

    /// Waits until all groups run, nothing is at risk, and each takeover that can be early would be.
    /// Returns the status.
    ///
    /// # Errors
    /// When that takes too long.
    pub fn settle(&mut self, node: usize) -> Result<Value> {
        let all = |list: &Value, is_good: fn(&Value) -> bool| {
            list.as_array().is_some_and(|list| list.iter().all(is_good))
        };
        let status = self.wait_status(node, |status| {
            all(&status["problems"], |problem| problem["gravity"] == "note")
                && all(&status["nodes"], |node| node["state"] == "online" && node["voter"] == true)
                && all(&status["groups"], |group| {
                    group["phase"] == "running" && group["takeover"]["not_early"].is_null()
                })
        })?;
        self.client.wait_write(Instant::now(), LONG)?;
        Ok(status)
    }

    /// How often the group has been taken over early, according to the daemons' logs.
    pub fn early_takeovers(&self, group: &str) -> usize {
        let consoles = self.nodes.each_ref().map(Machine::console);
        let lines = consoles.iter().flat_map(|console| console.lines());
        let moved = format!("group {group} moved");
        lines.filter(|line| line.contains(&moved) && line.contains("(early takeover)")).count()
    }

    /// The local writes that were completed, and those among them that were completed twice.
    pub fn local_writes(&self) -> (usize, Vec<String>) {
        let consoles = self.nodes.each_ref().map(Machine::console);
        let reports = consoles.iter().flat_map(|console| console.split("<wrote ").skip(1));
        let writes = reports.filter_map(|text| Some(text.split_once('>')?.0));
        let mut seen = SortedSet::new();
        let twice = writes.filter(|write| !seen.insert(*write)).map(str::to_owned).collect();
        (seen.len(), twice)
    }

    /// Waits until each block of the two copies has been seen equal, read from outside the machines.
    ///
    /// # Errors
    /// When a block stays different.
    pub fn wait_equal_disks(&mut self) -> Result<()> {
        for volume in 0..self.volumes {
            let open = |node: &Machine| {
                File::open(&node.own_disks()[1 + volume]).map_err(LabError::io("open a disk"))
            };
            let disks = [open(&self.nodes[0])?, open(&self.nodes[1])?];
            let block = |disk: &File, offset: u64| {
                let mut bytes = [0; 4096];
                disk.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
            };
            let mut offsets = Vec::from_iter((0..DATA_BYTES).step_by(4096));
            self.wait("comparing the disks", |_| {
                offsets.retain(|at| {
                    block(&disks[0], *at).is_none_or(|it| Some(it) != block(&disks[1], *at))
                });
                offsets.first().map_or(Ok(()), |at| Err(format!("r{volume} differs at {at}")))
            })?;
        }
        Ok(())
    }
}

impl Drop for GuardedPair {
    fn drop(&mut self) {
        for node in self.nodes.iter().filter(|_| std::thread::panicking()) {
            let console = node.console();
            let log = Vec::from_iter(console.lines().filter(|line| !line.starts_with("<wrote")));
            eprintln!("---- {}: all boots\n{}", node.name(), log.join("\n"));
        }
    }
}

const START_AT_BOOT: &str = "sed -i 's,^while :,setsid sh /root/boot >/dev/null 2>\\&1 \\&\\n&,' /usr/local/sbin/lab-init && sync";

fn install(node: &mut Machine, volumes: usize) -> Result<()> {
    records::install_server(node)?;
    node.write_file("/root/counter.py", include_str!("counter.py"))?;
    node.write_file("/root/boot", BOOT)?;
    for (volume, disk) in ('b'..).take(volumes).enumerate() {
        let text = RESOURCE
            .replace("resource r0", &format!("resource r{volume}"))
            .replace("drbd0 minor 0", &format!("drbd{volume} minor {volume}"))
            .replace("/dev/sda7", &format!("/dev/vd{disk}"))
            .replace("10.0.0.", if volume == 1 { "10.9.0." } else { "10.9.1." })
            .replace(":7788", &format!(":779{volume}"))
            .replace("c-fill-target 1M;", "c-plan-ahead 0; resync-rate 100M;");
        node.write_file(&format!("/etc/drbd.d/r{volume}.res"), &text)?;
    }
    node.ok("sed -i 's/^global {/& cmd-timeout-long 0;/' /etc/drbd.d/global_common.conf")?;
    node.ok("modprobe -a drbd softdog && drbdadm create-md --force all && drbdadm up all")?;
    node.ok(&format!("mkdir -p /etc/crm && {START_AT_BOOT}")).map(drop)
}
