//! A second machine under a node's name: a clone, a restored backup, an early replacement (R27).

use super::support::{
    A_WHILE, TWO, WEB, bring_home, holds, patient, pids, wait_whole, web_group, with_device,
};
use crm_core::data::status::Status;
use crm_core::types::id::Incarnation;
use crm_tests::namespaces::{Laboratory, Options};
use std::process::Command;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(30);

/// A pair with `web` on that node, and a spare machine beside it.
fn pair(serving: &str) -> Laboratory {
    let mut options = Options::new(TWO, 1);
    options.beside = vec!["spare".to_owned()];
    let mut lab = Laboratory::new(options);
    let config = patient(&with_device(&lab, &web_group("web", serving, WEB, 80)));
    lab.found(&config);
    bring_home(&lab, "web", serving);
    wait_whole(&lab);
    lab
}

/// The spare machine gets beta's address and these of its directories, and boots as beta.
fn boot_as_beta(lab: &mut Laboratory, directories: &[&str], args: &[&str]) {
    for directory in directories {
        let from = lab.node("beta").disk.join(directory);
        // The original may rename a file while it is copied.
        lab.wait("the disk is copied", LIMIT, |lab| {
            let copied =
                Command::new("cp").arg("-a").args([&from, &lab.node("spare").disk]).status();
            copied.is_ok_and(|status| status.success())
        });
    }
    let address = format!("{}/24", lab.address("beta", 0));
    let spare = lab.node_mut("spare");
    assert_eq!(spare.run("ip", &["address", "flush", "dev", "eth0"]).code, 0);
    assert_eq!(spare.run("ip", &["address", "add", &address, "dev", "eth0"]).code, 0);
    spare.start_daemon(&[&["--node", "beta"], args].concat());
}

/// Waits until the status on each of these machines names both instances.
fn wait_named(lab: &Laboratory, machines: &[&str]) {
    let first = lab.node("beta").status().incarnation;
    let second = lab.node("spare").status().incarnation;
    for machine in machines {
        lab.wait(&format!("the status on {machine} names both instances"), LIMIT, |lab| {
            let text = lab.node(machine).run("crm", &["status"]).stdout;
            text.contains(&first.to_string()) && text.contains(&second.to_string())
        });
    }
}

fn instance_of_beta(status: &Status) -> Option<Incarnation> {
    status.nodes.iter().find(|node| node.id.as_str() == "beta")?.incarnation
}

#[test]
fn r27_a_clone_of_the_serving_node_starts_nothing_and_no_node_is_fenced() {
    let mut lab = pair("beta");
    let (before, server) = (lab.node("alpha").status(), pids(&lab, "beta", "lab-web"));
    boot_as_beta(&mut lab, &["etc", "state"], &[]);
    wait_named(&lab, &["alpha", "beta", "spare"]);
    assert_eq!(lab.node("alpha").status().epoch, before.epoch, "{}", lab.logs());
    // A daemon that restarts has forgotten which of the two was first.
    lab.node_mut("alpha").kill_daemon();
    lab.node_mut("alpha").start_daemon(&[]);
    wait_whole(&lab);
    wait_named(&lab, &["alpha"]);
    lab.beats("alpha", A_WHILE);
    assert_eq!(instance_of_beta(&lab.node("alpha").status()), instance_of_beta(&before));
    assert!(pids(&lab, "spare", "lab-web").is_empty() && !holds(lab.node("spare"), WEB));
    assert_eq!(pids(&lab, "beta", "lab-web"), server, "{}", lab.logs());
    assert!(lab.fence_requests().is_empty(), "{}", lab.logs());
}

#[test]
fn r27_an_early_replacement_waits_and_joins_when_the_old_machine_is_off() {
    let mut lab = pair("alpha");
    let before = lab.node("alpha").status();
    let contact = lab.address("alpha", 0);
    boot_as_beta(&mut lab, &["etc"], &["--contact", &contact]);
    wait_named(&lab, &["alpha"]);
    let now = lab.node("alpha").status();
    assert_eq!((now.epoch, instance_of_beta(&now)), (before.epoch, instance_of_beta(&before)));
    lab.power_off("beta");
    let replacement = lab.node("spare").status().incarnation;
    lab.wait("the replacement votes", LIMIT, |lab| {
        let status = lab.node("alpha").status();
        instance_of_beta(&status) == Some(replacement)
            && status.nodes.iter().all(|node| node.voter)
            && status.duplicates.is_empty()
    });
    assert!(holds(lab.node("alpha"), WEB), "{}", lab.logs());
}
