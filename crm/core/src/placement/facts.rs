//! The situation, indexed by position, so that each rule reads it cheaply.

use super::index::{GroupIndex, NodeIndex, PerGroup, PerNode};
use super::situation::{FaultDuration, NodeSituation, Situation, Target};
use crate::data::packet::{Eligibility, GroupPhase};
use crate::data::record::{Failures, GrantState};
use crate::data::status::{NeedState, UnmetNeed};
use crate::model::{Fencing, Group, OnDiskError};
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
    pub(super) control: Control,
    /// The grant is `Held`, not `Ending`.
    pub(super) held: bool,
    /// The record that granted it, or ended the grant.
    pub(super) since: Option<Stamp>,
    /// Phase on the owner; unknown where nothing was reported.
    pub(super) phase: GroupPhase,
    /// Nodes of `prefer`, best first.
    pub(super) prefer: Vec<NodeIndex>,
    pub(super) failures: Option<&'a SortedMap<NodeId, Failures>>,
    pub(super) stale_marks: Option<&'a SortedMap<NodeId, String>>,
    pub(super) eligible: Option<&'a SortedMap<NodeId, Eligibility>>,
    /// Nodes have copies of its data. A node that does not report a good copy counts as having
    /// none.
    pub(super) observed: bool,
    pub(super) external_fault: Option<FaultDuration>,
    pub(super) target: Option<&'a Target>,
    /// The groups that it names in `runs_with`.
    pub(super) bases: Vec<GroupIndex>,
    pub(super) starts_after: Vec<GroupIndex>,
    pub(super) requires: Vec<GroupIndex>,
    /// The group of the managed service that it follows.
    pub(super) primary: Option<GroupIndex>,
    /// The groups that name it in `runs_with`.
    pub(super) dependents: Vec<GroupIndex>,
    /// The groups that name it in `requires`.
    pub(super) required_by: Vec<GroupIndex>,
    /// The groups that it avoids, and those that avoid it.
    pub(super) avoided: Vec<GroupIndex>,
    /// The groups that follow one of its roles.
    pub(super) followers: Vec<GroupIndex>,
}

/// Who decides where a group is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    Placement,
    Maintenance,
    /// Stopped by an operator, alone or with the whole cluster (R15).
    Stopped,
    /// Its owner keeps it.
    Stuck(Stuck),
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
    /// Its owner is silent, and the configuration lets this group move on silence (H36, R46).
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
        facts.groups.indices().for_each(|group| facts.note_reverse_ties(group));
        facts
    }

    fn note_reverse_ties(&mut self, group: GroupIndex) {
        for base in self.groups[group].bases.clone() {
            self.groups[base].dependents.push(group);
        }
        for base in self.groups[group].requires.clone() {
            self.groups[base].required_by.push(group);
        }
        for other in self.positions(&self.groups[group].spec.avoids) {
            if !self.groups[group].avoided.contains(&other) {
                self.groups[group].avoided.push(other);
                self.groups[other].avoided.push(group);
            }
        }
        if let Some(primary) = self.groups[group].primary {
            self.groups[primary].followers.push(group);
        }
    }

    fn positions(&self, ids: &[GroupId]) -> Vec<GroupIndex> {
        ids.iter().filter_map(|id| self.group(id)).collect()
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

    pub(super) fn is_retried(&self, group: GroupIndex) -> bool {
        self.situation.retried.contains_key(self.group_id(group))
    }

    /// R36: whether a start on this node would only be a retry, which justifies no other stop.
    pub(super) fn has_failed_on(&self, group: GroupIndex, node: NodeIndex) -> bool {
        let (state, id) = (&self.groups[group], self.nodes[node].id);
        let failed_on = self.situation.retried.get(&state.spec.id);
        // An operator's migration may take along a group that has only just begun to work.
        let is_taken_along =
            || self.is_running(group) && self.situation.intents.pins.values().any(|to| to == id);
        let is_sent_there = self.pin(group) == Some(id)
            || state.target.is_some_and(|target| target.step.is_some() && target.node == *id);
        failed_on.is_some_and(|nodes| nodes.contains(id))
            && state.held_on() != Some(node)
            && !is_sent_there
            && !is_taken_along()
    }

    pub(super) fn pin(&self, group: GroupIndex) -> Option<&'a NodeId> {
        self.situation.intents.pins.get(self.group_id(group))
    }

    pub(super) fn is_paused(&self, node: NodeIndex) -> bool {
        self.situation.paused.contains(self.nodes[node].id)
    }

    /// The node to which the last placement sent the group.
    pub(super) fn destination(&self, group: GroupIndex) -> Option<NodeIndex> {
        self.node(&self.groups[group].target?.node)
    }

    /// The node on which the group has stopped, and is to start again.
    pub(super) fn returns_to(&self, group: GroupIndex) -> Option<NodeIndex> {
        let state = &self.groups[group];
        let target = state.target.filter(|target| target.from.as_ref() == Some(&target.node))?;
        self.node(&target.node).filter(|_| !state.held)
    }

    /// The owner from which placement cannot take the group. A group in maintenance is stopped on a
    /// node that shuts down, and taken from a dead one, unless the whole cluster is in maintenance.
    pub(super) fn fixed_on(&self, group: GroupIndex) -> Option<&'a NodeId> {
        let state = &self.groups[group];
        let is_fixed = match (state.control, state.hold) {
            (Control::Placement | Control::Stopped, _) => false,
            (Control::Stuck(_), _) => true,
            _ if self.situation.intents.maintenance.is_some() => true,
            (_, Hold::Owned(node)) => !self.nodes[node].leaving,
            (_, hold) => matches!(hold, Hold::Silence(_) | Hold::Stuck { .. }),
        };
        self.situation.grants.get(&state.spec.id).filter(|_| is_fixed).map(|grant| &grant.owner)
    }

    /// Whether the group is known to run: granted, held and reported running.
    pub(super) fn is_running(&self, group: GroupIndex) -> bool {
        let facts = &self.groups[group];
        facts.held && facts.phase == GroupPhase::Running
    }

    /// Whether the group is granted, and its owner cannot start it until something else changes.
    pub(super) fn is_blocked(&self, group: GroupIndex) -> bool {
        let state = &self.groups[group];
        let Some(owner) = state.held_on().filter(|_| !self.is_running(group)) else { return false };
        let failures = state.failures.and_then(|nodes| nodes.get(self.nodes[owner].id));
        // A need that has failed does not delay a start.
        let awaits_need =
            self.unmet(group, owner).iter().any(|need| need.state == NeedState::Pending);
        self.waits_at_owner(group).is_some()
            || failures.is_some_and(Failures::is_blocked)
            || self.situation.held_up.contains_key(&state.spec.id)
            || (state.phase.is_stopped() && awaits_need)
            || state.starts_after.iter().any(|base| !self.is_running(*base))
    }

    /// The group's needs that are not known to be healthy on the node.
    pub(super) fn unmet(&self, group: GroupIndex, node: NodeIndex) -> &'a [UnmetNeed] {
        let nodes = self.situation.needs.unmet.get(self.group_id(group));
        nodes.and_then(|nodes| nodes.get(self.nodes[node].id)).map_or(&[], Vec::as_slice)
    }

    /// The owner's report that the group's data have gone bad, if the group should move for that. A
    /// copy that was not checked yet does not count as bad.
    pub(super) fn lost_copy(&self, group: GroupIndex) -> Option<&'a str> {
        let state = &self.groups[group];
        let moves = state.spec.on_disk_error == OnDiskError::Move
            && !matches!(state.phase, GroupPhase::Unknown | GroupPhase::Starting);
        self.bad_copy(group, state.owned_by()?).filter(|_| moves)
    }

    /// A node's report on whether it could run a group.
    pub(super) fn eligibility(
        &self,
        group: GroupIndex,
        node: NodeIndex,
    ) -> Option<&'a Eligibility> {
        self.groups[group].eligible?.get(self.nodes[node].id)
    }

    /// Why a node could not serve the data of a group, if it reports that.
    pub(super) fn bad_copy(&self, group: GroupIndex, node: NodeIndex) -> Option<&'a str> {
        let report = self.eligibility(group, node).filter(|_| self.groups[group].observed)?;
        (report.eligible == Some(false)).then_some(report.reason.as_str())
    }

    /// Why the owner of a group cannot run it now, though nothing failed there.
    pub(super) fn waits_at_owner(&self, group: GroupIndex) -> Option<&'a str> {
        let report = self.eligibility(group, self.groups[group].owned_by()?)?;
        let waits = self.groups[group].phase == GroupPhase::Starting;
        (waits && report.eligible == Some(false)).then_some(report.reason.as_str())
    }

    fn group_facts(&self, spec: &'a Group) -> GroupFacts<'a> {
        let situation = self.situation;
        let phase = situation.phases.get(&spec.id).copied().unwrap_or(GroupPhase::Unknown);
        let grant = situation.grants.get(&spec.id);
        let hold = grant.map_or(Hold::Nobody, |grant| self.hold(spec, &grant.owner, phase));
        let control = match hold {
            _ if situation.intents.in_maintenance(&spec.id) => Control::Maintenance,
            _ if situation.intents.stops(&spec.id) => Control::Stopped,
            Hold::Stuck { why, .. } => Control::Stuck(why),
            _ => Control::Placement,
        };
        GroupFacts {
            spec,
            hold,
            control,
            held: grant.is_some_and(|grant| grant.state == GrantState::Held),
            since: grant.map(|grant| grant.since),
            phase,
            prefer: spec.prefer.iter().filter_map(|node| self.node(node)).collect(),
            failures: situation.failures.get(&spec.id).filter(|nodes| !nodes.is_empty()),
            stale_marks: situation.stale_marks.get(&spec.id).filter(|nodes| !nodes.is_empty()),
            eligible: situation.eligible.get(&spec.id),
            observed: spec.has_copies() || situation.cluster.managed_by(&spec.id).is_some(),
            external_fault: situation.external_faults.get(&spec.id).copied(),
            target: situation.steps.0.get(&spec.id),
            bases: self.positions(&spec.runs_with),
            starts_after: self.positions(&spec.starts_after),
            requires: self.positions(&spec.requires),
            primary: situation
                .cluster
                .followed_primary(spec)
                .and_then(|primary| self.group(&primary.id)),
            dependents: Vec::new(),
            required_by: Vec::new(),
            avoided: Vec::new(),
            followers: Vec::new(),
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
                let is_guarded = self.situation.guarded.contains(&spec.id);
                if waived || is_guarded { Hold::Silence(node) } else { stuck(Stuck::Silent) }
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

    /// The same, unless its grant is ending.
    pub(super) fn held_on(&self) -> Option<NodeIndex> {
        self.owned_by().filter(|_| self.held)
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
