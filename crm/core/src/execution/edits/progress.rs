//! The progress of a new definition of a group, until it runs.

use crate::model::{Group, Resource};
use std::sync::Arc;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Edit {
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
pub(crate) struct Incoming {
    pub(crate) from: usize,
    pub(crate) resources: Vec<Arc<Resource>>,
    pub(crate) clearance: Clearance,
}

/// Whether a new definition may take effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Clearance {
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
    pub(crate) fn incoming(&self) -> Option<&Incoming> {
        self.incoming.as_ref()
    }

    /// Replaces any edit that waits. The first `from` of the `present` resources are kept.
    pub(crate) fn begin(&mut self, from: usize, present: usize, new: &[Resource]) {
        self.may_be_withdrawn = false;
        self.incoming = (from < present.max(new.len())).then(|| {
            let resources = new[from..].iter().cloned().map(Arc::new).collect();
            Incoming { from, resources, clearance: Clearance::Undecided }
        });
    }

    pub(crate) fn decide(&mut self, clearance: Clearance) {
        if let Some(incoming) = &mut self.incoming {
            incoming.clearance = clearance;
        }
    }

    pub(crate) fn clearance(&self) -> Option<Clearance> {
        self.incoming.as_ref().map(|it| it.clearance)
    }

    pub(crate) fn allow_withdrawal(&mut self, is_allowed: bool) {
        self.may_be_withdrawn = is_allowed;
    }

    pub(crate) fn may_be_withdrawn(&self) -> bool {
        self.may_be_withdrawn
    }

    /// Makes the resources from `from` on wait again.
    pub(crate) fn withdraw(&mut self, from: usize, resources: Vec<Arc<Resource>>, reason: String) {
        self.incoming = Some(Incoming { from, resources, clearance: Clearance::Withdrawing });
        self.withdrawal = Some(reason);
    }

    pub(crate) fn withdrawal(&self) -> Option<&String> {
        let is_withdrawn =
            matches!(self.clearance()?, Clearance::Withdrawing | Clearance::Withdrawn);
        self.withdrawal.as_ref().filter(|_| is_withdrawn)
    }

    /// Hands the new resources over, once the old ones have stopped.
    pub(crate) fn install(&mut self) -> Option<Incoming> {
        self.incoming.take()
    }

    pub(crate) fn recall(&mut self, earlier: Arc<Group>) {
        self.earlier = Some(earlier);
    }

    pub(crate) fn take_recalled(&mut self) -> Option<Arc<Group>> {
        self.earlier.take()
    }

    pub(crate) fn extended_from(&self) -> Option<usize> {
        self.extended_from
    }

    pub(crate) fn begin_extension(&mut self, running: usize) {
        self.extended_from.get_or_insert(running);
    }

    pub(crate) fn end_extension(&mut self) {
        self.extended_from = None;
    }
}
