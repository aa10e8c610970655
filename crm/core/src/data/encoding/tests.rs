//! Types that grow, as each version of a program knows them.

use super::*;
use crm_collections::SortedMap;
use serde::de::DeserializeOwned;

mod older {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Word {
        First,
        Second { number: u8 },
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    pub(super) struct Grown {
        #[serde(default)]
        pub(super) number: u64,
        #[serde(default)]
        pub(super) words: Vec<String>,
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    pub(super) struct Stamp {
        pub(super) epoch: u64,
        pub(super) version: u64,
        #[serde(default)]
        pub(super) grown: SortedMap<u8, Grown>,
        #[serde(default)]
        pub(super) word: Option<Word>,
    }
}

mod newer {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Word {
        First,
        Second {
            number: u8,
            #[serde(default)]
            more: u8,
        },
        /// Of the highest version, as [`shapes`] says.
        Third,
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    pub(super) struct Grown {
        #[serde(default)]
        pub(super) number: u64,
        #[serde(default)]
        pub(super) words: Vec<String>,
        #[serde(default)]
        pub(super) third: bool,
        #[serde(default)]
        pub(super) later: u64,
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    pub(super) struct Stamp {
        pub(super) epoch: u64,
        pub(super) version: u64,
        #[serde(default)]
        pub(super) grown: SortedMap<u8, Grown>,
        #[serde(default)]
        pub(super) word: Option<Word>,
    }
}

fn write(value: &impl Serialize, minor: u8) -> Vec<u8> {
    let mut writer = Writer::new(minor);
    value.serialize(&mut writer).expect("written");
    writer.into_bytes()
}

fn read<T: DeserializeOwned>(bytes: &[u8], grows: bool) -> T {
    read_all(bytes, grows).expect("read")
}

fn full() -> newer::Stamp {
    let grown = newer::Grown { number: 5, words: vec!["a".into()], third: true, later: 9 };
    let word = Some(newer::Word::Second { number: 1, more: 2 });
    newer::Stamp { epoch: 300, version: 7, grown: [(1, grown)].into(), word }
}

#[test]
fn older_version_reads_known_fields_and_skips_the_rest() {
    let bytes = write(&full(), MINOR_HIGHEST);
    assert_eq!(read::<newer::Stamp>(&bytes, true), full());
    let grown = older::Grown { number: 5, words: vec!["a".into()] };
    let word = Some(older::Word::Second { number: 1 });
    let known = older::Stamp { epoch: 300, version: 7, grown: [(1, grown)].into(), word };
    assert_eq!(read::<older::Stamp>(&bytes, true), known);
    // And the other way round: a missing field has its default.
    let newer: newer::Stamp = read(&write(&known, MINOR_LOWEST), true);
    assert_eq!((newer.epoch, newer.grown[&1].later), (300, 0));
}

#[test]
fn the_untagged_form_has_only_the_fixed_fields() {
    assert_eq!(write(&full(), MINOR_UNTAGGED), [0xac, 2, 7]);
    let old: newer::Stamp = read(&write(&full(), MINOR_UNTAGGED), false);
    assert_eq!(old, newer::Stamp { epoch: 300, version: 7, ..newer::Stamp::default() });
}

#[test]
fn a_value_needs_the_version_of_the_newest_field_that_is_not_at_its_default() {
    let mut stamp = newer::Stamp::default();
    stamp.grown.insert(0, newer::Grown { number: 1, ..newer::Grown::default() });
    assert_eq!(needs(&stamp), Ok(MINOR_LOWEST));
    stamp.grown.insert(0, newer::Grown { later: 1, ..newer::Grown::default() });
    assert_eq!(needs(&stamp), Ok(MINOR_HIGHEST));
}

#[test]
fn a_newer_kind_is_not_written_for_an_older_node() {
    let third = newer::Word::Third;
    assert_eq!(read::<newer::Word>(&write(&third, MINOR_HIGHEST), true), third);
    let error = Writer::of(&third, MINOR_LOWEST).expect_err("no word for it");
    assert_eq!(error.to_string(), "version 8 has no Word Third");
}

/// A node that does not coordinate shows what the coordinator answered, also of services of which
/// little is known.
#[test]
fn a_status_with_services_reads_back() {
    use crate::data::status::{RoleAnswer, ServiceStatus, Status};
    let known = RoleAnswer { role: Some("primary".to_owned()), ..RoleAnswer::default() };
    let answers = [("a", RoleAnswer::default()), ("b", known)];
    let answers =
        answers.map(|(node, answer)| (crate::types::id::NodeId::new(node), answer)).into();
    let service = ServiceStatus {
        managed: None,
        id: "db".into(),
        roles: Default::default(),
        reason: String::new(),
        answers,
    };
    let status = Box::new(Status { services: vec![service], ..Status::default() });
    let packet = Packet {
        lock: None,
        refused: false,
        to: "a".into(),
        number: 1,
        echo: None,
        seen: 0,
        minor_lowest: MINOR_LOWEST,
        minor_highest: MINOR_HIGHEST,
        message: crate::data::packet::Message::StatusReply { request: 1, status },
    };
    let bytes = write_packet(&packet, MINOR_HIGHEST).expect("written");
    assert_eq!(read_packet(&bytes), Ok(packet));
}
