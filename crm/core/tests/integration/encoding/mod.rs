//! The first release's packets and stored state, byte for byte, and the effect of newer fields on
//! them.

mod any;

use any::Any;
use crm_core::data::encoding::{read_packet, read_stored, write_packet, write_stored};
use crm_core::data::packet::{MINOR_HIGHEST, Packet};
use crm_core::data::record::Stored;
use serde::Serialize;
use serde_json::Value;

/// A line each: what it is, its bytes, and the same as JSON. Written down with the types of the first release, for every kind
/// of everything that nodes say and store; never changed.
const MINOR_2: &str = include_str!("../../encoding/minor-2.txt");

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

#[test]
fn minor_2_is_read_and_written_byte_for_byte() {
    let mut kinds = crm_collections::SortedMap::<&str, u32>::new();
    for line in MINOR_2.lines() {
        let mut words = line.splitn(3, ' ');
        let mut word = || words.next().expect("three words a line");
        let (kind, bytes, meaning) = (word(), bytes_of(word()), word());
        *kinds.entry(kind).or_default() += 1;
        match kind {
            "packet" => {
                let packet = read_packet(&bytes).expect("a packet of the first release is read");
                means(&packet, meaning);
                assert_eq!(write_packet(&packet, 2).expect("written"), bytes, "{packet:?}");
            }
            "stored" => {
                let stored = read_stored(2, &bytes).expect("a store of the first release is read");
                means(&stored, meaning);
                assert_eq!(write_stored(&stored), Ok((2, bytes)), "{stored:?}");
            }
            other => panic!("what is {other}?"),
        }
    }
    assert!(kinds["packet"] > 40 && kinds["stored"] > 3, "{kinds:?}");
}

/// Whatever is added to a type: it arrives, and what an older node is told is what it would have said itself.
#[test]
fn every_packet_and_store_round_trips() {
    for seed in 0..4000 {
        let packet: Packet = Any::new(seed).make();
        let bytes = write_packet(&packet, MINOR_HIGHEST).expect("written");
        assert_eq!(read_packet(&bytes).as_ref(), Ok(&packet), "seed {seed}");
        if let Ok(old) = write_packet(&packet, 2) {
            let reduced = read_packet(&old).expect("an older node reads it");
            assert_eq!(write_packet(&reduced, 2).as_ref(), Ok(&old), "seed {seed}");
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
        for minor in [2, MINOR_HIGHEST] {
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
