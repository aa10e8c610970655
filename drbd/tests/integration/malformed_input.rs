//! No text makes any reader panic, and none makes a bad copy eligible: recorded texts, damaged at
//! random from fixed seeds.

use crm_collections::SortedMap;

use crate::common;
use crm_drbd::eligibility::eligibility;
use crm_drbd::generation::Generation;
use crm_drbd::refusal::Refusal;
use crm_drbd::state::{Disk, DrbdState};
use crm_drbd::tracker::Tracker;
use crm_drbd::{RecordWord, proc_drbd};
use fastrand::Rng;

const ROUNDS: u64 = 60;
const PUNCTUATION: &[u8] = b" \n:/-,.%()[]{};\"\\#0919azZ\t\0";

/// Everything that reads text from outside; what comes of it is used in full.
fn read_with_everything(text: &str) {
    let mut drbd_states: Vec<DrbdState> = Vec::new();
    if let Ok(proc) = proc_drbd::read(text) {
        let minors: SortedMap<u32, u32> =
            proc.devices.keys().map(|minor| (*minor, *minor)).collect();
        drbd_states.push(SortedMap::from([("r".to_owned(), proc.resource("r", &minors))]));
    }
    let mut tracker = Tracker::new();
    for line in text.lines() {
        match tracker.line(line) {
            Ok(changes) => changes.iter().for_each(|change| drop(change.to_string())),
            Err(_) => tracker.restart(),
        }
    }
    drbd_states.extend(tracker.drbd_state().cloned());
    for resource in drbd_states.iter().flat_map(SortedMap::values) {
        let answer = eligibility(resource, RecordWord::Silent);
        let good = resource.volumes.values().all(|volume| volume.disk == Disk::UpToDate);
        assert!(!answer.is_yes() || good, "{resource:#?} is eligible");
        let _ = (serde_json::to_string(resource), answer.to_string(), resource.out_of_sync_kib());
        for peer in resource.peers.values() {
            peer.volumes.values().for_each(|v| drop(v.resync.map(|resync| resync.to_string())));
        }
    }
    let _ = Generation::read(text).map(|one| one.relation(&one));
    let _ = Refusal::read(11, text).to_string();
}

fn damage(random: &mut Rng, text: &str, others: &[(String, String)]) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..=random.usize(..6) {
        let at = random.usize(..bytes.len().max(1));
        match random.usize(..8) {
            0 => bytes.truncate(at),
            1 if !bytes.is_empty() => bytes[at] = PUNCTUATION[random.usize(..PUNCTUATION.len())],
            2 if !bytes.is_empty() => bytes[at] = random.u8(..),
            3 => drop(bytes.splice(at..at, b"99999999999999999999".iter().copied())),
            4 => {
                let end = (at + random.usize(..40)).min(bytes.len());
                let part = bytes[at.min(end)..end].to_vec();
                bytes.splice(at..at, part);
            }
            5 => {
                let end = (at + random.usize(..40)).min(bytes.len());
                bytes.drain(at.min(end)..end);
            }
            6 => {
                let other = others[random.usize(..others.len())].1.as_bytes();
                let from = random.usize(..other.len().max(1));
                let end = (from + random.usize(..200)).min(other.len());
                bytes.splice(at..at, other[from..end].iter().copied());
            }
            _ => drop(bytes.splice(at..at, "최ß\u{2028}".bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[test]
fn damaged_texts_neither_panic_nor_promote() {
    let files = common::all();
    for (number, (name, text)) in files.iter().enumerate() {
        // Long streams are cut, so that each round costs little.
        let text: String = text.chars().take(4000).collect();
        read_with_everything(&text);
        for round in 0..ROUNDS {
            let seed = number as u64 * ROUNDS + round;
            let damaged = damage(&mut Rng::with_seed(seed), &text, &files);
            let outcome = std::panic::catch_unwind(|| read_with_everything(&damaged));
            assert!(outcome.is_ok(), "{name}, seed {seed:#x}:\n{damaged}");
        }
    }
}

#[test]
fn extremes_do_no_harm() {
    let deep = "[".repeat(100_000);
    let wide = "a:b ".repeat(100_000);
    let tall = "x\n".repeat(100_000);
    for text in ["", " ", "\0", "\u{feff}version: 8.4", &deep, &wide, &tall] {
        read_with_everything(text);
    }
}
