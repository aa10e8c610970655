//! The progress of a new definition of a group, until it runs.

use crate::model::{Group, Resource};
use std::sync::Arc;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Edit {
    /// The edit that waits until the resources which it replaces have stopped.
    incoming: Option<Incoming>,
    /// The definition that an earlier daemon instance may have left running. It is kept until every
    /// resource has been checked.
    earlier: Option<Arc<Group>>,
    /// The number of resources that were running when an edit appended others. It is kept until the
    /// appended ones run too.
    extended_from: Option<usize>,
    /// The group was working when the incoming edit arrived, so there is a state to return to.
    may_be_withdrawn: bool,
    /// Why the resources that the edit adds were taken back.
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
    /// The group works, so the edit waits until its readiness checks pass.
    Awaited,
    /// The resources that the edit replaces may stop.
    Given,
    /// An added resource has failed, and all added resources are stopping.
    Withdrawing,
    /// The group runs without the added resources, until `crm clear` or another edit.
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
