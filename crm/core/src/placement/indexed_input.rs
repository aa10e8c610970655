//! The situation, indexed by position, so that each rule reads it cheaply.

use super::follow_role::{Followed, followed};
use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode};
use super::{Hindered, NodeSituation, Situation};
use crate::data::packet::{Eligibility, GroupPhase};
use crate::data::record::{Failures, GrantState};
use crate::model::{Fencing, Group};
use crate::types::id::{GroupId, NodeId, Stamp};
use crm_collections::SortedMap;

/// Everything placement knows. Nodes and groups are meant by their position in the file.
pub(super) struct Facts<'a> {
    pub(super) situation: &'a Situation<'a>,
    pub(super) nodes: PerNode<NodeFacts<'a>>,
    pub(super) groups: PerGroup<GroupFacts<'a>>,
    node_positions: SortedMap<&'a NodeId, NodeIndex>,
    group_positions: SortedMap<&'a GroupId, GroupIndex>,
}

pub(super) struct NodeFacts<'a> {
    pub(super) id: &'a NodeId,
    pub(super) situation: NodeSituation,
    pub(super) standby: bool,
    pub(super) leaving: bool,
}

pub(super) struct GroupFacts<'a> {
    pub(super) spec: &'a Group,
    pub(super) hold: Hold<'a>,
    /// The grant is `Held`, not `Ending`.
    pub(super) held: bool,
    /// The record that granted it, or ended the grant.
    pub(super) since: Option<Stamp>,
    /// Phase on the owner; unknown where nothing was reported.
    pub(super) phase: GroupPhase,
    /// Nodes of `prefer`, best first.
    pub(super) prefer: Vec<NodeIndex>,
    pub(super) failures: Option<&'a SortedMap<NodeId, Failures>>,
    pub(super) bans: Option<&'a SortedMap<NodeId, String>>,
    pub(super) eligible: Option<&'a SortedMap<NodeId, Eligibility>>,
    /// Nodes have copies of its data. A node that does not report a good copy counts as having
    /// none.
    pub(super) observed: bool,
    pub(super) hindered: Option<Hindered>,
    pub(super) followed: Option<Followed<'a>>,
    /// Where the last placement sent it, if it has not been granted there yet.
    pub(super) destination: Option<NodeIndex>,
    /// Where it ran before it lost its grant for a group that it requires.
    pub(super) returns_to: Option<NodeIndex>,
    /// It stops only for a group that it requires, and is to start again on the same node.
    pub(super) pauses: bool,
    /// The groups that name it in `requires`.
    pub(super) required_by: Vec<GroupIndex>,
}

/// The owner of a group, and whether it can be taken from there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hold<'a> {
    /// It has no grant.
    Nobody,
    /// Its owner is proved dead, or left: it is free.
    Gone(NodeIndex),
    /// Its owner is online.
    Owned(NodeIndex),
    /// Its owner is silent, and the configuration lets this group move on silence (H36).
    Silence(NodeIndex),
    /// Its owner is reachable but no longer configured, so the group is stopped there normally.
    Removed,
    /// Nothing can be taken from its owner now.
    Stuck { owner: &'a NodeId, node: Option<NodeIndex>, why: Stuck },
}

/// Why nothing can be taken from an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stuck {
    /// Silent, not proved dead: safety before liveness.
    Silent,
    /// Reachable, but not ready. It keeps its groups.
    Joining,
    /// R21: a stop failed there, so it may run.
    StopFailed,
    /// The node is no longer configured, and is silent.
    Unconfigured,
}

impl<'a> Facts<'a> {
    pub(super) fn new(situation: &'a Situation<'a>) -> Facts<'a> {
        let cluster = situation.cluster;
        let nodes: PerNode<NodeFacts<'a>> = cluster
            .nodes
            .iter()
            .map(|node| NodeFacts {
                id: &node.id,
                situation: situation.nodes.get(&node.id).copied().unwrap_or(NodeSituation::Lost),
                standby: situation.intents.standby.contains(&node.id),
                leaving: situation.intents.leaving.contains(&node.id),
            })
            .collect();
        let node_positions = nodes.indexed().map(|(position, node)| (node.id, position)).collect();
        let group_positions = PerGroup::from_iter(&cluster.groups)
            .indexed()
            .map(|(at, group)| (&group.id, at))
            .collect();
        let mut facts = Facts {
            situation,
            nodes,
            groups: PerGroup::from_iter([]),
            node_positions,
            group_positions,
        };
        facts.groups = cluster.groups.iter().map(|group| facts.group_facts(group)).collect();
        for group in facts.groups.indices() {
            for base in &facts.groups[group].spec.requires {
                if let Some(base) = facts.group(base) {
                    facts.groups[base].required_by.push(group);
                }
            }
        }
        for group in facts.groups.indices() {
            facts.groups[group].followed = followed(&facts, group);
        }
        facts
    }

    pub(super) fn node(&self, id: &NodeId) -> Option<NodeIndex> {
        self.node_positions.get(id).copied()
    }

    pub(super) fn group(&self, id: &GroupId) -> Option<GroupIndex> {
        self.group_positions.get(id).copied()
    }

    pub(super) fn group_id(&self, group: GroupIndex) -> &'a GroupId {
        &self.groups[group].spec.id
    }

    /// Stopped by an operator, alone or with the whole cluster (R15).
    pub(super) fn is_stopped(&self, group: GroupIndex) -> bool {
        self.situation.intents.stops(self.group_id(group))
    }

    pub(super) fn is_retried(&self, group: GroupIndex) -> bool {
        self.situation.retried.contains(self.group_id(group))
    }

    /// The node on which a group in maintenance stays. It is stopped on a node that shuts down, and
    /// taken from a dead one.
    pub(super) fn maintained_on(&self, group: GroupIndex) -> Option<&'a NodeId> {
        match self.groups[group].hold {
            Hold::Owned(node) if self.nodes[node].leaving => None,
            Hold::Owned(node) | Hold::Silence(node) => Some(self.nodes[node].id),
            Hold::Stuck { owner, .. } => Some(owner),
            Hold::Nobody | Hold::Gone(_) | Hold::Removed => None,
        }
    }

    /// Whether the group is known to run: granted, held and reported running.
    pub(super) fn is_running(&self, group: GroupIndex) -> bool {
        let facts = &self.groups[group];
        facts.held && facts.phase == GroupPhase::Running
    }

    /// A node's report on whether it could run a group.
    pub(super) fn word(&self, group: GroupIndex, node: NodeIndex) -> Option<&'a Eligibility> {
        self.groups[group].eligible?.get(self.nodes[node].id)
    }

    /// Why a node says that it could not serve the data of a group, if it says so.
    pub(super) fn unsuitable_nodes(&self, group: GroupIndex, node: NodeIndex) -> Option<&'a str> {
        let word = self.word(group, node).filter(|_| self.groups[group].observed)?;
        (word.eligible == Some(false)).then_some(word.reason.as_str())
    }

    /// Why the owner of a group cannot run it now, though nothing failed there.
    pub(super) fn waits_at_owner(&self, group: GroupIndex) -> Option<&'a str> {
        let word = self.word(group, self.groups[group].owned_by()?)?;
        let waits = self.groups[group].phase == GroupPhase::Starting;
        (waits && word.eligible == Some(false)).then_some(word.reason.as_str())
    }

    fn group_facts(&self, spec: &'a Group) -> GroupFacts<'a> {
        let situation = self.situation;
        let phase = situation.phases.get(&spec.id).copied().unwrap_or(GroupPhase::Unknown);
        let grant = situation.grants.get(&spec.id);
        let previous = situation.previous.groups.get(&spec.id);
        let returns_to = previous.and_then(|it| it.returns_to.as_ref()).filter(|_| grant.is_none());
        let destination = previous.and_then(|it| it.node.as_ref());
        let destination = destination.filter(|node| grant.is_none_or(|it| it.owner != **node));
        GroupFacts {
            spec,
            hold: grant.map_or(Hold::Nobody, |grant| self.hold(spec, &grant.owner, phase)),
            held: grant.is_some_and(|grant| grant.state == GrantState::Held),
            since: grant.map(|grant| grant.since),
            phase,
            prefer: spec.prefer.iter().filter_map(|node| self.node(node)).collect(),
            failures: situation.failures.get(&spec.id).filter(|nodes| !nodes.is_empty()),
            bans: situation.bans.get(&spec.id).filter(|nodes| !nodes.is_empty()),
            eligible: situation.eligible.get(&spec.id),
            observed: spec.has_copies() || situation.cluster.managed_by(&spec.id).is_some(),
            hindered: situation.hindered.get(&spec.id).copied(),
            followed: None,
            returns_to: returns_to.and_then(|node| self.node(node)),
            pauses: destination.is_none() && previous.is_some_and(|it| it.stops_for.is_some()),
            required_by: Vec::new(),
            destination: destination.and_then(|node| self.node(node)),
        }
    }

    fn hold(&self, spec: &Group, owner: &'a NodeId, phase: GroupPhase) -> Hold<'a> {
        let Some(node) = self.node(owner) else {
            return match self.situation.nodes.get(owner) {
                Some(NodeSituation::Gone) => Hold::Nobody,
                Some(NodeSituation::Online | NodeSituation::Joining) => Hold::Removed,
                _ => Hold::Stuck { owner, node: None, why: Stuck::Unconfigured },
            };
        };
        let stuck = |why| Hold::Stuck { owner, node: Some(node), why };
        let failures = self.situation.failures.get(&spec.id).and_then(|nodes| nodes.get(owner));
        let stop_failed =
            phase == GroupPhase::StopFailed || failures.is_some_and(|failed| failed.stop_failed);
        match self.nodes[node].situation {
            NodeSituation::Gone => Hold::Gone(node),
            NodeSituation::Lost | NodeSituation::Awaited => {
                let left = self.situation.retired.get(&spec.id).map(AsRef::as_ref);
                let waived = self.situation.cluster.fencing == Fencing::None
                    && spec.moves_on_silence_with(left);
                if waived { Hold::Silence(node) } else { stuck(Stuck::Silent) }
            }
            NodeSituation::Online | NodeSituation::Joining if stop_failed => {
                stuck(Stuck::StopFailed)
            }
            NodeSituation::Joining => stuck(Stuck::Joining),
            NodeSituation::Online => Hold::Owned(node),
        }
    }
}

impl GroupFacts<'_> {
    /// Its grant ends, and its stop is not proved yet.
    pub(super) fn ends(&self) -> bool {
        self.hold != Hold::Nobody && !self.held
    }

    /// The node that owns it and is online.
    pub(super) fn owned_by(&self) -> Option<NodeIndex> {
        match self.hold {
            Hold::Owned(node) => Some(node),
            _ => None,
        }
    }

    /// The online node that owns it, or to which it returns after a stop for its base.
    pub(super) fn home(&self) -> Option<NodeIndex> {
        self.owned_by().or(self.returns_to)
    }

    /// The node it is granted to, whatever that node's state.
    pub(super) fn owner(&self) -> Option<NodeIndex> {
        match self.hold {
            Hold::Nobody | Hold::Removed => None,
            Hold::Gone(node) | Hold::Owned(node) | Hold::Silence(node) => Some(node),
            Hold::Stuck { node, .. } => node,
        }
    }
}
