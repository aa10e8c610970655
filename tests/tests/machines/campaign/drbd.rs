//! The record server on real DRBD, with each kind of resource file, and with its volume in a file.

use crm_collections::SortedSet;
use crm_tests::campaign::{
    self, Alerts, Jobs, NAMES, REBOOT_YAML, Replication, Site, Step, Times, Write, start_daemon,
    steps,
};
use serde_json::Value;

use super::alertmanager::Alertmanager;
use super::{drbd_steps, volume_file};
use crate::minimal_nodes::wait_members;
use crate::recorded_pair::{
    GOOD_DISK, RECORDS, RecordedPair, boot_without_daemon, serious_problems, status,
};
use crate::resource_files::ResourceFile;

const LOG: &str = "/var/log/crmd.log";
/// At this rate, a copy that has missed a bulk load needs some seconds to catch up.
const SLOW_RESYNC: &str = "sed -i 's/c-min-rate .*/c-min-rate 250k;/; \
    s/c-max-rate .*/c-max-rate 300k;/' \
     /etc/drbd.d/r0.res && drbdadm adjust r0 && sync";

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_on_drbd() {
    campaign::run("drbd", 60, || {
        let mut pair = RecordedPair::serving(ResourceFile::Ours);
        pair.on_both(SLOW_RESYNC);
        DrbdSite::checked(pair, ResourceFile::Ours)
    });
}

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_on_a_volume_in_a_file() {
    campaign::run("drbd-file", 60, || {
        let site = DrbdSite::checked(RecordedPair::serving_from_file(), ResourceFile::Ours);
        DrbdSite { is_in_file: true, ..site }
    });
}

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_with_drbds_defaults() {
    let file = ResourceFile::Defaults;
    campaign::run("drbd-defaults", 60, || DrbdSite::checked(RecordedPair::serving(file), file));
}

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_with_pacemakers_handlers() {
    let file = ResourceFile::Pacemaker;
    campaign::run("drbd-pacemaker", 60, || DrbdSite::checked(RecordedPair::serving(file), file));
}

pub(super) struct DrbdSite {
    pub(super) pager: Option<Alertmanager>,
    pub(super) pair: RecordedPair,
    pub(super) file: ResourceFile,
    pub(super) is_in_file: bool,
    pub(super) damage: Damage,
    /// How many acknowledgements the campaign has got.
    taken: usize,
}

/// What has happened to the copies since the last rest.
#[derive(Default)]
pub(super) struct Damage {
    pub(super) failed_disk: Option<usize>,
    pub(super) spoilt_file_is_removed: bool,
    pub(super) reverted: Option<usize>,
    pub(super) reverted_copy_is_invalidated: bool,
    /// How often the kernels had refused to connect diverged copies when the operator last looked.
    pub(super) split_brains: usize,
}

impl DrbdSite {
    /// `edit` changes the configuration.
    pub(super) fn new(
        mut pair: RecordedPair,
        file: ResourceFile,
        pager: Option<Alertmanager>,
        edit: impl FnOnce(String) -> String,
    ) -> DrbdSite {
        let alpha = &mut pair.nodes[0];
        // Otherwise the server would count as started some seconds before it answers.
        let ready = "name: server, ready: 'grep -q :1B58 /proc/net/udp',";
        let text = alpha.ok("cat /root/cluster.yaml").unwrap().replace("name: server,", ready);
        alpha.write_file("/root/cluster.yaml", &edit(text + REBOOT_YAML)).unwrap();
        alpha.ok("crm apply --yes /root/cluster.yaml").unwrap();

        let damage = Damage::default();
        let mut site = DrbdSite { pager, pair, file, is_in_file: false, damage, taken: 0 };
        for node in 0..2 {
            // The daemon that has founded the cluster makes room for one that can shut down.
            site.pair.nodes[node].ok("kill $(cat /run/lab-crmd.pid) && crm keep").unwrap();
            site.start(node);
            wait_members(&mut site.pair.nodes);
        }
        site.pair.on_both("sync");
        site
    }

    /// The status and each command that reads a configuration warn of an unsafe resource file, and
    /// only of that.
    fn checked(pair: RecordedPair, file: ResourceFile) -> DrbdSite {
        let mut site = DrbdSite::new(pair, file, None, |text| text);
        let (alpha, is_unsafe) = (&mut site.pair.nodes[0], file != ResourceFile::Ours);
        alpha.ok("mkdir /root/ha.d").unwrap();
        alpha.write_file("/root/ha.d/ha.cf", "node alpha beta\nbcast eth0\n").unwrap();
        alpha.write_file("/root/ha.d/haresources", "alpha drbddisk::r0\n").unwrap();

        let reading = ["check /root/cluster.yaml", "apply --yes /root/cluster.yaml"];
        for command in reading.into_iter().chain(["import heartbeat /root/ha.d"]) {
            let output = alpha.ok(&format!("crm {command} 2>&1")).unwrap();
            let warns = output.lines().any(|line| line.contains("r0.res:") && names_handler(line));
            assert_eq!(warns, is_unsafe, "crm {command}:\n{output}");
        }
        let problems = serious_problems(&status(alpha).unwrap());
        assert_eq!(problems.iter().any(|it| names_handler(it)), is_unsafe, "{problems:?}");
        site
    }

    /// As `lab-crmd` does, it gives the daemon a control group, and notes the pid of its loop.
    pub(super) fn start(&mut self, node: usize) {
        self.run(node, "mkdir -p /run/crm /sys/fs/cgroup/crm");
        let wrapper = "sh -c 'echo $$ >/sys/fs/cgroup/crm/cgroup.procs; \
            echo $$ >/run/lab-crmd.pid; exec \"$@\"' sh";
        start_daemon(self, node, wrapper, LOG, "/usr/lib/crm/crm-drbd-shutdown; sync");
        if self.pager.is_some() {
            Alertmanager::start_sender(&mut self.pair.nodes[node]);
        }
    }
}

fn names_handler(text: &str) -> bool {
    text.contains("fence-peer")
}

impl Site for DrbdSite {
    const GROUPS: &[&str] = &["web"];
    // A repair takes much longer than a fault.
    const OVERLAPS: usize = 7;
    const HAS_READABLE_STANDBY: bool = false;

    fn steps(&self) -> Vec<Step<Self>> {
        // The backup keeps the filesystem busy.
        let jobs = Jobs {
            backup: "cd /srv/web; test -e records; sleep 3; cat records bulk || test ! -e bulk"
                .to_owned(),
            bulk_load: "cd /srv/web; test -e records; \
                dd if=/dev/zero of=bulk bs=256k count=12 oflag=dsync"
                .to_owned(),
        };
        let mut all = drbd_steps::table();
        match self.file {
            ResourceFile::Ours if self.is_in_file => all.extend(volume_file::strains()),
            ResourceFile::Ours => all.push(steps::ordinary_days(jobs)),
            _ => return all.into_iter().map(Step::without_promise).collect(),
        }
        all
    }

    fn times(&self) -> Times {
        super::times(45)
    }

    fn replication(&self) -> Replication {
        Replication::Synchronous
    }

    fn is_on(&self, node: usize) -> bool {
        self.pair.nodes[node].is_on()
    }

    fn power_on(&mut self, node: usize) {
        match boot_without_daemon(&mut self.pair.nodes[node], Some(GOOD_DISK)) {
            Ok(()) => self.start(node),
            // Its peer may fence it meanwhile.
            Err(error) => assert!(!self.is_on(node), "{error}"),
        }
    }

    fn power_off(&mut self, node: usize) {
        self.pair.nodes[node].power_cut().unwrap();
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        super::run(&mut self.pair.nodes[node], script)
    }

    fn take_writes(&mut self) -> Vec<Write> {
        super::new_records(&self.pair.client, &mut self.taken)
    }

    /// A Secondary cannot be read, so the records are taken from the file of its disk.
    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        let script = format!("cat {RECORDS} 2>/dev/null || {{ drbdadm dstate r0; false; }}");
        let bytes = match self.run(node, &script) {
            Some((0, records)) => records.into_bytes(),
            Some((_, state)) if state.starts_with("Inconsistent") => return None,
            _ if self.is_in_file || self.damage.failed_disk == Some(node) => return None,
            _ => {
                let disk = self.pair.lab.directory().join(format!("{}.disk", NAMES[node]));
                std::fs::read(disk).unwrap()
            }
        };
        Some(super::records(&bytes))
    }

    fn heal(&mut self) {
        super::heal_links(&self.pair.lab);
        self.mend_disk();
    }

    fn repair(&mut self, owner: usize, status: &Value) -> Result<(), String> {
        self.repair_copies(owner, status)
    }

    fn expects(&self, problem: &Value) -> bool {
        self.file != ResourceFile::Ours && names_handler(&problem.to_string())
    }

    fn alerts(&mut self) -> Alerts {
        self.pager.as_mut().map(Alertmanager::alerts).unwrap_or_default()
    }

    fn log(&self, node: usize) -> String {
        self.pair.console(node)
    }
}
