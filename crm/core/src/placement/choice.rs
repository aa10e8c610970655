//! The answer of placement.

use super::situation::{StepCause, Steps};
use crate::data::status::{Reasons, Verdict};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// Every configured group, and where it should be. Only `holds.rs` changes an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    pub(super) groups: SortedMap<GroupId, Choice>,
    pub(super) steps: Steps,
}

impl Placement {
    #[must_use]
    pub fn groups(&self) -> &SortedMap<GroupId, Choice> {
        &self.groups
    }

    /// The steps under way, which the next placement needs.
    #[must_use]
    pub fn steps(&self) -> &Steps {
        &self.steps
    }
}

/// Where one group should be, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Choice {
    /// Where it should be: its owner where it is to stay, also an owner from which nothing can be
    /// taken. `None`: it should run nowhere.
    pub node: Option<NodeId>,
    /// Why there, or why nowhere.
    pub reason: Reasons,
    /// Every configured node: the chosen one, then those that may run it, the best one first, then
    /// the others.
    pub verdicts: Vec<Verdict>,
    /// Set when a migration's pin ends. Says whether the group arrived or cannot get there.
    pub pin_finished: Option<String>,
    /// Set when a move ends before the group has arrived. Names the cause.
    pub given_up: Option<String>,
    /// Nothing is to be granted yet: `starts_after` or `initdead`; `reason` says for what it
    /// waits.
    pub wait: bool,
    /// It is to leave its owner, but only once this group, which starts after it, has stopped.
    pub stops_after: Option<GroupId>,
    /// It gives up its grant, whatever `node` says, because it cannot run without this group.
    pub stops_for: Option<GroupId>,
    /// The first group of its family.
    pub family: GroupId,
    /// Why it goes to `node`, if that is a part of its family's step.
    pub step: Option<StepCause>,
    /// A member of its family starts or stops, or a node has yet to answer for one.
    pub is_unsettled: bool,
    /// It is to leave its owner, once its family rests or a check has ended.
    pub move_is_delayed: bool,
    /// It is to leave its owner, once its `prepare` has ended.
    pub awaits_prepare: bool,
}
