//! R46 on real DRBD 8.4: `web` has two volumes on different links, `files` has a third one, and
//! `plain` is a group without `early_takeover`.

mod before_promotion;
mod campaign;
mod early;
mod not_early;

use std::time::{Duration, Instant};

use crm_tests::machines::guarded_pair::{GuardedPair, LONG, NAMES, NODES, RECORDS};
use crm_tests::machines::records::SERVER;
use serde_json::{Value, json};

const DRBD_LINK: usize = 1;
const HANG_DAEMON: &str = "pkill -STOP -x crmd";
const COUNTER: &str = "/usr/bin/python3 -IS /root/counter.py";

/// Runs `/run/before` and `/run/after` once, around crm's own handler.
const WRAPPER: &str = "#!/bin/sh
mv /run/before /run/before.used && . /run/before.used
/usr/lib/crm/crm-fence-peer; code=$?
mv /run/after /run/after.used && . /run/after.used
exit $code
";

/// Where the address stands among the resources of `web`.
enum Address {
    BeforeServers,
    Last,
}

/// The cluster, and the node on which `web` ran when it had last settled.
struct Scene {
    pair: GuardedPair,
    owner: usize,
    status: Value,
    takeovers: usize,
    since: Instant,
    /// Both copies have begun a generation of their own, so DRBD must report a split brain.
    have_copies_diverged: bool,
}

impl Scene {
    fn new() -> Scene {
        Scene::with(Address::Last)
    }

    fn with(address: Address) -> Scene {
        let vip = "- vip: 10.9.0.100/24";
        let (early_vip, last_vip) = match address {
            Address::BeforeServers => (vip, ""),
            Address::Last => ("", vip),
        };

        // The emulated processors need longer times than the layout's. The watchdog wait is 21 s.
        let configuration = format!(
            "{NODES}heartbeat: {{keepalive: 250ms, warntime: 1s, deadtime: 2s, tolerated_pause: 2s,
  lease: 6s, stop_margin: 1s, watchdog: 6s, initdead: 10s, rejoin_after: 1s}}
fencing: none
groups:
  web:
    prefer: [alpha, beta]
    early_takeover: true
    resources:
      - drbd: {{name: data, drbd_resource: r0}}
      - drbd: {{name: logs, drbd_resource: r1}}
      - filesystem: {{device: /dev/drbd0, at: /srv, type: ext4}}
      {early_vip}
      - process: {{name: counter, command: {COUNTER} 0 1}}
      - process: {{name: server, command: {SERVER} {RECORDS}}}
      {last_vip}
  files:
    prefer: [beta, alpha]
    early_takeover: true
    resources:
      - drbd: r2
      - process: {{name: counter, command: {COUNTER} 2}}
  plain:
    prefer: [alpha, beta]
    resources:
      - process: {{name: idle, command: /bin/sleep 100000}}
"
        );
        let since = Instant::now();
        let pair = GuardedPair::new(3, &configuration, Duration::from_millis(250)).unwrap();
        let mut scene = Scene {
            pair,
            owner: 0,
            status: Value::Null,
            takeovers: 0,
            since,
            have_copies_diverged: false,
        };
        scene.recover("the set-up", 0);
        scene
    }

    fn standby(&self) -> usize {
        1 - self.owner
    }

    fn run(&mut self, node: usize, command: &str) -> String {
        self.pair.until(node, command).unwrap()
    }

    fn wrap_handler(&mut self) {
        for node in 0..2 {
            self.pair.nodes[node].write_file("/root/crm-fence-peer", WRAPPER).unwrap();
            let edit =
                "sed -i s,/usr/lib/crm/crm-fence-peer,/root/crm-fence-peer, /etc/drbd.d/r0.res";
            self.run(node, &format!("chmod +x /root/crm-fence-peer && {edit} && sync"));
        }
    }

    /// Stops or resumes a machine together with its clock and its watchdog.
    fn pause(&mut self, node: usize, is_paused: bool) {
        let command = if is_paused { "stop" } else { "cont" };
        self.pair.nodes[node].qmp().unwrap().execute(command, &json!({})).unwrap();
    }

    /// The node keeps its clients, and reaches no other machine.
    fn isolate(&self, node: usize) {
        for link in (0..2).map(|link| self.pair.lab.link(link)) {
            link.cut_both(NAMES[node], NAMES[1 - node]);
            link.cut_both(NAMES[node], "witness");
        }
    }

    /// Waits until the client is served by the standby.
    #[track_caller]
    fn wait_takeover(&self) {
        let (since, standby) = (Instant::now(), NAMES[self.standby()]);
        self.pair.client.wait_for(LONG, |ack| ack.sent > since && ack.node == standby).unwrap();
        println!("  {standby} serves after {:.1?}", since.elapsed());
    }

    fn was_early(&self) -> bool {
        self.pair.early_takeovers("web") > self.takeovers
    }

    /// Restores power and links, and waits for the cluster on the node `asked`. Then nothing may be
    /// lost, and the copies must be equal.
    #[track_caller]
    fn recover(&mut self, what: &str, asked: usize) {
        let pair = &mut self.pair;
        (0..2).for_each(|link| pair.lab.link(link).heal());
        for machine in pair.nodes.iter_mut().chain([&mut pair.witness]).filter(|it| !it.is_on()) {
            machine.power_on().unwrap();
        }
        self.status = pair.settle(asked).unwrap_or_else(|error| panic!("{what}: {error}"));
        self.owner = usize::from(self.status["groups"][0]["owner"] == NAMES[1]);

        pair.until(self.owner, "true").unwrap();
        let missing = pair.client.missing(&mut pair.nodes[self.owner], RECORDS).unwrap();
        assert!(missing.is_empty(), "{what}: lost {missing:?}");
        let (local, twice) = pair.local_writes();
        assert!(twice.is_empty(), "{what}: completed twice: {twice:?}");
        pair.wait_equal_disks().unwrap_or_else(|error| panic!("{what}: {error}"));
        let is_split = pair.nodes.iter().any(|node| node.console().contains("Split-Brain"));
        assert_eq!(is_split, self.have_copies_diverged, "{what}: a split brain");

        let (early, records) = (self.was_early(), self.pair.client.acknowledgements().len());
        let took = std::mem::replace(&mut self.since, Instant::now()).elapsed();
        println!("{what}: early {early}, {records} records, {local} local writes, {took:.0?}");
        self.takeovers = self.pair.early_takeovers("web");
    }

    /// The standby must take over early. `then` runs once it serves.
    #[track_caller]
    fn expect_early(&mut self, what: &str, then: impl FnOnce(&mut Scene)) {
        self.wait_takeover();
        assert!(self.was_early(), "{what}: the takeover waited for the watchdog");
        then(self);
        self.recover(what, self.standby());
    }
}
