//! The recorded bytes of packets and stored state, and the effect of newer fields on them.

mod any;

use any::Any;
use crm_core::data::command::Command;
use crm_core::data::encoding::{
    MINOR_HIGHEST, MINOR_LOWEST, MINOR_UNTAGGED, read_packet, read_stored, shapes, write_for_seal,
    write_packet, write_stored,
};
use crm_core::data::packet::Packet;
use crm_core::data::record::Stored;
use crm_core::data::status::{Reason, Status, Warning};
use crm_core::data::witness_store::StoreValue;
use serde::Serialize;
use serde_json::Value;

/// A line each: what it is, its bytes, and the same as JSON. The releases 0.1.0 and 0.6.0 wrote
/// these with their own types, for every kind and field. They never change.
const UNTAGGED: &str = include_str!("../../encoding/minor-2.txt");
const MINOR_8: &str = include_str!("../../encoding/minor-8.txt");
/// A line each: a type of 0.6.0, and how many fields or kinds it had.
const TYPES_OF_MINOR_8: &str = include_str!("../../encoding/minor-8-types.txt");

fn bytes_of(hex: &str) -> Vec<u8> {
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex"))
        .collect()
}

/// Whether everything that was written down is still there, under the same name. Fields may have come.
fn holds(now: &Value, then: &Value) -> bool {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(key, then)| now.get(key).is_some_and(|now| holds(now, then)))
        }
        (Value::Array(now), Value::Array(then)) => {
            now.len() == then.len() && now.iter().zip(then).all(|(now, then)| holds(now, then))
        }
        _ => now == then,
    }
}

fn means(value: &impl Serialize, then: &str) {
    let now = serde_json::to_string(value).expect("JSON");
    let parsed = |text: &str| -> Value { serde_json::from_str(text).expect("JSON") };
    assert!(holds(&parsed(&now), &parsed(then)), "now:  {now}\nthen: {then}");
}

fn recorded(file: &str) -> impl Iterator<Item = (&str, Vec<u8>, &str)> {
    file.lines().map(|line| {
        let mut words = line.splitn(3, ' ');
        let mut word = || words.next().expect("three words a line");
        (word(), bytes_of(word()), word())
    })
}

#[test]
fn untagged_packets_are_read_and_written_and_untagged_stores_are_read() {
    assert!(recorded(UNTAGGED).count() > 40);
    for (kind, bytes, meaning) in recorded(UNTAGGED) {
        if kind == "stored" {
            means(&read_stored(MINOR_UNTAGGED, &bytes).expect("a store"), meaning);
        } else {
            let packet = read_packet(&bytes).expect("a packet");
            means(&packet, meaning);
            assert_eq!(write_packet(&packet, MINOR_UNTAGGED), Ok(bytes), "{packet:?}");
        }
    }
}

#[test]
fn minor_8_is_read_and_written_byte_for_byte() {
    assert!(recorded(MINOR_8).count() > 40);
    let mut last = None;
    for (kind, bytes, meaning) in recorded(MINOR_8) {
        match kind {
            "packet" => {
                let packet = read_packet(&bytes).expect("a packet");
                means(&packet, meaning);
                assert_eq!(write_packet(&packet, MINOR_LOWEST), Ok(bytes), "{packet:?}");
            }
            "stored" => {
                let stored = read_stored(MINOR_LOWEST, &bytes).expect("a store");
                means(&stored, meaning);
                assert_eq!(write_stored(&stored), Ok((MINOR_LOWEST, bytes)), "{stored:?}");
                last = stored.record;
            }
            // Of the record in the line before, with its fingerprint.
            "seal" => {
                let record = last.take().expect("a record");
                assert_eq!(write_for_seal(&record), Ok(bytes), "{record:?}");
                assert_eq!(record.fingerprint().to_string(), meaning, "{record:?}");
            }
            "value" => {
                let value = StoreValue::decode(&bytes).expect("a value");
                means(&value, meaning);
                assert_eq!(value.encode(), Ok(bytes), "{value:?}");
            }
            other => panic!("what is {other}?"),
        }
    }
}

/// The layout goes by the names of types, so a renamed type would silently get another one.
#[test]
fn each_type_keeps_its_name_and_its_new_members_need_the_highest_version() {
    let mut any = Any::new(0);
    for _ in 0..1000 {
        // The last ones are rare in a packet, and have many kinds.
        let _: (Packet, StoreValue, Status, Warning, Reason, Command) = any.make();
    }
    for line in TYPES_OF_MINOR_8.lines() {
        let (name, count) = line.split_once(' ').expect("a name and a count");
        let count: usize = count.parse().expect("a count");
        let now = *any.types.get(name).unwrap_or_else(|| panic!("{name} is renamed or gone"));
        let (of, kind) = name.split_once("::").unwrap_or((name, ""));
        for number in 0..now {
            let is_new = number >= count && (of, number) != ("Record", 27);
            let needs_highest = shapes::since(of, kind, number) == MINOR_HIGHEST;
            assert_eq!(needs_highest, is_new, "member {number} of {name}");
        }
    }
}

/// Whatever is added to a type: it arrives, and what an older node is told is what it would have said itself.
#[test]
fn every_packet_and_store_round_trips() {
    for seed in 0..4000 {
        let packet: Packet = Any::new(seed).make();
        let bytes = write_packet(&packet, MINOR_HIGHEST).expect("written");
        assert_eq!(read_packet(&bytes).as_ref(), Ok(&packet), "seed {seed}");
        if let Ok(old) = write_packet(&packet, MINOR_UNTAGGED) {
            let reduced = read_packet(&old).expect("an older node reads it");
            assert_eq!(write_packet(&reduced, MINOR_UNTAGGED).as_ref(), Ok(&old), "seed {seed}");
        }
        let stored: Stored = Any::new(seed).make();
        let (minor, bytes) = write_stored(&stored).expect("written");
        assert_eq!(read_stored(minor, &bytes).as_ref(), Ok(&stored), "seed {seed}");
    }
}

#[test]
fn truncated_or_altered_input_never_panics() {
    for seed in 0..60 {
        let packet: Packet = Any::new(seed).make();
        for minor in [MINOR_UNTAGGED, MINOR_HIGHEST] {
            let Ok(bytes) = write_packet(&packet, minor) else { continue };
            for cut in 0..bytes.len() {
                assert_ne!(read_packet(&bytes[..cut]).as_ref(), Ok(&packet));
                let mut changed = bytes.clone();
                changed[cut] ^= 0xff;
                let _ = read_packet(&changed);
            }
        }
    }
}
