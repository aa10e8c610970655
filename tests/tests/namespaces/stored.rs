//! What each release has stored, in `tests/stored`. The present daemons start on it, as after an
//! upgrade with all daemons stopped.

use super::support::{HEARTBEAT, TWO, wait_whole};
use crm_api::{Client, Reply, Request};
use crm_core::data::command::{Command, Outcome};
use crm_tests::namespaces::{Laboratory, Options};
use crm_tests::postgresql::Pair;
use std::path::{Path, PathBuf};
use std::time::Duration;

const WITNESS: &str = "witness";
const LIMIT: Duration = Duration::from_secs(60);
const GROUPS: &str = "groups:
  web:
    prefer: [alpha, beta]
    resources: [vip: 10.77.0.102/24]
  mail:
    resources: [vip: 10.77.0.103/24]
";

fn recordings() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("stored")
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    let mut command = std::process::Command::new("cp");
    command.args(["-r", "--no-preserve=mode"]).arg(from.join(".")).arg(to);
    assert!(command.status().expect("cp").success());
}

fn options(has_witness: bool, program: Option<PathBuf>) -> Options {
    let beside = Vec::from_iter(has_witness.then(|| WITNESS.to_owned()));
    Options { beside, program, ..Options::new(TWO, 1) }
}

fn start_on(recording: &Path) {
    let has_witness = recording.join(WITNESS).exists();
    let mut lab = Laboratory::new(options(has_witness, None));
    for node in lab.nodes.values() {
        copy(&recording.join(&node.name), &node.disk);
        node.script("chmod -R go= \"$CRM_CONFIG_DIR\" \"$CRM_STATE\"");
    }
    if has_witness {
        lab.node_mut(WITNESS).start_witness();
    }
    TWO.iter().for_each(|name| lab.node_mut(name).start_daemon(&[]));
    wait_whole(&lab);

    let (status, alpha) = (lab.view().expect("a quorum"), lab.node("alpha"));
    assert!(status.maintenance.is_some(), "the maintenance is forgotten");
    assert!(status.groups.iter().any(|it| it.stale_marks.contains_key(&"beta".into())));
    alpha.crm(&["maintenance", "off"]);
    lab.wait_running("web", "alpha");
    let text = std::fs::read_to_string(recording.join("alpha/etc/cluster.yaml")).expect("the file");
    assert_eq!(alpha.crm(&["config"]), text);
    assert_eq!(lab.place("mail"), None, "the stop is forgotten");
    assert!(status.nodes.iter().any(|node| node.id == "beta".into() && node.standby));
    if recording.join("alpha/state/history").exists() {
        // Beta's history is not recorded, so it fetches all of it.
        lab.wait("beta has the history", LIMIT, |lab| {
            lab.node("beta").crm(&["events", "--since", "9999d"]).contains("crm stop mail")
        });
    }
    if text.contains("services:") {
        let service = status.services[0].managed.as_ref().expect("a managed service");
        assert_eq!(service.ledger.as_ref().map(|it| it.primary.as_str()), Some("alpha"));
        alpha.crm(&["apply", "--rollback", "--yes"]);
        assert!(!alpha.crm(&["config"]).contains("operators"));
    }
}

#[test]
fn the_daemons_start_on_what_each_release_has_stored() {
    let folders = std::fs::read_dir(recordings()).expect("tests/stored").flatten();
    for recording in folders.map(|it| it.path()).filter(|it| it.is_dir()) {
        eprintln!("{}", recording.display());
        start_on(&recording);
    }
}

/// Records the release whose program `CRM_RELEASED` names, in the folder `CRM_RECORDING`. A name
/// that ends in `-plain` gets a witness, and nothing that the first format cannot hold.
#[test]
#[ignore = "a step of a release: see CONTRIBUTING.md"]
fn record() {
    let name = std::env::var("CRM_RECORDING").expect("CRM_RECORDING names a folder");
    let is_plain = name.ends_with("-plain");
    let program = std::env::var_os("CRM_RELEASED").expect("CRM_RELEASED names a program");
    let mut pair = Pair::without_database(options(is_plain, Some(program.into())));
    let has_services = pair.lab.node("alpha").run("crm", &["service", "--help"]).code == 0;
    let has_database = has_services && !is_plain;

    let mut text = format!("cluster: lab\n{}{HEARTBEAT}fencing: none\n", pair.lab.nodes_yaml());
    if has_database {
        pair.install("--data-checksums");
        let home = &pair.servers.home;
        text += &format!(
            "services:\n  pg:\n    agent: pgsql\n    datadir: {home}/main\n    \
             replicator: replicator\n    passfile: {home}/.pgpass\n"
        );
    }
    text += GROUPS;
    pair.lab.found_of(&TWO.iter().map(ToString::to_string).collect::<Vec<_>>(), &text);
    let apply = |lab: &Laboratory, text: &str| {
        let edit = lab.directory.join("new.yaml");
        std::fs::write(&edit, text).expect("the new file");
        lab.node("alpha").crm(&["apply", "--yes", &edit.display().to_string()]);
    };
    if is_plain {
        let alpha = pair.lab.node("alpha");
        alpha.crm(&["keygen", "--witness"]);
        pair.lab.node(WITNESS).serves("lab", &alpha.etc("witness.authkeys"));
        pair.lab.node_mut(WITNESS).start_witness();
        text += &format!("witness: {}\n", pair.lab.address(WITNESS, 0));
        apply(&pair.lab, &text);
        pair.lab.wait("the witness votes", LIMIT, |lab| {
            lab.view().is_some_and(|status| status.witness.is_some_and(|it| it.voter))
        });
    }
    let (lab, alpha) = (&pair.lab, pair.lab.node("alpha"));
    lab.wait_running("web", "alpha");
    if has_database {
        lab.wait("both nodes have reported", LIMIT, |_| pair.service().copies.len() == 2);
        alpha.crm(&["service", "init", "pg", "--yes"]);
        lab.wait("beta is in sync", LIMIT, |_| {
            crm_api::replication::can_take_over(&pair.service(), &"beta".into())
        });
    }

    apply(lab, &(text + "operators: [somebody]\n"));
    alpha.crm(&["stop", "mail"]);
    let mut client = Client::connect(alpha.disk.join("run/crm.sock")).expect("the socket");
    let (group, by, node) = ("web".into(), "alpha".into(), "beta".into());
    for command in [
        Command::Standby { node: "beta".into() },
        Command::MarkStale { group, node, by, reason: "beta lost its connection".to_owned() },
    ] {
        let reply = client.request(Request::Command(Box::new(command)));
        assert!(matches!(reply, Ok(Reply::Outcome(Outcome::Done { .. }))), "{reply:?}");
    }
    alpha.crm(&["maintenance", "on"]);
    wait_whole(lab);
    lab.beats("alpha", 20);

    for node in lab.nodes.values() {
        lab.power_off(&node.name);
    }
    for node in lab.nodes.values() {
        let folder = recordings().join(&name).join(&node.name);
        ["etc", "state"].iter().for_each(|it| copy(&node.disk.join(it), &folder.join(it)));
    }
    let _ = std::fs::remove_dir_all(recordings().join(&name).join("beta/state/history"));
}
