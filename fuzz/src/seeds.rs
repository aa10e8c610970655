//! Seeds for the targets `message` and `state`: the packets and state files of three real nodes
//! during an election, grants and operators' commands.

use crate::talk::Talk;
use crm_core::data::command::Command;
use crm_core::data::packet::Message;
use crm_core::data::record::Stored;
use crm_core::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap};
use std::collections::{HashSet};
use std::io;
use std::mem::{Discriminant, discriminant, take};
use std::path::Path;

/// The longest input, as `tests/fuzz` passes it to libFuzzer.
const INPUT_MAX: usize = 8192;
/// The number of quarter-second steps. This is enough for an election and the work after it.
const STEPS: u64 = 480;
const STEP: u64 = 250_000;
/// Only one heartbeat of a peer is kept in this time, because the others are alike.
const HEARTBEATS: u64 = 4;

/// Seeds of this target into this folder; of most there are none here.
pub fn write(target: &str, folder: &Path) -> io::Result<()> {
    let scenario = match target {
        "message" | "state" => Scenario::told(),
        _ => return Ok(()),
    };
    std::fs::create_dir_all(folder)?;
    let seeds = if target == "message" { scenario.messages() } else { scenario.states() };
    if seeds.len() < 10 {
        return Err(io::Error::other(format!(
            "expected a whole scenario, found {} seeds",
            seeds.len()
        )));
    }
    for (name, bytes) in seeds {
        std::fs::write(folder.join(name), bytes)?;
    }
    Ok(())
}

/// A received message.
struct Heard {
    step: u64,
    peer: usize,
    message: Message,
}

struct Scenario {
    heard: [Vec<Heard>; 3],
    written: Vec<Stored>,
}

impl Scenario {
    fn told() -> Scenario {
        let mut nodes = [0, 1, 2].map(Talk::new);
        nodes.iter_mut().for_each(|node| node.said = Some(Vec::new()));
        let mut scenario = Scenario { heard: [const { Vec::new() }; 3], written: Vec::new() };
        for node in &mut nodes {
            (0..2).for_each(|peer| node.hears(peer, Message::Hello));
        }
        for step in 0..STEPS {
            for (seat, node) in nodes.iter_mut().enumerate() {
                node.wait(STEP);
                if step == STEPS / 8 {
                    // One node is the coordinator. The others forward their commands.
                    node.operator(match seat {
                        0 => Command::Standby { node: NodeId::new("beta") },
                        1 => Command::Stop { group: GroupId::new("web") },
                        _ => Command::Migrate { group: GroupId::new("db"), to: None },
                    });
                }
            }
            for from in 0..nodes.len() {
                for packet in take(&mut nodes[from].said).unwrap_or_default() {
                    let place = (0..nodes.len()).find(|seat| *nodes[*seat].name() == packet.to);
                    let Some(to) = place else { continue };
                    let peer = if from > to { from - 1 } else { from };
                    nodes[to].hears(peer, packet.message.clone());
                    scenario.heard[to].push(Heard { step, peer, message: packet.message });
                }
                nodes[from].said = Some(Vec::new());
            }
            for node in &mut nodes {
                scenario.written.extend(node.wrote.take());
            }
        }
        scenario
    }

    /// Seeds with all messages that a node received from its start, and seeds with only the first
    /// message of each kind.
    fn messages(&self) -> SortedMap<String, Vec<u8>> {
        let mut seeds = SortedMap::new();
        let mut known: HashSet<Discriminant<Message>> = HashSet::new();
        for (seat, heard) in self.heard.iter().enumerate() {
            let mut whole = vec![seat as u8];
            let mut last = 0;
            let mut beats = [None; 2];
            for (place, one) in heard.iter().enumerate() {
                let Ok(bytes) = postcard::to_vec(&one.message) else { continue };
                // The wait is encoded in steps of 8 ms, and the lowest bit selects the peer.
                let waited = ((one.step - last) * STEP / 8_000).min(127) as u8;
                let first = waited << 1 | one.peer as u8;
                if known.insert(discriminant(&one.message)) {
                    let alone = [&[seat as u8, first], &bytes[..]].concat();
                    seeds.insert(format!("alone-{seat}-{place}"), alone);
                }
                let beat = matches!(one.message, Message::Heartbeat(_));
                if beat && beats[one.peer].is_some_and(|step| one.step < step + HEARTBEATS) {
                    continue;
                }
                if beat {
                    beats[one.peer] = Some(one.step);
                }
                if whole.len() + bytes.len() < INPUT_MAX {
                    last = one.step;
                    whole.push(first);
                    whole.extend(bytes);
                }
            }
            seeds.insert(format!("whole-{seat}"), whole);
        }
        seeds
    }

    /// Seeds with the whole state file, and with the content that the checksum covers.
    fn states(&self) -> SortedMap<String, Vec<u8>> {
        let mut seeds = SortedMap::new();
        for (place, stored) in self.written.iter().enumerate() {
            seeds.insert(format!("file-{place}"), crm_daemon::fuzzing::encode_state(stored));
            if let Ok((_, bytes)) = crm_core::data::encoding::write_stored(stored) {
                seeds.insert(format!("inside-{place}"), bytes);
            }
        }
        seeds.retain(|_, bytes| bytes.len() <= INPUT_MAX);
        seeds
    }
}
