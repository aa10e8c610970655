//! Getting started with SELinux enforcing, under Debian's policy. That is not Red Hat's policy:
//! added rules stand in for the differences that matter to DRBD.

use crm_tests::machines::{Laboratory, Machine, Specification, on_both};

use super::reader::{GETTING_STARTED, Reader};
use super::{LONG, expect};

const MANUAL: &str = include_str!("../../../../docs/how-to/install.md");
const LOAD_MODULE: &str = "semodule -i /usr/share/selinux/packages/crm.cil";
const CREATE: &str = "crm drbd create r0 --disk /dev/vdb --mount /data --yes --init \
    'mariadb-install-db --user=mysql --datadir=/data/mysql --skip-test-db && restorecon -R /data'";

/// As in Red Hat 10, the kernel may not run drbdadm in its own domain.
const CONFINED_KERNEL: &str =
    "(constrain (file (execute_no_trans)) (or (neq t1 kernel_t) (neq t2 drbd_exec_t)))";
/// The same as `semanage permissive -a drbd_t`, which does not help such a kernel.
const PERMISSIVE_TOOLS: &str = "(typepermissive drbd_t)";
/// A handler that the kernel runs may not connect to the daemon.
const CLOSED_SOCKET: &str =
    "(constrain (unix_stream_socket (connectto)) (or (neq t1 kernel_t) (neq t2 initrc_t)))";

const BLOCKED: &str = "DRBD could not run its handler";
const UNPROVED: &str = "without crm's policy module";

#[test]
#[ignore = "long: ten minutes; tests/run machines-long"]
fn the_page_works_with_the_policy_module_and_a_blocked_handler_is_reported() {
    let mut lab = Laboratory::new().unwrap();
    let nodes = ["alpha", "beta"].map(|name| {
        Specification::selinux(name).with_disk(&lab.blank_disk(name, 256 << 20).unwrap())
    });
    let mut reader = Reader::of(GETTING_STARTED, &mut lab, nodes, Specification::light("client"));
    on_both(&mut reader.nodes, |node| {
        node.ok("getenforce | grep -x Enforcing")?;
        node.write_file("/root/stand_in.cil", CONFINED_KERNEL)?;
        // Each change of the policy is slow, so the stand-in is loaded together with the module.
        for command in commands_of_the_manual().lines() {
            node.ok(&command.replace(LOAD_MODULE, &format!("{LOAD_MODULE} /root/stand_in.cil")))?;
        }
        node.ok("sync").map(drop)
    })
    .unwrap();

    reader.follow("1. Install", "3. Create the volume");
    expect(&mut reader.nodes[0], CREATE, 0, "r0 is ready");
    reader.follow("4. Start the database", "With a witness");
    reader.follow("7. Test a failover", "Before production");

    let [alpha, beta] = &mut reader.nodes;
    expect(beta, "dmesg | grep crm-fence-peer", 0, "r0: the copy on alpha is recorded as stale");
    expect(beta, "cat /proc/$(pidof mariadbd)/attr/current", 0, ":mysqld_t:");
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    assert_silent(alpha);

    assert_blocked_handler_is_reported(alpha, beta);
    alpha.ok(LOAD_MODULE).unwrap();
    assert_silent(alpha);
    resync(alpha, "exit code 0 ");
    assert_silent(alpha);
    assert_shutdown_disconnects(alpha, beta);
}

fn commands_of_the_manual() -> &'static str {
    let (_, section) = MANUAL.split_once("## SELinux\n").unwrap();
    section.split("```").nth(1).unwrap().strip_prefix("sh\n").unwrap()
}

fn assert_silent(node: &mut Machine) {
    node.until("crm status --check && ! crm status | grep SELinux", LONG).unwrap();
    let check = node.ok("crm check").unwrap();
    assert!(!check.contains(BLOCKED) && !check.contains(UNPROVED), "{check}");
}

fn assert_blocked_handler_is_reported(standby: &mut Machine, owner: &mut Machine) {
    standby.write_file("/root/permissive.cil", PERMISSIVE_TOOLS).unwrap();
    standby.ok("semodule -r crm -i /root/permissive.cil").unwrap();
    expect(standby, "crm check", 0, UNPROVED);

    resync(standby, "(0xfffffff3)");
    expect(standby, "crm check", 0, BLOCKED);
    let advice = owner.until(&format!("crm status | grep '{BLOCKED}'"), LONG).unwrap();
    assert!(advice.contains(LOAD_MODULE), "{advice}");
    assert_ne!(owner.run("crm status --check").unwrap().code, 0);

    // Now drbdadm runs, but the handler cannot do its work.
    standby.write_file("/root/stand_in.cil", CLOSED_SOCKET).unwrap();
    standby.ok("semodule -i /root/stand_in.cil").unwrap();
    resync(standby, "exit code 77 ");
    expect(standby, "crm check", 0, BLOCKED);
}

/// Waits until the kernel has logged this result for the handler at the end of a resync.
fn resync(standby: &mut Machine, result: &str) {
    standby.ok("dmesg --clear && drbdadm invalidate r0").unwrap();
    let call = "dmesg | grep 'after-resync-target.*exit code'";
    let logged = standby.until(call, LONG).unwrap();
    assert!(logged.contains(result), "{logged}");
}

fn assert_shutdown_disconnects(standby: &mut Machine, owner: &mut Machine) {
    standby.qmp().unwrap().forget_events().unwrap();
    standby.spawn("systemctl reboot").unwrap();
    standby.wait_reset(LONG).unwrap();
    standby.wait_running().unwrap();
    expect(standby, "journalctl -b -1 -u crm-drbd-shutdown", 0, "r0 is disconnected");
    owner.until("crm status --check", LONG).unwrap();
}
