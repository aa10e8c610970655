//! DRBD 9 with two copies and a diskless tiebreaker. Debian's kernel has only 8.4, so stand-ins print
//! what `drbdsetup` 9 prints.

use super::support::{THREE, TWO, bring_home, with_device};
use crm_tests::namespaces::{Laboratory, Options, crm_program};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

/// A stand-in: it is not DRBD. The files `beta` and `gamma` hold the connection and disk of each.
const DRBDSETUP: &str = r#"#!/bin/sh
cd HERE; me=$(hostname)
[ ! -e $me.no-module ] || { echo "modprobe: FATAL: Module drbd not found" >&2; exit 20; }
[ $1 != show ] || exec cat $me.kernel
case $me in gamma) disk="Diskless client:yes";; *) disk="UpToDate client:no";; esac
[ ! -e $me.consistent ] || disk="Consistent client:no"
echo "exists resource name:r0 role:$(cat $me.role) suspended:no"
echo "exists device name:r0 volume:0 minor:0 disk:$disk quorum:yes"
id=0
for peer in alpha beta gamma; do
    read -r connection disk <$peer
    case $peer in gamma) client=yes;; *) client=no;; esac
    of="name:r0 peer-node-id:$id conn-name:$peer"; id=$((id + 1))
    [ $peer != $me ] || continue
    echo "exists connection $of connection:$connection role:$(cat $peer.role)"
    echo "exists peer-device $of volume:0 replication:Established peer-disk:$disk" \
        peer-client:$client $(cat statistics 2>/dev/null)
done
echo "exists -"
case $* in *--now*) ;; *) exec sleep 300;; esac
"#;

/// A stand-in too.
const DRBDADM: &str = r#"#!/bin/sh
cd HERE; me=$(hostname)
[ ! -e $me.no-module ] || { echo "modprobe: FATAL: Module drbd not found" >&2; exit 20; }
case $1 in primary) echo Primary;; secondary) echo Secondary;; *) exit 0;; esac >$me.new
mv $me.new $me.role
"#;

pub(super) fn write(lab: &Laboratory, file: &str, text: &str) {
    let fresh = lab.directory.join("drbd/new");
    std::fs::write(&fresh, format!("{text}\n")).expect("written");
    std::fs::rename(fresh, lab.directory.join("drbd").join(file)).expect("renamed");
}

/// Calls the handler on alpha as DRBD does for a lost peer.
fn fence_peer(lab: &Laboratory, id: u8, name: &str) -> Option<i32> {
    let mut handler = lab.node("alpha").command("bash");
    handler
        .args(["-c", "PATH=/usr/local/sbin:$PATH; exec -a crm-fence-peer \"$0\""])
        .arg(crm_program())
        .env("DRBD_RESOURCE", "r0")
        .env("DRBD_PEER_NODE_ID", id.to_string())
        .env(format!("DRBD_NODE_ID_{id}"), name)
        .env("CRM_HANDLER_PATIENCE_MS", "10000");
    handler.output().expect("the handler").status.code()
}

/// The group `db` runs on alpha.
pub(super) fn serving(nodes: &[&str]) -> Laboratory {
    let mut lab = Laboratory::new(Options::new(nodes, 1));
    let here = lab.directory.join("drbd");
    std::fs::create_dir(&here).expect("directory");
    for (node, disk) in [("alpha", "UpToDate"), ("beta", "UpToDate"), ("gamma", "Diskless")] {
        write(&lab, node, &format!("Connected {disk}"));
        write(&lab, &format!("{node}.role"), "Secondary");
    }
    let install = "mount -t tmpfs none /usr/local/sbin; cd /usr/local/sbin; \
        printf %s \"$0\" >drbdsetup; printf %s \"$1\" >drbdadm; chmod 755 drbd*";
    let [setup, adm] = [DRBDSETUP, DRBDADM].map(|it| it.replace("HERE", &here.to_string_lossy()));
    for node in nodes {
        assert_eq!(lab.node(node).run("sh", &["-ec", install, &setup, &adm]).code, 0);
    }
    let group = "  db:\n    prefer: [alpha, beta]\n    resources:\n      - drbd: {drbd_resource: r0, interval: 300ms}\n";
    let config = with_device(&lab, group);
    lab.found(&config);
    bring_home(&lab, "db", "alpha");
    lab
}

fn a_tiebreaker_is_no_copy(nodes: &[&str]) {
    let lab = serving(nodes);
    let check = |lab: &Laboratory| lab.node("alpha").run("crm", &["status"]).stdout;
    let banned = |lab: &Laboratory| -> Vec<String> {
        let groups = lab.node("alpha").status().groups;
        groups.iter().flat_map(|group| group.stale_marks.keys().map(ToString::to_string)).collect()
    };
    lab.beats("alpha", 10);
    assert!(!check(&lab).contains("degraded"), "{}", check(&lab));

    write(&lab, "gamma", "Connecting DUnknown");
    assert_eq!(fence_peer(&lab, 2, "gamma"), Some(4), "writes must go on");
    lab.beats("alpha", 10);
    assert!(banned(&lab).is_empty() && !check(&lab).contains("degraded"), "{}", check(&lab));
    lab.wait("the lost tiebreaker is reported", Duration::from_secs(30), |lab| {
        check(lab).contains("db cannot fail over to beta")
    });

    // A peer that has lost its disk stays a fault.
    write(&lab, "beta", "Connected Diskless");
    lab.wait("the lost disk is reported", Duration::from_secs(30), |lab| {
        check(lab).contains("the peer's copy is Diskless")
    });
    lab.wait("the owner marks it", Duration::from_secs(30), |lab| banned(lab) == ["beta"]);
    write(&lab, "beta", "Connecting DUnknown");
    assert_eq!(fence_peer(&lab, 1, "beta"), Some(4));
    lab.wait("beta is banned", Duration::from_secs(30), |lab| banned(lab) == ["beta"]);
    let events = lab.node("alpha").crm(&["events"]);
    assert!(events.contains("DRBD's handler asks to mark the copy of db on beta"), "{events}");
}

#[test]
fn a_tiebreaker_that_is_a_node_is_neither_degraded_nor_fenced() {
    a_tiebreaker_is_no_copy(THREE);
}

#[test]
fn a_tiebreaker_outside_the_cluster_is_neither_degraded_nor_fenced() {
    a_tiebreaker_is_no_copy(TWO);
}

#[test]
fn a_stale_promotion_is_advised_only_while_the_newer_copy_is_absent() {
    let mut lab = serving(TWO);
    let said = |lab: &Laboratory, words: &[&str]| lab.node("beta").run("crm", words).stdout;
    let limit = Duration::from_secs(30);
    lab.node_mut("beta").kill_daemon();
    write(&lab, "beta.consistent", "");
    write(&lab, "beta", "Connecting DUnknown");
    lab.node_mut("beta").start_daemon(&[]);
    lab.wait("the copy on beta is in doubt", limit, |lab| {
        let all = said(lab, &["status"]) + &said(lab, &["why", "db"]);
        assert!(!all.contains("--stale"), "{all}");
        all.contains("its disk is Consistent")
    });

    lab.power_off("alpha");
    lab.wait("the way out is named", limit, |lab| {
        said(lab, &["why", "db"]).contains("crm promote --stale")
    });
}

#[test]
fn the_advice_about_a_standby_that_starts_fits_each_step() {
    let mut lab = serving(TWO);
    let status = |lab: &Laboratory| lab.node("alpha").run("crm", &["status"]).stdout;
    let limit = Duration::from_secs(30);
    lab.node_mut("beta").kill_daemon();
    // A check that outlives its daemon would record again that the resource is up.
    lab.wait("no agent runs on beta", limit, |lab| {
        lab.node("beta").run("pgrep", &["-f", "^crm-agent drbd status"]).code == 1
    });
    // As after a boot, the resource has yet to be brought up.
    let forget = "find ${CRM_RUN:-/run/crm}/agents -name '*.up' -delete";
    assert_eq!(lab.node("beta").run("sh", &["-c", forget]).code, 0);
    write(&lab, "beta.no-module", "");
    TWO.iter().for_each(|node| write(&lab, node, "Connecting DUnknown"));
    lab.node_mut("beta").start_daemon(&[]);
    lab.wait("the missing module is named", limit, |lab| {
        let status = status(lab);
        assert!(!status.contains("DRBD's TCP port"), "{status}");
        status.contains("bring up the copy on beta")
            && lab.node("alpha").crm(&["why", "db"]).contains("module drbd is not loaded")
    });

    std::fs::remove_file(lab.directory.join("drbd/beta.no-module")).expect("removed");
    lab.wait("the network is suspected", limit, |lab| status(lab).contains("DRBD's TCP port"));
    let refused = lab.node("alpha").run("crm", &["migrate", "--no-wait", "db", "beta"]);
    assert!(refused.code == 3 && !refused.stderr.contains("--stale"), "{refused:?}");

    let mut migrate = lab.node("alpha").command("crm");
    migrate.args(["migrate", "db", "beta"]).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut migrate = migrate.spawn().expect("it starts");
    let mut lines = BufReader::new(migrate.stderr.take().expect("a pipe")).lines();
    let first = lines.next().expect("a line").expect("text");
    assert!(first.contains("beta has just started"), "{first}");
    TWO.iter().for_each(|node| write(&lab, node, "Connected UpToDate"));
    let rest = Vec::from_iter(lines.map_while(Result::ok));
    assert!(migrate.wait().expect("it ends").success(), "{rest:?}\n{}", lab.logs());
}
