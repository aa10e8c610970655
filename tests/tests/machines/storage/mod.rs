//! The storage layouts of the manual, with systemd, udev and Debian's packages.

mod scenario;
mod site;

use scenario::{Writer, break_standby};
use site::Host::{Alpha, Beta, Client};
use site::Site;

/// As the package leaves it.
const START_NFS_SERVER: &str = "systemctl enable --now rpcbind.socket rpcbind nfs-server";

fn over_nfs(target: &'static str, on_node: &'static str) -> Writer {
    Writer { target, locks: Some(on_node) }
}

#[test]
#[ignore = "long: tests/run storage"]
fn i8_two_nfs_servers() {
    let mut site = Site::boot("nfs-pair");
    site.on_nodes(START_NFS_SERVER);
    site.follow_page();
    site.run(
        Client,
        "systemctl start rpc-statd; mkdir /mnt/three /mnt/manuals
        mount -o vers=3 10.9.0.100:/data1/homes /mnt/three
        mount 10.9.0.100:/data1/manuals /mnt/manuals
        touch /mnt/manuals/file 2>&1 | grep Read-only
        touch /mnt/homes/file; stat -c %U /mnt/homes/file | grep -x nobody",
    );
    let writers = [
        over_nfs("/mnt/homes/four", "/data1/homes/four"),
        over_nfs("/mnt/three/three", "/data1/homes/three"),
        over_nfs("/mnt/projects/four", "/data2/projects/four"),
    ];
    scenario::run(&mut site, "homes", &writers);
    let (remove, restore) = ("mv /usr/sbin/rpc.statd /root", "mv /root/rpc.statd /usr/sbin");
    break_standby(&mut site, remove, "rpc.statd", restore);

    // Listing the root makes one server look at the other's mount.
    site.run(Client, "mkdir /mnt/root; mount 10.9.0.100:/ /mnt/root; ls /mnt/root");
    site.run(Alpha, "crm migrate --yes --timeout 300 projects beta");
    scenario::check(&mut site, "a move of the other group", Alpha, &writers[..2]);
    scenario::check(&mut site, "a move back", Alpha, &[Writer { locks: None, ..writers[2] }]);

    exportfs_moves_with_an_open_file(&mut site);
    scenario::check(&mut site, "the moves of exportfs", Alpha, &writers[..2]);
}

fn exportfs_moves_with_an_open_file(site: &mut Site) {
    let base = site.run(Alpha, "cat /root/cluster.yaml");
    site.on_nodes("mkdir /srv/old; systemctl start nfs-server");
    site.run(Alpha, "mkfs.ext4 -q /dev/vdd");
    let fencings = site.lab.power().requests();
    let mounts = [
        ("filesystem: {device: /dev/vdd, at: /srv/old, type: ext4}", "beta"),
        (
            "ocf:heartbeat:Filesystem: {device: /dev/vdd, directory: /srv/old, fstype: ext4}",
            "alpha",
        ),
    ];
    for (mount, to) in mounts {
        let export = "directory: /srv/old, clientspec: '*', fsid: 7, options: 'rw,no_root_squash'";
        let resources =
            format!("{mount}, ocf:heartbeat:exportfs: {{{export}}}, vip: 10.9.0.103/24");
        let group = format!("groups:\n  old: {{prefer: alpha, resources: [{resources}]}}\n");
        site.apply(&base.replace("groups:\n", &group));
        site.until(Client, "mountpoint /srv || mount 10.9.0.103:/srv/old /srv");
        let writer = format!("while echo line; do sync /srv/{to}; sleep 1; done >/srv/{to}");
        site.machine(Client).spawn(&writer).unwrap();
        site.until(Client, &format!("test -s /srv/{to}"));

        let moved = site.run(Alpha, &format!("crm migrate --yes --timeout 300 old {to}"));
        site.say(&moved);
        let size = site.run(Client, &format!("wc -l </srv/{to}"));
        site.until(Client, &format!("[ $(wc -l </srv/{to}) -gt $(({size} + 2)) ]"));
    }
    assert_eq!(site.lab.power().requests(), fencings);
}

/// A web server that syncs each record to a named volume.
const COMPOSE_PROJECT: &str = r#"mkdir -p /root/shop/tree/bin /root/shop/tree/www/cgi-bin; cd /root/shop
cp /bin/busybox tree/bin; ln -s busybox tree/bin/sh; echo ok >tree/www/health
cat >tree/www/cgi-bin/add <<'END'
#!/bin/sh
echo $QUERY_STRING >>../data/records && busybox sync ../data/records ../data && printf '\nkept\n'
END
chmod +x tree/www/cgi-bin/add
printf 'FROM scratch\nCOPY tree /\n' >Dockerfile
cat >docker-compose.yml <<END
services:
  web:
    build: .
    command: /bin/busybox httpd -f -h /www
    restart: always
    ports: ["8080:80"]
    volumes: ["records:/www/data"]
volumes:
  records:
END"#;

#[test]
#[ignore = "long: tests/run storage"]
fn i8_compose() {
    let mut site = Site::boot("compose");
    site.on_nodes("systemctl enable containerd docker.socket docker.service");
    site.run(Alpha, COMPOSE_PROJECT);
    site.follow_page();
    let writers = [Writer { target: "http://10.9.0.100:8080/cgi-bin/add", locks: None }];
    scenario::run(&mut site, "shop", &writers);

    // The container was running here when the power failed.
    site.run(Beta, "systemctl start docker; ! pgrep -x 'dockerd|busybox' && ! ls /data1/*");
    let (remove, restore) =
        ("mv /etc/docker/daemon.json /root", "mv /root/daemon.json /etc/docker");
    break_standby(&mut site, remove, "daemon.json", restore);
    scenario::check(&mut site, "a start of Docker on the standby", Alpha, &writers);
}

#[test]
#[ignore = "long: tests/run storage"]
fn i8_lvm_and_luks() {
    let mut site = Site::boot("lvm-luks");
    site.on_nodes(START_NFS_SERVER);
    site.follow_page();
    site.run(Alpha, "chown nobody /data1 /data1/vault");
    site.run(Client, "mount 10.9.0.100:/data1 /mnt");
    let writers = [over_nfs("/mnt/a", "/data1/a"), over_nfs("/mnt/vault/b", "/data1/vault/b")];
    scenario::run(&mut site, "files", &writers);

    let (remove, restore) = ("mv /etc/crm/vault.key /root", "mv /root/vault.key /etc/crm");
    break_standby(&mut site, remove, "vault.key", restore);
    let filter = |from: &str, to: &str| format!("sed -i s/{from}/{to}/ /etc/lvm/lvmlocal.conf");
    site.run(Alpha, &filter("vdb", "vbd"));
    site.run(Beta, &filter("vdb", "vbd"));
    for node in ["alpha", "beta"] {
        let report = site.until(Alpha, &format!("crm status | grep '{node}.*global_filter'"));
        site.say(&report);
    }
    site.on_nodes(&filter("vbd", "vdb"));
    site.await_clean_status();
}

#[test]
#[ignore = "long: tests/run storage"]
fn i8_iscsi_target() {
    let mut site = Site::boot("iscsi");
    site.on_nodes("systemctl enable --now tgt");
    site.run(Client, "systemctl start iscsid");
    site.follow_page();
    site.until(Client, "vgcreate guest /dev/sda");
    site.run(Client, "lvcreate -n a -L 32M guest; mkfs.ext4 /dev/guest/a; mount /dev/guest/a /mnt");

    // As a node without the filter might. That must not block the move.
    site.run(
        Alpha,
        "vgchange -ay --devices /dev/drbd0 --config 'devices/global_filter=[\"a|.|\"]'",
    );
    site.run(Alpha, "ls /sys/block/drbd0/holders/dm-*");
    scenario::run(&mut site, "target", &[Writer { target: "/mnt/records", locks: None }]);
    break_standby(&mut site, "mv /usr/sbin/tgtadm /root", "tgtadm", "mv /root/tgtadm /usr/sbin");
}

/// The client's machine is also the SAN.
const SAN: &str = "truncate -s 320M /root/lun; systemctl start tgt
tgtadm --mode target --op new --tid 1 --targetname iqn.2026-01.org.example:san
tgtadm --mode logicalunit --op new --tid 1 --lun 1 --backing-store /root/lun
tgtadm --mode target --op bind --tid 1 --initiator-address ALL";
const LOG_IN: &str =
    "echo InitiatorName=iqn.2026-01.org.example:$(hostname) >/etc/iscsi/initiatorname.iscsi
iscsiadm -m node -o new -T iqn.2026-01.org.example:san -p 10.9.1.3
iscsiadm -m node -o update -n node.startup -v automatic
systemctl enable --now iscsid.socket open-iscsi";

#[test]
#[ignore = "long: tests/run storage"]
fn i8_san() {
    let mut site = Site::boot("san");
    site.run(Client, SAN);
    site.on_nodes(LOG_IN);
    site.on_nodes(&crate::sbd::recipes().concat().replace("/dev/vdb", "/dev/vdd"));
    site.follow_page();
    site.run(Alpha, "chown nobody /data1");
    site.run(Client, "mount 10.9.0.100:/data1 /mnt");
    let writers = [over_nfs("/mnt/records", "/data1/records")];
    scenario::run(&mut site, "files", &writers);

    let set_path = |state: &str| format!("echo {state} >/sys/block/sda/device/state");
    break_standby(&mut site, &set_path("offline"), "Volume group", &set_path("running"));

    // The SAN hangs for longer than any wait before a move.
    let server = site.run(Alpha, "pgrep -x nfsdcld");
    site.run(Client, "systemctl kill -s STOP tgt");
    let report = site.until(Alpha, "crm status | grep 'does not answer'");
    site.say(&report);
    site.run(Client, "sleep 50; systemctl kill -s CONT tgt");
    site.await_clean_status();
    scenario::check(&mut site, "a hang of the SAN", Alpha, &writers);
    assert_eq!(site.run(Alpha, "pgrep -x nfsdcld"), server);

    site.run(Alpha, &set_path("offline"));
    site.until(Beta, "ip -o address | grep -q ' 10.9.0.100/'");
    writers[0].assert_kept(&mut site, "the owner's loss of its path");
}
