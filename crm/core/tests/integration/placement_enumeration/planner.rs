//! Asks placement about a state. No other file of the enumeration uses the core.

use super::layout::{Follows, Layout, MAX, OnNeedFailure, PRIMARY, Spec};
use super::set::Set;
use super::state::{Phase, Presence, Role, State};
use crate::managed_service::managed_service;
use crm_collections::SortedMap;
use crm_core::data::packet::{Eligibility, GroupPhase};
use crm_core::data::record::{Failures, Grant, GrantState, Intents, Maintenance};
use crm_core::data::status::{NeedState, UnmetNeed};
use crm_core::model::*;
use crm_core::placement::{
    Hold, NeedsSituation, NodeSituation, Placement, Situation, Steps, apply_holds, place,
};
use crm_core::types::id::{Epoch, GroupId, NodeId, ServiceId, Stamp};
use crm_core::types::time::Span;

pub(super) const NODE_NAMES: [&str; MAX] = ["n1", "n2", "n3"];
const NEED: &str = "proxy";

/// The part of placement's choice for one group that decides its grant.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Choice {
    pub(super) node: Option<usize>,
    pub(super) wait: bool,
    pub(super) stops_later: bool,
    pub(super) stops_for_a_base: bool,
    pub(super) ends_pin: bool,
}

pub(super) type Answer = [Choice; MAX];

impl Choice {
    /// The node that is to hold its grant.
    pub(super) fn wanted(&self) -> Option<usize> {
        self.node.filter(|_| !self.stops_for_a_base)
    }
}

pub(super) struct Reply {
    pub(super) answer: Answer,
    /// For each running group that is to leave its node: the answer if that move is held back.
    pub(super) held: Vec<(usize, Answer)>,
    /// The memory of the next state.
    pub(super) memory: usize,
}

pub(super) struct Planner<'a> {
    layout: &'a Layout,
    cluster: Cluster,
    /// Everything that placement has asked to remember. `State::memory` is a position in it.
    memories: Vec<Steps>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(layout: &'a Layout) -> Planner<'a> {
        Planner { layout, cluster: cluster(layout), memories: vec![Default::default()] }
    }

    pub(super) fn ask(&mut self, state: &State) -> Reply {
        let intents = self.intents(state);
        let (grants, phases) = self.grants(state);
        let failure = || Failures { count: 1, reason: String::new(), stop_failed: false };
        let paused = self.layout.nodes.filter(|it| state.nodes[it].presence == Presence::Paused);
        let placement = place(&Situation {
            cluster: &self.cluster,
            nodes: &self.per_node(self.layout.nodes, |node| situation(state.nodes[node].presence)),
            intents: &intents,
            failures: &self.per_group(|group| {
                let failed = state.groups[group].failed;
                (!failed.is_empty()).then(|| self.per_node(failed, |_| failure()))
            }),
            grants: &grants,
            phases: &phases,
            eligible: &self.eligible(state),
            needs: &self.needs(state),
            roles: &self.roles(state),
            retried: &self.per_group(|group| {
                let tried = state.groups[group].tried;
                (!tried.is_empty()).then(|| tried.iter().map(|node| self.node(node)).collect())
            }),
            paused: &paused.iter().map(|node| self.node(node)).collect(),
            steps: &self.memories[state.memory],
            restarting: &Default::default(),
            stale_marks: &Default::default(),
            retired: &Default::default(),
            held_up: &Default::default(),
            external_faults: &Default::default(),
            to_reboot: &Default::default(),
            kept: &Default::default(),
            guarded: &Default::default(),
            unready: &Default::default(),
        });

        let answer = self.answer(&placement);
        let serving = self.per_group(|group| {
            let is_serving = state.runs(group) && !state.groups[group].is_stopped;
            state.home(group).filter(|_| is_serving).map(|node| self.node(node))
        });
        let mut held = Vec::new();
        for (group, Group { id, .. }) in self.cluster.groups.iter().enumerate() {
            if serving.contains_key(id) && answer[group].node != state.home(group) {
                let (holds, serving) =
                    (vec![(id.clone(), Hold::NoTarget)], |id: &_| serving.get(id));
                let placement = apply_holds(
                    placement.clone(),
                    holds,
                    &self.cluster,
                    &intents,
                    &grants,
                    serving,
                );
                held.push((group, self.answer(&placement)));
            }
        }

        let known = self.memories.iter().position(|steps| steps == placement.steps());
        let memory = known.unwrap_or_else(|| {
            self.memories.push(placement.steps().clone());
            self.memories.len() - 1
        });
        Reply { answer, held, memory }
    }

    fn answer(&self, placement: &Placement) -> Answer {
        let mut answer = Answer::default();
        for (group, spec) in self.cluster.groups.iter().enumerate() {
            let choice = &placement.groups()[&spec.id];
            answer[group] = Choice {
                node: self.cluster.nodes.iter().position(|it| Some(&it.id) == choice.node.as_ref()),
                wait: choice.wait,
                stops_later: choice.stops_after.is_some(),
                stops_for_a_base: choice.stops_for.is_some(),
                ends_pin: choice.pin_finished.is_some(),
            };
        }
        answer
    }

    fn node(&self, node: usize) -> NodeId {
        self.cluster.nodes[node].id.clone()
    }

    fn per_node<T>(&self, nodes: Set, value: impl Fn(usize) -> T) -> SortedMap<NodeId, T> {
        nodes.iter().map(|node| (self.node(node), value(node))).collect()
    }

    fn per_group<T>(&self, value: impl Fn(usize) -> Option<T>) -> SortedMap<GroupId, T> {
        let mut values = SortedMap::new();
        for (group, spec) in self.cluster.groups.iter().enumerate() {
            if let Some(value) = value(group) {
                values.insert(spec.id.clone(), value);
            }
        }
        values
    }

    fn online(&self, state: &State) -> Set {
        self.layout.nodes.filter(|node| state.nodes[node].presence == Presence::Online)
    }

    fn intents(&self, state: &State) -> Intents {
        let mut intents = Intents::default();
        for (group, spec) in state.groups.iter().zip(&self.cluster.groups) {
            if group.is_stopped {
                intents.stopped.insert(spec.id.clone());
            }
            if group.is_maintained {
                intents.maintained.insert(spec.id.clone(), Maintenance { lasts: None });
            }
            if let Some(node) = group.pin {
                intents.pins.insert(spec.id.clone(), self.node(node));
            }
        }
        for node in self.layout.nodes.filter(|node| state.nodes[node].is_standby) {
            intents.standby.insert(self.node(node));
        }
        intents
    }

    fn grants(&self, state: &State) -> (SortedMap<GroupId, Grant>, SortedMap<GroupId, GroupPhase>) {
        let grants = self.per_group(|group| {
            let grant = state.groups[group].grant?;
            let since = Stamp { epoch: Epoch(1), version: grant.arrival as u64 + 1 };
            let state = if grant.is_ending { GrantState::Ending } else { GrantState::Held };
            Some(Grant { state, ..Grant::held(self.node(grant.node), since) })
        });
        let phases = self.per_group(|group| {
            let grant = state.groups[group].grant?;
            Some(match grant.phase {
                _ if state.nodes[grant.node].presence == Presence::Dead => GroupPhase::Unknown,
                Phase::Stopped => GroupPhase::Stopped,
                Phase::Starting => GroupPhase::Starting,
                Phase::Running => GroupPhase::Running,
                Phase::Stopping => GroupPhase::Stopping,
                Phase::Failed => GroupPhase::Failed,
            })
        });
        (grants, phases)
    }

    fn eligible(&self, state: &State) -> SortedMap<GroupId, SortedMap<NodeId, Eligibility>> {
        let word = |node| Eligibility {
            eligible: Some(state.may_be_primary(node)),
            reason: String::new(),
        };
        self.per_group(|group| {
            self.layout.is_primary(group).then(|| self.per_node(self.online(state), word))
        })
    }

    fn needs(&self, state: &State) -> NeedsSituation {
        let failed =
            || UnmetNeed { need: NEED.into(), state: NeedState::Failed, reason: "".into() };
        let unmet = |node: usize| Vec::from_iter(state.nodes[node].lacks_need.then(failed));
        let unmet = self.per_group(|group| {
            self.layout.groups[group].need.map(|_| self.per_node(self.online(state), unmet))
        });
        NeedsSituation { unmet, ..NeedsSituation::default() }
    }

    fn roles(&self, state: &State) -> SortedMap<ServiceId, SortedMap<NodeId, String>> {
        let name = |node: usize| match state.nodes[node].role {
            Some(Role::Primary) => "primary".to_owned(),
            _ => "standby".to_owned(),
        };
        let holders = self.layout.nodes.filter(|node| state.nodes[node].role.is_some());
        let services = self.cluster.services.iter();
        services.map(|service| (service.id.clone(), self.per_node(holders, name))).collect()
    }
}

fn situation(presence: Presence) -> NodeSituation {
    match presence {
        Presence::Online => NodeSituation::Online,
        Presence::Paused | Presence::Silent => NodeSituation::Lost,
        Presence::Dead => NodeSituation::Gone,
    }
}

fn cluster(layout: &Layout) -> Cluster {
    let nodes: Vec<NodeId> = layout.nodes.iter().map(|node| NODE_NAMES[node].into()).collect();
    let service = service(&layout.groups[PRIMARY], &nodes);
    let mut groups: Vec<Group> =
        layout.groups.iter().map(|spec| group(layout, spec, &service)).collect();
    if layout.has_primary {
        // The group of a managed service lists all its nodes, the preferred one first.
        let others = nodes.iter().filter(|node| !service.policy.prefer.contains(node));
        groups[PRIMARY].prefer.extend(others.cloned());
        groups[PRIMARY].only_preferred = true;
    }

    let node = |id| NodeSpec { id, links: vec![], voter: true, watchdog: None };
    Cluster {
        name: "enumerated".into(),
        nodes: nodes.into_iter().map(node).collect(),
        witness: None,
        witness_store: None,
        timing: Timing::default(),
        fencing: Fencing::Devices {
            devices: SortedMap::new(),
            delay: Span::ZERO,
            fixed: true,
            longest_turn: Span::ZERO,
        },
        tiebreak_ping: None,
        power_on_after_fencing: false,
        checks: Vec::new(),
        groups,
        services: Vec::from_iter(layout.has_primary.then_some(service)),
        operators: vec![],
        everywhere: Vec::new(),
        operate_only: Vec::new(),
        reset_connections: Default::default(),
        planned: Default::default(),
        risks: Vec::new(),
        readiness: Default::default(),
    }
}

fn preferred(spec: &Spec) -> Vec<NodeId> {
    Vec::from_iter(spec.prefer.map(|node| NODE_NAMES[node].into()))
}

fn failback(spec: &Spec) -> Failback {
    if spec.fails_back { Failback::Auto } else { Failback::Manual }
}

/// Placement does not look at what a resource does, so each group has the service's server.
fn group(layout: &Layout, spec: &Spec, service: &Service) -> Group {
    let ids = |groups: Set| groups.iter().map(|it| layout.groups[it].name.into()).collect();
    let follow = |follows| Follow {
        service: service.id.clone(),
        role: if follows == Follows::Primary { "primary" } else { "standby" }.into(),
        otherwise: (follows == Follows::StandbyOtherwisePrimary).then(|| "primary".into()),
    };
    Group {
        prefer: preferred(spec),
        failback: failback(spec),
        runs_with: ids(spec.runs_with),
        starts_after: ids(spec.starts_after),
        requires: ids(spec.requires),
        avoids: ids(spec.avoids),
        follow: spec.follows.map(follow),
        needs: Vec::from_iter(spec.need.map(|_| NEED.to_owned())),
        stops_on_need_failure: spec.need == Some(OnNeedFailure::Stop),
        ..Group::new(spec.name.into(), vec![service.server()])
    }
}

fn service(spec: &Spec, nodes: &[NodeId]) -> Service {
    let policy = RolePolicy {
        prefer: preferred(spec),
        failback: failback(spec),
        failback_delay: Span::ZERO,
        ..RolePolicy::default()
    };
    managed_service(spec.name, nodes, policy)
}
