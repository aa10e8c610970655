//! Remembers which configuration this node had applied before the present one, for a rollback.
//!
//! A node may have missed a configuration, so `crm apply --rollback` asks every node.

use super::revision_texts::TextJob;
use crate::store::replace_file;
use crm_api::PreviousConfig;
use crm_core::data::record::Record;
use crm_core::model::split_committed;
use crm_core::types::id::{Digest, Stamp, StoreId};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;
use std::sync::Arc;

const FILE: &str = "revisions";

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Revisions {
    /// The store to which the records belong. Versions from another cluster cannot be compared.
    store: StoreId,
    /// The last applied record, and the digest and the text of its configuration with meta-data.
    stamp: Stamp,
    digest: Digest,
    text: Arc<str>,
    previous: Option<Arc<PreviousConfig>>,
    /// The configuration and the newest revision of the last job for the texts.
    #[serde(skip)]
    listed: (Digest, Option<u32>),
}

/// The texts may contain secrets.
impl std::fmt::Debug for Revisions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the revisions until {}", self.stamp)
    }
}

impl Revisions {
    /// Without a usable file, this node knows no previous configuration.
    pub(crate) fn load(state: &Path, store: StoreId) -> Revisions {
        let bytes = std::fs::read(state.join(FILE)).unwrap_or_default();
        let saved = serde_json::from_slice::<Revisions>(&bytes).ok();
        saved.filter(|it| it.store == store).unwrap_or(Revisions { store, ..Revisions::default() })
    }

    /// # Errors
    /// The file cannot be written.
    pub(crate) fn save(&self, state: &Path) -> io::Result<()> {
        replace_file(&state.join(FILE), &serde_json::to_vec(self)?, 0o600)
    }

    /// Notes an applied record. Returns whether it has another configuration, which is to be saved.
    pub(crate) fn note(&mut self, record: &Record) -> bool {
        let until = std::mem::replace(&mut self.stamp, record.stamp);
        if self.digest == record.config.digest {
            return false;
        }
        self.digest = record.config.digest;
        let before = std::mem::replace(&mut self.text, record.config.text.clone());

        // New meta-data alone are no revision.
        let (text, _) = split_committed(&before);
        if !text.is_empty() && text != split_committed(&self.text).0 {
            self.previous = Some(Arc::new(PreviousConfig {
                text: text.to_owned(),
                until,
                replaced_by: record.config.file_digest(),
                is_certain: record.stamp.version.checked_sub(until.version) == Some(1),
            }));
        }
        true
    }

    /// Returns a job for the stored texts, if the applied record has changed the history.
    pub(crate) fn note_history(&mut self, record: &Record) -> Option<TextJob> {
        let listed = (record.config.digest, record.revisions.last().map(|it| it.number));
        (std::mem::replace(&mut self.listed, listed) != listed).then(|| {
            let digests = record.all_revisions().iter().map(|it| it.digest).collect();
            TextJob::Keep(digests, record.config.text.clone())
        })
    }

    pub(crate) fn previous(&self) -> Option<Arc<PreviousConfig>> {
        self.previous.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crm_core::data::record::ConfigText;
    use crm_test_support::TempDir;

    /// The previous text after this record, and whether it is certain.
    fn after(revisions: &mut Revisions, version: u64, text: &str) -> Option<(String, bool)> {
        let stamp = Stamp { version, ..Stamp::default() };
        revisions.note(&Record { stamp, config: ConfigText::new(text), ..Record::default() });
        revisions.previous().map(|it| (it.text.clone(), it.is_certain))
    }

    #[test]
    fn the_previous_text_is_certain_only_if_no_record_was_missed() {
        let revisions = &mut Revisions::default();
        assert_eq!(after(revisions, 1, "one"), None);
        assert_eq!(after(revisions, 7, "one"), None);
        assert_eq!(after(revisions, 8, "two"), Some(("one".to_owned(), true)));
        assert_eq!(after(revisions, 9, "two\0{}"), Some(("one".to_owned(), true)));
        assert_eq!(after(revisions, 11, "four"), Some(("two".to_owned(), false)));
    }

    #[test]
    fn the_revisions_survive_a_restart_but_not_a_new_store() {
        let dir = TempDir::new();
        let mut revisions = Revisions::load(dir.path(), StoreId(1));
        after(&mut revisions, 1, "one");
        let known = after(&mut revisions, 2, "two");
        revisions.save(dir.path()).expect("written");

        assert_eq!(after(&mut Revisions::load(dir.path(), StoreId(1)), 3, "two"), known);
        assert_eq!(after(&mut Revisions::load(dir.path(), StoreId(2)), 3, "three"), None);
    }
}
