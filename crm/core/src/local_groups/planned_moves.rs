//! This node's part in the planned moves of the record (R43).

use super::LocalGroups;
use crate::consensus::View;
use crate::data::operation::DataFacts;
use crate::data::planned_move::{HeldAddress, MoveStage};
use crate::data::status::NeedState;
use crate::model::Group;
use crate::types::id::GroupId;
use crm_collections::SortedMap;
use crm_metadata::ClaimKind;

impl LocalGroups {
    /// Marks the groups that leave this node as planned. Without a lease there is no time to wait.
    pub(super) fn add_move_stages(
        &self,
        view: View<'_>,
        facts: &mut SortedMap<GroupId, DataFacts>,
    ) {
        let Some(applied) = view.applied().filter(|_| has_authority(view)) else { return };
        for (id, planned) in applied.record.moves.iter().filter(|it| it.1.from == view.env.id) {
            let is_backed = applied.cluster.group(id).is_some_and(|it| self.has_its_servers(it));
            facts.entry(id.clone()).or_default().stage = match planned.has_begun {
                true => is_backed.then_some(MoveStage::Stopping),
                false => (!applied.record.intents.stops(id)).then_some(MoveStage::Preparing),
            };
        }
        // The stop of an everywhere service is urgent only if the service itself has failed.
        for service in &applied.cluster.everywhere {
            facts.entry(service.id.clone()).or_default().stage = Some(MoveStage::Stopping);
        }
    }

    fn has_its_servers(&self, group: &Group) -> bool {
        let mut needs = group.needs.iter().filter_map(|it| self.needs.reports.get(it));
        self.executor.phase(&group.id).is_stopped()
            || (self.holds_followed_role(group) && needs.all(|it| it.state != NeedState::Failed))
    }

    /// See [`crate::Node::held_addresses`].
    pub(crate) fn held_addresses(&self, view: View<'_>) -> Vec<HeldAddress> {
        let Some(applied) = view.applied().filter(|it| !it.record.moves.is_empty()) else {
            return Vec::new();
        };
        let (record, cluster, own) = (&applied.record, &applied.cluster, &view.env.id);

        let mut held = Vec::new();
        for (id, planned) in &record.moves {
            let Some(group) = cluster.planned.drains.get(id).and(cluster.group(id)) else {
                continue;
            };
            let responsible = record.owner(id).or(planned.to.as_ref()).unwrap_or(&planned.from);
            let is_involved = planned.from == *own || planned.to.as_ref() == Some(own);
            if !planned.has_begun || !is_involved || self.executor.takes_connections(id) {
                continue;
            }
            let answers = responsible == own && has_authority(view);
            for resource in &group.resources {
                let interface = resource.params.get("interface").or(resource.params.get("nic"));
                let addresses = resource.claimed(ClaimKind::Address);
                held.extend(addresses.map(|address| HeldAddress {
                    address,
                    interface: interface.cloned(),
                    answers,
                }));
            }
        }
        held
    }
}

/// See [`crate::Node::drained_addresses`].
pub(crate) fn drained_addresses(view: View<'_>) -> Vec<String> {
    let Some(applied) = view.applied().filter(|_| has_authority(view)) else { return Vec::new() };
    let (record, cluster) = (&applied.record, &applied.cluster);
    let moves = record.moves.iter().filter(|(_, planned)| planned.has_begun);
    let groups = moves.filter_map(|(id, _)| cluster.planned.drains.get(id).and(cluster.group(id)));
    let resources = groups.flat_map(|group| &group.resources);
    resources.flat_map(|resource| resource.claimed(ClaimKind::Address)).collect()
}

fn has_authority(view: View<'_>) -> bool {
    view.lease_holds() && view.fork().is_none() && !view.members.is_refused()
}
