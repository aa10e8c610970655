//! Opens the state directory of each release, which `tests/tests/namespaces/stored.rs` has recorded.

use crate::config::revisions::Revisions;
use crate::history;
use crate::store::{Spare, StateFile};
use crm_core::data::encoding::write_for_seal;
use crm_core::data::record::{Record, Stored};
use crm_core::data::stale_mark::mark_reason;
use crm_core::data::status::event::{EventData, OperatorAction};
use crm_core::types::id::{GroupId, NodeId};
use crm_test_support::TempDir;
use crm_wire::AuthKeys;
use std::fs;
use std::path::{Path, PathBuf};

/// Each recording, with the protocol version of its release.
const RELEASES: [(&str, u8); 8] = [
    ("0.1.0-9ba4d64", 2),
    ("0.1.0-b6502a8", 3),
    ("0.2.0", 4),
    ("0.3.0", 5),
    ("0.4.0", 6),
    ("0.5.0", 7),
    ("0.6.0", 8),
    ("0.6.0-plain", 8),
];

fn folder(release: &str, node: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/stored").join(release).join(node)
}

fn open(release: &str, node: &str) -> (Stored, Record) {
    let stored = StateFile::new(&folder(release, node).join("state")).load();
    let stored = stored.expect("it opens").expect("it is there");
    (stored.clone(), stored.record.expect("a record"))
}

fn keys(release: &str) -> AuthKeys {
    let text = fs::read_to_string(folder(release, "alpha").join("etc/authkeys")).expect("the file");
    AuthKeys::parse("authkeys", &text).expect("keys")
}

#[test]
fn the_state_of_each_release_opens_whole_and_survives_being_written() {
    let (web, beta) = (GroupId::new("web"), NodeId::new("beta"));
    for (release, minor) in RELEASES {
        let (stored, record) = open(release, "alpha");
        let text = fs::read_to_string(folder(release, "alpha").join("etc/cluster.yaml"));
        assert!(record.config.text.starts_with(&text.expect("the file")), "{release}");
        crm_config::parse_for_core(&record.config.text).expect("the configuration in force");
        keys(release);

        let intents = &record.intents;
        assert!(intents.stopped.contains(&GroupId::new("mail")), "{release}");
        assert!(intents.standby.contains(&beta) && intents.maintenance.is_some(), "{release}");
        assert_eq!(mark_reason(&record.stale_marks[&web][&beta]), "beta lost its connection");
        assert_eq!(record.owner(&web), Some(&"alpha".into()), "{release}");
        let primaries = Vec::from_iter(record.ledgers.values().map(|it| it.primary.as_str()));
        let has_database = minor > 2 && !release.ends_with("plain");
        assert_eq!(primaries, Vec::from_iter(has_database.then_some("alpha")), "{release}");
        assert_eq!(record.revisions.len() >= 2, minor >= 6, "{release}");

        let directory = TempDir::new();
        let file = StateFile::new(directory.path());
        file.save(&stored, &mut Spare::default()).expect("it is written");
        assert_eq!(file.load(), Ok(Some(stored)), "{release}");
    }
}

/// The spare file has the record before the last one. The release itself has computed its
/// fingerprint, which covers all that the cluster agrees on.
#[test]
fn a_record_of_each_release_keeps_its_fingerprint() {
    for (release, _) in RELEASES {
        let (state, directory) = (folder(release, "alpha").join("state"), TempDir::new());
        fs::copy(state.join(".state.spare"), directory.join("state")).expect("the spare");
        let _ = fs::copy(state.join("config-history"), directory.join("config-history"));
        let earlier = StateFile::new(directory.path()).load().expect("it opens");
        let earlier = earlier.and_then(|it| it.record).expect("a record");

        assert!(!earlier.stale_marks.is_empty(), "{release}");
        let (_, record) = open(release, "alpha");
        assert!(record.history.contains(&(earlier.stamp, earlier.fingerprint())), "{release}");
    }
}

#[test]
fn the_previous_configuration_of_each_release_opens() {
    for (release, _) in RELEASES.into_iter().filter(|(_, minor)| *minor >= 5) {
        let (stored, record) = open(release, "alpha");
        let revisions = Revisions::load(&folder(release, "alpha").join("state"), stored.store);
        let previous = revisions.previous().unwrap_or_else(|| panic!("none in {release}"));
        assert_eq!(previous.replaced_by, record.config.file_digest(), "{release}");
        assert!(
            record.config.text.starts_with(&(previous.text.clone() + "operators")),
            "{release}"
        );
    }
}

#[test]
fn the_history_of_each_release_opens_with_every_entry_and_its_data() {
    for (release, _) in RELEASES.into_iter().filter(|(_, minor)| *minor >= 3) {
        let directory = folder(release, "alpha").join("state/history");
        let lines = ["alpha.log", "beta.log"].map(|name| {
            let text = fs::read_to_string(directory.join(name)).expect("a log");
            text.lines().filter(|line| !line.is_empty()).count()
        });
        let events = Vec::from_iter(history::entries(&directory, 0).map(|it| it.event.data));
        assert_eq!(events.len(), lines.iter().sum::<usize>(), "{release}");

        let standby = Some(OperatorAction::Standby("beta".into()));
        let is_standby =
            |it: &EventData| matches!(it, EventData::Operator { action, .. } if *action == standby);
        assert!(events.iter().any(is_standby), "{release}");
        assert!(events.iter().any(|it| matches!(it, EventData::Decided { .. })), "{release}");
    }
}

/// Otherwise the witness's vote would not count.
#[test]
fn a_record_that_a_witness_keeps_in_the_untagged_form_passes_its_check() {
    let state = StateFile::new(&folder("0.6.0-plain", "witness").join("state/lab")).load();
    let record = state.expect("it opens").and_then(|it| it.record).expect("a record");
    assert_eq!(record.needs, 0);
    let bytes = write_for_seal(&record).expect("it is written");
    assert!(keys("0.6.0-plain").is_seal_of(&record.seal, &[&bytes, record.config.text.as_bytes()]));
}
