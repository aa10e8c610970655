//! The pair of docs/layouts/postgresql.md on the nodes `alpha` and `beta`.

use super::clients::ask;
use super::servers::Servers;
use crate::namespaces::{Laboratory, Node, Options};
use crm_api::replication::can_take_over;
use crm_core::data::status::{ManagedStatus, Status};
use std::time::Duration;

pub const WRITERS: &str = "10.77.0.100";
pub const READERS: &str = "10.77.0.101";
/// For what takes seconds on a quiet machine.
pub const LIMIT: Duration = Duration::from_secs(120);
const NODES: [&str; 2] = ["alpha", "beta"];
const MANUAL: &str = include_str!("../../../docs/layouts/postgresql.yaml");

pub struct Pair {
    pub lab: Laboratory,
    pub servers: Servers,
}

impl Pair {
    /// A pair with fencing devices that is set up. `keys` are those of the service, in place of
    /// `sync: on`.
    #[must_use]
    pub fn new(keys: &[&str]) -> Pair {
        let mut pair = Pair::machines(Options::new(&NODES, 1));
        pair.install("--data-checksums");
        pair.found(&pair.devices(), keys);
        pair.init();
        pair
    }

    #[must_use]
    pub fn machines(options: Options) -> Pair {
        let lab = Laboratory::new(options);
        let servers = Servers::new(&lab);
        servers_of(&lab).for_each(|node| servers.mount(node));
        Pair { lab, servers }
    }

    /// A server runs on alpha, made with these options of `initdb`. Every other node has an empty
    /// directory.
    pub fn install(&self, options: &str) {
        servers_of(&self.lab).for_each(|node| self.servers.install(node));
        self.servers.initdb(self.lab.node("alpha"), options);
        self.servers.start_first(self.lab.node("alpha"));
    }

    #[must_use]
    pub fn devices(&self) -> String {
        format!(
            "heartbeat: {{initdead: 5s, rejoin_after: 500ms}}\n{}",
            self.lab.fencing_yaml("5s", "300ms")
        )
    }

    /// Founds the cluster with the manual's service and groups.
    pub fn found(&mut self, protection: &str, keys: &[&str]) {
        self.lab.found(&self.configuration(protection, keys));
    }

    #[must_use]
    pub fn configuration(&self, protection: &str, keys: &[&str]) -> String {
        let (_, manual) = MANUAL.split_once("services:").expect("the manual's service");
        let manual = crate::layouts::without_uplink(manual)
            .replace("/15/main", "/main")
            .replace("/var/lib/postgresql", &self.servers.home)
            .replace("192.0.2.", "10.77.0.")
            .replace("sync: on", &keys.join("\n    "));
        format!("cluster: lab\n{}{protection}services:{manual}", self.lab.nodes_yaml())
    }

    pub fn init(&self) {
        self.lab.wait("both nodes have looked", LIMIT, |_| self.service().copies.len() == 2);
        self.lab.node("alpha").crm(&["service", "init", "pg", "--yes"]);
        assert_eq!(self.wait_whole(), ("alpha", "beta"));
    }

    /// Empty while no node has a quorum.
    #[must_use]
    pub fn service(&self) -> ManagedStatus {
        self.view().and_then(|status| status.services.first()?.managed.clone()).unwrap_or_default()
    }

    fn view(&self) -> Option<Status> {
        let awake = NODES.into_iter().filter(|name| !self.lab.is_frozen(name));
        self.lab.view_of(&awake.map(str::to_owned).collect::<Vec<_>>())
    }

    /// Waits until a standby can take over and each address answers in its role. Returns the
    /// primary and the standby.
    pub fn wait_whole(&self) -> (&'static str, &'static str) {
        let mut found = None;
        self.lab.wait("the pair is whole", LIMIT, |lab| {
            if !self.answers(READERS, "t") || !self.answers(WRITERS, "f") {
                return false;
            }
            let service = self.service();
            let both = [("alpha", "beta"), ("beta", "alpha")].into_iter();
            found = { both }.find(|(_, standby)| can_take_over(&service, &(*standby).into()));
            let obey = |status: Status| {
                status.nodes.iter().all(|node| {
                    // The view may still show the run before a restart, so the node is asked too.
                    let agrees = |own: Status| {
                        node.incarnation == Some(own.incarnation) && own.applied == status.stamp
                    };
                    node.voter
                        && node.applied == Some(status.stamp)
                        && lab.node(node.id.as_str()).try_status().is_some_and(agrees)
                })
            };
            found.is_some_and(|(primary, _)| lab.node(primary).has_address(WRITERS))
                && self.view().is_some_and(obey)
        });
        found.expect("a primary")
    }

    /// Waits until this node is the primary and serves both addresses.
    pub fn wait_alone(&self, name: &str) {
        self.lab.wait(&format!("{name} serves both addresses"), LIMIT, |lab| {
            [WRITERS, READERS]
                .iter()
                .all(|at| self.answers(at, "f") && lab.node(name).has_address(at))
        });
    }

    fn answers(&self, address: &str, in_recovery: &str) -> bool {
        ask(&self.lab, address, "SELECT pg_is_in_recovery()")
            .is_ok_and(|rows| rows == [in_recovery])
    }

    /// Waits until `crm ARGS` on this node prints the text.
    pub fn wait_told(&self, name: &str, args: &[&str], text: &str) {
        self.lab.wait(&format!("crm {args:?} says {text:?}"), LIMIT, |lab| {
            lab.node(name).run("crm", args).stdout.contains(text)
        });
    }

    /// Gives the machine power; its daemon does not run yet.
    pub fn power_on(&self, name: &str) {
        self.servers.free_memory(&self.lab, self.lab.node(name));
        self.lab.power_on(name);
        self.servers.mount(self.lab.node(name));
    }

    pub fn boot(&mut self, name: &str) {
        self.power_on(name);
        self.lab.node_mut(name).start_daemon(&[]);
    }

    pub fn sql(&self, name: &str, statement: &str) -> String {
        self.servers.sql(self.lab.node(name), statement)
    }

    pub fn shell(&self, name: &str, script: &str) -> String {
        self.servers.shell(self.lab.node(name), script)
    }
}

impl Drop for Pair {
    fn drop(&mut self) {
        servers_of(&self.lab).for_each(|node| self.servers.free_memory(&self.lab, node));
    }
}

/// The pair, and `gamma` if the laboratory has that node.
fn servers_of(lab: &Laboratory) -> impl Iterator<Item = &Node> {
    NODES.into_iter().chain(["gamma"]).filter_map(|name| lab.nodes.get(name))
}
