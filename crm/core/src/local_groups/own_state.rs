//! What this node knows about its own groups that matters for fencing a silent peer (R40, R41).

use super::LocalGroups;
use crate::consensus::View;
use crate::data::data_report::PeerCopy;
use crate::data::packet::GroupPhase;
use crate::data::record::GrantState;

impl LocalGroups {
    /// Whether no address can work here, or every uplink check fails.
    pub(crate) fn lacks_network(&self, view: View<'_>) -> bool {
        let Some(cluster) = &view.env.config else { return false };
        let uplinks = cluster.groups.iter().flat_map(|group| cluster.uplinks_of(group));
        let fails = uplinks.map(|uplink| {
            let mut results = self.checks.named().filter(|(id, ..)| **id == uplink.id);
            results.any(|(_, health, wavering)| health.is_failing() || wavering)
        });
        fails.min() == Some(true) || self.executor.can_use_no_address()
    }

    /// Whether a group of this node needs a change of the record: the group is not simply running,
    /// or another node's copy is behind and has no stale mark yet.
    pub(crate) fn needs_decision(&self, view: View<'_>) -> bool {
        let Some(record) = view.record() else { return false };
        let mut own = record.grants.iter().filter(|(_, grant)| grant.owner == view.env.id);
        own.any(|(id, grant)| {
            let Some(state) = self.report.groups.get(id) else { return true };
            let mut copies = state.data.iter().flat_map(|data| &data.peers);
            grant.state != GrantState::Held
                || state.phase != GroupPhase::Running
                || copies.any(|(node, it)| *it == PeerCopy::Behind && !record.is_stale(id, node))
        })
    }
}
