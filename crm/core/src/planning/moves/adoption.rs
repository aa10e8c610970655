//! Finds an owner for a group that runs during a maintenance although it has none.
//!
//! Another cluster manager or an operator has started such a group. Without a grant, its node would
//! stop it when the maintenance ends.

use super::stop_proof::MayRun;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::placement::{Choice, NodeSituation};
use crate::planning::scene::Scene;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// The only node that runs any of the group, if the group may be placed there.
///
/// A grant starts nothing during a maintenance. Afterwards the owner waits for the other nodes to
/// check their copies again, as every owner does (R22).
pub(super) fn adopting_node(
    scene: Scene<'_>,
    next: &Record,
    (group, choice): (&GroupId, &Choice),
    nodes: &SortedMap<NodeId, NodeSituation>,
    may_run: &MayRun,
) -> Option<NodeId> {
    // The primary of a managed service is chosen by its ledger.
    if next.intents.stops(group) || scene.cluster.managed_by(group).is_some() {
        return None;
    }
    let is_expected =
        |node: &NodeSituation| matches!(node, NodeSituation::Joining | NodeSituation::Awaited);
    if nodes.values().any(is_expected) {
        return None;
    }

    let node = may_run.only_on(group)?;
    let phase = scene.last_report(node)?.groups.get(group)?.phase;
    let runs = !matches!(phase, GroupPhase::Unknown | GroupPhase::StopFailed);
    let is_possible =
        choice.verdicts.iter().any(|verdict| verdict.node == *node && verdict.possible);
    (runs && is_possible).then(|| node.clone())
}
