//! The history of the configuration, and an edit that is reverted if it fails (R42).

use crate::data::record::{ConfigText, Record};
use crate::types::id::{Digest, GroupId};
use crate::types::time::Span;
use crm_collections::SortedSet;
use serde::{Deserialize, Serialize};

/// The history keeps the configuration in force, the 20 before it, and the last one with which all
/// groups ran.
const REVISIONS_MAX: usize = 22;

/// A configuration that is or was in force. The shells keep its text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Revision {
    pub number: u32,
    pub digest: Digest,
    /// Seconds since 1970, or 0 if it was applied before the history began.
    pub date: u64,
    /// Empty if it is not known, or if the cluster has restored this configuration.
    pub user: String,
    /// Every group that should run has run with it.
    pub ran: bool,
    pub forced: bool,
    /// Why it has failed its probation.
    pub error: Option<String>,
    /// The cluster has applied it, because the previous one failed.
    pub is_revert: bool,
}

/// How an edit is applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplyOptions {
    /// Set by the daemon that takes the command.
    pub user: String,
    /// Running groups take the new definition, even if it cannot start.
    pub force: bool,
    pub revert_after: Option<Span>,
}

/// The time after an edit in which the groups have to be served again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Probation {
    pub previous: ConfigText,
    /// The groups that were served before the edit, by their new names.
    pub groups: SortedSet<GroupId>,
    /// Each coordinator counts this anew.
    pub limit: Span,
}

impl Record {
    /// `None` if the configuration in force was applied without a history.
    #[must_use]
    pub fn revision(&self) -> Option<&Revision> {
        self.revisions.last().filter(|it| it.digest == self.config.digest)
    }

    pub(crate) fn revision_mut(&mut self) -> Option<&mut Revision> {
        self.revisions.last_mut().filter(|it| it.digest == self.config.digest)
    }

    pub(crate) fn is_edit_forced(&self) -> bool {
        self.revision().is_some_and(|it| it.forced)
    }

    /// The history, which always ends with the configuration in force.
    #[must_use]
    pub fn all_revisions(&self) -> Vec<Revision> {
        let mut all = self.revisions.clone();
        if self.revision().is_none() {
            append(&mut all, Revision { digest: self.config.digest, ..Revision::default() });
        }
        all
    }

    /// Adds the configuration in force to the history.
    pub(crate) fn add_revision(&mut self, revision: Revision) {
        append(&mut self.revisions, Revision { digest: self.config.digest, ..revision });
    }
}

fn append(all: &mut Vec<Revision>, revision: Revision) {
    let number = all.last().map_or(1, |last| last.number.saturating_add(1));
    all.push(Revision { number, ..revision });
    if all.len() > REVISIONS_MAX {
        let oldest_is_last_good = all.iter().rposition(|it| it.ran) == Some(0);
        all.remove(usize::from(oldest_is_last_good));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_series_of_bad_edits_displaces_the_last_good_revision() {
        let mut all = Vec::new();
        for number in 1..=50 {
            append(&mut all, Revision { ran: number <= 3, ..Revision::default() });
        }
        assert!(all.iter().map(|it| it.number).eq([3].into_iter().chain(30..=50)));
    }
}
