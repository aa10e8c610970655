//! `crm reboot --all` on a pair with systemd. It runs MariaDB on DRBD, and HAProxy on both nodes.
//! The clients never repeat a request.

use crate::mariadb_fixture::{self, Shop};
use crm_tests::machines::package::Package;
use crm_tests::machines::{Laboratory, Machine, Specification};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(600);
const SHOP: Shop = Shop { name: "db", address: "10.9.0.100", port: 3306 };

const CLUSTER: &str = "cluster: shop
nodes:
  alpha: {links: [10.9.0.1, 10.9.1.1]}
  beta: {links: [10.9.0.2, 10.9.1.2]}
heartbeat: {keepalive: 1s, deadtime: 15s, initdead: 60s}
fencing:
  alpha: {agent: command, command: /usr/local/sbin/lab-fence off alpha, timeout: 10s}
  beta: {agent: command, command: /usr/local/sbin/lab-fence off beta, timeout: 10s}
services:
  proxy: {agent: 'systemd:haproxy', kind: everywhere}
groups:
  db:
    prefer: alpha
    drain: 10s
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /srv/db, type: ext4}
      - mysql: {datadir: /srv/db/mysql, mount: /srv/db, config: /srv/db/my.cnf, user: root}
      - vip: 10.9.0.100/24
  front:
    prefer: alpha
    needs: [proxy]
    drain: 10s
    on_drain: systemctl reload haproxy
    resources: [vip: 10.9.0.101/24]
";

const ALERTS: &str = "alerts: [{command: 'echo \"$CRM_ALERT_TEXT\" >>/root/pages', on: [risk]}]\n";

const OWN_COMMANDS: &str =
    "reboot: {update: sh /root/update, command: sh /root/reboot, timeout: 10m}";
const MANUAL: &str = include_str!("../../../docs/how-to/planned-work.md");

/// A repository with a new version of a package whose configuration file was changed here, and with
/// a new kernel. That is a package of its own, as in Debian. It stands in for a real one, because
/// the machines get their kernel from the emulator.
const UPDATES: &str = r#"set -e; mkdir -p /srv/repository; cd /srv/repository
package() {
    mkdir -p $1-$2/DEBIAN $1-$2/etc; echo $2 >$1-$2/etc/$1; echo /etc/$1 >$1-$2/DEBIAN/conffiles
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: root\nDescription: test\n' \
        $1 $2 >$1-$2/DEBIAN/control
    [ -z "$3" ] || echo Depends: $3 >>$1-$2/DEBIAN/control
    dpkg-deb -Znone -b $1-$2
    { cat $1-$2/DEBIAN/control; echo Filename: ./$1-$2.deb; echo Size: $(stat -c %s $1-$2.deb)
      echo SHA256: $(sha256sum <$1-$2.deb | cut -c 1-64); echo; } >>Packages
}
for version in 1 2; do
    package image-$version 1; package image $version image-$version; package tool $version
done
dpkg --install image-1-1.deb image-1.deb tool-1.deb; echo changed >/etc/tool
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list"#;

/// The update installs crm again, which replaces the daemon. Emulated machines stall for longer
/// than DRBD usually waits.
const SET_UP: &str = r#"set -e
cat /dev/vdc >/root/crm.deb
echo 'dpkg --install /root/crm.deb' >/root/update
echo 'systemctl reboot' >/root/reboot
printf 'listen site\n bind :80\n server web 10.9.0.3:80\n' >>/etc/haproxy/haproxy.cfg
crm drbd config r0 --node alpha=10.9.1.1:/dev/vdb --node beta=10.9.1.2:/dev/vdb >/etc/drbd.d/r0.res
sed -i -e 's/ timeout 20;/ timeout 290;/; s/ping-int 1;/ping-int 30;/' \
    -e 's/connect-int 2;/connect-int 30;/; s/ping-timeout 10;/ping-timeout 200;/' /etc/drbd.d/r0.res
modprobe drbd && drbdadm create-md --force r0 && drbdadm up r0"#;

const FILL: &str = "drbdadm -- --clear-bitmap new-current-uuid r0 && drbdadm primary r0 && \
    cat /dev/vdd >/dev/drbd0 && sync && drbdadm secondary r0";

/// Each request takes a second, so that every move meets one.
const CLIENTS: &str = r#"cd /root; mkdir -p www/cgi-bin; touch failed served
printf '#!/bin/sh\nsleep 1; echo; echo complete\n' >www/cgi-bin/page; chmod +x www/cgi-bin/page
busybox httpd -h www
while :; do
    bash -c 'exec 3<>/dev/tcp/10.9.0.101/80; printf "GET /cgi-bin/page HTTP/1.0\r\n\r\n" >&3
        timeout 120 cat <&3' 2>>failed | grep complete >>served || { date >>failed; sleep 1; }
done &
while number=$((number + 1)); do
    timeout 150 mariadb --no-defaults --skip-ssl -h 10.9.0.100 -u client 2>>failed \
        -e "BEGIN; INSERT INTO shop.orders VALUES ($number); DO SLEEP(1); COMMIT" &&
        echo $number $(date +%s.%N) >>db.acknowledged || { date >>failed; sleep 1; }
done"#;

struct Site {
    /// The node that runs the groups, and the other one.
    busy: Machine,
    idle: Machine,
    client: Machine,
    // Ends last.
    lab: Laboratory,
}

#[test]
#[ignore = "long: about twenty minutes; tests/run machines-long"]
fn r44_reboots_fail_no_request_and_stop_at_the_first_failure() {
    let mut site = Site::new(OWN_COMMANDS);
    site.start_clients();
    site.busy.spawn("echo $$ >/run/holder; exec sleep 600 </dev/drbd0").unwrap();
    site.busy
        .until("crm reboot --all --dry-run 2>&1 | grep 'would fail now.*sleep'", LONG)
        .unwrap();
    site.busy.ok("pkill -f '^sleep 600' || kill $(cat /run/holder)").unwrap();

    for _ in 0..3 {
        let summary = site.reboot_all();
        assert_eq!(summary.matches("0 connections cut").count(), 2, "{summary}");
    }
    assert_eq!(site.lab.power().requests(), []);

    site.idle.write_file("/root/update", "exit 100").unwrap();
    site.begin();
    site.ends_with("exited with 100");

    site.busy.ok("sed -i s/10m/90s/ /etc/crm/cluster.yaml && crm apply --yes").unwrap();
    site.idle.ok("echo true >/root/update; echo systemctl poweroff >/root/reboot").unwrap();
    site.begin();
    site.ends_with("not back yet");
    site.cycle_power();

    site.idle.write_file("/root/update", "sync; touch /run/updating; sleep 600").unwrap();
    site.begin();
    site.idle.until("test -e /run/updating", LONG).unwrap();
    // It has not left in order, so it is fenced, and stays off.
    site.idle.power_cut().unwrap();
    site.ends_with("has failed");
    site.cycle_power();
    site.await_redundancy();
}

#[test]
#[ignore = "long: about ten minutes; tests/run machines-long"]
fn r44_the_manuals_update_installs_a_new_kernel_while_root_has_a_password() {
    let update = MANUAL.lines().find(|line| line.trim().starts_with("update: ")).unwrap();
    let mut site = Site::new(&format!("reboot:\n{update}"));
    for node in [&mut site.busy, &mut site.idle] {
        assert_eq!(node.run_within(UPDATES, LONG).unwrap().code, 0);
        node.ok("umask 077; printf '[client]\\nuser=root\\npassword=secret\\n' >/root/db.cnf")
            .unwrap();
    }

    let login = "mariadb --no-defaults -S /srv/db/mysql/mysqld.sock -u root";
    site.busy
        .ok(&format!("{login} -e \"ALTER USER root@localhost IDENTIFIED BY 'secret'\""))
        .unwrap();
    site.busy.until("crm reboot --all --dry-run 2>&1 | grep client_options", LONG).unwrap();
    let edit = "sed -i 's|user: root|&, client_options: /root/db.cnf|' /etc/crm/cluster.yaml";
    site.busy.run_within(&format!("{edit} && crm apply --yes --wait"), LONG).unwrap();
    site.await_redundancy();
    site.start_clients();

    let summary = site.reboot_all();
    assert_eq!(summary.matches("0 connections cut").count(), 2, "{summary}");
    for node in [&mut site.busy, &mut site.idle] {
        assert_eq!(
            node.ok("cat /etc/image-2 /etc/tool; dpkg --audit").unwrap().trim(),
            "1\nchanged"
        );
        node.ok("dpkg-query -W tool | grep 2$").unwrap();
    }
}

impl Site {
    /// `reboot` is that section of the configuration.
    fn new(reboot: &str) -> Site {
        let mut lab = Laboratory::new().unwrap();
        let package = Package::built(&lab).unwrap();
        let tree = lab.directory().join("tree");
        std::fs::create_dir(&tree).unwrap();
        mariadb_fixture::fill(&lab, &tree);
        let data = lab.filled_disk("data", 96 << 20, &tree).unwrap();
        let [mut busy, mut idle] = ["alpha", "beta"].map(|name| {
            let disk = lab.blank_disk(&format!("{name}-data"), 100 << 20).unwrap();
            let parts = Specification::services(name).with_disk(&disk);
            lab.machine(&parts.with_shared_disk(package.disk()).with_shared_disk(&data)).unwrap()
        });
        let mut client = lab.machine(&Specification::light("client")).unwrap();
        for machine in [&mut busy, &mut idle, &mut client] {
            machine.power_on().unwrap();
        }
        for node in [&mut busy, &mut idle] {
            node.wait_running().unwrap();
            package.install(node, "/dev/vdc").unwrap();
            node.ok(SET_UP).unwrap();
        }

        busy.until("drbdadm cstate r0 | grep -x Connected", LONG).unwrap();
        assert_eq!(busy.run_within(FILL, LONG).unwrap().code, 0);
        busy.write_file("/etc/crm/cluster.yaml", &format!("{CLUSTER}{ALERTS}{reboot}\n")).unwrap();
        busy.ok("crm init && systemctl start crmd").unwrap();
        idle.write_file("/etc/crm/authkeys", &busy.ok("cat /etc/crm/authkeys").unwrap()).unwrap();
        idle.ok("chmod 600 /etc/crm/authkeys && crm join 10.9.0.1 && systemctl start crmd")
            .unwrap();

        let mut site = Site { busy, idle, client, lab };
        site.await_redundancy();
        site.busy.ok("crm migrate db alpha && crm migrate front alpha").unwrap();
        site.client.wait_booted().unwrap();
        site.client.write_file("/root/clients", CLIENTS).unwrap();
        site
    }

    fn start_clients(&mut self) {
        self.client.spawn("sh /root/clients").unwrap();
        SHOP.wait_rows(&mut self.client, 2);
    }

    /// Returns the summary. Also asserts that nobody is paged.
    fn reboot_all(&mut self) -> String {
        self.begin();
        for node in [&mut self.idle, &mut self.busy] {
            node.ok(": >/root/pages").unwrap();
        }
        for node in [&mut self.idle, &mut self.busy] {
            node.wait_reset(LONG).unwrap();
        }
        self.idle.wait_booted().unwrap();
        std::mem::swap(&mut self.busy, &mut self.idle);
        let summary = self.ends_with("the reboot is complete");
        self.idle.wait_booted().unwrap();
        for node in [&mut self.idle, &mut self.busy] {
            assert_eq!(node.ok("cat /root/pages").unwrap(), "");
        }
        summary
    }

    fn await_redundancy(&mut self) {
        self.busy.until("crm online alpha --wait --timeout 20s", LONG).unwrap();
    }

    fn begin(&mut self) {
        self.await_redundancy();
        for node in [&mut self.busy, &mut self.idle] {
            node.qmp().unwrap().forget_events().unwrap();
        }
        println!("{}", self.busy.ok("crm reboot --all --yes --no-wait").unwrap());
    }

    /// Also asserts that the clients have noticed nothing.
    fn ends_with(&mut self, words: &str) -> String {
        let text = self.busy.run_within("crm reboot --wait", LONG).unwrap().text;
        println!("{text}");
        assert!(text.contains(words), "{}", self.busy.ok("crm events").unwrap());

        let rows = SHOP.rows(&mut self.client);
        SHOP.wait_rows(&mut self.client, rows + 2);
        let failed = self.client.ok("cat /root/failed").unwrap();
        assert_eq!(failed, "", "{}", self.busy.ok("crm events").unwrap());
        let pages = self.client.ok("grep -c . /root/served").unwrap();
        println!("{} rows, {} pages", SHOP.assert_kept(&mut self.client), pages.trim());
        text
    }

    fn cycle_power(&mut self) {
        self.idle.power_cut().unwrap();
        self.idle.power_on().unwrap();
        self.idle.wait_booted().unwrap();
    }
}
