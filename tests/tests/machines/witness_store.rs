//! The layout "Two virtual machines": softdog, DRBD and no fencing device, with the third vote in an etcd on another machine.

use std::path::Path;
use std::time::Instant;

use crm_tests::machines::{Laboratory, Machine, Specification};
use crm_tests::witness_store::{Certificates, LAYOUT};

use crate::layout;
use crate::line_writer::WRITER;
use crate::minimal_nodes::{LONG, Light, Parts, WRITTEN};
use crate::watchdog::{HOLDS, wait_all_armed};

/// The fourth machine: the client is the third.
const ETCD: &str = "10.9.0.4";

/// R31, I1, I8: two power cuts and a cut network lose no acknowledged write.
#[test]
#[ignore = "long: some four minutes; tests/run machines-long"]
fn r31_i8_two_machines_with_softdog_and_etcd_lose_no_acknowledged_write() {
    let fill = |_: &Laboratory, tree: &Path| std::fs::write(tree.join("writer"), WRITER).unwrap();
    // The layout's nodes, store and times, with a group whose writes the client can count.
    let (head, _) = LAYOUT.split_once("groups:").unwrap();
    let configuration = &format!("{}{WRITTEN}", layout::here(head));
    let client = &Specification::bare("client");
    let parts = Parts { nodes: 2, memory: 224, volumes: 1, disk: 12, client, configuration };
    let mut light = Light::new(&parts, fill);
    let _etcd = add_etcd(&mut light);
    light.wait_served_by("alpha");

    for (owner, other) in [("alpha", "beta"), ("beta", "alpha")] {
        wait_protected(&mut light);
        let acknowledged = light.acknowledged();
        let cut = Instant::now();
        light.node(owner).power_cut().unwrap();
        light.wait_served_by(other);
        println!("{owner} loses power: {other} serves after {:.1?}", cut.elapsed());
        light.assert_kept(acknowledged);
        light.back(owner);
        light.wait_whole();
    }

    // Alpha keeps running, but reaches neither its peer nor the store.
    wait_protected(&mut light);
    let acknowledged = light.acknowledged();
    for (link, machine) in [(0, "beta"), (1, "beta"), (0, "etcd")] {
        light.lab.link(link).cut_both("alpha", machine);
    }
    light.node("beta").until("drbdadm role r0 | grep -q ^Primary", LONG).unwrap();
    light.node("alpha").wait_booted().unwrap();
    assert_ne!(light.node("alpha").run(HOLDS).unwrap().code, 0, "both hold the group");
    light.wait_served_by("beta");
    assert_eq!(light.assert_kept(acknowledged), 4, "each node wrote alone");
}

/// Boots a machine with this host's etcd, and sets the nodes up as the manual says.
fn add_etcd(light: &mut Light) -> Machine {
    let tree = light.lab.directory().join("etcd-files");
    let certificates =
        Certificates::new(&tree, &format!("DNS:etcd1,DNS:etcd2,DNS:etcd3,IP:{ETCD}"));
    for file in ["/usr/bin/etcd", "/lib64/ld-linux-x86-64.so.2", "/lib/x86_64-linux-gnu/libc.so.6"]
    {
        let copied = std::fs::copy(file, tree.join(Path::new(file).file_name().unwrap()));
        copied
            .unwrap_or_else(|error| panic!("{file}: {error}; etcd is in the package etcd-server"));
    }
    let disk = light.lab.filled_disk("etcd-files", 256 << 20, &tree).unwrap();
    let parts = Specification::bare("etcd").with_memory(256).with_disk(&disk);
    let mut etcd = light.lab.machine(&parts).unwrap();
    etcd.power_on().unwrap();
    etcd.wait_booted().unwrap();
    etcd.ok("mount -t ext4 /dev/vda /mnt").unwrap();
    etcd.spawn(&format!(
        "cd /mnt && exec ./ld-linux-x86-64.so.2 --library-path . ./etcd --data-dir data \
         --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380 \
         --initial-cluster default=http://127.0.0.1:2380 \
         --listen-client-urls https://{ETCD}:2379 --advertise-client-urls https://{ETCD}:2379 \
         --client-cert-auth --trusted-ca-file ca.pem --cert-file server.pem --key-file server.key >/dev/console 2>&1"
    ))
    .unwrap();
    for node in &mut light.nodes {
        for file in ["ca.pem", "client.pem", "client.key"] {
            let text = std::fs::read_to_string(certificates.file(file)).unwrap();
            node.ok(&format!("umask 077; printf '%s' '{text}' >/etc/crm/etcd-{file}")).unwrap();
        }
        node.ok(&format!("echo {ETCD} etcd1 etcd2 etcd3 >>/etc/hosts && sync")).unwrap();
    }
    let alpha = light.node("alpha");
    alpha.ok("crm keygen --witness").unwrap();
    alpha.until("crm check --json | grep -q '\"verified\": true'", LONG).unwrap();
    etcd
}

/// Waits until both nodes reach the store and count its vote, and their watchdogs are armed.
fn wait_protected(light: &mut Light) {
    wait_all_armed(light);
    crate::witness::wait_witness(light, true);
    light.wait_ready();
}
