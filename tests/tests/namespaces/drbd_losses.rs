//! R33: moves and takeovers of DRBD that could lose writes. The daemons and the agent are real, and
//! DRBD's tools are stand-ins.

use super::drbd_tiebreaker::{serving, write};
use super::support::{TWO, with_device};
use crm_tests::namespaces::Laboratory;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(30);
const REFUSED: i32 = 3;
const POLICY: &str = "net { fencing resource-and-stonith; }";

/// Gives both nodes a file for DRBD 9 with the resources `r0` and `r1`.
fn install_file(lab: &Laboratory, settings: &str) {
    let resource = |number: u8| {
        format!(
            "resource r{number} {{ device minor {number}; disk /dev/sd{number}; meta-disk internal;
               options {{ auto-promote no; }} {settings}
               on alpha {{ address 127.0.0.1:778{number}; }}
               on beta {{ address 127.0.0.2:778{number}; }} }}\n"
        )
    };
    let here = lab.directory.join("drbd");
    std::fs::create_dir(here.join("etc")).expect("directory");
    write(lab, "etc/drbd.conf", &(resource(0) + &resource(1)));
    let mount = format!("mount -t overlay -o lowerdir={}/etc:/etc none /etc", here.display());
    for node in TWO {
        assert_eq!(lab.node(node).run("sh", &["-c", &mount]).code, 0);
    }
}

/// The file is safe, and `kernel` is what the owner's DRBD uses.
fn with_safe_file(kernel: &str) -> Laboratory {
    let lab = serving(TWO);
    write(&lab, "alpha.kernel", kernel);
    write(&lab, "beta.kernel", POLICY);
    let handler = lab.directory.join("drbd/crm-fence-peer");
    std::os::unix::fs::symlink("/bin/true", &handler).expect("a link");
    install_file(&lab, &format!("{POLICY} handlers {{ fence-peer {handler:?}; }}"));
    lab
}

fn wait_status(lab: &Laboratory, node: &str, text: &str) {
    lab.wait(text, LIMIT, |lab| lab.node(node).run("crm", &["status"]).stdout.contains(text));
}

fn is_primary(lab: &Laboratory, node: &str) -> bool {
    let role = std::fs::read_to_string(lab.directory.join(format!("drbd/{node}.role")));
    role.expect("a role").trim() == "Primary"
}

fn lose_alpha(lab: &Laboratory) {
    lab.beats("alpha", 10);
    lab.power_off("alpha");
    write(lab, "alpha.role", "Unknown");
    write(lab, "alpha", "Connecting DUnknown");
}

fn assert_beta_waits_for_the_operator(lab: &Laboratory) {
    wait_status(lab, "beta", "crm promote --stale");
    assert!(!is_primary(lab, "beta"));
    lab.node("beta").crm(&["promote", "--stale", "beta", "db", "--i-am-certain", "db"]);
    assert!(is_primary(lab, "beta"));
}

#[test]
fn r33_with_drbds_defaults_a_group_moves_but_needs_the_operator_after_a_failure() {
    let lab = serving(TWO);
    TWO.iter().for_each(|node| write(&lab, &format!("{node}.kernel"), ""));
    install_file(&lab, "");
    wait_status(&lab, "alpha", "needs `crm promote`");

    let file = lab.directory.join("drbd/cluster.yaml");
    for (resource, code) in [("r1", REFUSED), ("r0", 0)] {
        let group = format!("  renamed: {{resources: [drbd: {resource}]}}\n");
        write(&lab, "cluster.yaml", &with_device(&lab, &group));
        let said = lab.node("alpha").run("crm", &["apply", "--dry-run", &file.to_string_lossy()]);
        let has_lines = said.stderr.contains(POLICY) && said.stderr.contains("handlers {");
        assert_eq!((said.code, has_lines), (code, code == REFUSED), "{said:?}");
    }

    write(&lab, "ha.cf", "node alpha beta\nbcast eth0");
    write(&lab, "haresources", "alpha drbddisk::r0");
    for (command, code) in [("init", REFUSED), ("import heartbeat .", 0)] {
        let script = format!("cd \"$0\"; CRM_CONFIG_DIR=$0 CRM_STATE=$0/state crm {command}");
        let here = lab.directory.join("drbd");
        let said = lab.node("alpha").run("sh", &["-c", &script, &here.to_string_lossy()]);
        assert!(said.code == code && said.stderr.contains(POLICY), "{said:?}");
    }

    // The precheck would miss the file's disks and addresses.
    for node in ["beta", "alpha"] {
        lab.node("alpha").crm(&["migrate", "db", node, "--force"]);
    }
    lose_alpha(&lab);
    assert_beta_waits_for_the_operator(&lab);
}

#[test]
fn r33_a_policy_that_only_the_owners_kernel_lacks_holds_the_takeover_back() {
    let lab = with_safe_file("");
    wait_status(&lab, "alpha", "drbdadm adjust r0");
    lose_alpha(&lab);
    assert_beta_waits_for_the_operator(&lab);
}

#[test]
fn r33_copies_that_differ_hold_a_planned_move_back_but_no_takeover() {
    let lab = with_safe_file(POLICY);
    write(&lab, "statistics", "out-of-sync:4096");
    wait_status(&lab, "alpha", "the copies differ");
    for command in [&["migrate", "db", "beta"][..], &["standby", "alpha"], &["reboot", "alpha"]] {
        let said = lab.node("beta").run("crm", &[command, &["--yes"]].concat());
        assert!(said.code == REFUSED && said.stderr.contains("differs from"), "{said:?}");
    }
    assert!(is_primary(&lab, "alpha"));

    for node in ["beta", "alpha"] {
        lab.node("alpha").crm(&["migrate", "db", node, "--force"]);
        assert!(is_primary(&lab, node));
    }
    lose_alpha(&lab);
    lab.wait("beta takes over", LIMIT, |lab| is_primary(lab, "beta"));
}
