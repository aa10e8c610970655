//! Debian's Pacemaker on two nodes of the laboratory, with one address and a BMC for each node.

use crate::setup::{ADDRESS, TWO};
use crm_tests::namespaces::{IpmiBoards, Laboratory};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);
/// Between two questions to its tools, which are costly.
const PAUSE: Duration = Duration::from_millis(700);

/// What differs between the rows, in seconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) priority_fencing_delay: u32,
    /// How long `fence_ipmilan` sleeps after its order.
    pub(crate) power_wait: u32,
    /// Corosync's dead time.
    pub(crate) token: u32,
}

pub(crate) fn is_installed() -> bool {
    let programs = ["/usr/sbin/pacemakerd", "/usr/sbin/corosync", "/usr/sbin/cibadmin"];
    programs.iter().all(|program| std::path::Path::new(program).exists())
}

pub(crate) fn found(lab: &Laboratory, boards: &IpmiBoards, settings: Settings) {
    for node in TWO {
        boot_with(lab, node, 1, settings.token);
    }
    wait(lab, "Pacemaker has both nodes", |seen| seen.contains("Online: [ alpha beta ]"));
    let text = configuration(boards, settings);
    let words = ["--modify", "--scope", "configuration", "--xml-text", &text];
    let done = lab.node("alpha").run("cibadmin", &words);
    assert_eq!(done.code, 0, "cibadmin: {}", done.stderr);
}

pub(crate) fn boot(lab: &Laboratory, node: &str) {
    boot_on_links(lab, node, 1);
}

pub(crate) fn boot_on_links(lab: &Laboratory, node: &str, links: u8) {
    boot_with(lab, node, links, 1);
}

pub(crate) fn boot_with(lab: &Laboratory, node: &str, links: u8, token: u32) {
    let disk = &lab.node(node).disk;
    std::fs::write(disk.join("corosync.conf"), corosync(lab, links, token)).expect("corosync.conf");
    let words = ["-c", include_str!("pacemaker.sh"), &disk.to_string_lossy()];
    let done = lab.node(node).run("sh", &words);
    assert_eq!(done.code, 0, "{}{}", done.stderr, lab.node(node).log());
}

/// Both nodes are online, everything runs and nothing is left to do. Answers who has the address.
pub(crate) fn wait_until_well(lab: &Laboratory) -> String {
    let idle = |node: &&str| {
        let said = lab.node(node).run("crmadmin", &["--status", node]);
        (said.stdout + &said.stderr).contains("S_IDLE")
    };
    wait(lab, "Pacemaker runs everything", |seen| {
        seen.contains("Online: [ alpha beta ]")
            && seen.matches("Started").count() == 3
            && TWO.iter().any(idle)
    });
    let owner = TWO.iter().find(|node| lab.node(node).has_address(ADDRESS));
    (*owner.expect("a node with the address")).to_owned()
}

pub(crate) fn wait(lab: &Laboratory, what: &str, met: impl Fn(&str) -> bool) {
    lab.wait(what, PATIENCE, |lab| {
        std::thread::sleep(PAUSE);
        TWO.iter().all(|node| met(&lab.node(node).run("crm_mon", &["-1"]).stdout))
    });
}

/// `token` is its dead time.
fn corosync(lab: &Laboratory, links: u8, token: u32) -> String {
    let node = |(name, number): (&&str, u8)| {
        let ring = |link| format!("ring{link}_addr: {}\n", lab.address(name, link));
        let rings: String = (0..links).map(ring).collect();
        format!("node {{\nname: {name}\nnodeid: {number}\n{rings}}}\n")
    };
    let nodes: String = TWO.iter().zip(1..).map(node).collect();
    format!(
        "totem {{\nversion: 2\ncluster_name: bench\ntoken: {token}000\n}}\n\
         system {{\nmove_to_root_cgroup: no\nallow_knet_handle_fallback: yes\n}}\n\
         logging {{\nto_syslog: no\nto_stderr: yes\n}}\n\
         quorum {{\nprovider: corosync_votequorum\ntwo_node: 1\n}}\n\
         nodelist {{\n{nodes}}}\n"
    )
}

fn configuration(boards: &IpmiBoards, settings: Settings) -> String {
    let options = [
        ("stonith-action", "off".to_owned()),
        ("priority-fencing-delay", format!("{}s", settings.priority_fencing_delay)),
    ];
    let address = [("ip", ADDRESS.to_owned()), ("cidr_netmask", "24".to_owned())];
    let stays = [("priority", "1".to_owned()), ("resource-stickiness", "100".to_owned())];
    let mut resources = format!(
        "<primitive id='address' class='ocf' provider='heartbeat' type='IPaddr2'>{}{}</primitive>",
        pairs("instance_attributes", "address-is", &address),
        pairs("meta_attributes", "address-stays", &stays),
    );
    for node in TWO {
        let mut parameters = boards.parameters(node);
        parameters.push(("pcmk_host_list", (*node).to_owned()));
        parameters.push(("power_wait", settings.power_wait.to_string()));
        resources += &format!(
            "<primitive id='board-{node}' class='stonith' type='fence_ipmilan'>{}</primitive>",
            pairs("instance_attributes", &format!("board-{node}-is"), &parameters),
        );
    }
    format!(
        "<configuration><crm_config>{}</crm_config><resources>{resources}</resources></configuration>",
        pairs("cluster_property_set", "cib-bootstrap-options", &options),
    )
}

pub(crate) fn pairs(element: &str, id: &str, all: &[(&str, String)]) -> String {
    let pair = |(name, value): &(&str, String)| {
        format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>")
    };
    format!("<{element} id='{id}'>{}</{element}>", all.iter().map(pair).collect::<String>())
}
