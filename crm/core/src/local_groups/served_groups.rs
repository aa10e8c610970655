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
        fitting(self.served_groups(view).into_iter())
    }

    /// The groups that write alone, for a heartbeat to that peer. A new coordinator has no reports.
    pub(crate) fn groups_writing_alone_for(view: View<'_>, to: &NodeId) -> Vec<GroupId> {
        fitting(view.env.writes_alone.iter().filter(|_| to.as_str() != WITNESS).cloned())
    }

    /// R33: the groups whose agents would acknowledge writes here without waiting for a stale mark.
    pub(crate) fn groups_writing_alone(&self) -> Vec<GroupId> {
        let groups = self.report.groups.iter();
        let groups = groups.filter(|(_, it)| it.data.as_ref().is_some_and(|it| it.writes_alone));
        groups.map(|(id, _)| id.clone()).collect()
    }
}

fn fitting(groups: impl Iterator<Item = GroupId>) -> Vec<GroupId> {
    let mut bytes = 0;
    let fits = |id: &GroupId| {
        bytes += id.as_str().len() + 1;
        bytes <= NAMES_MAX
    };
    groups.take_while(fits).collect()
}
