//! Gathers the input of placement from the nodes' reports and from the other folders.

use super::Planner;
use crate::data::packet::{Eligibility, GroupPhase, Report};
use crate::data::readiness::Readiness;
use crate::data::record::{GrantState, Record};
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{FaultDuration, NeedsSituation, NodeSituation, Objection, is_exclusive};
use crate::planning::copies::{
    due_takeovers, mark_doubtful_copies, nodes_to_reboot, update_complete_copies,
};
use crate::planning::databases::elect_primaries;
use crate::planning::edits::held_up;
use crate::planning::effect::Effect;
use crate::planning::instructions::Instructions;
use crate::planning::last_placement::Inputs;
use crate::planning::moves::{MayRun, may_run, owner_is_proved_off};
use crate::planning::node_situations::{paused_nodes, situations};
use crate::planning::requests::Question;
use crate::planning::scene::Scene;
use crate::readiness::schedule::ReadinessChecks;
use crate::replication::primary_candidates::Election;
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedMap;

/// What the coordinator knows at the beginning of one plan.
pub(crate) struct Survey {
    pub(super) nodes: SortedMap<NodeId, NodeSituation>,
    pub(super) may_run: MayRun,
    pub(super) elections: SortedMap<GroupId, Election>,
    pub(super) to_reboot: SortedMap<NodeId, String>,
    pub(super) needs: NeedsSituation,
    /// The checks of data that the stale marks and the guards need.
    pub(super) questions: Vec<Question>,
    external_faults: SortedMap<GroupId, FaultDuration>,
}

impl Planner {
    /// Judges the nodes and their copies, and updates the stale marks and the ledgers in `next`.
    pub(crate) fn survey(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        out: &mut Outbox<Effect>,
    ) -> Survey {
        let wake_up = &mut self.wake_up;
        let nodes = situations(scene.view, next, scene.cluster);
        let mut to_reboot = nodes_to_reboot(scene);
        to_reboot.extend(updating_nodes(scene));

        // A guard depends on the stale marks, and a complete copy on both.
        mark_doubtful_copies(scene, next, owner_is_proved_off, out);
        let mut questions = self.copies.unmark_current_copies(scene, next, out);
        questions.extend(self.copies.update_guards(scene, next));
        update_complete_copies(scene, next, &nodes, out);

        let lagging = self.databases.lagging_replicas(scene, next, wake_up);
        let elections = elect_primaries(scene, next, &nodes, &to_reboot, &lagging, out);

        let external_faults = self.failures.external_faults(scene, next, &self.prechecks, wake_up);
        let may_run = may_run(scene, &nodes);
        let unmet = self.needs.unmet_needs(
            scene,
            next,
            &nodes,
            &self.runs,
            &self.instructions,
            wake_up,
            out,
        );
        let needs = NeedsSituation { unmet, ..self.moves.failback_situation(scene, next) };
        Survey { nodes, may_run, elections, to_reboot, needs, questions, external_faults }
    }

    /// Everything that placement reads besides the record.
    pub(super) fn inputs(
        &mut self,
        scene: Scene<'_>,
        readiness: &ReadinessChecks,
        next: &Record,
        survey: &Survey,
    ) -> Inputs {
        let cluster = scene.cluster;
        let reports = scene.reports();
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
        for (question, objection) in self.failures.disk_prechecks() {
            if let Some(reason) = objection.map(Objection::to_string) {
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
        let mut unready = readiness.unready_nodes(scene.view, scene.local, cluster, next);
        for (node, _) in
            reports.iter().filter(|(_, report)| report.applied < self.instructions.last())
        {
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
            restarting: self.runs.restarting_services(next),
            nodes: survey.nodes.clone(),
            paused: paused_nodes(scene.view, next, &survey.nodes, &mut self.wake_up),
            guarded: due_takeovers(scene, next, &mut self.wake_up),
            held_up: held_up(next, cluster),
            phases: phases(scene, next, &self.instructions),
            eligible,
            external_faults: survey.external_faults.clone(),
            retried: self.failures.retried(scene.now()),
            to_reboot: survey.to_reboot.clone(),
            kept: SortedMap::new(),
            needs: survey.needs.clone(),
            unready,
            roles,
        }
    }
}

/// R44: the nodes whose update command still runs, even if its run has ended.
fn updating_nodes(scene: Scene<'_>) -> Vec<(NodeId, String)> {
    let nodes = scene.reports().into_iter().filter(|(_, report)| report.is_updating);
    nodes.map(|(node, _)| (node.clone(), "its update is still running".to_owned())).collect()
}

/// The replicated groups without an owner, each with the online nodes that have yet to check it.
pub(super) fn unchecked_copies<'a>(
    reports: &SortedMap<&'a NodeId, &Report>,
    next: &Record,
    cluster: &'a Cluster,
    nodes: &SortedMap<NodeId, NodeSituation>,
    instructions: &Instructions,
) -> Vec<(&'a GroupId, &'a NodeId)> {
    let mut unchecked = Vec::new();
    for group in &cluster.groups {
        let id = &group.id;
        if !group.has_copies() || next.owner(id).is_some() || cluster.managed_by(id).is_some() {
            continue;
        }
        for (node, report) in reports {
            let lacks_edit = instructions.lacks_edit(report, id);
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
    scene: Scene<'_>,
    next: &Record,
    instructions: &Instructions,
) -> SortedMap<GroupId, GroupPhase> {
    let mut phases = SortedMap::new();
    for (group, grant) in &next.grants {
        let report = scene.last_report(&grant.owner);
        let phase = report.and_then(|report| report.groups.get(group)).map(|state| state.phase);
        // R17: a daemon that began a moment ago has not asked for the role yet. That is no
        // evidence against a running group.
        let follow = scene.cluster.group(group).and_then(|group| group.follow.as_ref());
        let service = follow.and_then(|follow| scene.cluster.service(&follow.service));
        let role_is_unreported = service.is_some_and(|service| {
            service.tells_role_on(&grant.owner)
                && report.is_some_and(|report| !report.services.contains_key(&service.id))
        });
        let role = service.and_then(|service| report?.services.get(&service.id)?.role.as_ref());
        let lacks_role = service.is_some() && !role_is_unreported && role.is_none();

        let lacks_edit = report.is_some_and(|report| instructions.lacks_edit(report, group));
        let lacks_stop_order = grant.state == GrantState::Ending
            && report.is_some_and(|report| report.applied < grant.since);
        let has_bases =
            || scene.cluster.group(group).is_some_and(|spec| !spec.starts_after.is_empty());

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
