//! Two nodes with data and a diskless tiebreaker, which is not a node of the cluster. DRBD uses link 1.

use std::time::{Duration, Instant};

use crm_tests::machines::records::{self, RecordClient};
use crm_tests::machines::{Laboratory, Machine, Specification};

use crate::minimal_nodes::{self, FENCED, LONG, SERVICE};
use crate::recorded_pair::{RECORDS, serious_problems, status};
use crate::resource_files::{apply_with_unsafe_file, guests_have_drbd_9};

/// It has DRBD's quorum, and no fencing policy.
const RESOURCE: &str = "resource r0 {
  device /dev/drbd0 minor 0;
  meta-disk internal;
  options { auto-promote no; quorum majority; on-no-quorum POLICY; }
  net { protocol C; timeout 30; ping-int 1; ping-timeout 20; connect-int 4; }
  disk { c-plan-ahead 0; c-min-rate 0; resync-rate 100M; }
  on alpha { node-id 0; disk /dev/vdb; address 10.9.1.1:7788; }
  on beta { node-id 1; disk /dev/vdb; address 10.9.1.2:7788; }
  on gamma { node-id 2; disk none; address 10.9.1.3:7788; }
  connection-mesh { hosts alpha beta gamma; }
}
";

pub(super) struct Trio {
    /// alpha, beta and the tiebreaker gamma.
    pub(super) machines: [Machine; 3],
    // Ends last.
    pub(super) lab: Laboratory,
}

impl Trio {
    /// All three are connected, and alpha is Primary. No cluster runs yet.
    pub(super) fn replicating(on_no_quorum: &str) -> Self {
        assert!(guests_have_drbd_9(), "this test needs CRM_DRBD_MODULES; see tests/README.md");
        let mut lab = Laboratory::new().unwrap();
        let machines = ["alpha", "beta", "gamma"].map(|name| {
            let disk = lab.blank_disk(name, 16 << 20).unwrap();
            let mut machine = lab.machine(&Specification::light(name).with_disk(&disk)).unwrap();
            machine.power_on().unwrap();
            machine
        });
        let mut trio = Self { machines, lab };

        let file = &RESOURCE.replace("POLICY", on_no_quorum);
        std::thread::scope(|scope| {
            for machine in &mut trio.machines {
                scope.spawn(move || bring_up(machine, file));
            }
        });

        let alpha = &mut trio.machines[0];
        alpha.ok("drbdadm -- --clear-bitmap new-current-uuid r0/0 && drbdadm primary r0").unwrap();
        trio
    }

    /// Founds the cluster, and waits until alpha acknowledges records.
    pub(super) fn serve(&mut self) -> RecordClient {
        let nodes = &mut self.machines[..2];
        nodes[0].ok("mke2fs -qt ext4 /dev/drbd0").unwrap();
        nodes.iter_mut().try_for_each(records::install_server).unwrap();

        let cluster = FENCED.replace("deadtime: 10s", "deadtime: 4s") + "fencing_delay: 2s\n";
        minimal_nodes::found(nodes, &cluster);
        let server = records::SERVER;
        let configuration = format!(
            "{cluster}groups:
  web:
    prefer: [alpha, beta]
    resources:
      - drbd: r0
      - filesystem: {{device: /dev/drbd0, at: /srv/web, type: ext4}}
      - process: {{name: server, command: {server} {RECORDS}}}
      - vip: {SERVICE}/24
"
        );
        nodes[0].write_file("/root/cluster.yaml", &configuration).unwrap();
        apply_with_unsafe_file(&mut nodes[0]);

        let interval = Duration::from_millis(200);
        let client = RecordClient::start(&self.lab, SERVICE.parse().unwrap(), interval).unwrap();
        assert_eq!(client.wait_write(Instant::now(), LONG).unwrap().node, "alpha");
        client
    }

    /// Cuts all of a machine's DRBD connections. The cluster's heartbeats continue on link 0.
    pub(super) fn isolate(&self, name: &str) {
        for other in self.machines.iter().filter(|other| other.name() != name) {
            self.lab.link(1).cut_both(name, other.name());
        }
    }

    /// Waits until beta's status has a RISK that contains `text`, or until it has none.
    pub(super) fn wait_risk(&mut self, text: &str, wanted: bool) {
        let started = Instant::now();
        loop {
            let problems = serious_problems(&status(&mut self.machines[1]).unwrap());
            let is_it = |problem: &String| problem.contains("\"risk\"") && problem.contains(text);
            if problems.iter().any(is_it) == wanted {
                return;
            }
            assert!(started.elapsed() < LONG, "RISK with {text:?} wanted: {wanted}; {problems:?}");
            std::thread::sleep(Duration::from_secs(1));
        }
    }
}

fn bring_up(machine: &mut Machine, file: &str) {
    machine.write_file("/etc/drbd.d/r0.res", file).unwrap();
    // On a busy host, a step of `drbdadm up` can exceed the default limit of five seconds.
    let patient = "global { usage-count no; cmd-timeout-short 60; }\n";
    machine.write_file("/etc/drbd.d/global_common.conf", patient).unwrap();

    machine.ok("modprobe drbd && grep '^version: 9' /proc/drbd").unwrap();
    if machine.name() != "gamma" {
        machine.ok("drbdadm create-md --force r0").unwrap();
    }
    machine.ok("drbdadm up r0 && drbdadm wait-connect r0").unwrap();
}
