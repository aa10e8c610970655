//! What the record keeps while a change of the configuration is carried out.

use super::packet::GroupReport;
use super::record::Record;
use crate::model::Group;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The attribute of a role that was found by an earlier definition of an observed service. Its value
/// says why the new definition fails, and is empty until that has been tried.
pub const OUTDATED_ATTRIBUTE: &str = "outdated";

/// A changed or removed service whose earlier definition some nodes still use (R35).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Rollout {
    /// The definition on each of those nodes, with the name that the service had.
    pub earlier: SortedMap<NodeId, Arc<Group>>,
    /// The health check has changed too, so its result is meaningless on the nodes with an earlier
    /// definition.
    pub check_changed: bool,
    /// The managed service whose ledger this one gets once all its servers have stopped.
    pub renamed_from: Option<GroupId>,
}

/// The order of an edit: what it removes stops before what it adds starts (R34).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Handover {
    /// The groups that may still run a removed resource, and the removed services.
    pub from: SortedSet<GroupId>,
    /// The groups that have gained a resource, or the added services. They start nothing new until
    /// those in `from` have stopped.
    pub to: SortedSet<GroupId>,
    /// These groups wait for each other, so they stop their old resources while they wait.
    pub is_mutual: bool,
}

/// The definition by which the node runs the configured `group`.
pub(crate) fn running_definition(group: &Group, state: &GroupReport, record: &Record) -> Group {
    let earlier = record.retired.get(&group.id).filter(|_| state.redefining);
    let mut definition = earlier.map_or(group, Arc::as_ref).clone();
    let Some(change) = &state.deferred else {
        // The edit is under way.
        definition.resources.truncate(state.extended_from.map_or(usize::MAX, |it| it as usize));
        return definition;
    };

    // Of several definitions with one name, the record has the oldest first.
    let mut known = std::mem::take(&mut definition.resources);
    known.extend_from_slice(&group.resources);
    let outgoing = change.outgoing.iter().filter_map(|name| {
        let position = known.iter().position(|it| it.id == *name)?;
        Some(known.remove(position))
    });
    let kept = group.resources.iter().take(change.kept as usize).cloned();
    Group { resources: kept.chain(outgoing).collect(), ..definition }
}

impl Record {
    /// R34: another group or a removed service, with a node on which it has yet to stop what this
    /// group may have gained.
    pub(crate) fn awaited_handover(&self, group: &GroupId) -> Option<(&GroupId, &NodeId)> {
        self.awaited_handovers(group).next()
    }

    pub(crate) fn awaited_handovers(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = (&GroupId, &NodeId)> {
        self.awaited_groups(group, false)
    }

    /// Another group, with its owner, that must stop its old resources before this group starts
    /// anything (R34). This group's own stops do not wait.
    pub(crate) fn awaited_stop(&self, group: &GroupId) -> Option<(&GroupId, &NodeId)> {
        self.awaited_groups(group, true).next()
    }

    fn awaited_groups(
        &self,
        group: &GroupId,
        is_mutual: bool,
    ) -> impl Iterator<Item = (&GroupId, &NodeId)> {
        let handovers = self.handovers.values().filter(move |it| it.is_mutual == is_mutual);
        let awaited = handovers.filter(|it| it.to.contains(group));
        let from = awaited.flat_map(|it| &it.from).filter(move |from| *from != group);
        from.filter_map(|from| Some((from, self.still_runs_on(from)?)))
    }

    /// A node that may run the old definition of this group or service.
    pub(crate) fn still_runs_on(&self, id: &GroupId) -> Option<&NodeId> {
        self.owner(id).or_else(|| self.rollouts.get(id)?.earlier.keys().next())
    }

    /// Whether all that this group awaits are waiting too, so that only their checks may be missing
    /// for a common stop.
    pub(crate) fn may_stop_together(&self, group: &GroupId) -> bool {
        self.retired.contains_key(group)
            && self.awaited_handovers(group).all(|(other, _)| {
                self.awaited_handover(other).is_some() && !self.intents.in_maintenance(other)
            })
    }

    /// R34: whether this added service has to wait, for a removed service on this node, or for a
    /// group's removed resource on any node.
    pub(crate) fn awaits_former_service(&self, service: &GroupId, node: &NodeId) -> bool {
        let is_outdated = |id: &GroupId| self.earlier_definition(id, node).is_some();
        let mut awaited = self.handovers.values().filter(|it| it.to.contains(service));
        awaited.any(|handover| {
            // Until the rollout reaches the node, the new service's name stands for the service
            // that it replaces.
            let stands_for_former = handover.from.contains(service) && is_outdated(service);
            let awaits_group = |id| self.retired.contains_key(id) && !is_outdated(service);
            !stands_for_former && handover.from.iter().any(|id| is_outdated(id) || awaits_group(id))
        })
    }

    /// R35: whether a removed service stays on this node, because the rollout of a service that
    /// may replace it has not reached the node yet.
    pub(crate) fn awaits_replacement(&self, service: &GroupId, node: &NodeId) -> bool {
        let handovers = self.handovers.values().filter(|it| it.from.contains(service));
        let mut rollouts = handovers
            .flat_map(|handover| handover.to.iter().filter(|id| handover.from.contains(*id)))
            .peekable();
        rollouts.peek().is_some()
            && rollouts.all(|id| id != service && self.earlier_definition(id, node).is_some())
    }
}
