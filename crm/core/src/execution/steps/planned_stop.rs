//! Prepares and drains a group for a planned stop (R43). The group is prepared while it serves, and
//! drained after its `before_stop` hook. A failure cancels both steps at once.

use super::next_step::Step;
use crate::data::operation::{Action, DataFacts, OpOutcome, OpResult, Operation, RoleOrder};
use crate::data::packet::GroupPhase;
use crate::data::planned_move::{CONNECTIONS_LEFT, MoveOrder, MoveStage, MoveStep};
use crate::data::status::ResourcePhase;
use crate::data::status::event::EventData;
use crate::execution::edits::validation::EditRules;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::{FailureResponse, ResourceState, truncate_line};
use crate::execution::{ExecuteOutput, Want};
use crate::model::{Cluster, Resource};
use crate::types::id::{GroupId, OpId};
use crate::types::time::{Span, Time};
use crm_metadata::ClaimKind;
use std::sync::Arc;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct PlannedStop {
    open: Option<OpenStep>,
    can_prepare: bool,
    /// A planned move may call `prepare` or `drain` of its agents.
    pub(crate) calls_agents: bool,
    has_begun_to_prepare: bool,
    has_begun_to_drain: bool,
    /// Nothing had failed when the present stop began, and nothing has since.
    is_orderly: bool,
    pub(crate) connections_cut: Option<u32>,
}

#[derive(Clone, Debug, Hash)]
struct OpenStep {
    op: OpId,
    step: MoveStep,
    since: Time,
    is_cancelled: bool,
}

impl PlannedStop {
    pub(crate) fn is_draining(&self) -> bool {
        self.open.as_ref().is_some_and(|it| it.step == MoveStep::Drain && !it.is_cancelled)
    }
}

impl GroupState {
    fn is_faultless(&self) -> bool {
        let has_failed = |it: &ResourceState| {
            it.phase == ResourcePhase::Failed && it.response != FailureResponse::Ignore
        };
        !self.resources.iter().any(has_failed)
            && self.gave_up.is_none()
            && self.external_fault().is_none()
            && self.frozen_reason().is_none()
    }

    fn is_serving(&self) -> bool {
        self.resources.iter().all(|it| it.is_up() || it.spec.is_hook())
    }

    fn stage(&self) -> Option<MoveStage> {
        self.data_facts.stage.filter(|_| self.planned.is_orderly && !self.maintenance)
    }

    /// Whether the agents are told that their stop is planned.
    pub(crate) fn is_stop_planned(&self) -> bool {
        self.planned.is_orderly
            && (self.data_facts.stage == Some(MoveStage::Stopping)
                || self.restarts_from().is_some()
                || self.retiring)
    }

    pub(crate) fn is_unprepared(&self, phase: GroupPhase) -> bool {
        let PlannedStop { open, can_prepare, has_begun_to_prepare, is_orderly, .. } = &self.planned;
        phase == GroupPhase::Running
            && *can_prepare
            && *is_orderly
            && (!has_begun_to_prepare || open.is_some())
    }

    /// Whether the planned stop could still be called off, because it has only waited so far: for
    /// the drain, or for the followers.
    pub(crate) fn can_resume(&self) -> bool {
        let waits = self.planned.is_draining() || self.order.waits();
        waits && self.stage() == Some(MoveStage::Stopping) && self.is_serving()
    }

    /// Whether a connection that came to this node now would be served to its end.
    pub(crate) fn takes_connections(&self) -> bool {
        self.is_serving() && !(self.planned.has_begun_to_drain && self.goal() == Want::Stop)
    }

    pub(crate) fn review_planned_stop(
        &mut self,
        now: Time,
        rules: &EditRules,
        outputs: &mut Outputs,
    ) {
        self.planned.is_orderly =
            self.is_faultless() && (self.planned.is_orderly || self.is_serving());
        let Some(cluster) = rules.cluster.as_ref().filter(|_| rules.asks_agents) else { return };
        self.planned.can_prepare =
            self.resources.iter().any(|it| cluster.planned.prepares(&self.id, &it.spec));
        self.planned.calls_agents = self.planned.can_prepare || !cluster.planned.drains.is_empty();
        let (stage, stays) = (self.stage(), self.goal() != Want::Stop && self.is_serving());
        if self.data_facts.stage != Some(MoveStage::Stopping) || stays {
            (self.planned.has_begun_to_drain, self.planned.connections_cut) = (false, None);
        }

        if let Some(open) = &mut self.planned.open {
            let goes_on = match open.step {
                MoveStep::Prepare => stage == Some(MoveStage::Preparing) && stays,
                MoveStep::Unprepare => stays,
                MoveStep::Drain => stage == Some(MoveStage::Stopping) && !stays,
            };
            if !goes_on && !std::mem::replace(&mut open.is_cancelled, true) {
                outputs.queue.push_back(ExecuteOutput::Cancel { op: open.op });
            }
            return;
        }

        let step = match (stage, self.planned.has_begun_to_prepare) {
            (Some(MoveStage::Preparing), false) if self.planned.can_prepare && stays => {
                MoveStep::Prepare
            }
            (None, true) => MoveStep::Unprepare,
            _ => return,
        };
        self.planned.has_begun_to_prepare = step == MoveStep::Prepare;
        // A server flushes before the filesystem below it does.
        let running = self.resources.iter().rev().filter(|it| it.phase == ResourcePhase::Running);
        let prepared = running.filter(|it| cluster.planned.prepares(&self.id, &it.spec));
        let calls = Vec::from_iter(prepared.map(|it| (self.id.clone(), it.spec.clone())));
        if self.goal() != Want::Stop && !calls.is_empty() {
            self.begin_step(now, cluster, step, calls, outputs);
        }
    }

    /// Whether this step has to wait for a drain, which begins here if it is due.
    pub(crate) fn drains_before(
        &mut self,
        now: Time,
        step: Step,
        rules: &EditRules,
        outputs: &mut Outputs,
    ) -> bool {
        if !matches!(step, Step::Stop(i) | Step::Cancel(i) if !self.resources[i].spec.is_hook()) {
            return false;
        }
        if let Some(cluster) = rules
            .cluster
            .as_ref()
            .filter(|it| rules.asks_agents && it.planned.drains.contains_key(&self.id))
            && self.stage() == Some(MoveStage::Stopping)
            && self.goal() == Want::Stop
            && self.is_serving()
            && !std::mem::replace(&mut self.planned.has_begun_to_drain, true)
        {
            self.begin_step(
                now,
                cluster,
                MoveStep::Drain,
                servers_behind(cluster, &self.id),
                outputs,
            );
        }
        self.planned.is_draining()
    }

    fn begin_step(
        &mut self,
        now: Time,
        cluster: &Cluster,
        step: MoveStep,
        calls: Vec<(GroupId, Arc<Resource>)>,
        outputs: &mut Outputs,
    ) {
        let drain = cluster.planned.drains.get(&self.id).filter(|_| step == MoveStep::Drain);
        let limit = drain.map_or(cluster.planned.prepare_timeout(&self.id), |it| it.limit);
        let addresses = Vec::from_iter(
            self.resources.iter().flat_map(|it| it.spec.claimed(ClaimKind::Address)),
        );
        let op = outputs.next_op();
        let operation = |action, (group, spec): (GroupId, Arc<Resource>)| {
            let roles = cluster
                .managed_by(&group)
                .map(|it| RoleOrder { peers: cluster.peers_of(it), ..RoleOrder::default() });
            let facts =
                DataFacts { roles, client_addresses: addresses.clone(), ..DataFacts::default() };
            Operation {
                op,
                group,
                resource: spec.id.clone(),
                action,
                timeout: limit,
                spec,
                word: facts,
                probe: false,
                validates: Vec::new(),
            }
        };

        let calls = calls.into_iter().map(|it| operation(Action::Status, it)).collect();
        let hook = drain
            .and_then(|it| Some(operation(Action::Start, (self.id.clone(), it.hook.clone()?))));
        let order = MoveOrder { op, group: self.id.clone(), step, limit, calls, hook, addresses };
        outputs.queue.push_back(ExecuteOutput::MoveStep(Box::new(order)));
        self.planned.open = Some(OpenStep { op, step, since: now, is_cancelled: false });
    }

    pub(crate) fn move_step_ended(
        &mut self,
        now: Time,
        op: OpId,
        result: &OpResult,
        outputs: &mut Outputs,
    ) {
        let Some(open) = self.planned.open.take_if(|it| it.op == op).filter(|it| !it.is_cancelled)
        else {
            return;
        };
        let (group, took) = (self.id.clone(), Span::millis(now.since(open.since).as_millis()));
        if result.outcome != OpOutcome::Done {
            let reason = truncate_line(result.reason.as_deref().unwrap_or_default());
            outputs.event(EventData::MoveStepFailed { group: group.clone(), reason });
        } else if open.step == MoveStep::Prepare {
            outputs.event(EventData::Prepared { group: group.clone(), took });
        }
        if let Some(connections_cut) =
            result.attributes.get(CONNECTIONS_LEFT).and_then(|it| it.parse().ok())
        {
            self.planned.connections_cut = Some(connections_cut);
            outputs.event(EventData::Drained { group, took, connections_cut });
        }
    }
}

/// The servers that may have the clients of this group's addresses, and can close idle connections.
fn servers_behind(cluster: &Cluster, id: &GroupId) -> Vec<(GroupId, Arc<Resource>)> {
    let Some(group) = cluster.group(id) else { return Vec::new() };
    let needed = group.needs.iter().filter_map(|it| cluster.everywhere_service(it));
    let beside = group.runs_with.iter().filter_map(|it| cluster.group(it));
    let groups =
        [group].into_iter().chain(cluster.followed_primary(group)).chain(needed).chain(beside);
    let all = groups.flat_map(|group| group.resources.iter().map(move |it| (group, it)));
    let servers = all.filter(|(_, it)| cluster.planned.closes_idle_connections(it));
    servers.map(|(group, it)| (group.id.clone(), Arc::new(it.clone()))).collect()
}
