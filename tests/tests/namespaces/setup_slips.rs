//! Slips of a first set-up are reported, move nothing, and can be corrected.

use super::support::{TWO, WEB, patient, wait_whole, with_device};
use crm_tests::namespaces::{Laboratory, Options};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(90);

fn shell(lab: &Laboratory, script: &str) {
    let done = lab.node("alpha").run("sh", &["-ec", script]);
    assert_eq!(done.code, 0, "{script}: {}{}", done.stdout, done.stderr);
}

fn found(lab: &mut Laboratory, resources: &str) {
    let group = format!("  db: {{prefer: [alpha, beta], resources: [{resources}]}}\n");
    lab.found(&patient(&with_device(lab, &group)));
    lab.wait_running("db", "alpha");
}

fn edit(lab: &Laboratory, script: &str) {
    shell(
        lab,
        &format!("crm config | sed '{script}' >/run/lock/new; crm apply --yes /run/lock/new"),
    );
}

/// Waits for a problem with this code and text, or for none with this code.
fn wait_problem(lab: &Laboratory, code: &str, text: Option<&str>) {
    lab.wait(&format!("{code}: {text:?}"), PATIENCE, |lab| {
        let Some(all) = lab.node("beta").problem_list() else { return false };
        let found = all.iter().find(|it| it["code"] == code).map(ToString::to_string);
        text.map_or(found.is_none(), |text| found.is_some_and(|it| it.contains(text)))
    });
}

#[test]
fn a_node_that_never_joined_blocks_no_edit() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    found(&mut lab, "process: {command: /bin/sleep 600, validate: /bin/true}");
    wait_whole(&lab);

    let (beta, nobody) = (lab.address("beta", 0), WEB);
    edit(&lab, &format!("/^  beta:/{{p; s/beta/gamma/g; s/{beta}/{nobody}/}}"));
    wait_problem(&lab, "node-unseen", Some("gamma"));
    edit(&lab, "s/{prefer/{restarts: 2, prefer/");
    edit(&lab, "/gamma/d; $a power_on_after_fencing: false");
    wait_problem(&lab, "node-unseen", None);
}

#[test]
fn a_volume_is_reported_before_it_is_full() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let volume = "device: tmpfs, type: tmpfs, options: size=1000k, at: /run/lock/d";
    found(&mut lab, &format!("filesystem: {{{volume}, interval: 1s}}"));

    for (size, text) in [(960, Some("nearly full")), (1000, Some("no space")), (900, None)] {
        shell(&lab, &format!("head -c {size}k /dev/zero >/run/lock/d/file"));
        wait_problem(&lab, "group-degraded", text);
        assert_eq!(lab.place("db"), Some(("alpha".to_owned(), true)));
    }
}

#[test]
fn data_outside_the_volume_are_a_risk_and_refuse_a_move_until_that_is_repaired() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    for node in lab.nodes.values() {
        node.script(
            "cd /run/lock; mkdir -p disk/db db $CRM_AGENTS_DIR; agent=$CRM_AGENTS_DIR/store
             printf '%s\\n' '#!/bin/sh' 'cd /run/lock; case $1 in start) touch runs;;' \\
                 'stop) rm -f runs;; status) [ -e runs ] || exit 7;; *) exit 3;; esac' >$agent
             chmod +x $agent",
        );
    }
    let volume = "filesystem: {device: /run/lock/disk, at: /run/lock/d, options: bind}";
    found(&mut lab, &format!("{volume}, store: {{datadir: /run/lock/db}}"));

    let finding = "/run/lock/db is on no volume";
    wait_problem(&lab, "setup-fault", Some(finding));
    wait_problem(&lab, "not-ready", Some(finding));
    let moved = lab.node("alpha").run("crm", &["migrate", "db", "beta", "--safe"]);
    assert!(moved.code != 0 && moved.stderr.contains(finding), "{}", moved.stderr);

    for (node, code) in [("alpha", "setup-fault"), ("beta", "not-ready")] {
        lab.node(node).script("rmdir /run/lock/db; ln -s d/db /run/lock/db");
        wait_problem(&lab, code, None);
    }
    lab.node("alpha").crm(&["migrate", "db", "beta", "--safe"]);
}

#[test]
fn a_database_that_listens_only_on_loopback_is_down_unless_it_may_have_a_proxy() {
    let mut lab = Laboratory::new(Options::new(TWO, 1));
    let (data, small) = ("/run/lock/db", "--innodb-log-file-size=8M");
    shell(&lab, &format!("mkdir {data}; mount -t tmpfs -o size=200m db {data}; touch {data}/cnf"));
    shell(&lab, &format!("mariadb-install-db --no-defaults --user=root --datadir={data} {small}"));
    let server = format!("datadir: {data}, config: {data}/cnf, user: root, options: {small}");
    let server = format!("{server}, interval: 500ms, bind_address: 127.0.0.1");
    found(&mut lab, &format!("mysql: {{{server}}}, vip: {WEB}/24"));

    // Neither SSH nor a socket that takes only IPv6 can be its proxy.
    let listen = |address: &str| {
        let program = env!("CARGO_BIN_EXE_lab-web");
        shell(&lab, &format!("{program} '{address}' >/dev/null 2>&1 & echo $! >/run/lock/pid"));
    };
    shell(&lab, "echo 1 >/proc/sys/net/ipv6/bindv6only");
    listen("0.0.0.0:22");
    listen("[::]:3306");
    shell(&lab, "cp /run/lock/pid /run/lock/pid6");
    wait_problem(&lab, "group-frozen", Some("listens at 127.0.0.1:3306"));

    listen("0.0.0.0:6033");
    wait_problem(&lab, "group-degraded", Some(&format!("a proxy at {WEB}:6033")));
    wait_problem(&lab, "group-frozen", None);
    shell(&lab, "kill $(cat /run/lock/pid)");
    wait_problem(&lab, "group-frozen", Some("listens at 127.0.0.1:3306"));

    let rule = "add table ip t; add chain ip t c { type nat hook output priority -100; }; \
                add rule ip t c tcp dport 3306 dnat to 127.0.0.1";
    shell(&lab, &format!("nft '{rule}'"));
    wait_problem(&lab, "group-degraded", Some("a firewall rule"));

    edit(&lab, "s/bind_address: 127.0.0.1/bind_address: 0.0.0.0/");
    let connect = format!(": </dev/tcp/{WEB}/3306");
    lab.wait("a client", PATIENCE, |lab| lab.node("beta").run("bash", &["-c", &connect]).code == 0);
    wait_problem(&lab, "group-frozen", None);
    wait_problem(&lab, "group-degraded", None);

    // An address of another family is not served by that, whatever listens for IPv4.
    for (node, own) in [("alpha", "fd77::1/64"), ("beta", "fd77::2/64")] {
        lab.node(node).script(&format!("ip address add {own} dev eth0 nodad"));
    }
    edit(&lab, &format!("s,vip: {WEB}/24,vip: \"fd77::9/64\",; s/interval:/port: 3307, &/"));
    wait_problem(&lab, "group-degraded", Some("a proxy at [fd77::9]:3306"));
    shell(&lab, "kill $(cat /run/lock/pid6)");
    wait_problem(&lab, "group-frozen", Some("not at fd77::9"));
}
