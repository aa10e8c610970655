//! The previous plan's placement and its input. Commands, the status and the next plan read them.

use crate::data::packet::{Eligibility, GroupPhase};
use crate::data::readiness::Readiness;
use crate::data::record::Record;
use crate::model::Cluster;
use crate::placement::{
    Choice, FaultDuration, NeedsSituation, NodeSituation, Placement, Situation, Steps,
};
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// The parts of placement's [`Situation`] that are not in the record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inputs {
    pub(crate) nodes: SortedMap<NodeId, NodeSituation>,
    pub(crate) paused: SortedSet<NodeId>,
    pub(crate) guarded: SortedSet<GroupId>,
    pub(crate) held_up: SortedMap<GroupId, GroupId>,
    pub(crate) phases: SortedMap<GroupId, GroupPhase>,
    pub(crate) eligible: SortedMap<GroupId, SortedMap<NodeId, Eligibility>>,
    pub(crate) external_faults: SortedMap<GroupId, FaultDuration>,
    pub(crate) retried: SortedMap<GroupId, SortedSet<NodeId>>,
    pub(crate) restarting: SortedSet<GroupId>,
    pub(crate) to_reboot: SortedMap<NodeId, String>,
    pub(crate) kept: SortedMap<GroupId, NodeId>,
    pub(crate) needs: NeedsSituation,
    pub(crate) unready: SortedMap<GroupId, SortedMap<NodeId, Readiness>>,
    pub(crate) roles: SortedMap<ServiceId, SortedMap<NodeId, String>>,
}

impl Inputs {
    pub(crate) fn situation<'a>(
        &'a self,
        record: &'a Record,
        cluster: &'a Cluster,
        steps: &'a Steps,
    ) -> Situation<'a> {
        static NO_STALE_MARKS: SortedMap<GroupId, SortedMap<NodeId, String>> = SortedMap::new();
        Situation {
            cluster,
            intents: &record.intents,
            failures: &record.failures,
            stale_marks: if Rule::StaleMarkIsHeeded.holds() {
                &record.stale_marks
            } else {
                &NO_STALE_MARKS
            },
            grants: &record.grants,
            retired: &record.retired,
            nodes: &self.nodes,
            paused: &self.paused,
            guarded: &self.guarded,
            held_up: &self.held_up,
            phases: &self.phases,
            eligible: &self.eligible,
            external_faults: &self.external_faults,
            retried: &self.retried,
            restarting: &self.restarting,
            to_reboot: &self.to_reboot,
            kept: &self.kept,
            needs: &self.needs,
            unready: &self.unready,
            roles: &self.roles,
            steps,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LastPlacement {
    placement: Placement,
    inputs: Option<Arc<Inputs>>,
}

impl LastPlacement {
    pub(crate) fn new(placement: Placement, inputs: Inputs) -> LastPlacement {
        LastPlacement { placement, inputs: Some(Arc::new(inputs)) }
    }

    pub(crate) fn placement(&self) -> &Placement {
        &self.placement
    }

    /// Where the group was to be, and why.
    pub(crate) fn choice(&self, group: &GroupId) -> Option<&Choice> {
        self.placement.groups().get(group)
    }

    /// The situation of that placement, with this record. `None` before the first plan.
    pub(crate) fn situation<'a>(
        &'a self,
        record: &'a Record,
        cluster: &'a Cluster,
    ) -> Option<Situation<'a>> {
        Some(self.inputs.as_ref()?.situation(record, cluster, self.placement.steps()))
    }

    /// Whether `new` differs in something that the next plan reads.
    pub(crate) fn differs_from(&self, new: &Placement) -> bool {
        let is_new = |(group, choice): (&GroupId, &Choice)| {
            self.choice(group)
                .is_none_or(|old| (&old.node, old.wait) != (&choice.node, choice.wait))
        };
        new.steps() != self.placement.steps() || new.groups().iter().any(is_new)
    }
}
