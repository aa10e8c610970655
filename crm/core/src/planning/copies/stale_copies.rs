//! R33: marks a copy as stale when the owner writes without it, removes the mark after the resync,
//! and delays a planned move until the owner has confirmed that the target has every write.

use super::Copies;
use super::successors::stays_for_copy;
use crate::data::data_report::PeerCopy;
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::data::status::event::EventData;
use crate::outbox::Outbox;
use crate::placement::{Hold, Holds, NodeSituation, Placement};
use crate::planning::effect::Effect;
use crate::planning::requests::{Purpose, Question};
use crate::planning::scene::Scene;
use crate::planning::served::serving_node;
use crate::types::id::NodeId;
use crm_collections::{SortedMap, SortedSet};

impl Copies {
    /// Removes the marks of the copies that a new check has found current. The owner makes that
    /// check, or any node without a mark if there is no owner. Returns the checks that are needed.
    pub(crate) fn unmark_current_copies(
        &self,
        scene: Scene<'_>,
        next: &mut Record,
        out: &mut Outbox<Effect>,
    ) -> Vec<Question> {
        let (mut questions, mut current) = (Vec::new(), SortedSet::new());
        for (group, marks) in &next.stale_marks {
            let may_confirm = |node: &&NodeId| {
                !marks.contains_key(*node)
                    && !scene.view.members.went_back(scene.view.env, node)
                    && next.owner(group).is_none_or(|owner| owner == *node)
            };
            for asked in scene.cluster.nodes.iter().map(|node| &node.id).filter(may_confirm) {
                let Some(data) = scene.data_of(asked, group) else { continue };
                let behind = marks.iter().filter(|(node, _)| !next.needs_full_resync(group, node));
                for (node, mark) in behind.filter(|(node, _)| data.is_current(node)) {
                    let purpose = Purpose::Unmark { node: node.clone(), mark: mark.clone() };
                    let question = Question { asked: asked.clone(), group: group.clone(), purpose };
                    if self.data_checks.is_answered(&question, data.answers) {
                        current.insert((group.clone(), node.clone()));
                    } else {
                        questions.push(question);
                    }
                }
            }
        }

        for (group, node) in current {
            next.unmark(&group, &node);
            out.event(EventData::CopyCurrent { group, node });
        }
        questions
    }

    /// The checks that the wanted moves need, and the moves that are not known to lose nothing.
    pub(crate) fn unconfirmed_moves(
        &self,
        scene: Scene<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
        placement: &Placement,
    ) -> (Vec<Question>, Holds) {
        let (mut questions, mut holds) = (Vec::new(), Vec::new());
        for (group, choice) in placement.groups() {
            let Some(owner) = serving_node(scene, next, group) else { continue };
            let Some(data) = scene.data_of(owner, group) else { continue };
            if data.peers.is_empty()
                || choice.node.as_ref() == Some(owner)
                || nodes.get(owner) != Some(&NodeSituation::Online)
            {
                continue;
            }

            if let Some(to) = &choice.node {
                let purpose = Purpose::Move { to: to.clone() };
                let question = Question { asked: owner.clone(), group: group.clone(), purpose };
                let is_confirmed =
                    self.data_checks.is_answered(&question, data.answers) && data.is_current(to);
                if !is_confirmed && !self.shutdown_waits.has_given_up(group, to) {
                    let cause = stays_for_copy(scene, owner, group, to);
                    holds.push((group.clone(), Hold::Move(cause)));
                }
                questions.push(question);
            }
        }
        (questions, holds)
    }
}

/// Only the owner marks other copies, and only while its own has no mark. So one copy always
/// stays unmarked.
pub(super) fn mark_stale_copies(scene: Scene<'_>, next: &mut Record, out: &mut Outbox<Effect>) {
    let mut found = Vec::new();
    for (group, grant) in &next.grants {
        let Some(data) = scene.data_of(&grant.owner, group) else { continue };
        for (node, _) in data.peers.iter().filter(|(_, copy)| **copy == PeerCopy::Behind) {
            if !next.is_surely_stale(group, node)
                && !next.is_stale(group, &grant.owner)
                && scene.local.has_another_copy(scene.view, group, &grant.owner, node)
            {
                found.push((group.clone(), node.clone(), grant.owner.clone()));
            }
        }
    }

    for (group, node, owner) in found {
        let reason = format!("{owner} went on writing while {node} was not in sync");
        next.mark(&group, &node, MarkKind::Behind, &reason);
        out.event(EventData::CopyStale { group, node, owner });
    }
}
