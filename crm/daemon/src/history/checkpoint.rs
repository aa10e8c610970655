//! A summary of the outages in the discarded part of the history. Availability is computed over a
//! month, which the history of a busy cluster does not hold.

use super::read;
use crate::log;
use crm_api::{OutageLog, StampedEvent};
use crm_linux::durable::replace_file;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const FILE: &str = "outages.json";
const DAMAGED: &str = "outages.damaged";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    /// `outages` has read the entries up to this number.
    until: u64,
    #[serde(rename = "story")]
    pub(super) outages: OutageLog,
}

impl Checkpoint {
    /// An empty one if there is none that can be read, which is logged.
    pub(super) fn load(directory: &Path) -> Checkpoint {
        Checkpoint::read(directory).unwrap_or_else(|error| {
            warn(directory, &format!("cannot be read: {error}"));
            Checkpoint::empty()
        })
    }

    /// A damaged file is set aside, so that the next checkpoint does not overwrite it.
    fn read(directory: &Path) -> io::Result<Checkpoint> {
        let bytes = match std::fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Checkpoint::empty()),
            bytes => bytes?,
        };
        let upgraded = serde_json::from_slice(&bytes).and_then(|mut stored| {
            crate::migrate::history::upgrade_checkpoint(&mut stored);
            serde_json::from_value(stored)
        });
        upgraded.or_else(|error| {
            std::fs::rename(directory.join(FILE), directory.join(DAMAGED))?;
            warn(directory, &format!("is damaged, and was renamed to {DAMAGED}: {error}"));
            Ok(Checkpoint::empty())
        })
    }

    fn empty() -> Checkpoint {
        Checkpoint { until: 0, outages: OutageLog::new(1) }
    }

    /// Takes the next stored entry.
    pub(super) fn tell(&mut self, entry: &StampedEvent) {
        if entry.number > self.until {
            self.outages.tell(entry);
        }
    }
}

/// Adds the entries up to `until` to the stored checkpoint, before some of them are discarded.
pub(super) fn advance(directory: &Path, until: u64) -> io::Result<()> {
    let mut checkpoint = Checkpoint::read(directory)?;
    if until <= checkpoint.until {
        return Ok(());
    }
    let entries = read::entries(directory, checkpoint.until);
    entries.take_while(|entry| entry.number <= until).for_each(|it| checkpoint.tell(&it));
    checkpoint.until = until;
    replace_file(&directory.join(FILE), &serde_json::to_vec(&checkpoint)?, 0o666)
}

fn warn(directory: &Path, fault: &str) {
    let file = directory.join(FILE);
    let line = format_args!(
        "{} {fault}; availability reaches back only as far as the events, unless you restore it",
        file.display()
    );
    log::text(log::Target::Daemon, tracing::Level::WARN, line);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_test_support::TempDir;

    #[test]
    fn a_silence_in_the_checkpoint_of_0_6_0_stays_unconfirmed() {
        let directory = TempDir::new();
        let open = crm_api::Interruption { group: "web".into(), ..Default::default() };
        let log = serde_json::json!({"on": "alpha", "open": open, "only_silent": true});
        let stored = serde_json::json!({"until": 7, "story": {"groups": {"web": log}}});
        std::fs::write(directory.join(FILE), stored.to_string()).expect("written");
        let outages = Checkpoint::load(&directory).outages;
        assert_eq!(Vec::from_iter(outages.all().map(|it| it.unconfirmed)), [true]);
    }

    #[test]
    fn a_damaged_checkpoint_is_kept() {
        let directory = TempDir::new();
        std::fs::write(directory.join(FILE), "{half").expect("written");
        advance(&directory, 7).expect("advanced");
        assert_eq!(std::fs::read(directory.join(DAMAGED)).expect("kept"), b"{half");
        assert_eq!(Checkpoint::load(&directory).until, 7);
    }
}
