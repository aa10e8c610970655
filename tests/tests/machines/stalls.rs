//! MariaDB on DRBD with the default times, and a client that writes through one connection. Each
//! part stalls once for nearly its limit, and once for good.

use std::time::{Duration, Instant};

use crm_tests::machines::{Machine, Specification};

use crate::layout;
use crate::mariadb_fixture::{self, Shop};
use crate::minimal_nodes::{ALL_GOOD, LONG, Light, Parts, SERVICE};

const SHOP: Shop = Shop { name: "db", address: SERVICE, port: 3306 };
const SYSTEM_DISK: usize = 0;
const DATA_DISK: usize = 1;
const OWNER: usize = 0;
const STANDBY: usize = 1;
/// A group without data, which must leave a node that needs a reboot too.
const OTHER_GROUP: &str = "  other:\n    prefer: alpha\n    resources: [vip: 10.9.0.101/24]\n";
/// The emulated machines need this long to stop and to start the database.
const RESTART: Duration = Duration::from_secs(45);

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

#[test]
#[ignore = "long: nine minutes; tests/run stalls"]
fn r45_the_owners_disk() {
    let mut site = Site::new();
    site.outlasts("the owner's disk", seconds(175), &[(OWNER, DATA_DISK)], "its disk hangs");

    let began = Instant::now();
    site.node(OWNER).stall_disk(DATA_DISK, true).unwrap();
    site.serves_again("the owner's disk hangs for good", STANDBY, began, seconds(205) + RESTART);
    site.assert_needs_reboot();
}

#[test]
#[ignore = "long: four minutes; tests/run stalls"]
fn r45_an_operator_moves_the_group_off_a_disk_that_hangs() {
    let mut site = Site::new();
    site.node(OWNER).stall_disk(DATA_DISK, true).unwrap();
    site.wait_status(STANDBY, "if you move the group");

    let began = Instant::now();
    println!("{}", site.node(STANDBY).ok("crm migrate db beta --yes").unwrap());
    site.serves_again("`crm migrate`", STANDBY, began, seconds(25) + RESTART);
    site.assert_needs_reboot();

    site.light.wait_whole();
    site.node(STANDBY).until("crm status --check", LONG).unwrap();
    site.node(STANDBY).ok("crm migrate other alpha --yes && crm migrate db alpha --yes").unwrap();
}

/// DRBD never ends that read, so the stop fails.
#[test]
#[ignore = "long: four minutes; tests/run stalls"]
fn r45_an_owner_is_fenced_if_a_read_was_open_at_the_detach() {
    let mut site = Site::new();
    let reader = "while dd if=/data1/my.cnf iflag=direct bs=4k of=/dev/null; do sleep 0.2; done";
    site.node(OWNER).stall_disk(DATA_DISK, true).unwrap();
    site.node(OWNER).spawn(reader).unwrap();
    site.wait_status(STANDBY, "if you move the group");

    let began = Instant::now();
    site.node(STANDBY).ok("crm migrate db beta --yes --force --no-wait").unwrap();
    site.serves_again("a read was open", STANDBY, began, seconds(25 + 60 + 15) + RESTART);
    assert!(!site.node(OWNER).is_on() && !site.node(OWNER).console().contains("Kernel panic"));
}

/// DRBD gives up on the standby after `ko-count` timeouts. The cluster has no limit here.
#[test]
#[ignore = "long: six minutes; tests/run stalls"]
fn r45_the_standbys_disk() {
    let mut site = Site::new();
    let disks = [(STANDBY, DATA_DISK)];
    let waited = site.outlasts("the standby's disk", seconds(210), &disks, "completes no requests");
    assert!(waited < seconds(40), "the client waited for {waited:?}");
}

#[test]
#[ignore = "long: ten minutes; tests/run stalls"]
fn r45_the_storage_below_both_nodes() {
    let mut site = Site::new();
    let data = [(OWNER, DATA_DISK), (STANDBY, DATA_DISK)];
    site.outlasts("both data disks", seconds(240), &data, "completes no requests");

    let all = [data, [(OWNER, SYSTEM_DISK), (STANDBY, SYSTEM_DISK)]].concat();
    site.touches_nothing("all disks", |site| {
        site.stall(&all, true);
        std::thread::sleep(seconds(170));
        site.stall(&all, false);
    });
}

#[test]
#[ignore = "long: four minutes; tests/run stalls"]
fn the_server() {
    let mut site = Site::new();
    site.touches_nothing("the server", |site| {
        let stall = "pkill -STOP -x mariadbd; sleep 28; pkill -CONT -x mariadbd";
        site.node(OWNER).ok(stall).unwrap();
    });

    let began = Instant::now();
    site.node(OWNER).ok("pkill -STOP -x mariadbd").unwrap();
    site.wait_status(STANDBY, "is silent");
    site.serves_again("the server hangs for good", OWNER, began, seconds(45) + RESTART);
    assert_eq!(site.light.lab.power().requests(), [], "no node may be fenced");
}

#[test]
#[ignore = "long: three minutes; tests/run stalls"]
fn r40_the_machine() {
    let mut site = Site::new();
    for (node, what) in [(OWNER, "the owner's machine"), (STANDBY, "the standby's machine")] {
        site.touches_nothing(what, |site| {
            site.node(node).freeze().unwrap();
            std::thread::sleep(seconds(9));
            site.node(node).thaw().unwrap();
        });
    }

    let began = Instant::now();
    site.node(OWNER).freeze().unwrap();
    site.serves_again("the owner hangs for good", STANDBY, began, seconds(30) + RESTART);
}

struct Site {
    light: Light,
}

impl Site {
    fn new() -> Site {
        let text = layout::database("", "10s").replace("timeouts: {status: 60s}, ", "");
        let text = text.replace("heartbeat: {}\n", "");
        let configuration = &text.replace("\nchecks:", &format!("\n{OTHER_GROUP}checks:"));
        let client = &Specification::light("client").with_memory(192);
        let parts = Parts { nodes: 2, memory: 320, volumes: 1, disk: 80, client, configuration };
        let mut site = Site { light: Light::new(&parts, mariadb_fixture::fill) };

        SHOP.open_session(&mut site.light.client);
        site.wait_healthy();
        site.node(OWNER).ok("crm migrate db alpha && crm migrate other alpha").unwrap();
        site
    }

    fn node(&mut self, index: usize) -> &mut Machine {
        &mut self.light.nodes[index]
    }

    fn stall(&mut self, disks: &[(usize, usize)], is_stalled: bool) {
        for (node, disk) in disks {
            self.node(*node).stall_disk(*disk, is_stalled).unwrap();
        }
    }

    fn wait_healthy(&mut self) {
        let rows = SHOP.rows(&mut self.light.client);
        SHOP.wait_rows(&mut self.light.client, rows + 5);
        self.node(OWNER).until(ALL_GOOD, LONG).unwrap();
        self.node(OWNER).until("crm status --check", LONG).unwrap();
    }

    fn wait_status(&mut self, node: usize, words: &str) {
        let shows = format!(
            "s=$(crm status); echo \"$s\"; echo \"$s\" | grep -qF '{words}'; \
            found=$?; [ $found = 0 ] || sleep 1; exit $found"
        );
        println!("{}", self.node(node).until(&format!("({shows})"), LONG).unwrap());
    }

    /// Stalls the disks, and expects these words in the status meanwhile.
    fn outlasts(
        &mut self,
        what: &str,
        lasts: Duration,
        disks: &[(usize, usize)],
        words: &str,
    ) -> Duration {
        self.touches_nothing(what, |site| {
            let began = Instant::now();
            site.stall(disks, true);
            site.wait_status(STANDBY, words);
            println!("{what}: reported after {:.1?}", began.elapsed());
            std::thread::sleep(lasts.saturating_sub(began.elapsed() + seconds(10)));
            site.wait_status(STANDBY, words);
            std::thread::sleep(lasts.saturating_sub(began.elapsed()));
            site.stall(disks, false);
        })
    }

    /// Returns the longest time for which the client has waited.
    fn touches_nothing(&mut self, what: &str, stall: impl FnOnce(&mut Site)) -> Duration {
        let disruptions = "crm events | grep -E 'group-stop|resource-failed|needs a reboot,'; \
            dmesg | grep -e '-> Failed'; pgrep -x mariadbd; pgrep -x crmd -o; true";
        let observe = |site: &mut Site| [OWNER, STANDBY].map(|it| site.node(it).ok(disruptions));
        let before = observe(self).map(Result::unwrap);
        let (rows, began) = (SHOP.rows(&mut self.light.client), Instant::now());

        stall(self);
        let lasted = began.elapsed();
        self.wait_healthy();

        assert_eq!(observe(self).map(Result::unwrap), before, "{what}");
        assert_eq!(SHOP.errors(&mut self.light.client), [""; 0], "{what}");
        assert_eq!(self.light.lab.power().requests(), [], "{what}: no node may be fenced");
        let waited = Duration::from_secs_f64(SHOP.outage(&mut self.light.client, rows));
        let kept = SHOP.assert_kept(&mut self.light.client);
        println!("{what} stalled for {lasted:.0?}: the client waited {waited:.1?}; {kept} rows");
        waited
    }

    /// Waits until a new server on that node has acknowledged a row.
    fn serves_again(&mut self, what: &str, node: usize, began: Instant, within: Duration) {
        let started = "a=$(pgrep -x mariadbd); [ -n \"$a\" ] && ! grep -q stopped /proc/$a/status \
            && ip -o address | grep -q ' 10.9.0.100/' || ! sleep 1";
        self.node(node).until(started, within).unwrap();
        let client = &mut self.light.client;
        client.ok("pkill -x mariadb; true").unwrap();
        let rows = SHOP.rows(client);
        SHOP.open_session(client);
        SHOP.wait_rows(client, rows + 1);

        let took = began.elapsed();
        println!("{what}: served again after {took:.1?}; {} rows", SHOP.assert_kept(client));
        assert!(took < within, "{what}: expected the service back within {within:?}");
        assert!(!self.node(node).console().contains("Kernel panic"));
    }

    /// The former owner is empty before its disk returns, which may panic it. It is then rebooted.
    fn assert_needs_reboot(&mut self) {
        self.node(STANDBY).until("ip -o address | grep -q ' 10.9.0.101/'", LONG).unwrap();
        self.wait_status(STANDBY, "reboot alpha");
        let standby = self.node(STANDBY);
        assert!(!standby.ok("crm status; crm why db").unwrap().contains("drbdadm attach"));
        standby.until("crm events | grep 'detached it by force'", LONG).unwrap();
        let refusal = standby.run("crm migrate other alpha --yes").unwrap();
        assert!(refusal.code != 0 && refusal.text.contains("needs a reboot"), "{}", refusal.text);
        assert_eq!(self.light.lab.power().requests(), [], "no node may be fenced");
        assert!(!self.node(OWNER).console().contains("Kernel panic"));

        let leave = "kill $(cat /run/lab-crmd.pid); crm leave && sync -f /etc && crm-drbd-shutdown";
        self.node(OWNER).ok(&format!("PATH=$PATH:/usr/lib/crm; {leave}")).unwrap();
        self.node(OWNER).stall_disk(DATA_DISK, false).unwrap();
        let rows = SHOP.rows(&mut self.light.client);
        SHOP.wait_rows(&mut self.light.client, rows + 25);
        println!("the emptied node panicked: {}", self.node(OWNER).console().contains("panic"));

        self.node(OWNER).power_cut().unwrap();
        self.light.back("alpha");
        SHOP.assert_kept(&mut self.light.client);
    }
}
