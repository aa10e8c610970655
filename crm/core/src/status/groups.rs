//! The status of each group, and the reasons for it.

use super::Snapshot;
use super::needs::awaited_need;
use crate::data::data_report::DataReport;
use crate::data::packet::{GroupPhase, GroupReport};
use crate::data::readiness::{Readiness, ReadinessFault, service_commands};
use crate::data::record::{Grant, GrantState, Record};
use crate::data::status::sentences;
use crate::data::status::{
    Exclusion, GroupStatus, Obstacle, Reason, Reasons, Status, WithoutQuorum,
};
use crate::fencing::others_could_take_over;
use crate::local_groups::other_node;
use crate::model::{Fencing, Group};
use crate::placement::removed_resources::Leftovers;
use crate::types::id::{GroupId, NodeId, ResourceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// A group is not called stopped while a reachable node reports a copy of it.
pub(super) fn doubt_stopped_groups(status: &mut Status) {
    let mut groups = std::mem::take(&mut status.groups);
    for group in &mut groups {
        if group.phase == GroupPhase::Stopped && status.other_copies(group).next().is_some() {
            group.phase = GroupPhase::Unknown;
        }
    }
    status.groups = groups;
}

/// A removed group is listed while only an operator can make it stop.
fn left_behind(group: GroupStatus, record: &Record) -> Option<GroupStatus> {
    let owner = group.owner.as_ref()?;
    let has_failed_stop = group.failure_details.get(owner).is_some_and(|it| it.stop_failed);
    let note = if record.intents.maintenance.is_some() {
        "it is no longer configured, and stops when the maintenance ends"
    } else if has_failed_stop {
        "it is no longer configured"
    } else {
        return None;
    };

    let mut reasons = vec![Reason::Other { text: note.to_owned() }];
    if group.phase == GroupPhase::StopFailed {
        reasons.extend(group.reasons.0.last().cloned());
    }
    let (reasons, readiness) = (Reasons(reasons), SortedMap::new());
    Some(GroupStatus { reason: reasons.to_string(), reasons, readiness, removed: true, ..group })
}

impl Snapshot<'_> {
    pub(super) fn group_statuses(&self, now: Time) -> Vec<GroupStatus> {
        let (Some(cluster), Some(record)) = (&self.view.env.config, self.view.record()) else {
            return Vec::new();
        };
        let leftovers = Leftovers::default();
        let status_of = |spec: &Group| self.group_status(spec, record, &leftovers, now);

        let removed = record.retired.values().filter(|spec| cluster.group(&spec.id).is_none());
        let removed = removed.filter_map(|spec| left_behind(status_of(spec), record));
        cluster.groups.iter().map(status_of).chain(removed).collect()
    }

    fn group_status(
        &self,
        spec: &Group,
        record: &Record,
        leftovers: &Leftovers,
        now: Time,
    ) -> GroupStatus {
        let id = &spec.id;
        let taken = self
            .local
            .runs_on_silence(self.view, spec)
            .then(|| Grant::held(self.view.env.id.clone(), record.stamp));
        let grant = taken.as_ref().or(record.grants.get(id));
        let owner = grant.map(|grant| grant.owner.clone());

        let of_owner = grant.and_then(|grant| {
            self.group_report(&grant.owner, id)
                .filter(|said| !(said.phase.is_stopped() && self.may_have_started(grant)))
        });
        let choice = self.planner.last().choice(id);
        let elsewhere = self.phases_elsewhere(id, grant);

        let placed = choice.map(|choice| choice.reason.0.clone()).unwrap_or_default();
        let mut reasons = self.reason_without_quorum(spec).map_or(placed, |reason| vec![reason]);
        let runs = of_owner.as_ref().is_some_and(|report| report.phase == GroupPhase::Running);
        let held = grant.filter(|grant| grant.state == GrantState::Held && taken.is_none());
        if let Some(grant) = held.filter(|_| choice.is_some() && !runs)
            && let Some(copy) = self.local.other_copy(self.view, id, &grant.owner)
            && (copy.is_known() || !record.intents.in_maintenance(id))
        {
            reasons = vec![Reason::OtherCopy(copy)];
        }
        let successor = choice.and_then(|choice| choice.node.as_ref()).filter(|_| owner.is_none());
        if let Some(copy) = successor.and_then(|node| self.local.reported_copy(self.view, id, node))
        {
            reasons = vec![Reason::OtherCopy(copy)];
        }

        let unmet_needs = self.unmet_on(spec, owner.as_ref());
        if held.is_some() && of_owner.as_ref().is_some_and(|it| it.phase == GroupPhase::Stopped) {
            reasons = awaited_need(&unmet_needs).map_or(reasons, |reason| vec![reason]);
        }
        let unowned = self.view.env.config.as_ref().filter(|_| owner.is_none());
        let former = unowned.and_then(|it| leftovers.waits_for(it, spec, record));
        let former = former.or_else(|| record.awaited_handover(id));
        if let Some((group, node)) = former.or_else(|| record.awaited_stop(id).filter(|_| !runs)) {
            reasons = vec![Reason::AwaitsFormerGroup { node: node.clone(), group: group.clone() }];
        }
        if let Some(removal) = self.view.removal() {
            reasons = vec![Reason::NoCoordinator(removal)];
        }

        if let (Some(owner), Some(report)) = (&owner, &of_owner) {
            reasons.extend(report.reason.clone().map(|text| Reason::Reported { text }));
            if report.phase == GroupPhase::StopFailed {
                reasons.push(self.after_failed_stop(id, owner, record));
            }
        }
        if reasons.is_empty() {
            let confirm =
                self.view.useful_confirmations().filter(|_| self.view.coordinator().is_none());
            reasons.extend(owner.clone().map(|node| Reason::Granted { node }));
            if owner.is_none() || confirm.is_some() {
                reasons.push(Reason::NoCoordinator(self.view.why_no_coordinator()));
            }
            reasons.extend(confirm.map(|nodes| Reason::ConfirmDead { nodes }));
        }

        let data = self.data_status(spec);
        let awaits_copy = self.awaits_absent_copy(&reasons, &data)
            || self.owner_awaits_absent_copy(id, record, &reasons, &data);
        if awaits_copy && !reasons.contains(&Reason::OnlyStaleCopies) {
            reasons.push(Reason::OnlyStaleCopies);
        }

        let reasons = Reasons(reasons);
        let decisions = self.planner.moves().decisions(id);
        let failures = record.failures.get(id).cloned().unwrap_or_default();
        GroupStatus {
            check_fault: of_owner.as_ref().and_then(|report| report.check_fault.clone()),
            frozen: of_owner.as_ref().and_then(|report| report.frozen.clone()),
            validation: of_owner.as_ref().and_then(|report| report.validation.clone()),
            with_validate: spec
                .resources
                .iter()
                .filter(|it| it.options.validate.is_some())
                .map(|it| it.id.clone())
                .chain(self.validated_services(spec))
                .collect(),
            change_waits: of_owner.as_ref().is_some_and(|it| it.held_edit().is_some()),
            starts_additions: of_owner.as_ref().is_some_and(|it| it.extended_from.is_some()),
            connections_cut: self.planner.moves().connections_cut(id),
            data,
            readiness: self.readiness_of(spec, record, owner.as_ref()),
            move_fault: of_owner.as_ref().and_then(|report| report.move_fault.clone()),
            takeover: self.takeover_time(spec, record),
            removed: false,
            move_losses: self.local.move_losses(self.view, id),
            in_use: of_owner.as_ref().and_then(|report| report.in_use.clone()),
            id: id.clone(),
            ending: grant.is_some_and(|grant| grant.state == GrantState::Ending),
            phase: match (&owner, of_owner) {
                // This node's record does not say where the other side runs the group.
                _ if self.view.fork().is_some() && !self.local.executor().phase(id).is_active() => {
                    GroupPhase::Unknown
                }
                (None, _) => GroupPhase::Stopped,
                (Some(_), Some(report)) => report.phase,
                (Some(_), None) => GroupPhase::Unknown,
            },
            owner,
            reason: reasons.to_string(),
            reasons,
            verdicts: choice.map(|choice| choice.verdicts.clone()).unwrap_or_default(),
            stopped_by_operator: record.intents.stopped.contains(id),
            pinned_to: record.intents.pins.get(id).cloned(),
            failures: failures
                .iter()
                .map(|(node, failures)| (node.clone(), sentences::failures_text(id, failures)))
                .collect(),
            failure_details: failures,
            failed_last: self.planner.failures().failed_last(id),
            stale_marks: record.stale_marks.get(id).cloned().unwrap_or_default(),
            elsewhere,
            resources: self.local.executor().resources(id),
            decisions: decisions.iter().map(sentences::decision_text).collect(),
            decision_details: decisions,
            tries_again_in: self.planner.failures().retry_at(id).map(|at| at.since(now)),
            follows: spec.follow.clone(),
            needs: spec.needs.clone(),
            unmet_needs,
            without_quorum: self.without_quorum(spec, now),
        }
    }

    /// Whether no node can run the group, one refuses its own copy, and another one is absent. The
    /// refusal alone is usual after a boot, until the copies have connected.
    fn awaits_absent_copy(&self, reasons: &[Reason], data: &SortedMap<NodeId, DataReport>) -> bool {
        let Some(
            Reason::NoNode { excluded }
            | Reason::NoCommonNode { excluded }
            | Reason::NoSuccessor { excluded, .. },
        ) = reasons.first()
        else {
            return false;
        };
        let refuses = |it: &Exclusion| {
            matches!(it.obstacle, Obstacle::NotEligible { .. }) && data.contains_key(&it.node)
        };
        let is_absent = |it: &Exclusion| !self.view.members.is_reachable(self.view.env, &it.node);
        excluded.iter().any(refuses) && excluded.iter().any(is_absent)
    }

    /// Whether the owner cannot start, and has not compared its copy with an absent one.
    fn owner_awaits_absent_copy(
        &self,
        id: &GroupId,
        record: &Record,
        reasons: &[Reason],
        data: &SortedMap<NodeId, DataReport>,
    ) -> bool {
        let own = record.owner(id).and_then(|owner| data.get(owner));
        let is_awaited = |node: &NodeId| {
            !record.is_stale(id, node) && !self.view.members.is_reachable(self.view.env, node)
        };
        matches!(reasons.first(), Some(Reason::AwaitsExternalFault { .. }))
            && own
                .is_some_and(|own| own.peers.keys().any(|it| is_awaited(it) && !own.is_current(it)))
    }

    /// The readiness of the reachable nodes, and the second copies of silent ones (R22).
    fn readiness_of(
        &self,
        group: &Group,
        record: &Record,
        owner: Option<&NodeId>,
    ) -> SortedMap<NodeId, Readiness> {
        let mut readiness = self.readiness.readiness_for(self.view, self.local, group, owner);
        let silent = self.view.peers().iter().filter(|(_, it)| !it.alive && !it.is_proved_dead());
        for (node, _) in silent.filter(|(node, _)| record.second_copy(&group.id, node).is_some()) {
            let faults = vec![ReadinessFault::SecondCopy { resource: None }];
            readiness.insert(node.clone(), Readiness::NotReady { faults });
        }
        readiness
    }

    /// The newest that this node has heard about the group from that node.
    fn group_report(&self, node: &NodeId, id: &GroupId) -> Option<GroupReport> {
        let peer = self.view.peers().get(node).filter(|peer| peer.alive);
        let beat = peer.and_then(|peer| peer.heartbeat.as_ref());
        let report = self.local.report_of(self.view, node);
        match beat.filter(|beat| report.is_none_or(|it| it.number < beat.report)) {
            Some(beat)
                if beat.serving.contains(id) && self.view.record()?.owner(id) != Some(node) =>
            {
                Some(GroupReport { phase: GroupPhase::Running, ..GroupReport::default() })
            }
            // The newer report has gone to another node, or to none.
            Some(_) if self.view.coordinating().is_none() => None,
            _ => report?.groups.get(id).cloned(),
        }
    }

    /// The nodes besides the owner that have not reported the group as stopped.
    fn phases_elsewhere(
        &self,
        id: &GroupId,
        grant: Option<&Grant>,
    ) -> SortedMap<NodeId, GroupPhase> {
        let mut elsewhere = SortedMap::new();
        for node in self.view.peers().keys().chain([&self.view.env.id]) {
            if grant.is_some_and(|it| it.owner == *node) || self.was_proved_off(node, grant) {
                continue;
            }
            if let Some(report) = self.group_report(node, id)
                && !report.phase.is_stopped()
            {
                elsewhere.insert(node.clone(), report.phase);
            } else if grant.is_none() && self.local.has_found_a_copy(self.view, node, id) {
                elsewhere.insert(node.clone(), GroupPhase::Running);
            }
        }
        elsewhere
    }

    /// The services whose `validate` commands are part of the group's readiness checks.
    fn validated_services(&self, group: &Group) -> SortedSet<ResourceId> {
        let Some(cluster) = &self.view.env.config else { return SortedSet::new() };
        let nodes = cluster.nodes.iter();
        nodes.flat_map(|it| service_commands(cluster, group, &it.id)).map(|it| it.id).collect()
    }

    fn without_quorum(&self, group: &Group, now: Time) -> Option<WithoutQuorum> {
        if self.local.runs_on_silence(self.view, group)
            || self.local.repairs_alone(self.view, group)
        {
            return Some(WithoutQuorum::Maintained);
        }
        self.local.takes_in(self.view, group, now).map(WithoutQuorum::StartsIn)
    }

    /// Why the group is on this node, if the node maintains it without a quorum.
    fn reason_without_quorum(&self, group: &Group) -> Option<Reason> {
        if self.local.runs_on_silence(self.view, group) {
            return Some(Reason::TookOverUnfenced { node: other_node(self.view)?.clone() });
        }
        self.local.repairs_alone(self.view, group).then_some(Reason::MaintainedAlone)
    }

    /// Whether the owner is silent, and this node has no report of it since the grant.
    fn may_have_started(&self, grant: &Grant) -> bool {
        let silent = self.view.peers().get(&grant.owner).filter(|peer| !peer.alive);
        silent
            .and_then(|peer| peer.report.as_ref())
            .is_some_and(|report| report.applied < grant.since)
    }

    /// R21: the node is fenced or reset, if possible. Otherwise only the operator can help.
    fn after_failed_stop(&self, group: &GroupId, owner: &NodeId, record: &Record) -> Reason {
        let device = self.view.env.config.as_ref().is_some_and(|cluster| cluster.has_device(owner));
        let cluster = self.view.env.config.as_ref();
        let helps = cluster.is_some_and(|it| {
            it.group(group).is_some() && others_could_take_over(self.view, record, it, owner)
        });
        if !record.intents.in_maintenance(group) && device && helps {
            return Reason::OwnerIsFenced { node: owner.clone() };
        }
        if !record.intents.in_maintenance(group) && !device && record.armed.contains_key(owner) {
            return Reason::OwnerIsReset { node: owner.clone() };
        }
        let failures = record.failures.get(group).and_then(|nodes| nodes.get(owner));
        let resource = failures.cloned().unwrap_or_default().last().0.to_owned();
        Reason::StopByHand { node: owner.clone(), group: group.clone(), resource }
    }

    /// Whether the last report of a node proves nothing any more: it is proved dead, or it is
    /// silent and the group was granted elsewhere since, which with devices takes a proof
    /// (R11). That proof itself is forgotten with its epoch.
    fn was_proved_off(&self, node: &NodeId, grant: Option<&Grant>) -> bool {
        let Some(peer) = self.view.peers().get(node) else { return false };
        let devices =
            self.view.env.config.as_ref().is_some_and(|cluster| cluster.fencing != Fencing::None);
        let older = peer
            .report
            .as_ref()
            .is_some_and(|report| grant.is_some_and(|grant| report.applied < grant.since));
        peer.is_proved_dead() || (devices && !peer.alive && older)
    }
}
