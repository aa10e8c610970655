//! The cluster of docs/layouts/postgresql.md: a primary and a standby, on `alpha` and `beta`.
//!
//! [`Pair::new`] runs the whole setup. A test that needs another setup calls the steps itself:
//!
//! 1. [`Pair::without_database`] creates the nodes;
//! 2. [`Pair::install`] starts a database on `alpha`, outside the cluster;
//! 3. [`Pair::found`] founds the cluster;
//! 4. [`Pair::init`] hands the database to the cluster, which copies it to `beta`.

use super::clients::ask;
use super::servers::Servers;
use crate::namespaces::{Laboratory, Node, Options};
use crm_api::replication::can_take_over;
use crm_core::data::status::{ManagedStatus, NodeStatus, Status};
use std::time::Duration;

/// The address that follows the primary.
pub const WRITERS: &str = "10.77.0.100";
/// The address that follows the standby, or the primary while there is no standby.
pub const READERS: &str = "10.77.0.101";
/// The time limit of each wait. On an idle machine, the waits take seconds.
pub const LIMIT: Duration = Duration::from_secs(120);
const NODES: [&str; 2] = ["alpha", "beta"];
const MANUAL: &str = include_str!("../../../docs/layouts/postgresql.yaml");

pub struct Pair {
    pub lab: Laboratory,
    pub servers: Servers,
}

#[derive(Clone, Copy)]
enum Role {
    Primary,
    Standby,
}

impl Pair {
    /// Sets up a running pair with fencing devices. `service_keys` are lines of YAML that replace
    /// the service's `sync: on`.
    #[must_use]
    pub fn new(service_keys: &[&str]) -> Pair {
        let mut pair = Pair::without_database(Options::new(&NODES, 1));
        pair.install("--data-checksums");
        pair.found(&pair.protection_yaml(), service_keys);
        pair.init();
        pair
    }

    /// Creates the nodes, and mounts the disk for the database on each.
    #[must_use]
    pub fn without_database(options: Options) -> Pair {
        let lab = Laboratory::new(options);
        let servers = Servers::new(&lab);
        database_nodes(&lab).for_each(|node| servers.mount(node));
        Pair { lab, servers }
    }

    /// Creates and starts a database on `alpha`. The other nodes get an empty data directory.
    pub fn install(&self, initdb_options: &str) {
        database_nodes(&self.lab).for_each(|node| self.servers.install(node));

        let alpha = self.lab.node("alpha");
        self.servers.initdb(alpha, initdb_options);
        self.servers.start_first(alpha);
    }

    /// The usual `protection` for [`Pair::found`]: heartbeat times and fencing devices.
    #[must_use]
    pub fn protection_yaml(&self) -> String {
        let fencing = self.lab.fencing_yaml("5s", "300ms");
        format!("heartbeat: {{initdead: 5s, rejoin_after: 500ms}}\n{fencing}")
    }

    /// Founds the cluster with the manual's service and groups.
    pub fn found(&mut self, protection: &str, service_keys: &[&str]) {
        self.lab.found(&self.configuration(protection, service_keys));
    }

    /// The manual's `cluster.yaml`, with the laboratory's nodes, paths and addresses.
    #[must_use]
    pub fn configuration(&self, protection: &str, service_keys: &[&str]) -> String {
        let (_, services) = MANUAL.split_once("services:").expect("the manual's service");
        let services = crate::layouts::without_uplink(services)
            .replace("/15/main", "/main")
            .replace("/var/lib/postgresql", &self.servers.home)
            .replace("192.0.2.", "10.77.0.")
            .replace("sync: on", &service_keys.join("\n    "));
        format!("cluster: lab\n{}{protection}services:{services}", self.lab.nodes_yaml())
    }

    /// Runs `crm service init`, and waits until `beta` is the standby of `alpha`.
    pub fn init(&self) {
        self.lab.wait("both nodes have reported", LIMIT, |_| self.service().copies.len() == 2);
        self.lab.node("alpha").crm(&["service", "init", "pg", "--yes"]);
        assert_eq!(self.wait_for_standby(), ("alpha", "beta"));
    }

    /// The status of the service. It is empty while no node has a quorum.
    #[must_use]
    pub fn service(&self) -> ManagedStatus {
        let status = self.cluster_status();
        status.and_then(|status| status.services.first()?.managed.clone()).unwrap_or_default()
    }

    /// A frozen node is not asked, because it would not answer.
    fn cluster_status(&self) -> Option<Status> {
        let running = NODES.into_iter().filter(|name| !self.lab.is_frozen(name));
        self.lab.view_of(&running.map(str::to_owned).collect::<Vec<_>>())
    }

    /// Waits until a standby can take over and each address answers in its role. Returns the
    /// primary and the standby.
    pub fn wait_for_standby(&self) -> (&'static str, &'static str) {
        let mut roles = None;
        self.lab.wait("a standby can take over", LIMIT, |_| {
            roles = self.settled_roles();
            roles.is_some()
        });
        roles.expect("a primary")
    }

    /// The primary and the standby, if the pair is ready for a failover.
    fn settled_roles(&self) -> Option<(&'static str, &'static str)> {
        if !self.answers_as(READERS, Role::Standby) || !self.answers_as(WRITERS, Role::Primary) {
            return None;
        }

        let service = self.service();
        let (primary, standby) = [("alpha", "beta"), ("beta", "alpha")]
            .into_iter()
            .find(|(_, standby)| can_take_over(&service, &(*standby).into()))?;
        if !self.lab.node(primary).has_address(WRITERS) {
            return None;
        }

        let cluster = self.cluster_status()?;
        let is_settled = cluster.nodes.iter().all(|node| self.is_current_voter(node, &cluster));
        is_settled.then_some((primary, standby))
    }

    /// Whether the node votes, and has applied the latest cluster state.
    fn is_current_voter(&self, node: &NodeStatus, cluster: &Status) -> bool {
        if !node.voter || node.applied != Some(cluster.stamp) {
            return false;
        }

        // After a restart, the cluster's status may still describe the previous daemon instance.
        // Ask the node itself too.
        self.lab.node(node.id.as_str()).try_status().is_some_and(|own| {
            node.incarnation == Some(own.incarnation) && own.applied == cluster.stamp
        })
    }

    /// Waits until this node is the primary and serves both addresses.
    pub fn wait_alone(&self, name: &str) {
        self.lab.wait(&format!("{name} serves both addresses"), LIMIT, |lab| {
            [WRITERS, READERS].iter().all(|address| {
                self.answers_as(address, Role::Primary) && lab.node(name).has_address(address)
            })
        });
    }

    /// Whether a client that connects to the address reaches a server in this role.
    fn answers_as(&self, address: &str, role: Role) -> bool {
        let expected = match role {
            Role::Primary => "f",
            Role::Standby => "t",
        };
        ask(&self.lab, address, "SELECT pg_is_in_recovery()").is_ok_and(|rows| rows == [expected])
    }

    /// Waits until `crm ARGS` on this node prints the text.
    pub fn wait_for_output(&self, name: &str, args: &[&str], text: &str) {
        self.lab.wait(&format!("crm {args:?} prints {text:?}"), LIMIT, |lab| {
            lab.node(name).run("crm", args).stdout.contains(text)
        });
    }

    /// Powers the node on and mounts its disk, without starting the daemon.
    pub fn power_on(&self, name: &str) {
        self.servers.free_memory(&self.lab, self.lab.node(name));
        self.lab.power_on(name);
        self.servers.mount(self.lab.node(name));
    }

    /// Powers the node on and starts the daemon.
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
        database_nodes(&self.lab).for_each(|node| self.servers.free_memory(&self.lab, node));
    }
}

/// The pair, and `gamma` if the laboratory has that node.
fn database_nodes(lab: &Laboratory) -> impl Iterator<Item = &Node> {
    NODES.into_iter().chain(["gamma"]).filter_map(|name| lab.nodes.get(name))
}
