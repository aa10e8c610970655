//! R38 with real daemons: a server on another group's mount, and its client on another node.

use super::support::{THREE, TWO, patient, pids, rest, with_device};
use crm_tests::namespaces::{Laboratory, Options};
use serde_json::{Value, json};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn r38_dependents_restart_with_their_volume_and_nothing_is_written_below_its_mount_point() {
    let mut lab = Laboratory::new(Options::new(THREE, 1));
    let groups = "  storage:\n    prefer: [alpha]\n    \
        resources: [filesystem: {device: none, type: tmpfs, at: /run/lock/data}]\n  \
        db:\n    requires: storage\n    runs_with: storage\n    \
        resources: [process: /usr/bin/flock -F /run/lock/data/lock /usr/bin/tail -f /dev/null]\n  \
        app: {requires: db, prefer: [beta], resources: [process: /usr/bin/tail -F /dev/null]}\n";
    lab.found(&patient(&with_device(&lab, groups)));
    lab.wait_running("app", "beta");
    rest(&lab);

    let alpha = lab.node("alpha");
    let printed = alpha.crm(&["restart", "storage", "--dry-run", "--json"]);
    let result: Value = serde_json::from_str(&printed).expect("JSON");
    let groups = result["preview"]["groups"].as_array().expect("a list");
    let effects = Vec::from_iter(groups.iter().map(|it| &it["effect"]));
    assert_eq!(effects, [&json!("restarts"); 3], "{printed}");

    let servers = || ["alpha", "beta"].map(|node| pids(&lab, node, "tail"));
    for cause in [&["crm", "restart", "storage"][..], &["umount", "--lazy", "/run/lock/data"]] {
        let before = servers();
        assert_eq!(alpha.run(cause[0], &cause[1..]).code, 0, "{}", lab.logs());
        lab.wait("both dependents have restarted", LIMIT, |_| {
            servers().iter().zip(&before).all(|(now, then)| !now.is_empty() && now != then)
        });
        lab.wait_running("app", "beta");
    }

    alpha.crm(&["stop", "storage"]);
    assert!(servers().iter().all(Vec::is_empty), "{}", lab.logs());
    assert_eq!(alpha.run("ls", &["/run/lock/data"]).stdout, "");
    let failures = alpha.log().matches("resource-failed").count();
    assert_eq!(failures, 1, "only the mount has failed\n{}", lab.logs());
}

#[test]
fn r36_a_dependents_stop_does_not_make_its_unit_give_way_to_a_group_that_fails() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let groups = "  db:
    prefer: alpha
    restarts: 0
    resources: [process: {command: /usr/bin/tail -f /run/lock/data, ready: test -e /run/lock/data}]
  web: {prefer: beta, avoids: db, resources: [process: sleep 7001]}
  app: {runs_with: web, requires: db, resources: [process: /usr/bin/tail -F /dev/null]}
";
    lab.node("alpha").script("touch /run/lock/data");
    lab.found(&patient(&with_device(&lab, groups)));
    lab.wait_running("app", "beta");
    rest(&lab);

    let alpha = lab.node("alpha");
    let preview = alpha.run("crm", &["migrate", "db", "--dry-run"]);
    assert!(preview.code == 3 && preview.stderr.contains("which it avoids"), "{preview:?}");

    let server = || pids(&lab, "beta", "sleep");
    let before = server();
    assert!(!before.is_empty());
    alpha.script(&format!("rm /run/lock/data; kill {}", pids(&lab, "alpha", "tail")[0]));
    lab.wait("db has failed on both nodes", LIMIT, |lab| {
        lab.view().is_some_and(|it| it.groups.iter().any(|it| it.failures.len() == 2))
    });
    assert_eq!(server(), before, "{}", lab.logs());
}
