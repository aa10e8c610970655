//! The coordinator's input to placement: the state of each node, and the nodes' reports.

use super::move_checks::delay_moves;
use super::planned_moves::Scene;
use super::stop_proof::{MayRun, may_run};
use crate::consensus::View;
use crate::data::packet::{Eligibility, GroupPhase, Report};
use crate::data::readiness::Readiness;
use crate::data::record::{GrantState, Record};
use crate::data::status::Reason;
use crate::local_groups::LocalGroups;
use crate::membership::peer::Peer;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{
    FaultDuration, NeedsSituation, NodeSituation, Placement, Situation, Steps, is_exclusive, place,
};
use crate::planning::copies::complete_copies::update_complete_copies;
use crate::planning::copies::hung_disks::{kept_until_reboot, nodes_to_reboot};
use crate::planning::copies::last_good_copy::Kept;
use crate::planning::databases::managed_services::elect_primaries;
use crate::planning::edits::handovers::held_up;
use crate::planning::requests::Question;
use crate::planning::voters::watchdog_proof::is_proved_reset;
use crate::planning::{Effect, Planner};
use crate::readiness::schedule::ReadinessChecks;
use crate::replication::primary_candidates::Election;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId, ServiceId, Stamp};
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// What the coordinator knows at the beginning of one plan.
pub(crate) struct Survey {
    pub(crate) nodes: SortedMap<NodeId, NodeSituation>,
    pub(crate) may_run: MayRun,
    elections: SortedMap<GroupId, Election>,
    external_faults: SortedMap<GroupId, FaultDuration>,
    needs: NeedsSituation,
    pub(crate) to_reboot: SortedMap<NodeId, String>,
    questions: Vec<Question>,
}

/// The parts of placement's [`Situation`] that are not in the record. Commands use the last ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inputs {
    nodes: SortedMap<NodeId, NodeSituation>,
    paused: SortedSet<NodeId>,
    guarded: SortedSet<GroupId>,
    held_up: SortedMap<GroupId, GroupId>,
    phases: SortedMap<GroupId, GroupPhase>,
    eligible: SortedMap<GroupId, SortedMap<NodeId, Eligibility>>,
    external_faults: SortedMap<GroupId, FaultDuration>,
    retried: SortedMap<GroupId, SortedSet<NodeId>>,
    restarting: SortedSet<GroupId>,
    to_reboot: SortedMap<NodeId, String>,
    kept: SortedMap<GroupId, NodeId>,
    needs: NeedsSituation,
    unready: SortedMap<GroupId, SortedMap<NodeId, Readiness>>,
    roles: SortedMap<ServiceId, SortedMap<NodeId, String>>,
}

impl Inputs {
    fn situation<'a>(
        &'a self,
        record: &'a Record,
        cluster: &'a Cluster,
        steps: &'a Steps,
    ) -> Situation<'a> {
        static NO_STALE_MARKS: SortedMap<GroupId, SortedMap<NodeId, String>> = SortedMap::new();
        Situation {
            cluster,
            intents: &record.intents,
            failures: &record.failures,
            stale_marks: if Rule::StaleMarkIsHeeded.holds() {
                &record.stale_marks
            } else {
                &NO_STALE_MARKS
            },
            grants: &record.grants,
            retired: &record.retired,
            nodes: &self.nodes,
            paused: &self.paused,
            guarded: &self.guarded,
            held_up: &self.held_up,
            phases: &self.phases,
            eligible: &self.eligible,
            external_faults: &self.external_faults,
            retried: &self.retried,
            restarting: &self.restarting,
            to_reboot: &self.to_reboot,
            kept: &self.kept,
            needs: &self.needs,
            unready: &self.unready,
            roles: &self.roles,
            steps,
        }
    }
}

impl Planner {
    /// Gathers the input of placement, and updates the ledgers and the stale marks in `next`.
    pub(crate) fn survey(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
        out: &mut Outbox<Effect>,
    ) -> Survey {
        let mut questions = self.unmark_current_copies(view, local, next, cluster, out);
        questions.extend(self.update_guards(view, local, next, cluster));

        let nodes = situations(view, next, cluster);
        update_complete_copies(view, local, next, cluster, &nodes, out);
        let mut to_reboot = nodes_to_reboot(view, local);
        to_reboot.extend(updating_nodes(view, local));
        self.replica_lag.drop_lagging_replicas(view, local, next, cluster, out);
        self.plan_again_at(self.replica_lag.next_due());
        let elections = elect_primaries(view, local, next, cluster, &nodes, &to_reboot, out);
        let external_faults = self.external_faults(view, local, next);
        let may_run = may_run(view, local, &nodes, cluster);
        let needs = self.needs_situation(view, local, next, cluster, &nodes, out);
        Survey { nodes, may_run, elections, external_faults, needs, to_reboot, questions }
    }

    /// The situation of the last placement, with this record. `None` before the first one.
    pub(crate) fn situation<'a>(
        &'a self,
        record: &'a Record,
        cluster: &'a Cluster,
    ) -> Option<Situation<'a>> {
        Some(self.inputs.as_ref()?.situation(record, cluster, &self.placement.steps))
    }

    /// Where each group should be, without the moves that still need a check of the data.
    pub(crate) fn place_groups(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        readiness: &ReadinessChecks,
        next: &Record,
        cluster: &Cluster,
        survey: &Survey,
        out: &mut Outbox<Effect>,
    ) -> Placement {
        let reports = local.reports(view);
        let unchecked = unchecked_copies(&reports, next, cluster, &survey.nodes, &self.redefined);
        let mut inputs = self.inputs(view, local, readiness, next, cluster, survey);

        // The order of the nodes' first answers must not decide where a group starts. No grant is
        // given before all of them have come (R22).
        for (group, node) in &unchecked {
            let assumed = Eligibility { eligible: Some(true), reason: String::new() };
            inputs.eligible.entry((*group).clone()).or_default().insert((*node).clone(), assumed);
        }

        let scene = Scene { view, local, cluster };
        self.shutdown_waits.update(scene, next);
        self.plan_again_at(self.shutdown_waits.next_due());
        let mut placement = self.place_with_kept_groups(scene, next, survey, &mut inputs);
        self.shutdown_waits.log_waits(&inputs.kept, out);
        self.inputs = Some(Arc::new(inputs));

        for (group, choice) in &mut placement.groups {
            choice.wait |= survey.elections.get(group).is_some_and(|election| !election.is_final);
            if let Some(node) = &choice.node
                && unchecked.contains(&(group, node))
                && !choice.wait
            {
                let text = format!("it waits until node {node} has checked its copy of the data");
                choice.reason.0.push(Reason::Other { text });
                (choice.wait, choice.move_is_delayed) = (true, true);
            }
        }
        self.explain_given_up_moves(view, local, next, &mut placement);
        self.time_failbacks(view.env, cluster, &survey.needs, &placement);

        let of_disks = self.find_successors(view, local, next, cluster, &placement, out);
        let (of_moves, mut delays) = self.unconfirmed_moves(scene, next, &survey.nodes, &placement);
        delays.extend(self.unconfirmed_switchovers(scene, next, &placement));
        delays.extend(self.check_own_moves(view, local, next, cluster, &placement, out));
        delay_moves(view, local, next, cluster, delays, &mut placement);

        let questions = [survey.questions.clone(), of_disks, of_moves].concat();
        self.request_data_checks(view.env, questions, out);
        placement
    }

    /// Places the groups. If that would leave one down only because its node is to be emptied, the
    /// groups are placed again, and that one may stay.
    fn place_with_kept_groups(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        survey: &Survey,
        inputs: &mut Inputs,
    ) -> Placement {
        let (cluster, steps) = (scene.cluster, &self.placement.steps);
        let first = place(&inputs.situation(next, cluster, steps));
        let mut kept = kept_until_reboot(next, &survey.to_reboot, &first);
        let shutdowns = &self.shutdown_waits;
        kept.extend(self.last_good_copies.kept_groups(scene, next, survey, shutdowns, &first));
        if kept.is_empty() {
            return first;
        }

        inputs.kept = kept.iter().map(|(id, kept)| (id.clone(), kept.node.clone())).collect();
        let mut placement = place(&inputs.situation(next, cluster, steps));
        for (id, Kept { node, reason }) in kept {
            if let Some(choice) = placement.groups.get_mut(&id)
                && choice.node == Some(node)
            {
                choice.reason = reason;
            }
        }
        placement
    }

    fn inputs(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        readiness: &ReadinessChecks,
        next: &Record,
        cluster: &Cluster,
        survey: &Survey,
    ) -> Inputs {
        let reports = local.reports(view);
        let mut eligible: SortedMap<GroupId, SortedMap<NodeId, Eligibility>> = SortedMap::new();
        let mut roles: SortedMap<_, SortedMap<NodeId, String>> = SortedMap::new();
        for (name, report) in &reports {
            for (group, answer) in &report.eligible {
                eligible.entry(group.clone()).or_default().insert((*name).clone(), answer.clone());
            }
            for (service, state) in &report.services {
                // The readers leave a standby before a rollout restarts it.
                let restart = next.intents.rolling.get(&GroupId::new(service.as_str()));
                let restarts = restart.is_some_and(|restart| restart.nodes.first() == Some(*name));
                if !restarts && let Some(role) = &state.role {
                    roles.entry(service.clone()).or_default().insert((*name).clone(), role.clone());
                }
            }
        }
        for (question, objection) in self.disk_prechecks() {
            if let Some(reason) = objection.cloned() {
                let refusal = Eligibility { eligible: Some(false), reason };
                eligible.entry(question.group).or_default().insert(question.asked, refusal);
            }
        }
        // R46: the standby may have begun a new generation, which a running copy would not notice.
        for (group, guard) in next.guards.iter().filter(|(_, guard)| guard.is_displaced()) {
            let reason = "it has not stopped the group since it lost it".to_owned();
            let refusal = Eligibility { eligible: Some(false), reason };
            eligible.entry(group.clone()).or_default().insert(guard.owner.clone(), refusal);
        }
        for (group, election) in &survey.elections {
            eligible.insert(group.clone(), election.eligible.clone());
        }

        // A node that has not applied the last edit or command vouches for nothing yet.
        let mut unready = readiness.unready_nodes(view, local, cluster, next);
        for (node, _) in reports.iter().filter(|(_, report)| report.applied < self.instructed) {
            for group in cluster.groups.iter().filter(|group| next.owner(&group.id) != Some(node)) {
                let nodes = unready.entry(group.id.clone()).or_default();
                nodes.entry((*node).clone()).or_insert(Readiness::Pending);
            }
        }
        for (group, node) in awaited_standbys(&reports, next, cluster) {
            let nodes = unready.entry(group.clone()).or_default();
            nodes.entry(node.clone()).or_insert(Readiness::Pending);
        }

        Inputs {
            restarting: self.restarting_services(next),
            nodes: survey.nodes.clone(),
            paused: self.paused_nodes(view, next, &survey.nodes),
            guarded: self.due_takeovers(view, local, next),
            held_up: held_up(next, cluster),
            phases: phases(view, local, next, cluster, &self.redefined),
            eligible,
            external_faults: survey.external_faults.clone(),
            retried: self.retried(view.env.now),
            to_reboot: survey.to_reboot.clone(),
            kept: SortedMap::new(),
            needs: survey.needs.clone(),
            unready,
            roles,
        }
    }

    /// R40: the nodes that are silent for less than the tolerated pause, and those that have not
    /// had the time to join a new coordinator.
    fn paused_nodes(
        &mut self,
        view: View<'_>,
        next: &Record,
        nodes: &SortedMap<NodeId, NodeSituation>,
    ) -> SortedSet<NodeId> {
        let (deadtime, mut paused) = (view.env.timing.deadtime, SortedSet::new());
        for (name, peer) in view.peers() {
            if next.intents.leaving.contains(name) {
                continue;
            }
            let until = match nodes.get(name) {
                None | Some(NodeSituation::Online | NodeSituation::Gone) => None,
                Some(_) if peer.alive => {
                    let elected = view.coordinating().map(|term| term.elected);
                    elected.map(|at| at.max(peer.alive_since) + deadtime)
                }
                Some(_) => peer.heard.map(|heard| heard + deadtime + view.pause_of(name)),
            };
            if until > Some(view.env.now) {
                paused.insert(name.clone());
                self.plan_again_at(until);
            }
        }
        paused
    }
}

/// R44: the nodes whose update command still runs, even if its run has ended.
fn updating_nodes(view: View<'_>, local: &LocalGroups) -> Vec<(NodeId, String)> {
    let nodes = local.reports(view).into_iter().filter(|(_, report)| report.is_updating);
    nodes.map(|(node, _)| (node.clone(), "its update is still running".to_owned())).collect()
}

/// The state of every configured node, and of every other one that still owns a group.
pub(crate) fn situations(
    view: View<'_>,
    next: &Record,
    cluster: &Cluster,
) -> SortedMap<NodeId, NodeSituation> {
    let mut nodes: SortedMap<NodeId, NodeSituation> = SortedMap::new();
    for node in &cluster.nodes {
        let situation = if node.id == view.env.id {
            NodeSituation::Online
        } else {
            view.peers()
                .get(&node.id)
                .map_or(NodeSituation::Joining, |peer| situation_of(view, &node.id, peer, next))
        };
        nodes.insert(node.id.clone(), situation);
    }

    // An owner that is no longer configured. Its groups are stopped there normally.
    for owner in next.grants.values().map(|grant| &grant.owner) {
        if !nodes.contains_key(owner) {
            let situation = view
                .peers()
                .get(owner)
                .map_or(NodeSituation::Lost, |peer| situation_of(view, owner, peer, next));
            nodes.insert(owner.clone(), situation);
        }
    }
    nodes
}

fn situation_of(view: View<'_>, name: &NodeId, peer: &Peer, record: &Record) -> NodeSituation {
    if peer.is_proved_dead() || is_proved_reset(view, name) {
        return NodeSituation::Gone;
    }

    let in_initdead = view.env.now.since(view.env.started) < view.env.timing.initdead;
    let owns = record.grants.values().any(|grant| grant.owner == *name);
    if owns && view.has_given_way(name) {
        return NodeSituation::Gone;
    }
    if peer.alive {
        // A report names the record that it was made under, and comes at once.
        let has_applied = peer.report.as_ref().is_some_and(|report| {
            report.applied.epoch == view.stored().epoch && report.applied != Stamp::default()
        });
        if has_applied && !peer.forked {
            return NodeSituation::Online;
        }
        let just_elected = view
            .coordinating()
            .is_some_and(|term| view.env.now.since(term.elected) < view.env.timing.deadtime);
        let soon = (in_initdead || just_elected) && !owns && !peer.forked;
        return if soon { NodeSituation::Awaited } else { NodeSituation::Joining };
    }

    if peer.heard.is_none() && in_initdead && !owns {
        NodeSituation::Awaited
    } else {
        NodeSituation::Lost
    }
}

/// The replicated groups without an owner, each with the online nodes that have yet to check it.
fn unchecked_copies<'a>(
    reports: &SortedMap<&'a NodeId, &Report>,
    next: &Record,
    cluster: &'a Cluster,
    nodes: &SortedMap<NodeId, NodeSituation>,
    redefined: &SortedMap<GroupId, Stamp>,
) -> Vec<(&'a GroupId, &'a NodeId)> {
    let mut unchecked = Vec::new();
    for group in &cluster.groups {
        let id = &group.id;
        if !group.has_copies() || next.owner(id).is_some() || cluster.managed_by(id).is_some() {
            continue;
        }
        for (node, report) in reports {
            let lacks_edit = redefined.get(id).is_some_and(|edited| report.applied < *edited);
            let state = report.groups.get(id);
            let is_unknown =
                lacks_edit || state.is_none_or(|state| state.phase == GroupPhase::Unknown);
            let has_answered =
                report.eligible.get(id).is_some_and(|answer| answer.eligible.is_some());
            if is_unknown && !has_answered && nodes.get(*node) == Some(&NodeSituation::Online) {
                unchecked.push((id, *node));
            }
        }
    }
    unchecked
}

/// The groups that follow a standby, each with the nodes on which one is just coming up.
fn awaited_standbys<'a>(
    reports: &SortedMap<&'a NodeId, &Report>,
    next: &Record,
    cluster: &'a Cluster,
) -> Vec<(&'a GroupId, &'a NodeId)> {
    let mut awaited = Vec::new();
    for service in cluster.managed() {
        let Some(primary) = next.owner(&service.group_id()) else { continue };
        for (node, report) in reports.iter().filter(|(node, _)| **node != primary) {
            let copy = report.copies.get(&service.id);
            if copy.is_some_and(|copy| !copy.streams && copy.problem.is_none()) {
                let readers = cluster.followers(service.id.as_str()).filter(|group| {
                    group.follow.as_ref().is_some_and(|follow| !is_exclusive(&follow.role))
                });
                awaited.extend(readers.map(|group| (&group.id, *node)));
            }
        }
    }
    awaited
}

/// The phase of each granted group on its owner.
fn phases(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    cluster: &Cluster,
    redefined: &SortedMap<GroupId, Stamp>,
) -> SortedMap<GroupId, GroupPhase> {
    let mut phases = SortedMap::new();
    for (group, grant) in &next.grants {
        let report = local.last_report(view, &grant.owner);
        let phase = report.and_then(|report| report.groups.get(group)).map(|state| state.phase);
        // R17: a daemon that began a moment ago has not asked for the role yet. That is no
        // evidence against a running group.
        let follow = cluster.group(group).and_then(|group| group.follow.as_ref());
        let service = follow.and_then(|follow| cluster.service(&follow.service));
        let role_is_unreported = service.is_some_and(|service| {
            service.tells_role_on(&grant.owner)
                && report.is_some_and(|report| !report.services.contains_key(&service.id))
        });
        let role = service.and_then(|service| report?.services.get(&service.id)?.role.as_ref());
        let lacks_role = service.is_some() && !role_is_unreported && role.is_none();

        let is_older_than = |stamp: Stamp| report.is_some_and(|report| report.applied < stamp);
        let lacks_edit = redefined.get(group).is_some_and(|edited| is_older_than(*edited));
        let lacks_stop_order = grant.state == GrantState::Ending && is_older_than(grant.since);
        let has_bases = || cluster.group(group).is_some_and(|spec| !spec.starts_after.is_empty());

        let phase = match phase {
            Some(GroupPhase::Running) if role_is_unreported => None,
            // R36: that says nothing about its new definition.
            Some(GroupPhase::Running) if lacks_edit => Some(GroupPhase::Starting),
            // R38: it may have started since that report, so its bases have to wait.
            Some(GroupPhase::Stopped) if lacks_stop_order && has_bases() => {
                Some(GroupPhase::Stopping)
            }
            // An owner without the role repairs nothing, so waiting would never end. The group
            // counts as partly started, and is stopped like one that runs.
            Some(GroupPhase::Unknown) if lacks_role => Some(GroupPhase::Starting),
            phase => phase,
        };
        phases.insert(group.clone(), phase.unwrap_or(GroupPhase::Unknown));
    }
    phases
}
