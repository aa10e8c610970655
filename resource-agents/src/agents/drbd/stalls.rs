//! Measures for how long open requests have made no progress, from one status check to the next.

use std::time::Duration;

use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// Open requests without any I/O for this long mean that a disk or the link hangs.
pub(super) const HANGS_AFTER: Duration = Duration::from_secs(5);

/// For each volume with pending requests: the I/O counter, and the time of its last change.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Stalls(SortedMap<u32, (u64, Duration)>);

impl Stalls {
    /// Returns the longest time for which one of the counters has not changed.
    pub(super) fn observe(
        &mut self,
        counters: impl Iterator<Item = (u32, u64)>,
        now: Duration,
    ) -> Duration {
        let before = std::mem::take(&mut self.0);
        for (volume, counter) in counters {
            let unchanged = before.get(&volume).filter(|(last, _)| *last == counter);
            self.0.insert(volume, unchanged.copied().unwrap_or((counter, now)));
        }
        self.0.values().map(|(_, since)| now.saturating_sub(*since)).max().unwrap_or_default()
    }

    pub(super) fn has_open_requests(&self) -> bool {
        !self.0.is_empty()
    }
}
