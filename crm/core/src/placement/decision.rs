//! What is to happen to one group now.

use super::facts::{Control, Facts};
use super::index::{GroupIndex, PerGroup};
use crate::types::id::NodeId;

#[derive(Clone, Default)]
pub(super) struct Decision<'a> {
    pub(super) node: Option<&'a NodeId>,
    /// It is to stop where it is, once this group has stopped.
    pub(super) stops_after: Option<GroupIndex>,
    /// It requires this group, directly or not, and stops because that one does.
    pub(super) stops_for: Option<GroupIndex>,
}

/// Whether a group will change: it has no grant, its grant is ending, or it is to move or stop.
pub(super) fn leaves(
    facts: &Facts<'_>,
    decisions: &PerGroup<Decision<'_>>,
    group: GroupIndex,
) -> bool {
    let owner = facts.situation.grants.get(facts.group_id(group)).map(|grant| &grant.owner);
    !facts.groups[group].held
        || decisions[group].node != owner
        || decisions[group].stops_for.is_some()
}

/// Whether a maintenance keeps the group on its owner.
pub(super) fn is_left_alone(facts: &Facts<'_>, group: GroupIndex) -> bool {
    facts.groups[group].control == Control::Maintenance && facts.fixed_on(group).is_some()
}
