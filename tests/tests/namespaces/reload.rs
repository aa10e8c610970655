//! A daemon ends for a reload only if the next one can rejoin, and a state directory stays with its node.

use super::support::{TWO, WEB, patient, pids, wait_logged, wait_whole, web_group, with_device};
use crm_tests::namespaces::{Laboratory, Node, Options, crm_program};
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(20);

fn pair() -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    lab.found(&patient(&with_device(&lab, &web_group("web", "alpha, beta", WEB, 80))));
    lab.wait_running("web", "alpha");
    lab
}

fn shell(node: &Node, script: &str) {
    let done = node.run("sh", &["-ec", &format!("cd {}; {script}", node.disk.display())]);
    assert_eq!(done.code, 0, "{script}: {}", done.stderr);
}

/// `crm keep` must fail with these words, and the daemon must stay.
#[track_caller]
fn refused(lab: &Laboratory, words: &str) {
    let alpha = lab.node("alpha");
    let before = alpha.status().incarnation;
    let done = alpha.run("crm", &["keep"]);
    assert!(done.code == 3 && done.stderr.contains(words), "{words}: {done:?}\n{}", lab.logs());
    assert_eq!(alpha.status().incarnation, before);
}

/// Puts a shell script in the place of `crmd`.
fn install_script(node: &Node, body: &str) {
    let path = node.disk.join("bin/crmd");
    std::fs::remove_file(&path).expect("the old program");
    std::fs::write(&path, format!("#!/bin/sh\n{body}\n")).expect("a script");
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).expect("its mode");
}

fn wait_ended(lab: &Laboratory) {
    lab.wait("the daemon ends", LIMIT, |lab| lab.node("alpha").daemon_pid().is_none());
}

/// The laboratory names each node with `CRM_NODE`. Here the daemon uses the host name.
fn start_by_host_name(lab: &Laboratory, node: &str) -> std::process::Child {
    let node = lab.node(node);
    let log = std::fs::File::options().append(true).open(node.disk.join("log")).expect("the log");
    node.command("crmd").env_remove("CRM_NODE").stderr(log).spawn().expect("crmd")
}

#[test]
fn a_reload_is_refused_while_the_next_daemon_could_not_rejoin() {
    let mut lab = pair();
    let server = pids(&lab, "alpha", "lab-web");
    let alpha = lab.node("alpha");
    shell(alpha, "chmod 644 etc/authkeys; kill -HUP $(pgrep -ox crmd)");
    wait_logged(&lab, "alpha", "reload-refused");
    let is_reported = |lab: &Laboratory| {
        lab.node("beta").run("crm", &["status"]).stdout.contains("node alpha refused a reload")
    };
    lab.wait("the other node reports it", LIMIT, is_reported);
    refused(&lab, "authkeys");
    shell(alpha, "chmod 600 etc/authkeys");
    for (fault, words, repair) in [
        ("mv state/state s; echo x >state/state", "state/state", "mv s state/state"),
        ("mv state/state s", "belongs to no cluster", "mv s state/state"),
        ("echo x >run/ops/x.json", "x.json is damaged", "rm run/ops/x.json"),
        ("mount --bind -o ro state state", "Read-only file system", "umount -l state"),
        ("mv bin/crmd crmd", "cannot be executed", "mv crmd bin/crmd"),
    ] {
        shell(alpha, fault);
        refused(&lab, words);
        shell(alpha, repair);
    }
    for broken in ["exit 0", "exit 2", "kill -SEGV $$"] {
        install_script(alpha, broken);
        refused(&lab, "gave no result");
    }
    install_script(alpha, "echo crmd 0.5.0");
    refused(&lab, "too old to run beside");
    lab.node_mut("alpha").upgrade(&crm_program());
    wait_whole(&lab);
    lab.wait("the report ends", LIMIT, |lab| !is_reported(lab));
    assert_eq!(pids(&lab, "alpha", "lab-web"), server);
    assert!(lab.fence_requests().is_empty(), "{}", lab.logs());
}

#[test]
fn a_check_that_hangs_leaves_the_daemon_running() {
    let lab = pair();
    install_script(lab.node("alpha"), "exec sleep 60");
    refused(&lab, "did not finish within");
    assert_eq!(pids(&lab, "alpha", "sleep"), Vec::<String>::new());
    assert!(lab.fence_requests().is_empty(), "{}", lab.logs());
}

#[test]
fn a_changed_host_name_does_not_change_the_node() {
    let mut lab = pair();
    lab.node_mut("alpha").kill_daemon();
    shell(lab.node("alpha"), "hostname ip-10-77-0-1");
    let mut daemon = start_by_host_name(&lab, "alpha");
    wait_whole(&lab);
    wait_logged(&lab, "alpha", "this machine stays node alpha");
    let alpha = lab.node("alpha");
    shell(alpha, "hostname beta");
    refused(&lab, "belongs to node alpha");
    shell(alpha, "hostname alpha");
    assert!(lab.fence_requests().is_empty(), "{}", lab.logs());
    alpha.crm(&["keep"]);
    wait_ended(&lab);
    daemon.wait().expect("its end");
}

#[test]
fn a_state_directory_that_was_copied_from_another_node_is_refused() {
    let mut lab = pair();
    lab.node_mut("beta").kill_daemon();
    let (alpha, beta) = (lab.node("alpha"), lab.node("beta"));
    let copy = format!("rm -r state; mkdir state; cp {}/state/state state", alpha.disk.display());
    shell(beta, &copy);
    for start in ["timeout 5 crmd", "hostname spare; env -u CRM_NODE timeout 5 crmd"] {
        let done = beta.run("sh", &["-c", start]);
        assert!(done.code == 1 && done.stderr.contains("belongs to node alpha"), "{done:?}");
    }
}
