//! A filesystem whose users a stop cannot end. The operator is warned before a move that would get
//! the node fenced.

use super::support::{HEARTBEAT, TWO, wait_whole};
use crm_test_support::may_run;
use crm_tests::namespaces::{Laboratory, Options};
use std::path::Path;
use std::time::Duration;

const AT: &str = "/run/lock/data";
const PATIENCE: Duration = Duration::from_secs(30);

fn found(force_unmount: &str) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let config = format!(
        "cluster: lab\n{}{HEARTBEAT}{}groups:\n  data:\n    prefer: [alpha, beta]\n    resources:\n\
         \x20     - filesystem: {{device: none, at: {AT}, type: tmpfs, force_unmount: {force_unmount}, interval: 1s, timeouts: {{stop: 3s}}}}\n",
        lab.nodes_yaml(),
        lab.fencing_yaml("10s", "300ms"),
    );
    lab.found(&config);
    lab.wait_running("data", "alpha");
    wait_whole(&lab);
    lab
}

/// Somebody's program in the mount, by its number on alpha.
fn user(lab: &Laboratory) -> String {
    let script = format!("cd {AT}; setsid sleep 6411 </dev/null >/dev/null 2>&1 & echo $!");
    let done = lab.node("alpha").run("sh", &["-c", &script]);
    assert_eq!(done.code, 0, "{}", done.stderr);
    done.stdout.trim().to_owned()
}

/// By both nodes: any of them may be asked to move it.
fn wait_told(lab: &Laboratory, used: bool) {
    lab.wait("its users are known on both nodes", PATIENCE, |lab| {
        let told = |name: &&&str| {
            let status = lab.node(name).status();
            status.groups.iter().any(|group| match &group.in_use {
                // An early look finds only the shell that starts the program.
                Some(users) => used && users.contains("(sleep)"),
                None => !used,
            })
        };
        TWO.iter().filter(told).count() == 2
    });
}

#[test]
fn move_that_would_fence_the_node_is_refused_with_the_reason() {
    let lab = found("never");
    let pid = user(&lab);
    wait_told(&lab, true);
    for (node, args) in [
        ("beta", &["migrate", "data"][..]),
        ("alpha", &["migrate", "data", "beta"]),
        ("alpha", &["standby", "alpha"]),
        ("alpha", &["stop", "data"]),
        ("beta", &["restart", "data"]),
    ] {
        let done = lab.node(node).run("crm", args);
        assert!(done.code != 0 && done.stderr.contains("(sleep)"), "{args:?}: {}", done.stderr);
        assert!(done.stderr.contains("--yes"), "{args:?}: {}", done.stderr);
    }
    assert_eq!(lab.place("data"), Some(("alpha".to_owned(), true)), "{}", lab.logs());
    assert!(lab.fenced().is_empty(), "{}", lab.logs());
    lab.node("alpha").run("kill", &[&pid]);
    wait_told(&lab, false);
    lab.node("beta").crm(&["migrate", "data"]);
    lab.wait_running("data", "beta");
    assert!(lab.fenced().is_empty(), "{}", lab.logs());
}

#[test]
fn forced_move_warns_that_the_node_is_fenced() {
    let lab = found("never");
    user(&lab);
    wait_told(&lab, true);
    let done = lab.node("beta").run("crm", &["migrate", "data", "--yes"]);
    let told = done.stderr.contains("node alpha is being switched off");
    // The device may have acted before the next look at the status.
    assert!(told || done.code == 0, "{}{}", done.stdout, done.stderr);
    lab.wait_running("data", "beta");
    assert_eq!(lab.fenced(), ["alpha"], "{}", lab.logs());
}

#[test]
fn move_is_refused_while_an_image_on_the_volume_is_mounted() {
    if !may_run("a loop device", Path::new("/dev/loop-control").exists()) {
        return;
    }
    let lab = found("term=1s kill=1s");
    let alpha = lab.node("alpha");
    alpha.script(&format!(
        "cd /run/lock; mkdir image; truncate -s 4M {AT}/image; mkfs.ext4 -q {AT}/image; \
         mount -o loop,ro {AT}/image image"
    ));
    let done = lab.node("beta").run("crm", &["migrate", "data"]);
    assert!(done.code != 0 && done.stderr.contains("mounted at /run/lock/image"), "{done:?}");

    alpha.script("umount /run/lock/image");
    lab.node("beta").crm(&["migrate", "data"]);
    lab.wait_running("data", "beta");
    assert!(lab.fenced().is_empty(), "{}", lab.logs());
}
