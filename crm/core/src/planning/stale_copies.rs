//! R33: marks a copy as stale when the owner writes without it, removes the mark after the resync,
//! and delays a planned move until the owner has confirmed that the target has every write.

use super::data_checks::{Purpose, Question};
use crate::compat::status::ban_text;
use crate::consensus::record::{GrantState, Record};
use crate::model::{Cluster, Group};
use crate::node::Node;
use crate::placement::{Choice, NodeSituation, Placement};
use crate::protocol::data_report::{DataReport, PeerCopy};
use crate::protocol::packet::GroupPhase;
use crate::rules::Rules;
use crate::status::event::EventData;
use crate::status::{Obstacle, Reason, Reasons};
use crate::types::id::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

impl<R: Rules> Node<R> {
    /// Only the owner marks other copies, and only while its own has no mark. So one copy always
    /// stays unmarked.
    pub(super) fn mark_stale_copies(&mut self, next: &mut Record) {
        let mut found = Vec::new();
        for (group, grant) in &next.grants {
            let Some(data) = self.data_of(&grant.owner, group) else { continue };
            for (node, _) in data.peers.iter().filter(|(_, copy)| **copy == PeerCopy::Behind) {
                if !next.is_stale(group, node)
                    && !next.is_stale(group, &grant.owner)
                    && self.has_another_copy(group, &grant.owner, node)
                {
                    found.push((group.clone(), node.clone(), grant.owner.clone()));
                }
            }
        }

        for (group, node, owner) in found {
            let reason = format!("{owner} went on writing while {node} was not in sync");
            let mark = ban_text(&reason, next.stamp);
            next.bans.entry(group.clone()).or_default().insert(node.clone(), mark);
            self.event(EventData::CopyStale { group, node, owner });
        }
    }

    /// Whether a complete copy is left if `node` is marked. An owner that has lost a disk may have
    /// acknowledged writes that only `node` has, and the mark would make the owner's copy the newest.
    pub(crate) fn has_another_copy(&self, group: &GroupId, owner: &NodeId, node: &NodeId) -> bool {
        let Some(data) = self.data_of(owner, group).filter(|it| it.incomplete) else { return true };
        let mut others = data.peers.keys().filter(|it| *it != node && data.is_current(it));
        others.any(|other| self.data_of(other, group).is_some_and(|it| !it.incomplete))
    }

    /// Removes the marks of the copies that a new check has found current. The owner makes that
    /// check, or any node without a mark if there is no owner. Returns the checks that are needed.
    pub(super) fn unmark_current_copies(
        &mut self,
        next: &mut Record,
        cluster: &Cluster,
    ) -> Vec<Question> {
        let (mut questions, mut current) = (Vec::new(), BTreeSet::new());
        for (group, marks) in &next.bans {
            let may_confirm = |node: &&NodeId| {
                !marks.contains_key(*node) && next.owner(group).is_none_or(|owner| owner == *node)
            };
            for asked in cluster.nodes.iter().map(|node| &node.id).filter(may_confirm) {
                let Some(data) = self.data_of(asked, group) else { continue };
                for (node, mark) in marks.iter().filter(|(node, _)| data.is_current(node)) {
                    let purpose = Purpose::Unmark { node: node.clone(), mark: mark.clone() };
                    let question = Question { asked: asked.clone(), group: group.clone(), purpose };
                    if self.is_answered(&question, data) {
                        current.insert((group.clone(), node.clone()));
                    } else {
                        questions.push(question);
                    }
                }
            }
        }

        for (group, node) in current {
            next.bans.entry(group.clone()).or_default().remove(&node);
            self.event(EventData::CopyCurrent { group, node });
        }
        next.bans.retain(|_, marks| !marks.is_empty());
        questions
    }

    /// Keeps each running group on its owner until the move that placement wants is known to lose
    /// nothing. Returns the checks that are needed.
    pub(super) fn delay_unconfirmed_moves(
        &self,
        next: &Record,
        cluster: &Cluster,
        nodes: &BTreeMap<NodeId, NodeSituation>,
        placement: &mut Placement,
    ) -> Vec<Question> {
        let (mut questions, mut delayed) = (Vec::new(), Vec::new());
        for (group, choice) in &placement.groups {
            let Some(owner) = self.serving_node(next, group) else { continue };
            let Some(data) = self.data_of(owner, group).filter(|it| !it.peers.is_empty()) else {
                continue;
            };
            if choice.node.as_ref() == Some(owner)
                || nodes.get(owner) != Some(&NodeSituation::Online)
            {
                continue;
            }

            if let Some(to) = &choice.node {
                let purpose = Purpose::Move { to: to.clone() };
                let question = Question { asked: owner.clone(), group: group.clone(), purpose };
                if !(self.is_answered(&question, data) && data.is_current(to)) {
                    delayed.push((group.clone(), owner, to.clone()));
                }
                questions.push(question);
            } else if next.intents.standby.contains(owner) && !next.intents.leaving.contains(owner)
            {
                delayed.extend(
                    lacks_only_data(choice, data).map(|to| (group.clone(), owner, to.clone())),
                );
            }
        }

        for (group, owner, to) in delayed {
            let text = format!(
                "it stays on {owner} until the copy of {group} on {to} is confirmed to be up to date"
            );
            for tied in tied_to(cluster, &group) {
                if let Some(choice) = placement.groups.get_mut(tied)
                    && choice.node.as_ref() != Some(owner)
                    && self.serving_node(next, tied) == Some(owner)
                {
                    choice.node = Some(owner.clone());
                    choice.reason = Reasons(vec![Reason::Other { text: text.clone() }]);
                }
            }
        }
        questions
    }

    /// A new request does not wait for the next heartbeat.
    pub(super) fn request_data_checks(&mut self, questions: Vec<Question>) {
        let own = self.id.clone();
        let Some(coordinator) = self.coordinating_mut() else { return };
        let asked = coordinator.data_checks.ask(questions);
        let requests = coordinator.data_checks.addressed_to(&own);
        self.local.executor.check_data(self.now, &requests);
        for node in asked.iter().filter(|node| **node != own) {
            self.send_heartbeat(node);
        }
    }

    pub(crate) fn data_of(&self, node: &NodeId, group: &GroupId) -> Option<&DataReport> {
        self.last_report(node)?.groups.get(group)?.data.as_deref()
    }

    fn is_answered(&self, question: &Question, data: &DataReport) -> bool {
        self.coordinating().is_some_and(|it| it.data_checks.is_answered(question, data))
    }

    /// The owner of a group that runs and that no operator has stopped.
    fn serving_node<'a>(&self, next: &'a Record, group: &GroupId) -> Option<&'a NodeId> {
        let grant = next.grants.get(group).filter(|grant| grant.state == GrantState::Held)?;
        let phase = self.last_report(&grant.owner)?.groups.get(group)?.phase;
        let is_stopped = next.intents.cluster_stopped || next.intents.stopped.contains(group);
        (phase == GroupPhase::Running && !is_stopped).then_some(&grant.owner)
    }
}

/// A node that could take the group over once its copy is up to date.
fn lacks_only_data<'a>(choice: &'a Choice, data: &DataReport) -> Option<&'a NodeId> {
    use Obstacle::{Banned, EligibilityNotReported, EligibilityUnknown, NotEligible};
    let mut excluded = choice.verdicts.iter().filter_map(|verdict| verdict.exclusion.as_ref());
    let found = excluded.find(|it| {
        let is_about_data = matches!(
            it.obstacle,
            Banned { .. } | NotEligible { .. } | EligibilityUnknown { .. } | EligibilityNotReported
        );
        is_about_data && data.peers.contains_key(&it.node)
    });
    found.map(|it| &it.node)
}

/// The group, and all that `runs_with` and `starts_after` connect with it.
fn tied_to<'a>(cluster: &'a Cluster, group: &GroupId) -> BTreeSet<&'a GroupId> {
    let needs = |one: &Group, other: &Group| {
        one.runs_with.contains(&other.id) || one.starts_after.contains(&other.id)
    };
    let (mut found, mut open) = (BTreeSet::new(), Vec::from_iter(cluster.group(group)));
    while let Some(one) = open.pop() {
        if found.insert(&one.id) {
            open.extend(cluster.groups.iter().filter(|it| needs(one, it) || needs(it, one)));
        }
    }
    found
}
