//! LINBIT's own OCF agent promotes DRBD, unmodified, in the place of ours.

use std::path::Path;
use std::process::Command;

use crm_tests::machines::{Laboratory, Specification};

use crate::line_writer::WRITER;
use crate::minimal_nodes::{FENCED, LONG, Light, Parts, SERVICE, WRITTEN};

/// The agent is a long shell script, and the processors are emulated.
const PROMOTABLE: &str = "promotable: {agent: \"ocf:linbit:drbd\", copies: each-node, drbd_resource: r0, \
    interval: 60s, timeouts: {start: 120s, stop: 120s, status: 60s}}";

/// The machines lack the shell library of OCF agents, so the web server hands out that of the host.
fn fill(_: &Laboratory, tree: &Path) {
    std::fs::write(tree.join("writer"), WRITER).unwrap();
    let mut tar = Command::new("tar");
    tar.arg("-cf").arg(tree.join("ocf.tar")).args(["-C", "/", "usr/lib/ocf/lib/heartbeat"]);
    assert!(tar.status().unwrap().success(), "expected the package resource-agents");
}

#[test]
#[ignore = "long: three to six minutes; tests/run machines-long"]
fn i8_linbits_agent_moves_a_volume_and_survives_a_power_cut() {
    let (client, configuration) = (&Specification::bare("client"), &format!("{FENCED}{WRITTEN}"));
    let parts = Parts { nodes: 2, memory: 224, volumes: 1, disk: 24, client, configuration };
    let mut light = Light::new(&parts, fill);
    light.wait_served_by("alpha");
    for node in &mut light.nodes {
        // A busy emulator misses a ping of one second.
        let patient = "sed -i 's/ping-timeout 10;/ping-timeout 100;/' /etc/drbd.d/r0.res";
        node.until(&format!("{patient} && drbdadm adjust r0"), LONG).unwrap();
        node.ok(&format!("busybox wget -qO- http://{SERVICE}/ocf.tar | tar -xC / && sync"))
            .unwrap();
    }
    light.wait_whole();
    let edit = format!("sed -i 's|drbd: r0|{PROMOTABLE}|' /etc/crm/cluster.yaml");
    for command in
        ["crm stop web", &edit, "crm apply --yes", "crm start web", "crm migrate web beta"]
    {
        let done = light.node("alpha").run_within(command, LONG * 2).unwrap();
        assert_eq!(done.code, 0, "{command}: {}", done.text);
    }
    light.wait_served_by("beta");
    assert_eq!(light.node("beta").ok("drbdadm role r0").unwrap().trim(), "Primary/Secondary");

    let acknowledged = light.acknowledged();
    light.node("beta").power_cut().unwrap();
    light.wait_served_by("alpha");
    light.assert_kept(acknowledged);
    assert_eq!(light.banned(), ["beta"], "DRBD's handler has recorded the stale copy");

    light.back("beta");
    light.node("beta").ok("drbdadm adjust r0").unwrap();
    light.wait_whole();
}
