//! Whether this node's `cluster.yaml` differs from the configuration in force.

use crate::consensus::View;
use crate::data::status::event::EventData;
use crate::outbox::Outbox;
use crate::types::id::Digest;
use std::hash::Hash;

/// The configuration file on this node, as the shell has reported it.
#[derive(Clone, Copy, Debug, Hash, Default)]
pub(crate) struct Draft {
    seen: Option<Digest>,
    /// The draft matched the configuration in force, so the shell rewrites it when that changes.
    follows: bool,
    differs: Option<Digest>,
    /// The shell has failed to rewrite it.
    is_outdated: bool,
}

impl Draft {
    pub(crate) fn differs(&self) -> Option<Digest> {
        self.differs
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    pub(crate) fn on_draft(
        &mut self,
        view: View<'_>,
        digest: Option<Digest>,
        is_outdated: bool,
        out: &mut Outbox,
    ) {
        let was_edited = self.differs.is_some() && !self.is_outdated;
        *self = Draft { seen: digest, follows: false, differs: None, is_outdated };
        self.judge_draft(view);
        if self.differs.is_some() && !is_outdated && !was_edited {
            out.event(EventData::ConfigUnapplied);
        }
    }

    /// After the file or the configuration in force has changed.
    pub(crate) fn judge_draft(&mut self, view: View<'_>) {
        let in_force = view.record().map(|record| record.config.file_digest());
        let (Some(seen), Some(in_force)) = (self.seen, in_force) else { return };
        if seen == in_force {
            *self = Draft { seen: Some(seen), follows: true, ..Draft::default() };
        } else if !self.follows {
            self.differs = Some(seen);
        }
    }
}
