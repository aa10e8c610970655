//! R47: the last good copy keeps serving until another one can.
//!
//! This is the one rule for a node that is to give up a group with replicated data, whether by
//! `crm standby`, `crm reboot` or a shutdown. If placement finds no other node for the group, it
//! places the group again, and may then use that node. All other obstacles still apply, so the rule
//! never starts a stale copy. `shutdown_wait` decides for how long a shutdown can afford this.

use super::Kept;
use super::shutdown_wait::ShutdownWaits;
use super::successors::{groups_with_copies, possible_successors, stays_for_copy};
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::model::Group;
use crate::placement::{NodeSituation, Placement};
use crate::planning::scene::Scene;
use crate::planning::served::{holder, serving_node};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct LastGoodCopies {
    /// The node in standby that each group is leaving, until the group runs on another node.
    origins: SortedMap<GroupId, NodeId>,
}

impl LastGoodCopies {
    /// The groups that would be down with this placement, although an emptied node can serve them.
    /// The groups that are tied to them are included.
    pub(crate) fn kept_groups(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        to_reboot: &SortedMap<NodeId, String>,
        shutdowns: &ShutdownWaits,
        placement: &Placement,
    ) -> SortedMap<GroupId, Kept> {
        self.note_origins(scene, next);
        let is_unplaced =
            |id: &GroupId| placement.groups().get(id).is_some_and(|it| it.node.is_none());

        let mut kept = SortedMap::new();
        for group in groups_with_copies(scene.cluster, next).filter(|it| is_unplaced(&it.id)) {
            let found = self
                .node_in_standby(scene, next, to_reboot, group)
                .or_else(|| shutdowns.waiting_owner(scene, next, placement, &group.id));
            let Some((node, successor)) = found else { continue };
            if nodes.get(node) != Some(&NodeSituation::Online) {
                continue;
            }

            let cause = stays_for_copy(scene, node, &group.id, successor);
            for tied in scene.cluster.tied_to_with_followers(&group.id) {
                // A node that shuts down starts nothing.
                let may_start = is_unplaced(tied) && !next.intents.leaving.contains(node);
                if holder(next, tied) == Some(node) || may_start {
                    let entry = Kept { node: node.clone(), cause: cause.clone() };
                    kept.entry(tied.clone()).or_insert(entry);
                }
            }
        }
        kept
    }

    fn note_origins(&mut self, scene: Scene<'_>, next: &Record) {
        let before = std::mem::take(&mut self.origins);
        for group in groups_with_copies(scene.cluster, next) {
            let id = &group.id;
            let is_in_standby = |node: &&NodeId| next.intents.standby.contains(*node);
            let has_arrived = serving_node(scene, next, id).is_some();
            let earlier = before.get(id).filter(|_| !has_arrived);

            let origin = holder(next, id).filter(is_in_standby).or(earlier.filter(is_in_standby));
            if let Some(origin) = origin
                && awaited_node(scene, next, group, origin).is_some()
            {
                self.origins.insert(id.clone(), origin.clone());
            }
        }
    }

    /// The node in standby that has served the group last, and the node that it waits for.
    ///
    /// A node that has handed the group over stays empty whatever happens later, because the
    /// operator may be working on it.
    fn node_in_standby<'a>(
        &'a self,
        scene: Scene<'a>,
        next: &'a Record,
        to_reboot: &SortedMap<NodeId, String>,
        group: &'a Group,
    ) -> Option<(&'a NodeId, &'a NodeId)> {
        let id = &group.id;
        let node = self.origins.get(id).or_else(|| last_writer(scene, next, group))?;
        let may_run = holder(next, id) == Some(node) || !to_reboot.contains_key(node);
        if !may_run || !next.intents.standby.contains(node) || next.intents.leaving.contains(node) {
            return None;
        }
        Some((node, awaited_node(scene, next, group, node)?))
    }
}

/// The node for which an owner in standby waits. There is none if an operator has put all of the
/// group's nodes in standby, which stops the group on purpose.
fn awaited_node<'a>(
    scene: Scene<'a>,
    next: &Record,
    group: &Group,
    owner: &NodeId,
) -> Option<&'a NodeId> {
    let is_set_aside = |node: &NodeId| {
        let is_rebooted = next.reboot.as_ref().is_some_and(|run| run.owns_standby_of(node));
        next.intents.standby.contains(node) && !is_rebooted
    };
    let mut nodes = possible_successors(scene, next, group, owner);
    nodes.retain(|node| !is_set_aside(node) || !is_set_aside(owner));

    let is_away = |node: &NodeId| !scene.is_reachable(node);
    nodes.into_iter().min_by_key(|node| (is_set_aside(node), is_away(node)))
}

/// The node whose copy the record shows to be the newest. This outlasts a reboot of all nodes.
fn last_writer<'a>(scene: Scene<'a>, next: &'a Record, group: &Group) -> Option<&'a NodeId> {
    if let Some(service) = scene.cluster.managed_by(&group.id) {
        // A successor that has not opened has written nothing.
        let ledger = next.ledgers.get(&service.id)?;
        let former = ledger.former();
        let is_in_standby = |node: &&NodeId| next.intents.standby.contains(*node);
        return former.filter(is_in_standby).or(Some(&ledger.primary));
    }

    // Only an owner makes such marks, and never for its own copy.
    let marks = next.stale_marks.get(&group.id)?;
    let (behind, _) = marks.iter().find(|(_, mark)| MarkKind::of(mark) == MarkKind::Behind)?;
    let is_unusable = |node: &NodeId| {
        let report = scene.last_report(node);
        let answer = report.and_then(|report| report.eligible.get(&group.id));
        marks.contains_key(node) || answer.is_some_and(|answer| answer.eligible == Some(false))
    };
    let mut copies = possible_successors(scene, next, group, behind);
    copies.retain(|node| !is_unusable(node));
    match copies.as_slice() {
        [only] => Some(only),
        _ => None,
    }
}
