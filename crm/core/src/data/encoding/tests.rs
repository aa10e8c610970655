//! Types that grow, as each version of a program knows them.

use super::*;
use crm_collections::SortedMap;
use serde::de::DeserializeOwned;

mod three {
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

mod four {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Word {
        First,
        Second {
            number: u8,
            #[serde(default)]
            more: u8,
        },
        /// From here on of version 4; [`shapes`] says so, and names the substitute for this kind.
        Third,
        Fourth,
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

fn full() -> four::Stamp {
    let grown = four::Grown { number: 5, words: vec!["a".into()], third: true, later: 9 };
    let word = Some(four::Word::Second { number: 1, more: 2 });
    four::Stamp { epoch: 300, version: 7, grown: [(1, grown)].into(), word }
}

#[test]
fn older_version_reads_known_fields_and_skips_the_rest() {
    let bytes = write(&full(), 4);
    assert_eq!(read::<four::Stamp>(&bytes, true), full());
    let grown = three::Grown { number: 5, words: vec!["a".into()] };
    let word = Some(three::Word::Second { number: 1 });
    let known = three::Stamp { epoch: 300, version: 7, grown: [(1, grown)].into(), word };
    assert_eq!(read::<three::Stamp>(&bytes, true), known);
    // And the other way round: a missing field has its default.
    let newer: four::Stamp = read(&write(&known, 3), true);
    assert_eq!((newer.epoch, newer.grown[&1].later), (300, 0));
}

#[test]
fn version_2_is_sent_only_its_own_fields() {
    assert_eq!(write(&full(), 2), postcard::to_vec(&(300u64, 7u64)).expect("postcard"));
    let old: four::Stamp = read(&write(&full(), 2), false);
    assert_eq!(old, four::Stamp { epoch: 300, version: 7, ..four::Stamp::default() });
}

#[test]
fn a_value_needs_the_version_of_the_newest_field_that_is_not_at_its_default() {
    let mut stamp = four::Stamp::default();
    assert_eq!(needs(&stamp), Ok(2));
    stamp.grown.insert(0, four::Grown { number: 1, ..four::Grown::default() });
    assert_eq!(needs(&stamp), Ok(3));
    stamp.grown.insert(0, four::Grown { later: 1, ..four::Grown::default() });
    assert_eq!(needs(&stamp), Ok(4));
}

#[test]
fn older_node_is_sent_a_fallback_variant_or_nothing() {
    let decoded: three::Word = read(&write(&four::Word::Third, 3), true);
    assert_eq!(decoded, three::Word::First);
    assert_eq!(read::<four::Word>(&write(&four::Word::Third, 4), true), four::Word::Third);
    let error = four::Word::Fourth.serialize(&mut Writer::new(3)).expect_err("no word for it");
    assert_eq!(error.to_string(), "version 3 has no Word Fourth");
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
