//! A summary of the outages in the discarded part of the history. Availability is computed over a
//! month, which the history of a busy cluster does not hold.

use super::read;
use crm_api::{OutageLog, StampedEvent};
use crm_core::data::compat;
use crm_linux::durable::replace_file;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const FILE: &str = "outages.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// `outages` has read the entries up to this number.
    until: u64,
    #[serde(rename = "story")]
    pub(super) outages: OutageLog,
}

impl Checkpoint {
    /// An empty one if there is none that can be read.
    pub(super) fn load(directory: &Path) -> Checkpoint {
        let bytes = std::fs::read(directory.join(FILE)).unwrap_or_default();
        serde_json::from_slice(&bytes)
            .unwrap_or(Checkpoint { until: 0, outages: OutageLog::new(1) })
    }

    /// Takes the next stored entry, and upgrades it.
    pub(super) fn tell(&mut self, entry: &mut StampedEvent) {
        compat::events::upgrade(&mut entry.event);
        if entry.number > self.until {
            self.outages.tell(entry);
        }
    }
}

/// Adds the entries up to `until` to the stored checkpoint, before some of them are discarded.
pub(super) fn advance(directory: &Path, until: u64) -> io::Result<()> {
    let mut checkpoint = Checkpoint::load(directory);
    if until <= checkpoint.until {
        return Ok(());
    }
    let entries = read::entries(directory, checkpoint.until);
    entries.take_while(|entry| entry.number <= until).for_each(|mut it| checkpoint.tell(&mut it));
    checkpoint.until = until;
    replace_file(&directory.join(FILE), &serde_json::to_vec(&checkpoint)?, 0o666)
}
