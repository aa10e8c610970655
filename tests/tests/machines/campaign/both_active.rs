//! Two databases that back each other up, each on a volume of its own
//! (docs/layouts/databases.yaml).
//! `db1` goes home to alpha by itself, and `db2` moves only when it must or is told to.

use crm_collections::SortedSet;
use crm_tests::campaign::Outcome::MayWait;
use crm_tests::campaign::Side::{Owner, Standby};
use crm_tests::campaign::{self, Failure, NAMES, Replication, Site, Step, Times, Write, steps};
use crm_tests::machines::Specification;
use serde_json::Value;

use super::sql_client::{self, SqlClient};
use crate::layout;
use crate::mariadb_fixture;
use crate::minimal_nodes::{Light, Parts, SERVICE};

const HEARTBEAT: &str =
    "keepalive: 500ms, warntime: 2s, deadtime: 6s, initdead: 30s, rejoin_after: 1s";
/// The volume, the address and the port of `db1` and `db2`.
const DATABASES: [(&str, &str, u16); 2] =
    [("/data1", SERVICE, 3306), ("/data2", "10.9.0.102", 3307)];
/// So much that a resync takes its time.
const BULK_LOAD: &str = "for at in /data1 /data2; do ! mountpoint -q $at || \
    dd if=/dev/urandom of=$at/written bs=1M count=16 conv=fsync; done";
/// Fails if the kernel has logged a split brain, or the promotion of a copy that was not good.
const KERNEL_IS_CONTENT: &str = "dmesg | awk '/[Ss]plit-[Bb]rain/ { print; exit 1 } \
    match($0, /drbd[0-9]: /) { volume = substr($0, RSTART, RLENGTH) } \
    match($0, / disk\\( [A-Za-z]* -> [A-Za-z]*/) { disk[volume] = substr($0, RSTART, RLENGTH) } \
    /role\\( Secondary -> Primary/ && disk[volume] !~ /UpToDate$/ { print; exit 1 }'";
/// The server is shutting down, or has ended the connection.
const ERRORS_OF_A_MOVE: [&str; 2] = ["1053", "1927"];

#[test]
#[ignore = "tests/run campaign-machines"]
fn i8_campaign_on_two_databases_that_back_each_other_up() {
    campaign::run("both-active", 10, BothActive::new);
}

struct BothActive {
    clients: SqlClient,
    light: Light,
}

impl BothActive {
    fn new() -> BothActive {
        let client = &Specification::light("client").with_memory(192);
        let configuration = &layout::databases(HEARTBEAT, "10s");
        let parts = Parts { nodes: 2, memory: 448, volumes: 2, disk: 112, client, configuration };
        let mut light = Light::new(&parts, mariadb_fixture::fill);
        // It started where there was a quorum first.
        light.node("alpha").ok("crm migrate --yes db2 beta || crm status").unwrap();

        let [(_, one, first_port), (_, two, second_port)] = DATABASES;
        let arguments = [
            format!("{one} {first_port} client 1000000000 1 other"),
            format!("{two} {second_port} client 1 1 own"),
        ];
        BothActive { clients: SqlClient::start(&mut light.client, &arguments), light }
    }
}

impl Site for BothActive {
    const GROUPS: &[&str] = &["db2"];
    const OVERLAPS: usize = 0;
    const HAS_READABLE_STANDBY: bool = false;

    fn steps(&self) -> Vec<Step<Self>> {
        let long_resync = Step::<Self>::new("a long resync", Owner, MayWait, |it, former| {
            it.wait("the standby takes over", |it| it.owner() != former)?;
            it.site.run(1 - former, BULK_LOAD);
            it.rest()?;
            (it.owner() != former).ok_or(Failure::ServingNodeStopped(1 - former))
        });
        let all = [
            steps::power_cut(Owner).then(long_resync, MayWait),
            steps::power_cut(Owner),
            steps::power_cut(Standby),
            steps::migrate(),
            super::cut_all_links(|site: &Self| &site.light.lab),
        ];
        // On emulated processors, the resync of both volumes delays commits for seconds.
        all.map(Step::untimed).into()
    }

    fn times(&self) -> Times {
        super::times(45)
    }

    fn replication(&self) -> Replication {
        Replication::Synchronous
    }

    fn is_on(&self, node: usize) -> bool {
        self.light.nodes[node].is_on()
    }

    fn power_on(&mut self, node: usize) {
        assert!(
            self.is_on(1 - node),
            "both nodes are off: {:?}",
            self.light.lab.power().requests()
        );
        self.light.back(NAMES[node]);
    }

    fn power_off(&mut self, node: usize) {
        self.light.nodes[node].power_cut().unwrap();
    }

    fn run(&mut self, node: usize, script: &str) -> Option<(i32, String)> {
        super::run(&mut self.light.nodes[node], script)
    }

    fn take_writes(&mut self) -> Vec<Write> {
        self.clients.take_writes(&mut self.light.client)
    }

    fn take_other_rows(&mut self) -> Vec<Write> {
        self.clients.take_other_rows()
    }

    /// Those of both databases, wherever they run.
    fn rows(&mut self, _: usize) -> Option<SortedSet<u64>> {
        let mut all = SortedSet::new();
        for (_, address, port) in DATABASES {
            let login = format!("--skip-ssl --connect-timeout=2 -h {address} -P {port} -u client");
            all.extend(sql_client::rows(&mut self.light.client, &login)?);
        }
        Some(all)
    }

    fn heal(&mut self) {
        super::heal_links(&self.light.lab);
    }

    fn repair(&mut self, owner: usize, _: &Value) -> Result<(), String> {
        let errors = self.light.client.ok("sort -u /run/errors").unwrap();
        assert!(errors.lines().all(|code| ERRORS_OF_A_MOVE.contains(&code)), "{errors}");
        for node in &mut self.light.nodes {
            node.ok(KERNEL_IS_CONTENT).unwrap();
        }

        for ((volume, address, _), home) in DATABASES.into_iter().zip([0, owner]) {
            let script = format!("mountpoint -q {volume} || ip -o address | grep -q ' {address}/'");
            let mut holds = |node| self.run(node, &script).is_some_and(|(code, _)| code == 0);
            // In this order, a move in between does not look like an overlap.
            let found = [home, 1 - home, home].map(&mut holds);
            assert_ne!(found, [true; 3], "both nodes have {volume} or {address}");
            (found == [true, false, true]).ok_or(format!("{volume} is not at home"))?;
        }
        Ok(())
    }

    fn log(&self, node: usize) -> String {
        self.light.nodes[node].console()
    }
}
