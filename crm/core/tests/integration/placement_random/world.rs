//! Situations generated from a seed, and the safe steps that carry out a placement.

use crm_collections::SortedMap;
use crm_core::data::packet::{Eligibility, GroupPhase};
use crm_core::data::record::{Failures, Grant, GrantState, Intents, Maintenance};
use crm_core::model::*;
use crm_core::placement::{
    Choice, FaultDuration, NodeSituation, Placement, Situation, Steps, place,
};
use crm_core::types::id::{Epoch, GroupId, NodeId, ServiceId, Stamp};
use crm_core::types::time::Span;
use fastrand::Rng;

/// The random choices that a situation is made of.
struct Dice(Rng);

impl Dice {
    fn new(seed: u64) -> Dice {
        Dice(Rng::with_seed(seed))
    }

    fn below(&mut self, end: usize) -> usize {
        self.0.usize(..end.max(1))
    }

    fn one_in(&mut self, many: usize) -> bool {
        self.below(many) == 0
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())].clone()
    }
}

/// A situation that owns its parts.
#[derive(Clone)]
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) nodes: SortedMap<NodeId, NodeSituation>,
    pub(crate) intents: Intents,
    pub(crate) failures: SortedMap<GroupId, SortedMap<NodeId, Failures>>,
    pub(crate) stale_marks: SortedMap<GroupId, SortedMap<NodeId, String>>,
    pub(crate) grants: SortedMap<GroupId, Grant>,
    pub(crate) phases: SortedMap<GroupId, GroupPhase>,
    pub(crate) eligible: SortedMap<GroupId, SortedMap<NodeId, Eligibility>>,
    patience: FaultDuration,
    pub(crate) roles: SortedMap<ServiceId, SortedMap<NodeId, String>>,
    version: u64,
    steps: Steps,
}

impl World {
    pub(crate) fn random(seed: u64) -> World {
        let mut dice = Dice::new(seed);
        let names: Vec<NodeId> =
            (0..1 + dice.below(6)).map(|at| NodeId::new(&format!("n{at}"))).collect();
        let groups: Vec<GroupId> =
            (0..dice.below(9)).map(|at| GroupId::new(&format!("g{at}"))).collect();
        let service = ServiceId::new("pg");
        let specs =
            groups.iter().enumerate().map(|(at, id)| group(&mut dice, id, at, &groups, &names));
        let specs: Vec<Group> = specs.collect();
        let fencing = if dice.one_in(2) {
            Fencing::None
        } else {
            Fencing::Devices {
                devices: SortedMap::new(),
                delay: Span::ZERO,
                fixed: true,
                longest_turn: Span::ZERO,
            }
        };
        let mut world = World {
            cluster: Cluster {
                name: "random".into(),
                nodes: names
                    .iter()
                    .map(|id| NodeSpec {
                        id: id.clone(),
                        links: vec![],
                        voter: true,
                        watchdog: None,
                    })
                    .collect(),
                witness: None,
                witness_store: None,
                timing: Timing::default(),
                fencing,
                tiebreak_ping: None,
                power_on_after_fencing: false,
                checks: Vec::new(),
                groups: specs,
                services: vec![],
                operators: vec![],
                everywhere: Vec::new(),
                operate_only: Vec::new(),
                reset_connections: Default::default(),
                planned: Default::default(),
                risks: Vec::new(),
                readiness: Default::default(),
            },
            nodes: SortedMap::new(),
            intents: Intents::default(),
            failures: SortedMap::new(),
            stale_marks: SortedMap::new(),
            grants: SortedMap::new(),
            phases: SortedMap::new(),
            eligible: SortedMap::new(),
            patience: if seed.is_multiple_of(2) {
                FaultDuration::Awhile
            } else {
                FaultDuration::Long
            },
            roles: SortedMap::new(),
            version: 100,
            steps: Steps::default(),
        };
        // A node that the configuration no longer has.
        let mut owners = names.clone();
        if dice.one_in(6) {
            owners.push(NodeId::new("old"));
        }
        for name in &owners {
            let situation = match dice.below(9) {
                0 => NodeSituation::Joining,
                1 => NodeSituation::Awaited,
                2 => NodeSituation::Lost,
                3 => NodeSituation::Gone,
                _ => NodeSituation::Online,
            };
            world.nodes.insert(name.clone(), situation);
            if dice.one_in(7) {
                world.intents.standby.insert(name.clone());
            }
            if dice.one_in(12) {
                world.intents.leaving.insert(name.clone());
            }
            if dice.one_in(2) {
                let role = dice.pick(&["primary", "standby", "other"]).to_owned();
                world.roles.entry(service.clone()).or_default().insert(name.clone(), role);
            }
        }
        world.intents.cluster_stopped = dice.one_in(25);
        world.intents.maintenance = dice.one_in(15).then_some(Maintenance { lasts: None });
        for id in &groups {
            if dice.one_in(8) {
                world.intents.stopped.insert(id.clone());
            }
            if dice.one_in(6) {
                world.intents.pins.insert(id.clone(), dice.pick(&names));
            }
            if !dice.one_in(3) {
                let state = if dice.one_in(5) { GrantState::Ending } else { GrantState::Held };
                let since = Stamp { epoch: Epoch(1), version: dice.below(90) as u64 };
                world
                    .grants
                    .insert(id.clone(), Grant { state, ..Grant::held(dice.pick(&owners), since) });
                let phase = dice.pick(&[
                    GroupPhase::Unknown,
                    GroupPhase::Stopped,
                    GroupPhase::Starting,
                    GroupPhase::Running,
                    GroupPhase::Running,
                    GroupPhase::Running,
                    GroupPhase::Stopping,
                    GroupPhase::Failed,
                    GroupPhase::StopFailed,
                ]);
                world.phases.insert(id.clone(), phase);
            }
            for name in &names {
                if dice.one_in(12) {
                    let failures =
                        Failures { count: 1, reason: "x".into(), stop_failed: dice.one_in(3) };
                    world.failures.entry(id.clone()).or_default().insert(name.clone(), failures);
                }
                if dice.one_in(15) {
                    world
                        .stale_marks
                        .entry(id.clone())
                        .or_default()
                        .insert(name.clone(), "y".into());
                }
                let word = Eligibility {
                    eligible: dice.pick(&[Some(true), Some(true), Some(false), None]),
                    reason: String::new(),
                };
                if !dice.one_in(5) {
                    world.eligible.entry(id.clone()).or_default().insert(name.clone(), word);
                }
            }
        }
        world
    }

    pub(crate) fn place(&self) -> Placement {
        place(&Situation {
            retried: &Default::default(),
            to_reboot: &Default::default(),
            kept: &Default::default(),
            guarded: &Default::default(),
            held_up: &Default::default(),
            steps: &self.steps,
            paused: &Default::default(),
            restarting: &Default::default(),
            needs: &Default::default(),
            cluster: &self.cluster,
            nodes: &self.nodes,
            intents: &self.intents,
            failures: &self.failures,
            stale_marks: &self.stale_marks,
            grants: &self.grants,
            retired: &SortedMap::new(),
            phases: &self.phases,
            eligible: &self.eligible,
            external_faults: &self.external_faults(),
            unready: &SortedMap::new(),
            roles: &self.roles,
        })
    }

    fn grant(&mut self, group: &GroupId, owner: &NodeId, state: GrantState, phase: GroupPhase) {
        self.version += 1;
        let since = Stamp { epoch: Epoch(1), version: self.version };
        self.grants.insert(group.clone(), Grant { state, ..Grant::held(owner.clone(), since) });
        self.phases.insert(group.clone(), phase);
    }

    /// One lawful step for every group (R11), as the planner and a willing node would make it.
    /// Returns whether anything changed.
    pub(crate) fn step(&mut self) -> bool {
        let before = (self.grants.clone(), self.phases.clone(), self.intents.pins.clone());
        let placement = self.place();
        self.steps = placement.steps().clone();
        for (group, choice) in placement.groups() {
            self.step_one(group, choice);
            if choice.pin_finished.is_some() {
                self.intents.pins.remove(group);
            }
        }
        let owners = |grants: &SortedMap<GroupId, Grant>| -> Vec<(GroupId, NodeId, GrantState)> {
            grants.iter().map(|(id, g)| (id.clone(), g.owner.clone(), g.state)).collect()
        };
        owners(&before.0) != owners(&self.grants)
            || before.1 != self.phases
            || before.2 != self.intents.pins
    }

    fn step_one(&mut self, group: &GroupId, choice: &Choice) {
        let start = |world: &mut World| {
            if let Some(node) = choice.node.as_ref().filter(|_| !choice.wait)
                && world.nodes.get(node) == Some(&NodeSituation::Online)
            {
                world.grant(group, node, GrantState::Held, GroupPhase::Running);
            }
        };
        let Some(grant) = self.grants.get(group).cloned() else { return start(self) };
        let situation = self.nodes.get(&grant.owner).copied().unwrap_or(NodeSituation::Lost);
        let heard = matches!(situation, NodeSituation::Online | NodeSituation::Joining);
        let phase = self.phases.get(group).copied().unwrap_or(GroupPhase::Unknown);
        let waived = self.cluster.fencing == Fencing::None
            && self.cluster.group(group).is_some_and(Group::moves_on_silence);
        let free = situation == NodeSituation::Gone
            || (!heard && waived)
            || (grant.state == GrantState::Ending && phase.is_stopped());
        if choice.node.as_ref() == Some(&grant.owner) {
            if grant.state == GrantState::Ending {
                // Its stop goes on, and only then it may be given back.
                if phase.is_stopped() {
                    start(self);
                } else if heard && phase != GroupPhase::StopFailed {
                    self.phases.insert(group.clone(), GroupPhase::Stopped);
                }
            } else if situation == NodeSituation::Online
                && !matches!(phase, GroupPhase::StopFailed | GroupPhase::Failed)
            {
                self.phases.insert(group.clone(), GroupPhase::Running);
            }
        } else if free {
            self.grants.remove(group);
            self.phases.remove(group);
            start(self);
        } else if heard && grant.state == GrantState::Held && choice.stops_after.is_none() {
            self.grant(group, &grant.owner, GrantState::Ending, phase);
        } else if heard && grant.state == GrantState::Ending && phase != GroupPhase::StopFailed {
            self.phases.insert(group.clone(), GroupPhase::Stopped);
        }
    }

    fn word(&self, group: &GroupId, node: &NodeId) -> Option<bool> {
        self.eligible.get(group)?.get(node)?.eligible
    }

    /// Groups that start for long already, and whose owner says that it cannot run them.
    fn external_faults(&self) -> SortedMap<GroupId, FaultDuration> {
        let waits = |(group, grant): &(&GroupId, &Grant)| {
            grant.state == GrantState::Held
                && self.phases.get(*group) == Some(&GroupPhase::Starting)
                && self.word(group, &grant.owner) == Some(false)
        };
        let held = self.grants.iter().filter(waits);
        held.map(|(group, _)| (group.clone(), self.patience)).collect()
    }

    /// What the hard rules have against `group` on `node`, apart from being there already.
    pub(crate) fn forbidden(&self, group: &Group, node: &NodeId) -> Option<&'static str> {
        let at = |map: &SortedMap<GroupId, SortedMap<NodeId, Failures>>| {
            map.get(&group.id).is_some_and(|nodes| nodes.contains_key(node))
        };
        if self.nodes.get(node) != Some(&NodeSituation::Online) {
            Some("not online")
        } else if self.cluster.node(node).is_none() {
            Some("not configured")
        } else if self.intents.standby.contains(node) {
            Some("in standby")
        } else if self.intents.leaving.contains(node) {
            Some("leaving")
        } else if self.stale_marks.get(&group.id).is_some_and(|nodes| nodes.contains_key(node)) {
            Some("banned")
        } else if at(&self.failures) {
            Some("failed there")
        } else if group.only_preferred && !group.prefer.contains(node) {
            Some("not preferred")
        } else if self.word(&group.id, node) == Some(false) {
            Some("not eligible")
        } else if group.resources.iter().any(Resource::has_copies)
            && self.word(&group.id, node).is_none()
        {
            Some("not known to be eligible")
        } else {
            let role =
                |node| self.roles.get(&ServiceId::new("pg")).and_then(|roles| roles.get(node));
            let follows = |follow: &Follow| {
                role(node).is_some_and(|held| {
                    *held == follow.role || Some(held) == follow.otherwise.as_ref()
                })
            };
            group.follow.as_ref().is_some_and(|f| !follows(f)).then_some("another role")
        }
    }
}

fn group(dice: &mut Dice, id: &GroupId, at: usize, groups: &[GroupId], names: &[NodeId]) -> Group {
    // Towards earlier groups only: the configuration refuses circles.
    let some = |many: usize, dice: &mut Dice| -> Vec<GroupId> {
        groups[..at].iter().filter(|_| dice.one_in(many)).cloned().collect()
    };
    let runs_with = some(9, dice);
    let starts_after = some(7, dice);
    let avoids = some(6, dice).into_iter().filter(|other| !runs_with.contains(other)).collect();
    let resource = Resource {
        id: "one".into(),
        agent: AgentRef { class: AgentClass::Own, name: "any".into() },
        params: SortedMap::new(),
        args: vec![],
        timeouts: Timeouts::default(),
        interval: Span::secs(10),
        may_rest: false,
        options: Default::default(),
        check: None,
        described_claims: Vec::new(),
        on_fail: OnFail::Restart,
        stateless: dice.one_in(3),
        observe_everywhere: dice.one_in(4),
    };
    let follow = dice.one_in(5).then(|| Follow {
        service: "pg".into(),
        role: dice.pick(&["primary", "standby"]).into(),
        otherwise: dice.one_in(2).then(|| "primary".into()),
    });
    let mut prefer: Vec<NodeId> = names.iter().filter(|_| dice.one_in(2)).cloned().collect();
    if dice.one_in(2) {
        prefer.reverse();
    }
    Group {
        only_preferred: !prefer.is_empty() && dice.one_in(6),
        prefer,
        failback: if dice.one_in(3) { Failback::Auto } else { Failback::Manual },
        on_disk_error: if dice.one_in(2) { OnDiskError::Move } else { OnDiskError::Stay },
        runs_with,
        avoids,
        starts_after,
        follow,
        priority: dice.below(3) as i32,
        unsafe_failover: dice.one_in(8),
        ..Group::new(id.clone(), vec![resource])
    }
}

/// Many groups with every kind of tie, after the death of a node.
pub(crate) fn crowd(groups: usize, nodes: usize) -> World {
    let mut world = World::random(0);
    let names: Vec<NodeId> = (0..nodes).map(|at| NodeId::new(&format!("n{at:02}"))).collect();
    let ids: Vec<GroupId> = (0..groups).map(|at| GroupId::new(&format!("g{at:05}"))).collect();
    let mut dice = Dice::new(7);
    world.cluster.nodes = names
        .iter()
        .map(|id| NodeSpec { id: id.clone(), links: vec![], voter: true, watchdog: None })
        .collect();
    world.cluster.groups = ids
        .iter()
        .enumerate()
        .map(|(at, id)| {
            let near = at.saturating_sub(3);
            let mut group = group(&mut dice, id, 0, &ids, &names);
            group.follow = None;
            group.starts_after = if at % 4 == 3 { vec![ids[near].clone()] } else { vec![] };
            group.avoids = if at % 10 == 0 && at > 0 { vec![ids[at - 1].clone()] } else { vec![] };
            group.runs_with = if at % 7 == 6 { vec![ids[at - 2].clone()] } else { vec![] };
            group
        })
        .collect();
    world.intents = Intents::default();
    (world.failures, world.stale_marks) = (SortedMap::new(), SortedMap::new());
    (world.grants, world.phases) = (SortedMap::new(), SortedMap::new());
    world.nodes = names.iter().map(|id| (id.clone(), NodeSituation::Online)).collect();
    world.nodes.insert(names[5].clone(), NodeSituation::Gone);
    for (at, id) in ids.iter().enumerate().filter(|(at, _)| at % 5 != 4) {
        world.grant(id, &names[at % nodes], GrantState::Held, GroupPhase::Running);
    }
    world
}
