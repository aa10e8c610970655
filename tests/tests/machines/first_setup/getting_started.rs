//! Both ways through docs/getting-started.md: with a fence agent, and with a witness.

use std::time::Duration;

use crm_tests::machines::{Laboratory, Machine, Specification};

use super::reader::Reader;
use super::{LONG, expect};

pub(super) const FIRST_STEP: &str = "1. Install";
const MOVE: &str = "5. Move it";
pub(super) const FENCE_AGENT: &str = "With a fence agent";
pub(super) const WITNESS: &str = "With a witness";
pub(super) const FAILOVER: &str = "7. Test a failover";
const END: &str = "Before production";

/// A stand-in for Ubuntu's profile. It has the same rule for the data, and allows all else.
pub(super) const PROFILE: &str = "/usr/sbin/mariadbd flags=(attach_disconnected) {
  capability, network, signal,
  /{,{dev,etc,proc,run,sys,tmp,usr,var/tmp}/{,**}} mrwk,
  /var/lib/mysql/{,**} rwk,
  include <local/usr.sbin.mariadbd>
}
";

#[test]
#[ignore = "long: six minutes; tests/run machines-long"]
fn the_page_leads_to_a_row_that_survives_a_power_cut() {
    let mut lab = Laboratory::new().unwrap();
    let mut reader = Reader::new(&mut lab, Specification::fresh, Specification::light("client"));
    assert!(reader.follow(FIRST_STEP, MOVE) <= 11);
    reader.follow(MOVE, WITNESS);
    reader.follow(FAILOVER, END);

    let fenced = lab.power().requests().into_iter().filter(|it| it.action == "off");
    assert_eq!(fenced.filter(|it| it.target == "beta").count(), 1, "only the drill");
    assert_apparmor_is_noticed(&mut reader.nodes);
    assert_swapped_devices_are_named(&mut reader.nodes);
}

#[test]
#[ignore = "long: six minutes; tests/run machines-long"]
fn with_a_witness_the_row_survives_a_pause_and_a_power_cut() {
    let mut lab = Laboratory::new().unwrap();
    let mut reader = Reader::new(&mut lab, Specification::fresh, Specification::debian("witness"));
    reader.follow(FIRST_STEP, FENCE_AGENT);
    assert!(reader.follow(WITNESS, FAILOVER) <= 8);

    let alpha = &mut reader.nodes[0];
    await_early_takeover(alpha);
    let status = alpha.ok("crm status").unwrap();
    assert!(!status.contains("NOTE"), "{status}");
    // The warning about short times is only for virtual machines.
    alpha.ok("grep -qw hypervisor /proc/cpuinfo").unwrap();
    println!("{}", alpha.ok("crm check").unwrap());
    expect(alpha, "crm check --json", 0, "\"short_pauses\": []");

    assert_pause_is_harmless(&mut reader);
    reader.follow(FAILOVER, END);

    // The watchdog is loaded at a boot too.
    let [alpha, beta] = &mut reader.nodes;
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    await_early_takeover(beta);
    expect(alpha, "grep -x active /sys/class/watchdog/watchdog0/state", 0, "active");
}

pub(super) fn await_early_takeover(node: &mut Machine) {
    let is_ready = "crm status --check && crm status | grep 'takeover of db: early'";
    println!("{}", node.until(is_ready, LONG).unwrap());
}

/// The owner's clock runs on, so its lease and its watchdog count the pause.
fn assert_pause_is_harmless(reader: &mut Reader) {
    let [alpha, beta] = &mut reader.nodes;
    let server = "cat /proc/sys/kernel/random/boot_id && pidof mariadbd";
    let before = alpha.ok(server).unwrap();

    alpha.freeze().unwrap();
    std::thread::sleep(Duration::from_secs(4));
    alpha.thaw().unwrap();

    // The write completes only when DRBD has resumed.
    let write = "mariadb -h 10.9.0.100 -u shop -pPASSWORD shop -e 'create table later (n int)'";
    reader.third.ok(write).unwrap();
    await_early_takeover(beta);
    assert_eq!(alpha.ok(server).unwrap(), before, "{}", beta.ok("crm events").unwrap());
    println!("{}", beta.ok("crm events | tail -n 25").unwrap());
}

/// The profile is found on the standby, and the printed remedy works.
fn assert_apparmor_is_noticed([alpha, beta]: &mut [Machine; 2]) {
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    alpha.write_file("/etc/apparmor.d/usr.sbin.mariadbd", PROFILE).unwrap();
    alpha.ok("touch /etc/apparmor.d/local/usr.sbin.mariadbd; systemctl reload apparmor").unwrap();
    expect(alpha, "crm check", 0, "AppArmor forbids /data/mysql");

    let advice = beta.until("crm status | grep -o 'AppArmor forbids.*'", LONG).unwrap();
    let [_, rule, place, reload, ..] = Vec::from_iter(advice.split('`'))[..] else {
        panic!("{advice}")
    };
    alpha.write_file(place.split([' ', ',']).nth(2).unwrap(), rule).unwrap();
    alpha.ok(reload).unwrap();
    beta.until("crm status --check", LONG).unwrap();
    expect(beta, "crm migrate db alpha --yes", 0, "group db runs on alpha");
    expect(alpha, "cat /proc/$(pidof mariadbd)/attr/current", 0, "(enforce)");
}

fn assert_swapped_devices_are_named([alpha, beta]: &mut [Machine; 2]) {
    let swap = "s/plug: alpha/plug: beta/; t; s/plug: beta/plug: alpha/";
    let check = format!("crm config | sed '{swap}' >/tmp/swapped && crm check /tmp/swapped");
    expect(alpha, &check, 0, "`plug: alpha`, which is this machine");

    // Swapped cables show only when it is too late.
    alpha.ok("crm standby beta --yes").unwrap();
    alpha.ok("sed -i 's/plug=$value/plug=alpha/' /usr/sbin/fence_lab && sync").unwrap();
    assert!(alpha.run_within("crm fence-drill beta --cycle --yes", LONG).is_err());
    alpha.power_cut().unwrap();
    alpha.power_on().unwrap();
    alpha.wait_running().unwrap();
    assert!(beta.is_on());
    alpha.until("crm status 2>&1 | grep 'switched this machine off in a drill'", LONG).unwrap();
    expect(alpha, "crm fence-drill beta", 1, "switched this machine off in a drill");
}
