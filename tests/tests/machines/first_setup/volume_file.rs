//! A volume in a file, from its creation to its loss, on machines with systemd.

use crm_api::Exit;
use crm_tests::machines::{Laboratory, Machine, on_both};

use super::create_volume::cluster;
use super::{LONG, expect};

const REFUSED: i32 = Exit::Refused as i32;
const FILE: &str = "/srv/own/r0.img";
const GROUP: &str = "groups: {db: {prefer: [alpha, beta], resources: [drbd: r0, \
    filesystem: {device: /dev/drbd0, at: /data, type: ext4}]}}";

fn create(file: &str, size: &str) -> String {
    format!("crm drbd create r0 --disk {file} --size {size} --mount /data --yes")
}

#[test]
#[ignore = "long: ten minutes; tests/run machines-long"]
fn i8_a_file_is_made_grown_lost_and_made_again() {
    let mut lab = Laboratory::new().unwrap();
    let mut nodes = cluster(&mut lab, [400, 400]);
    // The file has a filesystem of its own, so that a shutdown must unmount that.
    on_both(&mut nodes, |node| {
        let kind = if node.name() == "alpha" { "ext4" } else { "xfs" };
        node.ok(&format!("mkfs.{kind} -q /dev/vdb && mkdir /srv/own /data"))?;
        node.ok(&format!("echo /dev/vdb /srv/own {kind} >>/etc/fstab && mount -a")).map(drop)
    })
    .unwrap();
    let [alpha, beta] = &mut nodes;
    assert_refusals(alpha, beta);

    expect(alpha, &create(FILE, "40M"), 0, "r0 is ready");
    alpha.ok(&format!("echo '{GROUP}' >>/etc/crm/cluster.yaml && crm apply --yes --wait")).unwrap();
    alpha
        .ok("head -c 20M /dev/urandom >/data/kept && cd /data && md5sum kept >sum && sync")
        .unwrap();
    alpha.run("fstrim /data").unwrap();
    assert_keeps_its_blocks(alpha);

    // The standby reboots between the two halves of the growth, and another file has its number.
    expect(alpha, &create(FILE, "80M"), 0, "drbdadm resize r0");
    let unit = "[Service]\nType=oneshot\nExecStart=losetup -f /boot/other\n\
        [Unit]\nBefore=crmd.service\n[Install]\nWantedBy=multi-user.target\n";
    beta.write_file("/etc/systemd/system/other.service", unit).unwrap();
    beta.ok("truncate -s 1M /boot/other && systemctl enable other").unwrap();
    reboot(beta);
    expect(beta, "journalctl -b -1 | grep -i 'unmount.*/srv/own'", 0, "Unmounted");
    alpha.until("crm status --check", LONG).unwrap();
    expect(beta, &format!("readlink /dev/crm-loop{FILE}"), 0, "/dev/loop1");
    alpha.ok("drbdadm resize r0 && resize2fs /dev/drbd0").unwrap();
    alpha.ok("head -c 40M /dev/zero >/data/more && sync").unwrap();
    alpha.until("crm status --check", LONG).unwrap();
    assert_keeps_its_blocks(alpha);
    assert_keeps_its_blocks(beta);

    // A backup of the file has valid metadata.
    let restore = format!("cp /srv/own/backup {FILE}");
    beta.ok(&format!("cp --reflink=never {FILE} /srv/own/backup")).unwrap();
    expect(beta, &restore, 1, "not permitted");
    beta.ok(&format!("chattr -a {FILE} && {restore} && rm /srv/own/backup && sync")).unwrap();
    beta.power_cut().unwrap();
    beta.power_on().and_then(|()| beta.wait_running()).unwrap();
    alpha.until("crm status | grep 'lost the attribute'", LONG).unwrap();
    expect(alpha, &create(FILE, "80M"), REFUSED, "move it away");
    beta.ok(&format!("rm {FILE}")).unwrap();
    expect(alpha, &create(FILE, "40M"), REFUSED, "too small");
    expect(alpha, &create(FILE, "80M"), 0, "r0 is ready");
    alpha.until("crm status --check", LONG).unwrap();

    // The owner loses its file, and the group leaves it.
    alpha.ok(&format!("chattr -a {FILE} && rm {FILE}")).unwrap();
    beta.until("cd /data && md5sum -c sum", LONG).unwrap();

    // The last copy is kept although it has no name, and can be copied from.
    beta.ok(&format!("chattr -a {FILE} && rm {FILE}")).unwrap();
    beta.until("crm status | grep 'a reboot of this node would lose'", LONG).unwrap();
    println!("{}", beta.run("crm status").unwrap().text);
    expect(alpha, &create(FILE, "80M"), 0, "r0 is ready");
    alpha.until("cd /data && md5sum -c sum", LONG).unwrap();

    // Without any copy, no empty volume takes its place.
    alpha.ok("crm stop db --yes && drbdadm down r0").unwrap();
    alpha.ok(&format!("chattr -a {FILE} && mv {FILE} {FILE}.away")).unwrap();
    expect(alpha, &create(FILE, "80M"), REFUSED, "has no copy of r0 either");
}

fn assert_refusals(alpha: &mut Machine, beta: &mut Machine) {
    beta.ok("echo mine >/srv/own/taken").unwrap();
    for (file, size, refusal) in [
        ("/run/r0.img", "40M", "only in memory"),
        ("/var/tmp/r0.img", "40M", "deletes old files"),
        ("/data/r0.img", "40M", "mounted over it"),
        ("/srv/own/taken", "40M", "beta: /srv/own/taken exists already"),
        (FILE, "390M", "must stay free"),
    ] {
        expect(alpha, &create(file, size), REFUSED, refusal);
    }
    expect(alpha, &format!("crm drbd create r0 --disk {FILE} --mount /data"), REFUSED, "--size");
    expect(alpha, &format!("{} --dry-run; ls /srv/own", create(FILE, "40M")), 0, "a file");
    alpha.ok(&format!("test ! -e {FILE}")).unwrap();
}

fn assert_keeps_its_blocks(node: &mut Machine) {
    node.ok(&format!("[ $(($(stat -c '%b * %B >= %s' {FILE}))) = 1 ]")).unwrap();
    let device = format!("$(readlink /dev/crm-loop{FILE})");
    assert_eq!(node.ok(&format!("losetup -nO DIO {device}")).unwrap().trim(), "1");
}

fn reboot(node: &mut Machine) {
    node.qmp().unwrap().forget_events().unwrap();
    node.spawn("reboot").unwrap();
    node.wait_reset(LONG).unwrap();
    node.wait_running().unwrap();
}
