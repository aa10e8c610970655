//! After each fault, both nodes give the client's account of it, and a real Alertmanager has had at
//! most two pages and has none left.

use std::path::Path;
use std::time::{Duration, Instant};

use crm_collections::SortedSet;
use crm_tests::machines::{Machine, Specification};
use serde_json::Value;

use crate::minimal_nodes::{LONG, spawn_daemon};
use crate::recorded_pair::{GOOD_DISK, NAMES, RecordedPair, boot, boot_without_daemon, status};
use crate::resource_files::ResourceFile;

const PAGER: &str = "10.9.0.3";
const TOLERANCE: Duration = Duration::from_secs(5);
/// An emulated machine answers this late without any fault.
const GAP_MIN: Duration = Duration::from_millis(1500);
const ALERT_SERVICE: &str = "exec crm alerts serve >>/var/log/crmd.log 2>&1";

#[test]
#[ignore = "long: ten minutes; tests/run machines-long"]
fn the_pages_and_the_records_are_true_afterwards() {
    let mut site = Site::new();

    site.trial("a former owner boots in isolation", |site, owner| {
        site.cut_power_of(owner);
        for (link, other) in
            [(0, NAMES[1 - owner]), (1, NAMES[1 - owner]), (0, "pager"), (0, "records")]
        {
            site.pair.lab.link(link).cut_both(NAMES[owner], other);
        }
        site.boot(owner);
        let isolated = Instant::now() + Duration::from_secs(60);
        site.pair.client.wait_write(isolated, LONG).unwrap();
        let said = site.pair.nodes[owner].run("crm status").unwrap().text;
        assert!(!said.contains("fenced first") && !said.contains("takes over when"), "{said}");
        (0..2).for_each(|link| site.pair.lab.link(link).heal());
    });

    site.trial("the daemon is replaced on a busy disk", |site, owner| {
        let node = &mut site.pair.nodes[owner];
        node.spawn("dd if=/dev/zero of=/root/busy bs=1M count=60 oflag=sync; rm /root/busy")
            .unwrap();
        node.ok("crm keep").unwrap();
        node.until("test ! -e /root/busy", LONG).unwrap();
    });

    site.trial("a former owner gets its address late", |site, owner| {
        site.cut_power_of(owner);
        let node = &mut site.pair.nodes[owner];
        boot_without_daemon(node, Some(GOOD_DISK)).unwrap();
        node.ok("ip address flush eth0 && ip address flush eth1").unwrap();
        spawn_daemon(node).and_then(|()| node.spawn(ALERT_SERVICE)).unwrap();
        node.until("grep -q 'did not get.*quorum' /var/log/crmd.log", LONG).unwrap();
        for link in 0..2 {
            node.ok(&format!("ip address add {}/24 dev eth{link}", node.address(link))).unwrap();
        }
        node.ok("! grep 'cannot work on this node.*bound' /var/log/crmd.log").unwrap();
    });

    site.trial("both lose power, and the standby returns first", |site, owner| {
        site.pair.nodes.iter_mut().for_each(|node| node.power_cut().unwrap());
        let cut = Instant::now();
        site.boot(1 - owner);
        let _ = site.pair.client.wait_write(cut, Duration::from_secs(56));
        println!("{}", site.pair.nodes[1 - owner].run("crm status").unwrap().text);
        site.boot(owner);
    });

    site.trial("the owner's data disk hangs", |site, owner| {
        site.pair.nodes[owner].stall_disk(1, true).unwrap();
        let stalled = Instant::now();
        let elsewhere = |ack: &crm_tests::machines::records::Acknowledgement| {
            ack.sent > stalled && ack.node != NAMES[owner]
        };
        site.pair.client.wait_for(3 * LONG, elsewhere).unwrap();
        site.pair.nodes[owner].power_cut().unwrap();
        site.pair.nodes[1 - owner].until("crm status | grep node-off", LONG).unwrap();
        site.boot(owner);
    });
}

struct Site {
    pager: Machine,
    pair: RecordedPair,
}

impl Site {
    fn new() -> Site {
        let mut pair = RecordedPair::serving(ResourceFile::Ours);
        let pager = alertmanager(&mut pair);
        let more = format!(
            "tiebreak: {{ping: {PAGER}}}\n\
             alerts: [{{webhook: \"http://{PAGER}:9093/api/v2/alerts\", format: alertmanager}}]\n"
        );
        let text = pair.nodes[0].ok("cat /root/cluster.yaml").unwrap() + &more;
        let text = text.replace("drbd: r0", "drbd: {drbd_resource: r0, disk_timeout: 30s}");
        // Otherwise the server would count as started some seconds before it answers.
        let text =
            text.replace("name: server,", "name: server, ready: 'grep -q :1B58 /proc/net/udp',");
        pair.nodes[0].write_file("/root/cluster.yaml", &text).unwrap();
        pair.nodes.iter_mut().for_each(|node| node.spawn(ALERT_SERVICE).unwrap());
        pair.nodes[0].ok("crm apply --yes --wait /root/cluster.yaml").unwrap();
        pair.on_both("sync");
        Site { pager, pair }
    }

    fn boot(&mut self, node: usize) {
        let node = &mut self.pair.nodes[node];
        boot(node, Some(GOOD_DISK)).and_then(|()| node.spawn(ALERT_SERVICE)).unwrap();
    }

    /// Returns when the other node serves.
    fn cut_power_of(&mut self, owner: usize) {
        self.pair.nodes[owner].power_cut().unwrap();
        self.pair.wait_write();
    }

    /// `fault` gets the index of the owner.
    fn trial(&mut self, name: &str, fault: impl FnOnce(&mut Site, usize)) {
        let before = self.rest();
        self.pager.ok(": >/run/alertmanager.log").unwrap();
        let began = self.pair.wait_write().received;
        fault(self, self.pair.owner());
        let recorded = self.rest().saturating_sub(before);

        let mut times =
            Vec::from_iter(self.pair.client.acknowledgements().iter().map(|it| it.received));
        times.retain(|at| *at >= began);
        let gaps = times.windows(2).map(|it| it[1] - it[0]).filter(|gap| *gap > GAP_MIN);
        let gaps = Vec::from_iter(gaps);
        let seen: Duration = gaps.iter().sum();
        let log = self.pager.ok("cat /run/alertmanager.log").unwrap();
        let alerts =
            log.lines().filter_map(|it| it.split_once(" alert=")?.1.strip_suffix("[active]"));
        let pages = SortedSet::from_iter(alerts.filter(|it| !it.starts_with("crm-repaired")));

        let why =
            self.pair.nodes[0].ok("crm why web; crm events --since 5m | grep alerted").unwrap();
        println!("{name}: the client saw {gaps:.1?}, the nodes {recorded:.1?}; pages: {pages:?}");
        assert!(seen.abs_diff(recorded) <= TOLERANCE && pages.len() <= 2, "{why}");
    }

    /// Waits until all is well, nothing pages, and both nodes have the same record. Returns that.
    fn rest(&mut self) -> Duration {
        let deadline = Instant::now() + 2 * LONG;
        loop {
            self.pair.wait_write();
            let statuses = self.pair.nodes.each_mut().map(|node| status(node).unwrap_or_default());
            let is_well = |status: &Value| {
                let problems = status["problems"].as_array();
                problems.is_some_and(|all| all.iter().all(|it| it["gravity"] == "note"))
            };
            let [alpha, beta] =
                statuses.each_ref().map(|it| it["availability"]["web"]["day"]["down_ms"].as_u64());
            let pages = self.pager.ok("wget -qO- http://127.0.0.1:9093/api/v2/alerts").unwrap();
            let is_quiet = !pages.contains("\"critical\"") && !pages.contains("\"warning\"");
            match alpha.filter(|_| alpha == beta && is_quiet && statuses.iter().all(is_well)) {
                Some(millis) => return Duration::from_millis(millis),
                None => assert!(Instant::now() < deadline, "{pages}\n{}", statuses[0]["problems"]),
            }
            std::thread::sleep(Duration::from_secs(2));
        }
    }
}

/// Boots a machine with this host's Alertmanager, which logs each alert that it gets.
fn alertmanager(pair: &mut RecordedPair) -> Machine {
    let tree = pair.lab.directory().join("pager-files");
    std::fs::create_dir(&tree).unwrap();
    let (program, templates) =
        ("/usr/bin/prometheus-alertmanager", "/usr/share/prometheus/alertmanager");
    let libraries = ["/lib64/ld-linux-x86-64.so.2", "/lib/x86_64-linux-gnu/libc.so.6"];
    let templates_of_debian = ["default", "email"].map(|it| format!("{templates}/{it}.tmpl"));
    for file in
        libraries.into_iter().chain([program]).chain(templates_of_debian.iter().map(String::as_str))
    {
        std::fs::copy(file, tree.join(Path::new(file).file_name().unwrap())).expect(file);
    }
    std::fs::write(
        tree.join("alertmanager.yml"),
        "{route: {receiver: none}, receivers: [{name: none}]}",
    )
    .unwrap();

    let disk = pair.lab.filled_disk("pager-files", 64 << 20, &tree).unwrap();
    let parts = Specification::bare("pager").with_memory(256).with_disk(&disk);
    let mut pager = pair.lab.machine(&parts).unwrap();
    pager.power_on().unwrap();
    pager
        .ok(&format!(
            "mount -t ext4 /dev/vda /mnt && mkdir -p {templates} && cp /mnt/*.tmpl {templates}"
        ))
        .unwrap();
    pager
        .spawn(
            "cd /mnt && exec ./ld-linux-x86-64.so.2 --library-path . ./prometheus-alertmanager \
             --config.file=alertmanager.yml --storage.path=/run/data --cluster.listen-address= \
             --log.level=debug 2>>/run/alertmanager.log",
        )
        .unwrap();
    pager.until("wget -qO- http://127.0.0.1:9093/-/ready", LONG).unwrap();
    pager
}
