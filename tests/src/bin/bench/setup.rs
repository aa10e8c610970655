//! What the measurements share: configurations, servers, and waiting until all is well.

use crm_core::data::status::NodeState;
use crm_tests::namespaces::{Laboratory, Options};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Child;
use std::time::Duration;

pub(crate) const TWO: &[&str] = &["alpha", "beta"];
pub(crate) const ADDRESS: &str = "10.77.0.100";
/// Where every node's own server listens, whoever has the address.
pub(crate) const PORT: u16 = 7000;
/// Where the server listens that the group itself runs.
pub(crate) const SERVICE_PORT: u16 = 7001;

/// The times of a heartbeat section, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beat {
    pub(crate) deadtime: u64,
    pub(crate) keepalive: u64,
}

pub(crate) const SLOW: Beat = Beat { deadtime: 1000, keepalive: 200 };
pub(crate) const FAST: Beat = Beat { deadtime: 300, keepalive: 50 };
pub(crate) const QUICK: Beat = Beat { deadtime: 100, keepalive: 20 };
pub(crate) const SHORTEST: Beat = Beat { deadtime: 40, keepalive: 10 };

impl Beat {
    pub(crate) fn yaml(self) -> String {
        let Beat { deadtime, keepalive } = self;
        format!(
            "heartbeat: {{keepalive: {keepalive}ms, warntime: {}ms, deadtime: {deadtime}ms, initdead: 5s, rejoin_after: 500ms}}\n",
            deadtime * 3 / 4,
        )
    }
}

/// A laboratory whose daemons write down when they wait for what.
pub(crate) fn laboratory(nodes: &[&str]) -> Laboratory {
    let filter = "info,netlink_proto=error,crm_timing=debug";
    Laboratory::new(Options { log_filter: Some(filter.to_owned()), ..Options::new(nodes, 1) })
}

/// An optimised program of a release, if `CRM_RELEASED` names one to compare with.
pub(crate) fn released() -> Option<PathBuf> {
    std::env::var_os("CRM_RELEASED").map(PathBuf::from)
}

pub(crate) fn configuration(lab: &Laboratory, beat: Beat, delay: &str, groups: &str) -> String {
    let (nodes, fencing) = (lab.nodes_yaml(), lab.fencing_yaml("200ms", delay));
    format!("cluster: bench\n{nodes}{}{fencing}groups:\n{groups}", beat.yaml())
}

/// A pair with one address and no fencing. A node that joins beats at the default pace, so `beat` is applied afterwards.
pub(crate) fn found_unfenced(lab: &mut Laboratory, beat: Beat) {
    let (nodes, group) = (lab.nodes_yaml(), address_group("web"));
    let text = |beat: Beat| {
        format!("cluster: bench\n{nodes}{}fencing: none\ngroups:\n{group}", beat.yaml())
    };
    lab.found(&text(Beat { deadtime: 2_000, ..beat }));
    lab.beats("alpha", 3);
    std::fs::write(lab.node("alpha").etc("cluster.yaml"), text(beat)).expect("a file");
    lab.node("alpha").crm(&["apply", "--yes"]);
    wait_until_well(lab, "web");
}

/// A coordinator cannot have itself fenced. After a restart of its daemon the other node of the pair coordinates.
pub(crate) fn make_follower(lab: &mut Laboratory, node: &str) {
    wait_until_well(lab, "web");
    let pid = lab.node(node).daemon_pid().expect("a daemon").to_string();
    lab.node(node).run("kill", &[&pid]);
    lab.wait("the other node leads alone", Duration::from_secs(40), |lab| {
        lab.node(node).daemon_pid().is_none()
            && lab.view().is_some_and(|status| status.coordinator == Some(other(node).into()))
    });
    lab.node_mut(node).start_daemon(&[]);
    wait_until_well(lab, "web");
}

/// The other node of a pair.
pub(crate) fn other(node: &str) -> &'static str {
    if node == "alpha" { "beta" } else { "alpha" }
}

/// Where clients ask.
pub(crate) fn asked(port: u16) -> SocketAddr {
    SocketAddr::new(ADDRESS.parse().expect("an address"), port)
}

/// How many events of a kind the nodes have logged.
pub(crate) fn count(lab: &Laboratory, kind: &str) -> usize {
    let mark = format!("kind=\"{kind}\"");
    lab.nodes.values().map(|node| node.log().matches(&mark).count()).sum()
}

pub(crate) fn address_group(name: &str) -> String {
    format!("  {name}:\n    prefer: [alpha, beta]\n    resources:\n      - vip: {ADDRESS}/24\n")
}

/// An address and a service: what most groups are.
pub(crate) fn web_group(name: &str, prefer: &str) -> String {
    format!(
        "  {name}:\n    prefer: [{prefer}]\n    resources:\n\
         \x20     - vip: {ADDRESS}/24\n\
         \x20     - process: {{command: \"{} 0.0.0.0:{SERVICE_PORT}\", ready_tcp: \"127.0.0.1:{SERVICE_PORT}\"}}\n",
        server().display()
    )
}

/// The small server that answers with the name of its node.
pub(crate) fn server() -> PathBuf {
    std::env::current_exe().expect("the bench's own path").with_file_name("lab-web")
}

/// A server on a node that crm knows nothing of: it answers where the address is.
pub(crate) fn serve(lab: &Laboratory, node: &str) -> Server {
    // It is a part of the instrument, as the clients are: it must not wait for a processor.
    let mut command = lab.node(node).command("chrt");
    command.args(["--rr", "4"]).arg(server()).arg(format!("0.0.0.0:{PORT}"));
    Server(command.spawn().expect("chrt (util-linux) and lab-web"))
}

/// Ends with its owner, at the latest with its node.
pub(crate) struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Every node is online, and the group runs; answers its owner.
pub(crate) fn wait_until_well(lab: &Laboratory, group: &str) -> String {
    let mut owner = String::new();
    lab.wait("every node is online and the group runs", Duration::from_secs(40), |lab| {
        let Some(status) = lab.view() else { return false };
        // A group may run before its node votes again.
        let online = status.nodes.iter().all(|node| {
            node.state == NodeState::Online && node.voter && node.applied == Some(status.stamp)
        });
        match lab.place(group) {
            Some((on, true)) if online => owner = on,
            _ => return false,
        }
        true
    });
    owner
}
