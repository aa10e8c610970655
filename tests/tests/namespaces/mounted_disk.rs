//! A group's disk that someone has mounted on a standby, or that a node cannot read.

use super::support::{A_WHILE, THREE, TWO, patient, wait_possible, wait_whole, with_device};
use crm_tests::namespaces::{Disk, Laboratory, Options};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);
// Only a path below `/dev` counts as a disk. The nodes need no terminals, so each covers `/dev/pts`.
const BUILT_IN: &str = "filesystem: {device: /dev/pts/san, at: /run/lock/data, type: ext4}";
const EXTERNAL: &str =
    "\"ocf:heartbeat:Filesystem\": {device: /dev/pts/san, directory: /run/lock/data, fstype: ext4}";

fn shell(lab: &Laboratory, node: &str, script: &str) {
    let done = lab.node(node).run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{script}: {}", done.stderr);
}

/// The nodes share a kernel, so each needs its own device under the common name.
fn found(nodes: &[&str], resource: &str, interval: &str) -> (Laboratory, Vec<Disk>) {
    let mut lab = Laboratory::new(Options::new(nodes, 1));
    let disks = Vec::from_iter(nodes.iter().map(|name| Disk::ext4(&lab.node(name).disk, 16)));
    for (node, disk) in nodes.iter().zip(&disks) {
        shell(&lab, node, "mount -t tmpfs own /dev/pts; mkdir /run/lock/data /run/lock/look");
        shell(&lab, node, &format!("ln -s {} /dev/pts/san", disk.device.display()));
    }
    let group = format!("  files: {{prefer: [alpha, beta], resources: [{resource}]}}\n");
    let config = patient(&with_device(&lab, &group));
    lab.found(&format!("{config}readiness: {{interval: {interval}}}\n"));
    lab.wait_running("files", "alpha");
    wait_whole(&lab);
    (lab, disks)
}

fn wait_reported(lab: &Laboratory) {
    lab.wait("the mount is a risk", PATIENCE, |lab| {
        lab.node("alpha").problem_list().into_iter().flatten().any(|it| {
            let names_it = it["why"].as_str().is_some_and(|why| why.contains("/run/lock/look"));
            it["code"] == "second-copy" && it["gravity"] == "risk" && names_it
        })
    });
}

fn assert_move_is_refused(lab: &Laboratory, to: &str) {
    let done = lab.node("alpha").run("crm", &["migrate", "files", to, "--yes"]);
    assert!(done.code != 0 && done.stderr.contains("/run/lock/look"), "{}", done.stderr);
    assert_eq!(lab.place("files"), Some(("alpha".to_owned(), true)));
}

fn no_node_takes_over_beside_a_writable_mount(resource: &str) {
    let (lab, _disks) = found(THREE, resource, "2s");
    shell(&lab, "beta", "mount /dev/pts/san /run/lock/look");
    wait_reported(&lab);
    assert_move_is_refused(&lab, "beta");
    assert_move_is_refused(&lab, "gamma");

    lab.power_off("alpha");
    lab.wait("alpha loses the group", PATIENCE, |lab| {
        lab.view().is_some_and(|status| status.groups[0].owner.is_none())
    });
    lab.beats("beta", A_WHILE);
    assert_eq!(lab.place("files"), None, "{}", lab.logs());
    shell(&lab, "beta", "umount /run/lock/look");
    lab.wait_running("files", "beta");
}

#[test]
fn as6_no_node_takes_over_beside_a_writable_mount() {
    no_node_takes_over_beside_a_writable_mount(BUILT_IN);
}

#[test]
#[ignore = "tests/run standbys"]
fn as6_the_disk_of_an_external_agent_is_found_too() {
    no_node_takes_over_beside_a_writable_mount(EXTERNAL);
}

#[test]
#[ignore = "tests/run standbys"]
fn as6_a_read_only_mount_excludes_only_its_own_node() {
    let (lab, _disks) = found(THREE, BUILT_IN, "2s");
    shell(&lab, "beta", "mount -o ro /dev/pts/san /run/lock/look");
    wait_reported(&lab);
    assert_move_is_refused(&lab, "beta");
    lab.power_off("alpha");
    lab.wait_running("files", "gamma");
}

#[test]
#[ignore = "tests/run standbys"]
fn as6_a_start_replaces_an_unnoticed_mount_at_its_own_mount_point() {
    let (lab, _disks) = found(TWO, BUILT_IN, "10m");
    wait_possible(&lab, "files", "beta");
    lab.wait("beta has been checked", PATIENCE, |lab| {
        lab.view().is_some_and(|it| it.groups[0].readiness.values().any(|it| it.is_ready()))
    });
    shell(&lab, "beta", "mount -o noexec /dev/pts/san /run/lock/data");
    lab.power_off("alpha");
    lab.wait_running("files", "beta");
    shell(&lab, "beta", "findmnt -no OPTIONS /run/lock/data | grep -v noexec");
}

/// Lets beta take over beside a mount that is newer than its last readiness check.
fn take_over_beside(mount: &str) -> (Laboratory, Vec<Disk>) {
    let (lab, disks) = found(TWO, EXTERNAL, "10m");
    lab.wait_ready();
    shell(&lab, "beta", mount);
    lab.power_off("alpha");
    (lab, disks)
}

#[test]
#[ignore = "tests/run standbys"]
fn as6_an_external_agent_does_not_start_beside_an_unnoticed_mount() {
    let (lab, _disks) = take_over_beside("mount /dev/pts/san /run/lock/look");
    lab.wait("the start is refused", PATIENCE, |lab| lab.logs().contains("may be stale"));
    shell(&lab, "beta", "! findmnt /run/lock/data");
}

#[test]
#[ignore = "tests/run standbys"]
fn as6_an_external_agent_does_not_adopt_an_unnoticed_mount() {
    let (lab, _disks) = take_over_beside("mount -o noexec /dev/pts/san /run/lock/data");
    lab.wait_running("files", "beta");
    shell(&lab, "beta", "findmnt -no OPTIONS /run/lock/data | grep -v noexec");
}

#[test]
#[ignore = "tests/run standbys"]
fn external_agents_of_one_group_may_mount_a_disk_twice() {
    let second = EXTERNAL.replace("lock/data", "lock/look");
    let (lab, _disks) = found(TWO, &format!("{EXTERNAL}, {second}"), "10m");
    shell(&lab, "alpha", "findmnt /run/lock/data; findmnt /run/lock/look");
}

/// Shrinks a node's device to nothing, or restores it. The device file and the cache stay.
fn set_readable(lab: &Laboratory, node: &str, is_readable: bool) {
    let script = format!(
        "import fcntl; disk = open('/dev/pts/san'); status = bytearray(232); \
         fcntl.ioctl(disk, 0x4C05, status); status[32] = {}; fcntl.ioctl(disk, 0x4C04, status)",
        u8::from(!is_readable)
    );
    shell(lab, node, &format!("python3 -c \"{script}\""));
}

fn wait_status(lab: &Laboratory, words: &str) {
    lab.wait(words, PATIENCE, |lab| {
        lab.node("alpha").run("crm", &["status"]).stdout.contains(words)
    });
}

#[test]
fn i11_a_standby_that_cannot_read_the_disk_is_reported() {
    for resource in [BUILT_IN, EXTERNAL] {
        let (lab, _disks) = found(TWO, resource, "5s");
        lab.wait_ready();
        set_readable(&lab, "beta", false);
        wait_status(&lab, "cannot be read");
        set_readable(&lab, "beta", true);
        lab.wait_ready();
    }
}

#[test]
fn r36_a_group_leaves_a_dead_disk_only_for_a_node_that_can_read_it() {
    let resources = BUILT_IN.replace('}', ", interval: 1s}, vip: 10.77.0.100/24");
    // The standbys' regular checks are too rare to notice.
    let (lab, _disks) = found(THREE, &resources, "1h");
    lab.wait_ready();
    THREE.iter().rev().for_each(|node| set_readable(&lab, node, false));
    wait_status(&lab, "has lost its disk");
    lab.beats("alpha", 10 * A_WHILE);
    assert!(lab.node("alpha").has_address("10.77.0.100"));

    set_readable(&lab, "gamma", true);
    lab.wait_running("files", "gamma");
    assert_eq!(lab.view().expect("a status").groups[0].failure_details.len(), 0, "beta was tried");
    assert_eq!(lab.fenced(), [""; 0]);
}
