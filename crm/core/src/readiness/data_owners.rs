//! An owner tells its standbys which uids its data belong to, so that they can compare their own.
//! Its report has them too, but goes only to the coordinator.

use super::Effect;
use super::schedule::ReadinessChecks;
use crate::consensus::View;
use crate::data::packet::Message;
use crate::data::readiness::{DataOwners, VolumeOwners};
use crate::local_groups::LocalGroups;
use crate::outbox::Outbox;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

const INTERVAL: Span = Span::secs(10);

#[derive(Clone, Debug, Default)]
pub(super) struct SharedOwners {
    received: SortedMap<NodeId, DataOwners>,
    next_message: Time,
}

impl ReadinessChecks {
    pub(crate) fn on_data_owners(&mut self, from: &NodeId, owners: DataOwners) {
        self.shared_owners.received.insert(from.clone(), owners);
    }
}

impl SharedOwners {
    pub(super) fn of<'a>(
        &'a self,
        view: View<'a>,
        local: &'a LocalGroups,
        group: &GroupId,
    ) -> Option<&'a VolumeOwners> {
        let node = view.record()?.owner(group)?;
        match local.last_report(view, node) {
            Some(report) => Some(&report.groups.get(group)?.data_owners),
            None => self.received.get(node)?.get(group),
        }
    }

    pub(super) fn send_if_due(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        out: &mut Outbox<Effect>,
    ) {
        let report =
            local.report_of(view, &view.env.id).filter(|_| self.next_message <= view.env.now);
        let groups =
            report.iter().flat_map(|it| &it.groups).filter(|it| !it.1.data_owners.is_empty());
        let owners =
            DataOwners::from_iter(groups.map(|(id, it)| (id.clone(), it.data_owners.clone())));
        if owners.is_empty() {
            return;
        }

        self.next_message = view.env.now + INTERVAL;
        for node in view.env.config.iter().flat_map(|it| &it.nodes).map(|it| &it.id) {
            if view.peers().get(node).is_some_and(|peer| peer.alive) {
                out.send(node, Message::DataOwners(owners.clone()));
            }
        }
    }
}
