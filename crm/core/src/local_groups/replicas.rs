//! Connects the node to the controllers of its managed services: it gives them their orders and
//! routes their outputs.

use super::shutdown::shutdown_wants_stop;
use super::{Effect, LocalGroups};
use crate::consensus::View;
use crate::data::operation::OpResult;
use crate::data::output::Output;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record};
use crate::data::replication::{CopyReport, PRIMARY, Progress, STANDBY, Server};
use crate::env::Env;
use crate::execution::{ExecuteInput, ExecuteOutput};
use crate::model::{Cluster, Group, SERVER};
use crate::outbox::Outbox;
use crate::replication::replica_controller::{ControllerOutput, Orders, ReplicaController};
use crate::types::hashing::hash_by;
use crate::types::id::{GroupId, NodeId, OpId, ResourceId, ServiceId};
use crate::types::time::Time;
use crm_collections::SortedMap;

/// The numbers of the controllers' calls begin here, far above those of the executor.
const FIRST_CALL: u64 = 1 << 61;

#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicaControllers {
    all: SortedMap<ServiceId, ReplicaController>,
    calls: u64,
    /// The controllers' last reports about their copies.
    copies: SortedMap<ServiceId, CopyReport>,
}

hash_by!(ReplicaControllers: all; without calls copies);

impl ReplicaControllers {
    /// The controller of a service that the configuration has dropped stays until it has stopped
    /// its server.
    pub(crate) fn configure(&mut self, now: Time, cluster: &Cluster) {
        self.calls = self.calls.max(FIRST_CALL);
        for service in cluster.managed().filter(|one| cluster.group(&one.group_id()).is_some()) {
            let controller = self.all.entry(service.id.clone());
            controller
                .or_insert_with(|| ReplicaController::new(now, service))
                .configure(service, cluster);
        }
    }

    fn of(&mut self, group: &GroupId, resource: &ResourceId) -> Option<&mut ReplicaController> {
        let found = self.all.iter_mut().find(|(id, _)| id.as_str() == group.as_str());
        found.filter(|_| resource.as_str() == SERVER).map(|(_, controller)| controller)
    }

    /// Takes an output of the executor that concerns a managed service. False for any other.
    pub(crate) fn takes(&mut self, output: &ExecuteOutput) -> bool {
        match output {
            ExecuteOutput::Run(operation) if operation.validates.is_empty() => {
                let controller = self.of(&operation.group, &operation.resource);
                controller.map(|controller| controller.ask((**operation).clone())).is_some()
            }
            ExecuteOutput::Cancel { op } => {
                self.all.values_mut().any(|controller| controller.cancel(*op))
            }
            _ => false,
        }
    }

    /// False if the call was not a controller's.
    pub(crate) fn finished(&mut self, op: OpId, result: &OpResult) -> bool {
        self.all.values_mut().any(|controller| controller.finished(op, result))
    }

    pub(crate) fn hint(&mut self, group: &GroupId, resource: &ResourceId) {
        if let Some(controller) = self.of(group, resource) {
            controller.hint();
        }
    }

    pub(crate) fn deadline(&self, now: Time) -> Option<Time> {
        self.all.values().filter_map(|controller| controller.deadline(now)).min()
    }

    pub(crate) fn are_at_rest(&self) -> bool {
        self.all.values().all(ReplicaController::is_at_rest)
    }

    /// The furthest log positions of each service that this node knows.
    pub(crate) fn progress(&self) -> SortedMap<ServiceId, Progress> {
        let known = |(id, one): (&ServiceId, &ReplicaController)| {
            Some((id.clone(), one.progress()?.clone()))
        };
        self.all.iter().filter_map(known).collect()
    }

    pub(crate) fn copies(&self) -> &SortedMap<ServiceId, CopyReport> {
        &self.copies
    }
}

impl LocalGroups {
    /// Lets each controller take its next step. True if the executor has something new to act on.
    pub(super) fn update_controllers(&mut self, view: View<'_>, out: &mut Outbox<Effect>) -> bool {
        let mut news = false;
        for (id, mut controller) in std::mem::take(&mut self.controllers.all) {
            let group = GroupId::new(id.as_str());
            let mut calls = self.controllers.calls;
            let (configured, orders) = self.orders(view, &id, &group).unzip();
            if let Some(orders) = &orders {
                controller.tend(orders, &mut calls);
            }
            self.controllers.calls = calls;
            while let Some(output) = controller.poll_output() {
                news |= self.pass_on(view.env, &group, output, out);
            }
            if configured == Some(false) && controller.is_at_rest() {
                self.controllers.copies.remove(&id);
                self.report_again();
                continue;
            }
            let copy = controller.copy_report();
            if let Some(copy) = copy.filter(|copy| self.controllers.copies.get(&id) != Some(copy)) {
                self.controllers.copies.insert(id.clone(), copy);
                self.report_again();
            }
            let role = controller.role_report(&view.env.id);
            if let Some(role) = role.filter(|role| self.roles.get(&id) != Some(role)) {
                self.on_role(id.clone(), role);
                news = true;
            }
            self.controllers.all.insert(id, controller);
        }
        news
    }

    /// True if the output was for the executor.
    fn pass_on(
        &mut self,
        env: &Env,
        group: &GroupId,
        output: ControllerOutput,
        out: &mut Outbox<Effect>,
    ) -> bool {
        let input = match output {
            ControllerOutput::Answer(op, result) => Ok(ExecuteInput::Finished { op, result }),
            ControllerOutput::Observed { began, works } => Ok(ExecuteInput::Observed {
                group: group.clone(),
                resource: SERVER.into(),
                began,
                works,
            }),
            ControllerOutput::Run(operation) => Err(Output::Run(operation)),
            ControllerOutput::Cancel(op) => Err(Output::Cancel { op }),
            ControllerOutput::Event(event) => Err(Output::Event(event.node(&env.id))),
        };
        let for_executor = input.is_ok();
        match input {
            Ok(input) => self.handle(env.now, input),
            Err(output) => out.output(output),
        }
        for_executor
    }

    /// Whether this node leaves, and keeps a standby running for the last writes of its primary.
    pub(crate) fn keeps_a_standby(&self, view: View<'_>) -> bool {
        self.controllers.copies.keys().any(|id| self.awaits_last_writes(view, id))
    }

    /// R14: when both nodes shut down, the standby stops after the primary, so that either can
    /// return alone. A primary that leaves at the same moment is known to do so by the time this
    /// node's own request is granted.
    fn awaits_last_writes(&self, view: View<'_>, id: &ServiceId) -> bool {
        let Some(applied) = view.applied().filter(|_| self.waits_for_copies) else { return false };
        let copy = self.controllers.copies.get(id);
        let streams = copy.is_some_and(|copy| copy.server == Server::Standby && copy.streams);
        let awaits_answer = !applied.record.intents.leaving.contains(&view.env.id)
            && view.lease_holds()
            && !shutdown_wants_stop(view);
        let may_stop_too = |primary: &NodeId| {
            view.peers().get(primary).is_some_and(|peer| peer.alive)
                && (awaits_answer || view.is_leaving(primary))
        };
        streams && applied.record.owner(&GroupId::new(id.as_str())).is_some_and(may_stop_too)
    }

    /// Whether the configuration still has the service, and the orders for its controller.
    fn orders<'a>(
        &'a self,
        view: View<'a>,
        id: &ServiceId,
        group: &GroupId,
    ) -> Option<(bool, Orders<'a>)> {
        let (record, cluster) = match view.applied() {
            Some(applied) => (&*applied.record, &applied.cluster),
            None => (view.record()?, view.env.config.as_ref()?),
        };

        let (own, intents, ledger) = (&view.env.id, &record.intents, record.ledgers.get(id));
        let service = cluster.managed_by(group);
        let gives_way = view.fork().is_some();
        let leaves = view.members.is_leaving() || gives_way;
        // The standbys stop after the primary, so that they stay in sync.
        let stopped = (intents.cluster_stopped || intents.stopped.contains(group))
            && record.owner(group).is_none();
        let member = service.is_some_and(|service| service.nodes.contains(own));
        let is_maintained =
            intents.maintenance.is_some() || (intents.in_maintenance(group) && !leaves);
        let hands_on = !is_maintained && !gives_way;
        let may_restart = self.stops_for_restart(record, cluster, group, own);
        let restarts = may_restart && intents.rolling.get(group).is_some_and(|it| it.stops(own));
        let is_here = |role: &str| {
            let removed = record.retired.values().filter(|it| cluster.group(&it.id).is_none());
            let groups = cluster.groups.iter().chain(removed.map(AsRef::as_ref));
            let mut followers = groups.filter(|one| follows_only(one, id, role));
            // The executor does not know a new group while another one still has its resources.
            followers.any(|one| {
                self.executor.knows(&one.id) && !self.executor.phase(&one.id).is_stopped()
            })
        };

        // A standby serves its readers until they are drained.
        let drains = !gives_way
            && cluster.followers(id.as_str()).any(|it| {
                cluster.planned.drains.contains_key(&it.id)
                    && matches!(
                        self.executor.phase(&it.id),
                        GroupPhase::Running | GroupPhase::Stopping
                    )
            });
        let outlasts_primary = !gives_way && self.awaits_last_writes(view, id);
        let granted = record.owner(group) == Some(own) && !gives_way;
        let primary = ledger.and_then(|ledger| view.peers().get(&ledger.primary));
        let peers = service
            .iter()
            .flat_map(|service| &service.nodes)
            .filter_map(|node| view.peers().get(node));
        let reachable = peers.filter(|peer| peer.alive);
        let orders = Orders {
            peer_progress: reachable
                .map(|peer| peer.heartbeat.as_ref()?.progress.get(id))
                .collect(),
            now: view.env.now,
            own,
            ledger,
            applied: view.applied().map(|_| record.stamp),
            granted,
            leaves,
            resumes: intents.stops(group)
                || (!leaves
                    && record.grants.get(group).is_some_and(|it| it.state == GrantState::Held)),
            // The executor forgets a dropped group once it has stopped.
            phase: match service.is_some() || granted {
                true => self.executor.phase(group),
                false => GroupPhase::Stopped,
            },
            may_start: hands_on
                && !outlasts_primary
                && view.applied().is_some()
                && view.lease_holds(),
            may_stop: gives_way || (hands_on && (view.applied().is_some() || leaves)),
            wanted: member
                && !stopped
                && !restarts
                && (drains || outlasts_primary || !(leaves || intents.standby.contains(own))),
            may_restart,
            primary_heard: primary.is_some_and(|peer| peer.alive),
            writers_here: is_here(PRIMARY),
            readers_here: is_here(STANDBY),
        };
        Some((service.is_some(), orders))
    }
}

/// Whether a group follows only a standby, and this node is about to be promoted (I7).
pub(super) fn stands_before_promotion(node: &NodeId, group: &Group, record: &Record) -> bool {
    let mut ledgers = record.ledgers.iter();
    ledgers.any(|(id, ledger)| ledger.primary == *node && follows_only(group, id, STANDBY))
}

pub(crate) fn follows_only(group: &Group, service: &ServiceId, role: &str) -> bool {
    group.follow.as_ref().is_some_and(|follow| {
        follow.service == *service && follow.role == role && follow.otherwise.is_none()
    })
}
