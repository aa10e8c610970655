//! Two nodes and a client, set up by the commands of a layout's page.

use crate::layout;
use crm_tests::machines::package::Package;
use crm_tests::machines::shell::quoted;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};
use std::time::{Duration, Instant};

pub(super) const LONG: Duration = Duration::from_secs(400);
const HEARTBEAT: &str = "keepalive: 1s, deadtime: 15s, initdead: 60s";

/// The guests have no mirror, no initramfs tools and no SSH, and nobody answers questions.
const STAND_INS: &str = r#"set -e
apt() { shift; dpkg -s "$@" >/dev/null; }
alias update-initramfs=true
scp() { echo "umask 077; echo $(base64 -w0 $2) | base64 -d >$2" >>/root/for-beta; }
crm() { command crm "$@" --yes; }
"#;
/// Emulated machines stall for longer than DRBD usually waits.
const PATIENT_DRBD: &str = "sed -i -e 's/ timeout 20;/ timeout 290;/; s/ping-int 1;/ping-int 30;/' \
    -e 's/connect-int 2;/connect-int 30;/; s/ping-timeout 10;/ping-timeout 200;/' \
    /etc/drbd.d/*.res && drbdadm adjust all";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    Alpha,
    Beta,
    Client,
}

pub(super) struct Site {
    machines: [Machine; 3],
    name: &'static str,
    began: Instant,
    // Ends last.
    pub(super) lab: Laboratory,
}

impl Site {
    /// Each node has two disks of its own, `vdb` and `vdc`, and they share `vdd`.
    pub(super) fn boot(name: &'static str) -> Site {
        let mut lab = Laboratory::new().unwrap();
        let package = Package::built(&lab).unwrap();
        let shared = lab.blank_disk("shared", 32 << 20).unwrap();
        let machines = ["alpha", "beta", "client"].map(|name| {
            let mut parts = Specification::storage(name);
            for (number, bytes) in [(1, 96 << 20), (2, 32 << 20)] {
                parts =
                    parts.with_disk(&lab.blank_disk(&format!("{name}{number}"), bytes).unwrap());
            }
            lab.machine(&parts.with_shared_disk(&shared).with_shared_disk(package.disk())).unwrap()
        });

        let mut site = Site { machines, name, began: Instant::now(), lab };
        site.machines.iter_mut().for_each(|it| it.power_on().unwrap());
        site.machines.iter_mut().for_each(|it| it.wait_running().unwrap());
        on_both(site.nodes(), |node| package.install(node, "/dev/vde")).unwrap();
        site
    }

    pub(super) fn follow_page(&mut self) {
        self.say("set-up");
        let whole = layout::cluster(&self.file("yaml"), HEARTBEAT, "10s");
        let first = whole.split("\nservices:").flat_map(|it| it.split("\ngroups:")).next().unwrap();
        self.on_nodes(&self.commands("On both nodes"));
        self.run(Host::Alpha, &self.commands("On alpha, before"));

        self.machine(Host::Alpha).write_file("/etc/crm/cluster.yaml", first).unwrap();
        self.run(Host::Alpha, "crm init && systemctl start crmd");
        let keys = self.run(Host::Alpha, "cat /etc/crm/authkeys");
        self.machine(Host::Beta).write_file("/etc/crm/authkeys", &keys).unwrap();
        self.until(Host::Beta, "chmod 600 /etc/crm/authkeys && crm join 10.9.0.1");
        self.run(Host::Beta, "systemctl start crmd");
        self.await_clean_status();

        self.say("volumes");
        self.run(Host::Alpha, &self.commands("On alpha, once"));
        let copies = self.run(Host::Alpha, "touch /root/for-beta; cat /root/for-beta");
        self.run(Host::Beta, &copies);
        if whole.contains("drbd:") {
            self.on_nodes("sed -i '/^global/a cmd-timeout-long 0;' /etc/drbd.d/global_common.conf");
            self.on_nodes(PATIENT_DRBD);
        }
        self.on_nodes("sync");
        self.apply(&whole);
        self.run(Host::Client, &self.commands("On a client"));
    }

    pub(super) fn apply(&mut self, configuration: &str) {
        self.machine(Host::Alpha).write_file("/root/cluster.yaml", configuration).unwrap();
        let applied = self.run(Host::Alpha, "crm apply --yes /root/cluster.yaml");
        applied.lines().filter(|it| !it.starts_with(' ')).for_each(|it| self.say(it));
        self.await_clean_status();
    }

    /// Every group runs, every standby is ready, and there is no problem.
    pub(super) fn await_clean_status(&mut self) {
        self.until(Host::Alpha, "crm online alpha --wait --timeout 30s && crm status --check");
    }

    pub(super) fn machine(&mut self, host: Host) -> &mut Machine {
        &mut self.machines[host as usize]
    }

    pub(super) fn run(&mut self, host: Host, script: &str) -> String {
        self.repeat(host, script, Duration::ZERO)
    }

    pub(super) fn until(&mut self, host: Host, script: &str) -> String {
        self.repeat(host, script, LONG)
    }

    pub(super) fn on_nodes(&mut self, script: &str) {
        self.run(Host::Alpha, script);
        self.run(Host::Beta, script);
    }

    pub(super) fn say(&self, text: &str) {
        println!("[{} {:4} s] {}", self.name, self.began.elapsed().as_secs(), text.trim());
    }

    /// The pauses leave the guest's only processor to the cluster.
    fn repeat(&mut self, host: Host, script: &str, within: Duration) -> String {
        let (command, began) = (format!("sh -ec {}", quoted(script)), Instant::now());
        loop {
            let output = self.machine(host).run_within(&command, LONG).unwrap();
            if output.code == 0 {
                return output.text;
            }
            assert!(began.elapsed() < within, "{host:?}: {script}\n{}", output.text);
            std::thread::sleep(Duration::from_secs(3));
        }
    }

    fn nodes(&mut self) -> &mut [Machine; 2] {
        self.machines.first_chunk_mut().unwrap()
    }

    fn file(&self, ending: &str) -> String {
        let path = format!("{}/../docs/layouts/{}.{ending}", env!("CARGO_MANIFEST_DIR"), self.name);
        layout::here(&std::fs::read_to_string(path).unwrap())
            .replace("/dev/disk/by-id/wwn-0x6001405abc", "/dev/vdd")
            .replace("/dev/disk/by-id/wwn-0x6001405def", "/dev/sda")
    }

    /// The page's shell blocks whose first line begins with this comment.
    fn commands(&self, comment: &str) -> String {
        let (page, start) = (self.file("md"), format!("sh\n# {comment}"));
        let blocks = page.split("```").filter(|it| it.starts_with(&start));
        blocks.fold(STAND_INS.to_owned(), |script, block| script + &block["sh".len()..])
    }
}
