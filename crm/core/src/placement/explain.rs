//! Explains each choice: why the group is on that node, or on none.

use super::admission::{Party, Refusal};
use super::facts::{Control, Facts, Hold, Stuck};
use super::families::colocated;
use super::index::{GroupIndex, NodeIndex};
use super::layout::Scope;
use super::migrations::{Pin, with_migration};
use super::node_reasons::Subject;
use super::obstacle::exclusion;
use super::optional_moves::{Wish, failbacks, grant};
use super::preference::ReadinessRank;
use super::roles::Roles;
use super::situation::StepCause;
use super::steps::Plan;
use crate::data::status::{Exclusion, NeedState, Obstacle, Reason};
use crate::types::id::{GroupId, NodeId};

impl Subject<'_, '_> {
    /// Which rule has decided.
    pub(super) fn reasons(&self, scope: Scope<'_, '_>, plan: &Plan) -> Vec<Reason> {
        let Subject { facts, now, group, .. } = *self;
        let state = &facts.groups[group];
        let owner = || facts.fixed_on(group).cloned().unwrap_or_default();
        let fixed_base = state.bases.iter().find(|base| facts.fixed_on(**base).is_some());

        let reason = match (state.control, fixed_base, now.next.node(group)) {
            (Control::Maintenance, ..) => Reason::Maintenance,
            (Control::Stopped, ..) => return stopped(facts, group),
            (Control::Stuck(Stuck::Joining), ..) => Reason::OwnerJoining { node: owner() },
            (Control::Stuck(Stuck::StopFailed), ..) => Reason::StopFailed { node: owner() },
            (Control::Stuck(Stuck::Silent), ..) => {
                Reason::OwnerNotProvedDead { node: owner(), state: Obstacle::Silent }
            }
            (Control::Stuck(Stuck::Unconfigured), ..) => {
                let state = Obstacle::Unconfigured;
                let confirm = Reason::ConfirmDead { nodes: vec![owner()] };
                return vec![Reason::OwnerNotProvedDead { node: owner(), state }, confirm];
            }
            (_, Some(base), _) => Reason::ColocatedCannotMove { group: self.name(*base) },
            (_, _, None) => return self.without_node(),
            (_, _, Some(node)) => return self.with_node(scope, plan, node),
        };
        vec![reason]
    }

    fn name(&self, group: GroupIndex) -> GroupId {
        self.facts.group_id(group).clone()
    }

    fn node_name(&self, node: NodeIndex) -> NodeId {
        self.facts.nodes[node].id.clone()
    }

    fn without_node(&self) -> Vec<Reason> {
        let Subject { facts, now, group, .. } = *self;
        let state = &facts.groups[group];
        if let Some(absent) = now.next.awaited.get(&group) {
            return vec![Reason::AwaitsPreferred { node: self.node_name(*absent) }];
        }
        let is_off = |base: &&GroupIndex| facts.groups[**base].control != Control::Placement;
        if let Some(base) = state.bases.iter().find(is_off) {
            return vec![Reason::ColocatedDown { group: self.name(*base) }];
        }

        // Each node's obstacle to the group, or else to a base or to a group that is beside those.
        let counts = |other| state.bases.contains(&other) || now.served.contains(&other);
        let groups = colocated(facts, group, counts);
        let excluded = Vec::from_iter(facts.nodes.indices().filter_map(|node| {
            let found = groups.iter().find_map(|member| {
                let obstacle = Roles::default().obstacle(facts, *member, node)?;
                Some((*member, obstacle))
            })?;
            Some(exclusion(facts, group, node, found))
        }));

        let advice = advice(facts, &excluded, group);
        let reason = match state.hold {
            Hold::Silence(node) => Reason::NoSuccessor { node: self.node_name(node), excluded },
            _ if state.bases.is_empty() => Reason::NoNode { excluded },
            _ => Reason::NoCommonNode { excluded },
        };
        [reason].into_iter().chain(advice).collect()
    }

    fn with_node(&self, scope: Scope<'_, '_>, plan: &Plan, node: NodeIndex) -> Vec<Reason> {
        let Subject { facts, now, group, party } = *self;
        let state = &facts.groups[group];
        let is_home = state.owned_by().or(facts.returns_to(group)) == Some(node);
        let cause = plan.step.targets().get(&group).filter(|(to, _)| *to == node && !is_home);
        let is_pinned = |member: &&GroupIndex| {
            matches!(plan.pins.get(*member), Some(Pin::Holds))
                && facts.pin(**member) == Some(facts.nodes[node].id)
        };
        let pinned = [group].iter().chain(&party.unit.groups).find(is_pinned).copied();

        let mut reasons = match (pinned, cause.map(|(_, cause)| cause)) {
            (Some(pinned), _) => {
                // The pin outlasts the move if `failback: auto` would undo it.
                let lasts = state.owned_by() == Some(node) && party.unit.fails_back(facts);
                let asked =
                    Reason::Migrated { group: self.name(pinned), node: self.node_name(node) };
                let lasting = lasts.then(|| Reason::Pinned { group: self.name(pinned) });
                [asked].into_iter().chain(lasting).collect()
            }
            (_, Some(StepCause::Failback))
                if state.primary.is_none() || party.unit.fails_back(facts) =>
            {
                vec![Reason::Failback { node: self.node_name(node) }]
            }
            (_, Some(StepCause::GivesWay(other))) if state.primary.is_none() => {
                let from =
                    state.owner().map_or(NodeId::new("its node"), |owner| self.node_name(owner));
                vec![Reason::Yields { node: from, group: other.clone() }]
            }
            _ if is_home => self.staying(scope, plan, node),
            _ => self.moving(node),
        };

        let mut needs = party.unit.groups.iter().flat_map(|member| facts.unmet(*member, node));
        if let Some(unmet) = needs.find(|unmet| unmet.state == NeedState::Failed) {
            reasons.push(Reason::NoBetterNode { node: self.node_name(node), unmet: unmet.clone() });
        }
        if let Some(other) = now.avoided_on(facts, &party.unit, node).next() {
            reasons.push(self.sharing(self.name(other)));
        }
        if facts.is_paused(node) {
            let text =
                format!("it waits for node {}, which may only be paused", self.node_name(node));
            reasons.push(Reason::Other { text });
        }
        if let Some(Pin::Waits(Some(other))) = plan.pins.get(&group) {
            reasons.push(self.waiting_for(*other));
        }
        reasons
    }

    fn staying(&self, scope: Scope<'_, '_>, plan: &Plan, node: NodeIndex) -> Vec<Reason> {
        let Subject { facts, now, group, party } = *self;
        let state = &facts.groups[group];
        if let Some(fault) = facts.waits_at_owner(group) {
            return vec![Reason::AwaitsExternalFault { fault: fault.to_owned() }];
        }
        if let Some(base) = state.bases.iter().find(|base| now.next.node(**base) != Some(node)) {
            return vec![Reason::ColocatedCannotMove { group: self.name(*base) }];
        }
        if state.owned_by().is_none() {
            let text = match state.requires.is_empty() {
                true => "it starts again on the same node",
                false => "it starts again after the group that it requires",
            };
            return vec![Reason::Other { text: text.to_owned() }];
        }

        // A node that the group prefers, and that could take it now.
        let mut preferred = party.unit.better_than(facts, node).iter().copied();
        let is_ready = |node| party.readiness_on(facts, node) == ReadinessRank::NoObjection;
        let better = preferred.find(|node| self.objection(*node).is_none() && is_ready(*node));
        let delay = better.and_then(|better| {
            // A node on which the group has just failed becomes fit again by time alone.
            let has_failed = party.groups().any(|group| facts.has_failed_on(group, better));
            let configured = facts.groups[party.unit.leader()].spec.failback_delay;
            party.unit.failback_wait(facts, better).or(has_failed.then_some(configured))
        });
        let mut reasons = vec![match (better.map(|better| self.node_name(better)), delay) {
            (Some(node), Some(delay)) if party.unit.fails_back(facts) => {
                Reason::FailbackDelayed { node, delay }
            }
            (Some(preferred), _) => Reason::StaysAway { preferred },
            (None, _) => Reason::Stays,
        }];

        // The same question as that of the failback, or of an operator who would move it back.
        let failback = failbacks(facts, now, &party.unit, node).next();
        let refusal = match (failback, better) {
            (Some(node), _) => {
                let party = Party::around(facts, now, party.unit.clone());
                grant(scope, &plan.step, &Wish { party, node, cause: StepCause::Failback }).err()
            }
            (None, Some(node)) if scope.family.members.len() > 1 && plan.under_way.is_none() => {
                with_migration(scope, &plan.step, group, node).err()
            }
            (None, _) => None,
        };
        let missing = now.missing_base(facts, group).filter(|base| !now.served.contains(base));
        let cannot_restart = |base| Refusal::BaseDown { group: "it".into(), base: self.name(base) };
        let refusal = refusal.or(missing.map(cannot_restart));
        match (refusal, failback.and(plan.under_way)) {
            (Some(refusal), _) => reasons.push(Reason::Other { text: refusal.to_string() }),
            (None, Some(other)) if other != group => reasons.push(self.waiting_for(other)),
            (None, _) => {}
        }
        reasons
    }

    /// Why the group leaves its owner, and why it goes to this node.
    fn moving(&self, to: NodeIndex) -> Vec<Reason> {
        let Subject { facts, group, party, .. } = *self;
        let state = &facts.groups[group];
        let node = self.node_name(to);
        let leaves = |from, found| Reason::Leaves(exclusion(facts, group, from, found));

        let mut left = None;
        if let Hold::Silence(from) = state.hold {
            left = Some(match state.spec.early_takeover {
                true => leaves(from, (group, Obstacle::Silent)),
                false => Reason::MovesUnfenced { node: self.node_name(from) },
            });
        } else if let Some(from) = state.owned_by() {
            let mut here =
                party.groups().filter(|member| facts.groups[*member].owned_by() == Some(from));
            let lost = here.clone().find_map(|member| Some((member, facts.lost_copy(member)?)));
            let fault = here.find_map(|member| facts.waits_at_owner(member));
            left = match (self.objection(from), lost, fault) {
                (Some(found), ..) => Some(leaves(from, found)),
                (_, Some((of, reason)), _) => {
                    let found = (of, Obstacle::BadCopy { reason: reason.to_owned() });
                    return vec![leaves(from, found), Reason::GoodCopy { node }];
                }
                (.., Some(fault)) => {
                    let found = (group, Obstacle::ExternalFault { fault: fault.into() });
                    return vec![leaves(from, found)];
                }
                _ => self.other_cause_to_leave(from),
            };
        }
        if party.unit.groups.iter().any(|member| facts.groups[*member].held_on() == Some(to)) {
            return vec![Reason::JoinsColocated];
        }

        let role = state.spec.follow.as_ref().zip(Roles::default().wanted(facts, group));
        let is_only =
            || facts.nodes.indices().all(|other| other == to || self.objection(other).is_some());
        let preference = party.unit.prefer.iter().position(|preferred| *preferred == to);
        let chosen = match (role, preference) {
            (Some((follow, role)), _) => {
                Reason::FollowsRole { node, service: follow.service.clone(), role: role.into() }
            }
            (None, Some(0)) => Reason::FirstChoice { node },
            (None, Some(_)) => Reason::BestPreferred { node },
            _ if is_only() => Reason::OnlyNode { node },
            _ if party.unit.prefer.is_empty() => Reason::FewestGroups { node },
            _ => Reason::NoPreferredNode { node },
        };
        left.into_iter().chain([chosen]).collect()
    }

    fn other_cause_to_leave(&self, from: NodeIndex) -> Option<Reason> {
        let Subject { facts, now, party, .. } = *self;
        let node = self.node_name(from);
        if let Some(failed) = party.groups().find(|group| facts.has_failed_on(*group, from)) {
            let text = format!("it leaves {node}, where {} has failed", self.name(failed));
            return Some(Reason::Other { text });
        }
        match now.avoided_on(facts, &party.unit, from).next() {
            Some(other) => Some(Reason::Yields { node, group: self.name(other) }),
            None => (party.unit.groups.len() > 1).then_some(Reason::LeavesForColocated { node }),
        }
    }

    fn sharing(&self, group: GroupId) -> Reason {
        let Subject { facts, now, party, .. } = *self;
        let is_free = |node: NodeIndex| {
            self.objection(node).is_none()
                && now.avoided_on(facts, &party.unit, node).next().is_none()
        };
        if !facts.nodes.indices().any(is_free) {
            return Reason::SharesNode { group };
        }
        let text = format!("it shares its node with {group}, which it avoids, until one may move");
        Reason::Other { text }
    }

    fn waiting_for(&self, other: GroupIndex) -> Reason {
        let text = format!("its move waits while group {} starts or stops", self.name(other));
        Reason::Other { text }
    }
}

fn stopped(facts: &Facts<'_>, group: GroupIndex) -> Vec<Reason> {
    let all = facts.situation.intents.cluster_stopped;
    let stopped = if all { Reason::ClusterStopped } else { Reason::Stopped };
    let (owner, state) = match facts.groups[group].hold {
        Hold::Stuck { owner, why: Stuck::Silent, .. } => (owner, Obstacle::Silent),
        Hold::Stuck { owner, why: Stuck::Joining, .. } => (owner, Obstacle::Joining),
        Hold::Stuck { owner, why: Stuck::StopFailed, .. } => (owner, Obstacle::StopFailed),
        Hold::Stuck { owner, why: Stuck::Unconfigured, .. } => (owner, Obstacle::Unconfigured),
        Hold::Silence(owner) => (facts.nodes[owner].id, Obstacle::Silent),
        _ => return vec![stopped],
    };
    vec![stopped, Reason::MayStillRun { node: owner.clone(), state }]
}

/// The commands that help a group for which no node is left.
fn advice(facts: &Facts<'_>, excluded: &[Exclusion], group: GroupIndex) -> Vec<Reason> {
    let retried = excluded.iter().rev().find_map(|found| match &found.obstacle {
        Obstacle::Failed { group, .. } => Some(Reason::RetriedLater { group: group.clone() }),
        _ => None,
    });
    let has_stale_copy =
        excluded.iter().any(|found| matches!(found.obstacle, Obstacle::Stale { .. }));
    let id = facts.group_id(group);
    let promote = has_stale_copy.then(|| match facts.situation.cluster.managed_by(id) {
        Some(_) => Reason::Other {
            text: format!(
                "if the newer copy is lost for good, `crm service promote {id} NODE` serves an \
                 older one"
            ),
        },
        None => Reason::OnlyStaleCopies,
    });
    retried.into_iter().chain(promote).collect()
}
