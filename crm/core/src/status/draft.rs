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
}

impl Draft {
    pub(crate) fn differs(&self) -> Option<Digest> {
        self.differs
    }

    pub(crate) fn on_draft(&mut self, view: View<'_>, digest: Option<Digest>, out: &mut Outbox) {
        let differed = self.differs.is_some();
        *self = Draft { seen: digest, follows: false, differs: None };
        self.judge_draft(view);
        if self.differs.is_some() && !differed {
            out.event(EventData::ConfigUnapplied);
        }
    }

    /// After the file or the configuration in force has changed.
    pub(crate) fn judge_draft(&mut self, view: View<'_>) {
        let in_force = view.record().map(|record| record.config.file_digest());
        let (Some(seen), Some(in_force)) = (self.seen, in_force) else { return };
        if seen == in_force {
            *self = Draft { seen: Some(seen), follows: true, differs: None };
        } else if !self.follows {
            self.differs = Some(seen);
        }
    }
}
