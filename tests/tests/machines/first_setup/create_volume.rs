//! `crm drbd create` with disks that are in use, and with power cuts.

use crm_api::Exit;
use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use super::{LONG, copy_key, expect, nodes_of};
use crate::resource_files::guests_have_drbd_9;

const REFUSED: i32 = Exit::Refused as i32;
const CLUSTER: &str = "cluster: shop\nfencing: none\nheartbeat: {deadtime: 5s}
nodes: {alpha: {links: [10.9.0.1, 10.9.1.1]}, beta: {links: [10.9.0.2, 10.9.1.2]}}\n";

/// How the disk `$D` is put to use, and what the refusal says.
const USES: [(&str, &str); 13] = [
    ("mkfs.ext4 -q $D && mount -r $D /mnt", "is mounted at /mnt"),
    ("mkfs.ext4 -q $D", "signature of ext4"),
    ("mkswap $D && swapon $D", "/proc/swaps"),
    ("pvcreate $D", "signature of LVM2_member"),
    ("echo label: gpt | sfdisk -q $D", "signature of gpt"),
    ("echo k | cryptsetup luksFormat -q --type luks1 --iter-time 1 $D", "crypto_LUKS"),
    ("dmsetup create held --table \"0 2048 linear $D 0\"", "is held by dm-"),
    ("losetup -f $D", "is held by loop"),
    ("echo \"$D /backup ext4 noauto\" >>/etc/fstab", "/etc/fstab"),
    ("drbdmeta --force 9 v08 $D internal create-md", "signature of drbd"),
    ("printf SBD_SBD_ >$D", "signature of sbd"),
    ("{ setsid sleep 900 <$D >/dev/null 2>&1 & }", "(sleep)"),
    ("blockdev --setro $D", "is read-only"),
];

pub(super) fn cluster(lab: &mut Laboratory, sizes: [u64; 2]) -> [Machine; 2] {
    let mut nodes = nodes_of(lab, Specification::fresh, sizes);
    on_both(&mut nodes, |node| node.ok("systemctl disable --now mariadb").map(drop)).unwrap();
    nodes[0].write_file("/etc/crm/cluster.yaml", CLUSTER).unwrap();
    nodes[0].ok("crm init && systemctl start crmd").unwrap();
    copy_key(&mut nodes);
    nodes[1].ok("crm join 10.9.0.1 && systemctl start crmd").unwrap();
    nodes[0].until("crm status --check", LONG).unwrap();
    nodes
}

fn loop_device(node: &mut Machine) -> String {
    let attach = "f=$(mktemp) && truncate -s 20M $f && losetup -f --show $f";
    node.ok(attach).unwrap().trim().to_owned()
}

#[test]
#[ignore = "long: five minutes; tests/run machines-long"]
fn a_refusal_changes_neither_node() {
    let mut lab = Laboratory::new().unwrap();
    let mut nodes = cluster(&mut lab, [310, 320]);
    let spare = nodes.each_mut().map(loop_device);
    let create = |name: &str, [own, other]: &[String; 2]| {
        format!("crm drbd create {name} --disk alpha={own} --disk beta={other} --mount /d --yes")
    };

    for (number, (prepare, refusal)) in USES.iter().enumerate() {
        let (side, mut disks) = (number % 2, spare.clone());
        disks[side] = loop_device(&mut nodes[side]);
        nodes[side].ok(&format!("D={}; {prepare}", disks[side])).unwrap();
        let digest = format!("md5sum {}", disks[side]);
        let before = nodes[side].ok(&digest).unwrap();
        expect(&mut nodes[0], &create("r0", &disks), REFUSED, refusal);
        assert_eq!(nodes[side].ok(&digest).unwrap(), before, "{prepare}");
    }

    let ([alpha, beta], command) = (&mut nodes, create("r0", &spare));
    let firewall =
        "table ip t { chain c { type filter hook input priority 0; tcp dport 7788 drop; }; }";
    beta.ok(&format!("nft '{firewall}'")).unwrap();
    expect(alpha, &command, REFUSED, "open TCP port 7788");
    beta.ok("nft flush ruleset; echo '# mine' >/etc/drbd.d/r0.res").unwrap();
    expect(alpha, &command, REFUSED, "beta: /etc/drbd.d/r0.res exists already");
    beta.ok("rm /etc/drbd.d/r0.res").unwrap();
    expect(alpha, &format!("{command} --dry-run"), 0, "/dev/drbd0");
    for (node, disk) in nodes.iter_mut().zip(&spare) {
        node.ok(&format!("cmp -n 20M {disk} /dev/zero")).unwrap();
        node.ok("! ls /etc/drbd.d /var/lib/crm | grep r0").unwrap();
        node.ok("! grep 'cmd-timeout-long 0' /etc/drbd.d/global_common.conf").unwrap();
    }

    // A second volume gets its own numbers, and can be made from the other node.
    let [alpha, beta] = &mut nodes;
    expect(alpha, &format!("{command} --init 'touch /d/half; false'"), 1, "--init failed");
    expect(beta, &command, REFUSED, "repeat that command on alpha");
    expect(alpha, &format!("{command} --init 'ls /d/lost+found/*/half'"), 0, "r0 is ready");
    expect(alpha, &create("r1", &spare), REFUSED, "belongs to the DRBD resource r0");
    let second = "crm drbd create r1 --disk /dev/vdb --mount /e --type xfs --yes";
    expect(beta, second, 0, "the disks differ in size");
    alpha
        .ok("grep 10.9.1.1:7789 /etc/drbd.d/r1.res && grep /dev/disk/by- /etc/drbd.d/r1.res")
        .unwrap();
    let count = "grep -c 'cmd-timeout-long 0' /etc/drbd.d/global_common.conf";
    assert_eq!(alpha.ok(count).unwrap().trim(), "1");
    alpha.ok("drbdadm primary r1 && mount -m /dev/drbd1 /e").unwrap();

    if !guests_have_drbd_9() {
        let newer = "s/options {/& quorum majority; on-no-quorum io-error; auto-promote no;/";
        alpha.ok(&format!("sed -i '{newer}' /etc/drbd.d/global_common.conf")).unwrap();
        expect(alpha, "crm drbd check", 1, "this kernel has DRBD 8.4");
    }
}

/// Takes the place of a tool. It logs each call, and stops at the point that `/run/stop-at` names.
const WRAPPER: &str = r#"#!/bin/sh
tool=${0##*/}
point() { if grep -qsxF -- "$1" /run/stop-at; then touch /run/stopped; sleep 100; exit 1; fi; }
point "before $tool $1"
"/usr/local/lib/$tool" "$@" || exit
echo "$tool $1" >>/root/calls && sync /root/calls
point "after $tool $1"
"#;

/// The node that loses its power, and when. Each run resumes the one before.
const CUTS: [(usize, &str); 8] = [
    (0, "before mkfs.ext4 -qF"),
    (0, "after mkfs.ext4 -qF"),
    (0, "after fill /data"),
    (1, "before drbdadm create-md"),
    (1, "after drbdadm create-md"),
    (0, "after drbdadm adjust"),
    (0, "after drbdadm primary"),
    (1, "after drbdadm adjust"),
];

#[test]
#[ignore = "long: ten minutes; tests/run machines-long"]
fn it_resumes_after_a_power_cut_at_each_step() {
    let mut lab = Laboratory::new().unwrap();
    let mut nodes = cluster(&mut lab, [96, 100]);
    on_both(&mut nodes, |node| {
        node.write_file("/usr/sbin/fill", "#!/bin/sh\necho once >>$1/row && sync $1/row\n")?;
        for tool in ["mkfs.ext4", "drbdadm", "fill"] {
            let path = format!("/usr/sbin/{tool}");
            node.ok(&format!("install {path} /usr/local/lib/ && rm {path}"))?;
            node.write_file(&path, WRAPPER)?;
            node.ok(&format!("chmod +x {path}"))?;
        }
        // The disks were used before, and differ.
        node.ok("yes $(uname -n) | head -c 96M >/dev/vdb; sync").map(drop)
    })
    .unwrap();

    let command = "crm drbd create r0 --disk /dev/vdb --mount /data --init 'fill /data' --yes";
    for (side, point) in CUTS {
        nodes[side].write_file("/run/stop-at", point).unwrap();
        nodes[0].spawn(&format!("{command} >/run/output 2>&1")).unwrap();
        let stopped = nodes[side].until("test -e /run/stopped", LONG / 3);
        println!("{point}:\n{}", nodes[0].ok("cat /run/output").unwrap());
        stopped.unwrap();

        nodes[side].power_cut().unwrap();
        nodes[side].power_on().unwrap();
        nodes[side].wait_running().unwrap();
        nodes[0].until("flock -n /run/crm/volume-lock crm status --check", LONG).unwrap();
    }

    let [alpha, beta] = &mut nodes;
    expect(alpha, command, 0, "r0 is ready");
    expect(alpha, command, 0, "r0 exists already");
    assert_eq!(alpha.ok("grep -c mkfs /root/calls").unwrap().trim(), "1");

    alpha.ok("drbdadm verify r0").unwrap();
    alpha.until("dmesg | grep 'Online verify done'", LONG).unwrap();
    expect(alpha, "drbdsetup status r0 --statistics --verbose", 0, "out-of-sync:0");
    let read = beta.ok("drbdadm primary r0 && mount /dev/drbd0 /mnt && cat /mnt/row").unwrap();
    assert_eq!(read.trim(), "once");
}
