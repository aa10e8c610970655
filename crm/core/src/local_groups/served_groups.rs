//! The groups that run here under a grant. Reports go only to the coordinator, so nodes that have
//! none in common name these groups in their heartbeats (H35).

use super::LocalGroups;
use crate::consensus::View;
use crate::model::WITNESS;
use crate::types::id::{GroupId, NodeId};

/// The most bytes of names in a heartbeat, which should fit into one datagram.
const NAMES_MAX: usize = 400;

impl LocalGroups {
    /// A copy that the init system has started at boot does not count.
    pub(crate) fn served_groups(&self, view: View<'_>) -> Vec<GroupId> {
        let grants = view.record().into_iter().flat_map(|record| &record.grants);
        let own = grants.filter(|(_, grant)| grant.owner == view.env.id).map(|(id, _)| id);
        own.filter(|id| !self.first_since_boot || self.established.contains_key(*id))
            .filter(|id| self.executor.phase(id).is_active())
            .cloned()
            .collect()
    }

    /// The served groups that a heartbeat to that peer names.
    pub(crate) fn served_groups_for(&self, view: View<'_>, to: &NodeId) -> Vec<GroupId> {
        if to.as_str() == WITNESS || !view.may_be_apart_from(to) {
            return Vec::new();
        }
        let mut bytes = 0;
        let fits = |id: &GroupId| {
            bytes += id.as_str().len() + 1;
            bytes <= NAMES_MAX
        };
        self.served_groups(view).into_iter().take_while(fits).collect()
    }
}
