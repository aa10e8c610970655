//! Runs a service's `validate` command before a restart or a rollout stops the service here.

use super::LocalGroups;
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::data::replication::Server;
use crate::execution::Restart;
use crate::model::Cluster;
use crate::types::id::{GroupId, NodeId, ServiceId, Stamp};

impl LocalGroups {
    /// Returns whether the executor has learnt something new.
    pub(super) fn validate_services(&mut self, view: View<'_>) -> bool {
        let Some((record, cluster)) = view.last_known_state() else { return false };
        let own = &view.env.id;
        let mut has_news = false;
        for service in cluster.service_groups() {
            let id = &service.id;
            let name = name_here(record, cluster, id, own);
            let runs = match self.controllers.copies().get(&ServiceId::new(id.as_str())) {
                Some(copy) => copy.server != Server::Stopped,
                None => self.executor.phase(name) == GroupPhase::Running,
            };
            let is_outdated = record.earlier_definition(id, own).is_some();
            let is_tested = runs && !(is_outdated && record.is_edit_forced());
            let commands = || {
                let resources = service.resources.iter();
                resources.filter(|it| is_tested && it.options.validate.is_some()).cloned().collect()
            };

            let planned = match stop_step(record, id, own) {
                Some(step) => Some((Restart::Step(step), commands())),
                None if is_outdated => Some((Restart::Rollout, commands())),
                // A restart on any node ends the refusal of an earlier one.
                None => {
                    record.intents.rolling.get(id).map(|it| (Restart::Step(it.since), Vec::new()))
                }
            };
            has_news |= self.executor.plan_service_restart(view.env.now, name, planned);
        }
        has_news
    }

    /// Whether a restart asks for the service to stop here, and no `validate` command is in the way.
    pub(super) fn stops_for_restart(
        &self,
        record: &Record,
        cluster: &Cluster,
        id: &GroupId,
        own: &NodeId,
    ) -> bool {
        let name = name_here(record, cluster, id, own);
        stop_step(record, id, own)
            .is_some_and(|it| self.executor.has_passed(name, Restart::Step(it)))
    }
}

/// The version of the record that has asked for the service to stop on this node: in a rolling restart,
/// or for `crm service restart` of a standby.
fn stop_step(record: &Record, id: &GroupId, own: &NodeId) -> Option<Stamp> {
    let rolling = record.intents.rolling.get(id).filter(|it| it.stops(own)).map(|it| it.since);
    rolling.or_else(|| record.ledgers.get(&ServiceId::new(id.as_str()))?.restart.get(own).copied())
}

/// A renamed everywhere service keeps its earlier name on a node until the rollout gets there.
fn name_here<'a>(
    record: &'a Record,
    cluster: &Cluster,
    id: &'a GroupId,
    own: &NodeId,
) -> &'a GroupId {
    let earlier = record.earlier_definition(id, own).filter(|_| cluster.managed_by(id).is_none());
    earlier.map_or(id, |it| &it.id)
}
