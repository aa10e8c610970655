//! The position of each named part of the configuration, for checks that run after reading.

use crate::yaml_tree::TextRange;
use crm_collections::SortedMap;

/// Places by path: `nodes/alpha/links/0`, `groups/db1/resources/2/device`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Places(SortedMap<String, TextRange>);

impl Places {
    pub(crate) fn note(&mut self, path: impl Into<String>, at: &TextRange) {
        self.0.entry(path.into()).or_insert_with(|| at.clone());
    }

    /// The position of `path`, or else of its nearest known ancestor.
    pub(crate) fn find(&self, path: &str) -> TextRange {
        let mut path = path;
        loop {
            if let Some(at) = self.0.get(path) {
                return at.clone();
            }
            match path.rfind('/') {
                Some(cut) => path = path.get(..cut).unwrap_or_default(),
                None => return 0..0,
            }
        }
    }

    /// Whether exactly `path` was written.
    pub(crate) fn has(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }
}
