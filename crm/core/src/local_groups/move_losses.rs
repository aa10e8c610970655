//! What a planned move of a group would lose. Such a move needs the operator's `--force`, but a
//! failover does not, because the group would otherwise be down (R33).

use super::LocalGroups;
use crate::consensus::View;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

impl LocalGroups {
    /// The loss of a move from the group's owner to `to`, as a clause.
    pub(crate) fn move_loss(&self, view: View<'_>, group: &GroupId, to: &NodeId) -> Option<String> {
        let owner = view.record()?.owner(group).filter(|owner| *owner != to)?;
        if let Some(service) = view.env.config.as_ref()?.managed_by(group) {
            let copy = |node| self.copy_on(view, service, node);
            let slots = copy(owner)?.slots_missing_on(copy(to)).join(", ");
            return (!slots.is_empty()).then(|| {
                format!(
                    "a change of roles would drop the logical slots {slots}, which are in use; \
                     stop their consumers and drop them first"
                )
            });
        }

        let finds_difference = |node: &NodeId, other: &NodeId| {
            self.data_of(view, node, group).is_some_and(|data| data.differing.contains(other))
        };
        (finds_difference(owner, to) || finds_difference(to, owner)).then(|| {
            format!("a verification has found that the copy on {to} differs from that on {owner}")
        })
    }

    /// The same for every node.
    pub(crate) fn move_losses(&self, view: View<'_>, group: &GroupId) -> SortedMap<NodeId, String> {
        let nodes = view.env.config.iter().flat_map(|cluster| &cluster.nodes).map(|node| &node.id);
        nodes.filter_map(|to| Some((to.clone(), self.move_loss(view, group, to)?))).collect()
    }
}
