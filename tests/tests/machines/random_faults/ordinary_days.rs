//! Ordinary days on real DRBD, under the judge of availability.

use std::time::Duration;

use crm_collections::SortedSet;
use crm_tests::ordinary_days::{self, NAMES, REBOOT_YAML, Site, Times, Write, start_daemon};

use crate::minimal_nodes::wait_members;
use crate::recorded_pair::{GOOD_DISK, RECORDS, RecordedPair, boot_without_daemon};
use crate::resource_files::ResourceFile;

const LOG: &str = "/var/log/crmd.log";
/// At this rate, a copy that has missed a bulk load needs some seconds to catch up.
const SLOW_RESYNC: &str = "sed -i 's/c-min-rate .*/c-min-rate 250k;/; \
    s/c-max-rate .*/c-max-rate 300k;/' \
     /etc/drbd.d/r0.res && drbdadm adjust r0 && sync";

#[test]
#[ignore = "long: twenty minutes; tests/run machines-long"]
fn i4_ordinary_days_on_drbd() {
    ordinary_days::run("drbd", 60, DrbdSite::new);
}

struct DrbdSite {
    pair: RecordedPair,
    /// How many acknowledgements the judge has been given.
    taken: usize,
}

impl DrbdSite {
    fn new() -> DrbdSite {
        let mut pair = RecordedPair::serving(ResourceFile::Ours);
        pair.on_both(SLOW_RESYNC);
        let add = format!("printf '{REBOOT_YAML}' >>/root/cluster.yaml");
        pair.nodes[0].ok(&format!("{add} && crm apply --yes /root/cluster.yaml")).unwrap();

        let mut site = DrbdSite { pair, taken: 0 };
        for node in 0..2 {
            // The daemon that has founded the cluster makes room for one that can shut down.
            site.pair.nodes[node].ok("kill $(cat /run/lab-crmd.pid) && crm keep").unwrap();
            site.start(node);
            wait_members(&mut site.pair.nodes);
        }
        site
    }

    /// As `lab-crmd` does, it gives the daemon a control group.
    fn start(&mut self, node: usize) {
        self.run(node, "mkdir -p /run/crm /sys/fs/cgroup/crm");
        let wrapper = "sh -c 'echo $$ >/sys/fs/cgroup/crm/cgroup.procs; exec \"$@\"' sh";
        start_daemon(self, node, wrapper, LOG);
    }
}

impl Site for DrbdSite {
    fn times(&self) -> Times {
        Times {
            detection: Duration::from_secs(12),
            initdead: Duration::from_secs(20),
            resources: Duration::from_secs(45),
            poll: Duration::from_secs(1),
        }
    }

    fn is_asynchronous(&self) -> bool {
        false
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
        let output = self.pair.nodes[node].run_within(script, Duration::from_secs(40)).ok()?;
        Some((output.code, output.text))
    }

    fn shutdown_script(&self) -> String {
        "/usr/lib/crm/crm-drbd-shutdown; sync".to_owned()
    }

    /// It keeps the filesystem busy.
    fn backup_script(&self) -> String {
        "cd /srv/web; test -e records; sleep 3; cat records bulk || test ! -e bulk".to_owned()
    }

    fn bulk_load_script(&self) -> String {
        "cd /srv/web; test -e records; dd if=/dev/zero of=bulk bs=256k count=12 oflag=dsync"
            .to_owned()
    }

    fn take_writes(&mut self) -> Vec<Write> {
        let new = self.pair.client.acknowledgements().split_off(self.taken);
        self.taken += new.len();
        Vec::from_iter(new.into_iter().map(|ack| Write {
            row: ack.number as u64,
            node: usize::from(ack.node == NAMES[1]),
            instance: ack.instance,
            at: ack.received,
        }))
    }

    /// A Secondary cannot be read, so the records are taken from the file of its disk.
    fn rows(&mut self, node: usize) -> Option<SortedSet<u64>> {
        let script = format!("cat {RECORDS} 2>/dev/null || {{ drbdadm dstate r0; false; }}");
        let bytes = match self.run(node, &script) {
            Some((0, records)) => records.into_bytes(),
            Some((_, state)) if state.starts_with("Inconsistent") => return None,
            _ => {
                let disk = self.pair.lab.directory().join(format!("{}.disk", NAMES[node]));
                std::fs::read(disk).unwrap()
            }
        };
        let number = |line: &[u8]| {
            let end = line.iter().take(20).position(|byte| *byte == b';')?;
            std::str::from_utf8(&line[..end]).ok()?.parse().ok()
        };
        Some(bytes.split(|byte| *byte == b'\n').filter_map(number).collect())
    }

    fn log(&self, node: usize) -> String {
        self.pair.console(node)
    }
}
