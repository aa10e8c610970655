//! The messages with which nodes synchronise their histories.
//!
//! A node sends new entries at once, and periodically a summary of what it has (both `News`). A
//! node that lacks entries sends a `Question` and gets the next chunk in an `Answer`, until nothing
//! is missing. An answer only leads to another question if it brought new entries, so two nodes
//! that lack entries which no node has any more do not loop forever.

use crate::links::SideProtocol;
use crate::masking::Masking;
use crate::migrate;
use crm_api::StampedEvent;
use crm_collections::{SortedMap, SortedSet};
use crm_core::types::id::NodeId;
use serde::{Deserialize, Serialize};

/// Bytes of entries per message. Kept small, so that they do not delay heartbeats.
pub(super) const CHUNK_BYTES: usize = 12 * 1024;

/// Encoded as JSON, so that a later release can add fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Message {
    /// A sequence number for dropping duplicates, since a message arrives on every link.
    pub(super) number: u64,
    pub(super) kind: Kind,
    /// For each node, the timestamp of the newest entry that the sender has.
    pub(super) have: SortedMap<NodeId, u64>,
    #[serde(default)]
    pub(super) parts: Vec<Part>,
    /// The sender's history clock.
    #[serde(default)]
    pub(super) clock: u64,
    /// Alerts are configured, and the alert service is not running on the sender.
    #[serde(default)]
    pub(super) lacks_alert_service: bool,
    /// The nodes from which the sender waits for a message, to log that they are back.
    #[serde(default)]
    pub(super) lost: SortedSet<NodeId>,
    /// What to mask in `parts`. The receiver may never have had the configuration with these
    /// values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) masked: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    /// New entries, or only the summary.
    News,
    /// A request for the entries after those in `have`.
    Question,
    Answer,
}

/// Consecutive entries of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) node: NodeId,
    /// The timestamp of the preceding entry. A receiver that lacks that entry has a gap.
    pub(super) after: u64,
    pub(super) entries: Vec<StampedEvent>,
}

/// The values that the broad rule masks in these entries.
pub(super) fn masked_values(parts: &[Part], masking: &Masking) -> Vec<String> {
    let masks = masking.current();
    let texts = parts.iter().flat_map(|part| &part.entries).map(|entry| &entry.event.text);
    let values =
        texts.flat_map(|text| masks.broad.find(text).into_iter().map(|place| &text[place]));
    SortedSet::from_iter(values).into_iter().map(str::to_owned).collect()
}

pub(super) fn read(payload: &[u8]) -> Option<Message> {
    let mut message: Message = serde_json::from_slice(SideProtocol::History.body(payload)?).ok()?;
    let entries = message.parts.iter_mut().flat_map(|part| &mut part.entries);
    entries.for_each(|entry| migrate::history::upgrade(&mut entry.event));
    Some(message)
}

pub(super) fn write(message: &Message) -> Vec<u8> {
    let mut payload = SideProtocol::History.prefix().to_vec();
    // Cannot fail: the message holds only strings, numbers and unit variants.
    let _ = serde_json::to_writer(&mut payload, message);
    payload
}
