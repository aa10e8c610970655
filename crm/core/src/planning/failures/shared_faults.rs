//! If a health check fails on one node after the other, and then passes without a restart, the cause
//! was on none of them. The failures that it has left on the other nodes are forgotten.

use super::FailureHistory;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::planning::scene::Scene;
use crate::types::id::NodeId;

impl FailureHistory {
    pub(super) fn forget_shared_faults(&mut self, scene: Scene<'_>, next: &mut Record) {
        let before = std::mem::take(&mut self.tolerated);
        let Record { grants, failures, .. } = next;
        for (id, failed_nodes) in failures.iter_mut() {
            let report = |node: &NodeId| scene.report_of(node)?.groups.get(id);
            let failing = |node: &NodeId| {
                let fault = report(node)?.check_fault.as_ref()?;
                fault.health.is_failing().then_some(&fault.resource)
            };
            let Some(owner) = grants.get(id).map(|grant| &grant.owner) else { continue };
            let Some(state) = report(owner).filter(|state| state.phase == GroupPhase::Running)
            else {
                continue;
            };

            // A group that runs has a reason only while one of its resources counts as failed.
            if state.reason.is_some() {
                if let Some(resource) = failing(owner).or(before.get(id)) {
                    self.tolerated.insert(id.clone(), resource.clone());
                }
            } else if let Some(resource) = before.get(id) {
                failed_nodes.retain(|node, failures| {
                    failures.stop_failed || failing(node) != Some(resource)
                });
            }
        }
        failures.retain(|_, nodes| !nodes.is_empty());
    }
}
