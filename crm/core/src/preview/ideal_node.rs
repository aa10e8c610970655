//! A node on which every start and stop succeeds at once. What is broken stays so until the record
//! has it tried again.

use super::ideal_agents::{Calls, carry_out};
use super::reported_state::{Gap, gap};
use super::{Log, Step};
use crate::data::config_change::running_definition;
use crate::data::data_report::{CheckRequest, PeerCopy};
use crate::data::packet::{Eligibility, GroupPhase, GroupReport, Report, RestartValidation};
use crate::data::record::{GrantState, Record};
use crate::data::status::{NeedReport, NeedState};
use crate::execution::{GroupOrders, Present, Want};
use crate::local_groups::known_groups::groups_of;
use crate::local_groups::orders::{
    Permission, ServiceFacts, group_want, has_granted_user, service_want, users_of,
};
use crate::model::{Cluster, Group};
use crate::types::id::{GroupId, NodeId, ServiceId};
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

pub(super) struct IdealNode {
    id: NodeId,
    pub(super) report: Report,
    /// The definition by which each group and service runs here, or would start.
    definitions: SortedMap<GroupId, Group>,
    /// The newest definitions that it has been given.
    known: Arc<Cluster>,
    gaps: SortedMap<GroupId, Gap>,
    /// The definitions that this node has found unable to start.
    held_edits: SortedMap<GroupId, Group>,
    /// The managed services whose server is broken here.
    pub(super) broken_servers: SortedSet<ServiceId>,
    /// These have no role until the groups that follow them have stopped.
    pub(super) restarted_primaries: SortedSet<GroupId>,
}

impl IdealNode {
    pub(super) fn new(
        id: NodeId,
        mut report: Report,
        record: &Record,
        cluster: &Arc<Cluster>,
    ) -> IdealNode {
        // An owner omits a group that it has yet to check, or whose rename has not reached it.
        for (group, _) in record.grants.iter().filter(|(_, grant)| grant.owner == id) {
            let running = || GroupReport { phase: GroupPhase::Running, ..GroupReport::default() };
            report.groups.entry(group.clone()).or_insert_with(running);
        }

        let known = groups_of(cluster, record, &id);
        let definitions = known.all_groups().map(|group| {
            let state = report.groups.get(&group.id);
            let running = state.map(|state| running_definition(group, state, record));
            (group.id.clone(), running.unwrap_or_else(|| group.clone()))
        });
        let definitions = definitions.collect();
        let broken_servers = super::ideal_database::broken_servers(&id, &report, record, cluster);
        let gaps = report.groups.iter().filter_map(|(id, state)| Some((id.clone(), gap(state)?)));
        let gaps = gaps.collect();
        let is_held =
            |it: &&Group| report.groups.get(&it.id).is_some_and(|it| it.held_edit().is_some());
        let held_edits =
            known.groups.iter().filter(is_held).map(|it| (it.id.clone(), it.clone())).collect();
        IdealNode {
            id,
            report,
            definitions,
            known,
            gaps,
            held_edits,
            broken_servers,
            restarted_primaries: SortedSet::new(),
        }
    }

    pub(super) fn runs(&self, group: &GroupId) -> bool {
        self.report.groups.get(group).is_some_and(|it| !it.phase.is_stopped())
    }

    /// Whether an edit that waits here will stop resources of the group.
    pub(super) fn awaits_restart(&self, group: &GroupId) -> bool {
        self.report.groups.get(group).is_some_and(|it| it.redefining && it.extended_from.is_none())
    }

    pub(super) fn follow(&mut self, record: &Record, cluster: &Arc<Cluster>, log: &mut Log) {
        let known = groups_of(cluster, record, &self.id);
        self.rename_or_forget(&known, log);
        let mut restarting = Vec::new();
        for group in &known.groups {
            let was_stopping = self.phase(&group.id) == Some(GroupPhase::Stopping);
            let (was_down, was_starting) = (!self.runs(&group.id), self.is_starting(&group.id));
            let restarts = self.follow_group(group, record, &known, log);
            let begins = restarts
                || (was_down && self.runs(&group.id))
                || (was_starting && self.phase(&group.id) == Some(GroupPhase::Running));
            restarting.extend((begins || was_stopping).then_some((&group.id, begins)));

            if restarts && known.managed_by(&group.id).is_some() {
                self.restarted_primaries.insert(group.id.clone());
            }
        }
        self.restart_dependents(restarting, record, &known, log);
        for service in &known.everywhere {
            self.follow_service(service, record, cluster, log);
        }

        for check in &cluster.checks {
            let healthy = NeedReport { state: NeedState::Healthy, ..NeedReport::default() };
            self.report.needs.entry(check.id.to_string()).or_insert(healthy);
        }
        self.known = known;
        self.report.applied = record.stamp;
        self.report.failures.clear();
    }

    fn phase(&self, group: &GroupId) -> Option<GroupPhase> {
        self.report.groups.get(group).map(|it| it.phase)
    }

    /// Whether the group is in the middle of a start. Its next resource waits for the groups that
    /// require it to stop, as the first one does.
    fn is_starting(&self, group: &GroupId) -> bool {
        let is_edited = |it: &GroupReport| it.redefining || it.extended_from.is_some();
        let state = self.report.groups.get(group).filter(|_| !self.gaps.contains_key(group));
        state.is_some_and(|it| it.phase == GroupPhase::Starting && !is_edited(it))
    }

    /// R38: the groups that require a base restart when it starts or restarts. The base reports
    /// that it is stopping until the coordinator has stopped those on other nodes. The flag says
    /// whether its start has just begun.
    fn restart_dependents<'a>(
        &mut self,
        mut bases: Vec<(&'a GroupId, bool)>,
        record: &Record,
        cluster: &'a Cluster,
        log: &mut Log,
    ) {
        let mut restarted: SortedSet<&GroupId> = SortedSet::new();
        while let Some((base, has_begun)) = bases.pop() {
            for dependent in cluster.requiring(base) {
                let id = &dependent.id;
                let grant = record.grants.get(id);
                let grant = grant.filter(|it| it.state == GrantState::Held || it.owner != self.id);
                let Some(grant) = grant.filter(|_| !record.intents.in_maintenance(id)) else {
                    continue;
                };
                if grant.owner != self.id {
                    let state = self.report.groups.get_mut(base);
                    let is_up = |phase| match phase {
                        GroupPhase::Starting => restarted.contains(base),
                        phase => phase == GroupPhase::Running,
                    };
                    if let Some(state) = state.filter(|it| is_up(it.phase)) {
                        state.phase = GroupPhase::Stopping;
                    }
                } else if has_begun && self.runs(id) && restarted.insert(id) {
                    log.groups.push(self.step(id, true));
                    let starts = !self.lacks_base(dependent, record, cluster);
                    log.groups.extend(starts.then(|| self.step(id, false)));
                    // It is back only after its base.
                    self.report.groups.entry(id.clone()).or_default().phase =
                        if starts { GroupPhase::Starting } else { GroupPhase::Stopped };
                    let reason = format!("it requires group {base}, which restarts");
                    log.restart_reasons.insert(id.clone(), reason);
                    bases.push((id, true));
                }
            }
        }
    }

    /// Whether a maintenance keeps a group down on this node that this one starts after.
    fn lacks_base(&self, group: &Group, record: &Record, cluster: &Cluster) -> bool {
        let bases = group.starts_after.iter().filter_map(|id| cluster.group(id));
        let mut down = bases.filter(|it| {
            record.owner(&it.id) == Some(&self.id)
                && self.phase(&it.id) != Some(GroupPhase::Running)
        });
        down.any(|it| record.intents.in_maintenance(&it.id) || self.lacks_base(it, record, cluster))
    }

    fn step(&self, name: &GroupId, stops: bool) -> Step {
        Step { name: name.clone(), node: self.id.clone(), stops }
    }

    fn rename_or_forget(&mut self, known: &Cluster, log: &mut Log) {
        let names: SortedSet<&GroupId> = known.all_groups().map(|group| &group.id).collect();
        let gone = Vec::from_iter(self.definitions.extract_if(.., |id, _| !names.contains(id)));
        for (id, old) in gone {
            let (group, need) =
                (self.report.groups.remove(&id), self.report.needs.remove(id.as_str()));
            let newest = self.known.group(&id).unwrap_or(&old);
            let renamed = known.all_groups().find(|new| {
                new.consists_of(newest.resources.iter())
                    && new.survives_rename()
                    && !self.definitions.contains_key(&new.id)
            });
            if let Some(new) = renamed {
                self.report.groups.extend(group.map(|it| (new.id.clone(), it)));
                self.report.needs.extend(need.map(|it| (new.id.to_string(), it)));
                let running = if new.consists_of(old.resources.iter()) { new } else { &old };
                self.definitions.insert(new.id.clone(), running.clone());
                let held = self.held_edits.remove(&id);
                self.held_edits.extend(held.map(|_| (new.id.clone(), new.clone())));
                let gap = self.gaps.remove(&id);
                self.gaps.extend(gap.map(|it| (new.id.clone(), it)));
            } else if need.and_then(|it| it.phase).is_some_and(|phase| !phase.is_stopped()) {
                log.services.push(self.step(&id, true));
            }
        }
    }

    /// The number of resources in the present definition, and how many of them the new one keeps.
    fn compare(&self, new: &Group) -> (usize, usize) {
        let old = self.definitions.get(&new.id).map_or(&[][..], |old| &old.resources);
        (old.len(), new.keeps(old.iter()))
    }

    /// Returns whether the group restarts in place.
    fn follow_group(
        &mut self,
        group: &Group,
        record: &Record,
        cluster: &Cluster,
        log: &mut Log,
    ) -> bool {
        let id = &group.id;
        let runs = self.runs(id);
        if let Some(held) = self.held_edits.get(id) {
            let stays = group_want(record, group, &self.id, |_| Permission::Start) != Want::Stop;
            let is_same = held.resources == group.resources && !record.is_edit_forced();
            if is_same && stays {
                return false;
            }
            log.risks.extend(
                is_same.then(|| (id.clone(), "its new definition does not start".to_owned())),
            );
            self.held_edits.remove(id);
            self.report.groups.entry(id.clone()).or_default().validation = None;
        }

        let (length, kept) = self.compare(group);
        let (replaces, adds) = (kept < length, kept < group.resources.len());
        let mut state = self.report.groups.remove(id).unwrap_or_default();

        let restarts = record.intents.restarts.get(id).copied().unwrap_or(0);
        // Its checks pass, and it keeps its old definition while it awaits a handover (R34).
        state.validation.take_if(|it| *it == RestartValidation::Running);
        let permission =
            record.awaited_handover(id).map_or(Permission::Start, |_| Permission::Keep);
        let orders = GroupOrders {
            want: group_want(record, group, &self.id, |_| permission),
            in_maintenance: record.intents.in_maintenance(id),
            restarts: restarts > state.restarts_done,
            edited_from: (replaces || adds).then_some(kept),
        };
        let has_failed = record.failures.get(id).is_some_and(|nodes| nodes.contains_key(&self.id));
        let gap = self.gaps.get(id).copied();
        let present = Present {
            first_down: if runs { gap.map(|it| it.first_down) } else { Some(0) },
            stopped_from: if runs { gap.map_or(length.max(1), |it| it.stopped_from) } else { 0 },
            is_stuck: state.phase == GroupPhase::StopFailed && has_failed,
            is_blocked: false,
        };
        let calls = carry_out(orders, present, group.resources.len());
        let is_left_alone = calls.is_none();
        let is_wanted = orders.want == Want::Run;

        if !runs {
            state.phase = GroupPhase::Stopped;
        }
        if let Some(Calls { stops, starts }) = calls {
            let is_repaired = self.gaps.remove(id).is_some_and(|it| !it.is_appended);
            let repair = is_repaired.then(|| "a part of it is stopped".to_owned());
            let reason = repair.or_else(|| self.partial_stop(group));
            log.restart_reasons.extend(reason.map(|reason| (id.clone(), reason)));

            let is_awaited = |need: &String| {
                record.awaits_former_service(&GroupId::new(need), &self.id)
                    && self.report.needs.get(need).is_none_or(|it| it.state == NeedState::Pending)
            };
            let lacks_base = self.lacks_base(group, record, cluster)
                || (!runs && group.needs.iter().any(is_awaited));
            let starts = starts && !lacks_base;
            // A node that has just booted will find the groups of other nodes stopped.
            let is_unchecked = state.phase == GroupPhase::Unknown
                && record.owner(id).is_some_and(|owner| *owner != self.id);
            log.groups.extend((stops && !is_unchecked).then(|| self.step(id, true)));
            log.groups.extend(starts.then(|| self.step(id, false)));

            let has_external_fault =
                self.report.eligible.get(id).is_some_and(|it| it.eligible == Some(false));
            if !is_wanted || (stops && !starts) {
                state.phase = GroupPhase::Stopped;
            } else if starts || !(has_external_fault || lacks_base) {
                state.phase = GroupPhase::Running;
            }
            state.restarts_done = restarts;
            if starts && !runs {
                log.risks.extend(self.risk_of_start(group).map(|risk| (id.clone(), risk)));
                // From now on it writes without the copies that it cannot see.
                let copies = state.data.iter_mut().flat_map(|data| data.peers.values_mut());
                copies.filter(|it| **it == PeerCopy::Unknown).for_each(|it| *it = PeerCopy::Behind);
            }
        }

        if is_left_alone && runs {
            // A group counts as running until its edit has passed the readiness checks.
            let is_protected = self.report.readiness.is_some()
                && !record.is_edit_forced()
                && cluster.service_group(id).is_none();
            self.defer_edit(group, &mut state, is_protected, orders.in_maintenance);
        } else {
            (state.redefining, state.extended_from) = (false, None);
            if replaces || adds {
                self.take_definition(group);
            }
        }

        let answer = CheckRequest { epoch: record.stamp.epoch, number: u64::MAX };
        if let Some(data) = &mut state.data {
            data.answers = Some(answer);
        }
        if let Some(readiness) = &mut self.report.readiness {
            readiness.node_checked = true;
            readiness.groups.entry(id.clone()).or_default();
            readiness.moves.entry(id.clone()).or_insert((answer, None)).0 = answer;
        }
        self.report.groups.insert(id.clone(), state);
        let fills_gap = gap.is_some_and(|it| !it.is_appended);
        is_wanted && calls.is_some_and(|it| it.stops || (it.starts && fills_gap))
    }

    /// A running group that is left alone takes an edit only if that needs no stop and no check.
    fn defer_edit(
        &mut self,
        group: &Group,
        state: &mut GroupReport,
        is_protected: bool,
        in_maintenance: bool,
    ) {
        let (length, kept) = self.compare(group);
        let (replaces, adds) = (kept < length, kept < group.resources.len());
        let gap = self.gaps.get(&group.id).copied();
        let awaits_checks = is_protected && adds && gap.is_none();
        let gap =
            gap.unwrap_or(Gap { first_down: length, stopped_from: length, is_appended: true });

        let was_edited = state.redefining || replaces;
        state.redefining = awaits_checks || kept < gap.stopped_from;
        state.extended_from = (adds && !replaces).then_some(kept as u32);
        if (replaces || adds) && !state.redefining {
            self.take_definition(group);
            self.gaps.remove(&group.id);
            if gap.first_down < group.resources.len() {
                self.gaps.insert(group.id.clone(), gap);
            }
        }

        let is_whole = !self.gaps.contains_key(&group.id) && (in_maintenance || !state.redefining);
        state.phase = match state.phase {
            GroupPhase::Running if !is_whole && !awaits_checks => GroupPhase::Starting,
            GroupPhase::Starting if is_whole && was_edited => GroupPhase::Running,
            phase => phase,
        };
    }

    /// Names the resources that the new definition stops, if the others keep running.
    fn partial_stop(&self, new: &Group) -> Option<String> {
        let old = &self.definitions.get(&new.id)?.resources;
        let kept = new.keeps(old.iter());
        let names = Vec::from_iter(old.iter().skip(kept).map(|resource| resource.id.as_str()));
        (kept > 0 && !names.is_empty())
            .then(|| format!("the edit stops {}, and leaves the rest running", names.join(", ")))
    }

    /// Nothing is known against new resources.
    fn take_definition(&mut self, group: &Group) {
        self.definitions.insert(group.id.clone(), group.clone());
        if let Some(readiness) = &mut self.report.readiness {
            readiness.groups.remove(&group.id);
        }
        if group.has_copies() {
            let yes = Eligibility { eligible: Some(true), reason: String::new() };
            self.report.eligible.entry(group.id.clone()).or_insert(yes);
        } else {
            self.report.eligible.remove(&group.id);
        }
    }

    fn risk_of_start(&self, group: &Group) -> Option<String> {
        let node = &self.id;
        let fault = self.report.readiness.as_ref().and_then(|it| it.first_fault(&group.id));
        let reports =
            group.needs.iter().filter_map(|need| Some((need, self.report.needs.get(need)?)));
        let mut failed = reports.filter(|(_, it)| {
            it.state == NeedState::Failed && it.phase != Some(GroupPhase::Stopped)
        });
        let unmet = failed.find_map(|(need, report)| report.unmet(need));
        fault
            .map(|it| format!("{node} is not ready: {it}"))
            .or(unmet.map(|it| format!("{node} {it}")))
    }

    fn follow_service(
        &mut self,
        service: &Group,
        record: &Record,
        cluster: &Cluster,
        log: &mut Log,
    ) {
        let has_this_name = |id: &&GroupId| {
            record.earlier_definition(id, &self.id).is_some_and(|it| it.id == service.id)
        };
        let id = record.rollouts.keys().find(has_this_name).unwrap_or(&service.id);
        let intents = &record.intents;
        let is_new = self.compare(service).1 == 0;
        let mut state = self.report.needs.remove(service.id.as_str()).unwrap_or_default();
        let phase = *state.phase.get_or_insert(GroupPhase::Stopped);
        if is_new {
            // The crashes were those of the old definition.
            state.restarts = 0;
        }

        let users = Vec::from_iter(users_of(record, cluster, id).filter(|it| self.runs(&it.id)));
        let facts = ServiceFacts {
            is_uninformed: false,
            node_leaves: intents.leaving.contains(&self.id),
            is_removed: !cluster.has_service_on(id, &self.id),
            stops_for_restart: intents.rolling.get(id).is_some_and(|it| it.stops(&self.id)),
            is_in_use: !users.is_empty(),
            ignores_standby: has_granted_user(record, cluster, id, &self.id),
        };
        let orders = GroupOrders {
            want: service_want(record, id, &self.id, facts),
            in_maintenance: intents.in_maintenance(id),
            restarts: false,
            edited_from: is_new.then_some(0),
        };
        let present = Present {
            first_down: phase.is_stopped().then_some(0),
            stopped_from: usize::from(!phase.is_stopped()),
            is_stuck: false,
            is_blocked: phase == GroupPhase::Failed && !intents.forget.contains(id),
        };

        if orders.want == Want::Hold && record.awaits_former_service(id, &self.id) {
            state.state = NeedState::Pending;
        } else if let Some(Calls { stops, starts }) = carry_out(orders, present, 1) {
            if stops {
                // Only a service with the same resources is the same one under a new name.
                let new = cluster.service_group(id);
                let is_renamed = new.is_some_and(|new| new.consists_of(service.resources.iter()));
                log.services.push(self.step(if is_renamed { id } else { &service.id }, true));
                let risk = format!("{id}, which it needs, is stopped on {}", self.id);
                log.risks.extend(users.iter().map(|group| (group.id.clone(), risk.clone())));
            }

            log.services.extend(starts.then(|| self.step(id, false)));
            if orders.want == Want::Stop {
                (state.state, state.phase) = (NeedState::Failed, Some(GroupPhase::Stopped));
                "it is stopped".clone_into(&mut state.reason);
            } else if starts || state.state == NeedState::Pending {
                let phase = Some(GroupPhase::Running);
                state = NeedReport { state: NeedState::Healthy, phase, ..NeedReport::default() };
            }
            if is_new {
                self.definitions.insert(service.id.clone(), service.clone());
            }
        } else if is_new && phase == GroupPhase::Failed && !orders.in_maintenance {
            // The failure was that of the old definition.
            state.phase = Some(GroupPhase::Stopped);
        } else if phase == GroupPhase::Stopped && state.state == NeedState::Pending {
            state.state = NeedState::Failed;
            "it is stopped".clone_into(&mut state.reason);
        }
        self.report.needs.extend([id, &service.id].map(|name| (name.to_string(), state.clone())));
    }
}
