//! What a newcomer is told on another distribution. The machines run Debian: a changed
//! `os-release` and a profile for AppArmor stand in for the others.

use crm_api::Exit;
use crm_tests::machines::{Laboratory, Machine};

use super::create_volume::cluster;
use super::expect;
use super::getting_started::PROFILE;

const REFUSED: i32 = Exit::Refused as i32;
const CREATE: &str = "crm drbd create r0 --disk /dev/vdb --mount /data --yes \
    --init 'mariadb-install-db --user=mysql --datadir=/data/mysql --skip-test-db'";
const CHECK: &str = "crm check /tmp/planned.yaml";
const GROUP: &str = "groups:
  db:
    resources:
      - drbd: r0
      - filesystem: {device: /dev/drbd0, at: /data, type: ext4}
      - mysql: {datadir: /data/mysql, config: /data/my.cnf}
";
const LOCAL_RULES: &str = "/etc/apparmor.d/local/usr.sbin.mariadbd";

#[test]
#[ignore = "long: four minutes; tests/run machines-long"]
fn each_obstacle_is_named_with_its_remedy_before_a_disk_is_written() {
    let mut lab = Laboratory::new().unwrap();
    let [alpha, beta] = &mut cluster(&mut lab, [256; 2]);
    for node in [&mut *alpha, &mut *beta] {
        let planned = node.ok("crm config").unwrap() + GROUP;
        node.write_file("/tmp/planned.yaml", &planned).unwrap();
    }
    let check = beta.ok(CHECK).unwrap();
    assert!(!check.contains("DRBD's tools") && !check.contains("no module"), "{check}");

    assert_packages_are_named(alpha, beta);
    assert_apparmor_is_checked_first(alpha);
}

/// The advice is for the distribution of the node that lacks the piece.
fn assert_packages_are_named(alpha: &mut Machine, beta: &mut Machine) {
    let module = beta.ok("modprobe -r drbd; modinfo -n drbd").unwrap();
    let module = module.trim();
    beta.write_file("/etc/os-release", "ID=ubuntu\nID_LIKE=debian\n").unwrap();
    beta.ok(&format!("mv {module} /root/module && depmod")).unwrap();
    expect(beta, CHECK, 0, "install linux-modules-extra");
    expect(alpha, CREATE, REFUSED, "install linux-modules-extra");
    beta.ok(&format!("mv /root/module {module} && depmod")).unwrap();

    beta.write_file("/etc/os-release", "ID=rocky\nID_LIKE=\"rhel centos fedora\"\n").unwrap();
    beta.ok("mv /usr/sbin/drbdadm /root/").unwrap();
    expect(beta, CHECK, 0, "drbd9x-utils");
    expect(alpha, CREATE, REFUSED, "drbd9x-utils");
    expect(beta, "crm agents info fence_ipmilan", REFUSED, "dnf install /usr/sbin/fence_ipmilan");
    beta.ok("mv /root/drbdadm /usr/sbin/").unwrap();
}

fn assert_apparmor_is_checked_first(alpha: &mut Machine) {
    let allow = |node: &mut Machine, rules: &str| {
        node.write_file(LOCAL_RULES, rules).unwrap();
        node.ok("systemctl reload apparmor").unwrap();
    };
    alpha.write_file("/etc/apparmor.d/usr.sbin.mariadbd", PROFILE).unwrap();
    allow(alpha, "");
    expect(alpha, CREATE, REFUSED, "add `/data/{,**} rwk,` to /etc/apparmor.d/local/usr.sbin.");
    alpha.ok("cmp -n 20M /dev/vdb /dev/zero").unwrap();
    expect(alpha, CHECK, 0, "add `/data/mysql/{,**} rwk, /data/my.cnf r,`");

    // The data directory alone is enough for `--init`, but not for the server.
    allow(alpha, "/data/mysql/{,**} rwk,");
    expect(alpha, &format!("{CREATE} --dry-run"), 0, "nothing was changed");
    expect(alpha, CHECK, 0, "add `/data/my.cnf r,`");

    for rules in ["/data/mysql/{,**} rwk, /data/my.cnf r,", "/data/{,**} rwk,"] {
        allow(alpha, rules);
        let check = alpha.ok(CHECK).unwrap();
        assert!(!check.contains("AppArmor"), "{check}");
    }
    expect(alpha, CREATE, 0, "r0 is ready");
}
