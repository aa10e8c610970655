//! The progress of a new definition of a group, until it runs.

use crate::model::{Group, Resource};
use std::sync::Arc;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Edit {
    /// It waits until the resources that it replaces are down.
    incoming: Option<Incoming>,
    /// The definition that an earlier daemon instance may have left running, until all is checked.
    earlier: Option<Arc<Group>>,
    /// The number of resources that ran when an edit appended others, until those run too.
    extended_from: Option<usize>,
    /// The incoming edit has found the group working.
    may_be_withdrawn: bool,
    /// Why the resources that it adds were taken back.
    withdrawal: Option<String>,
}

/// Resources that replace those from `from` on.
#[derive(Clone, Debug, Hash)]
pub(super) struct Incoming {
    pub(super) from: usize,
    pub(super) resources: Vec<Arc<Resource>>,
    pub(super) clearance: Clearance,
}

/// Whether a new definition may take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Clearance {
    /// It is not known yet whether the group works.
    Undecided,
    Awaited,
    Given,
    /// A resource that it adds has failed, and the added ones are stopping.
    Withdrawing,
    /// The group runs without them.
    Withdrawn,
}

impl Edit {
    pub(super) fn incoming(&self) -> Option<&Incoming> {
        self.incoming.as_ref()
    }

    /// Replaces any edit that waits. The first `from` of the `present` resources are kept.
    pub(super) fn begin(&mut self, from: usize, present: usize, new: &[Resource]) {
        self.may_be_withdrawn = false;
        self.incoming = (from < present.max(new.len())).then(|| {
            let resources = new[from..].iter().cloned().map(Arc::new).collect();
            Incoming { from, resources, clearance: Clearance::Undecided }
        });
    }

    pub(super) fn decide(&mut self, clearance: Clearance) {
        if let Some(incoming) = &mut self.incoming {
            incoming.clearance = clearance;
        }
    }

    pub(super) fn clearance(&self) -> Option<Clearance> {
        self.incoming.as_ref().map(|it| it.clearance)
    }

    pub(super) fn allow_withdrawal(&mut self, is_allowed: bool) {
        self.may_be_withdrawn = is_allowed;
    }

    pub(super) fn may_be_withdrawn(&self) -> bool {
        self.may_be_withdrawn
    }

    /// Makes the resources from `from` on wait again.
    pub(super) fn withdraw(&mut self, from: usize, resources: Vec<Arc<Resource>>, reason: String) {
        self.incoming = Some(Incoming { from, resources, clearance: Clearance::Withdrawing });
        self.withdrawal = Some(reason);
    }

    pub(super) fn withdrawal(&self) -> Option<&String> {
        let is_withdrawn =
            matches!(self.clearance()?, Clearance::Withdrawing | Clearance::Withdrawn);
        self.withdrawal.as_ref().filter(|_| is_withdrawn)
    }

    /// Hands the new resources over, once the old ones have stopped.
    pub(super) fn install(&mut self) -> Option<Incoming> {
        self.incoming.take()
    }

    pub(super) fn recall(&mut self, earlier: Arc<Group>) {
        self.earlier = Some(earlier);
    }

    pub(super) fn take_recalled(&mut self) -> Option<Arc<Group>> {
        self.earlier.take()
    }

    pub(super) fn extended_from(&self) -> Option<usize> {
        self.extended_from
    }

    pub(super) fn begin_extension(&mut self, running: usize) {
        self.extended_from.get_or_insert(running);
    }

    pub(super) fn end_extension(&mut self) {
        self.extended_from = None;
    }
}
