//! Builds the status from this node's view of itself and of the cluster.

pub(crate) mod draft;
mod groups;
mod needs;
mod nodes;
mod protection;
mod replicated_data;
pub(crate) mod service_roles;
mod warnings;

use crate::consensus::View;
use crate::data::status::Status;
use crate::data::status::sentences;
use crate::fencing::Fences;
use crate::local_groups::LocalGroups;
use crate::maintenance::MaintenanceTimer;
use crate::planning::Planner;
use crate::planning::voters::fencing_times;
use crate::readiness::assess::node_findings;
use crate::readiness::schedule::ReadinessChecks;
use crate::types::id::GroupId;
use crate::types::time::Time;
use crate::under_way::Progress;
use crate::watchdog::Watchdog;
use crate::witness_store::client::StoreClient;
use crm_collections::SortedSet;
use draft::Draft;
use service_roles::RoleChanges;

/// The components that the status is read from.
pub(crate) struct Snapshot<'a> {
    pub(crate) view: View<'a>,
    pub(crate) watchdog: &'a Watchdog,
    pub(crate) witness_store: &'a StoreClient,
    pub(crate) fences: &'a Fences,
    pub(crate) local: &'a LocalGroups,
    pub(crate) readiness: &'a ReadinessChecks,
    pub(crate) planner: &'a Planner,
    pub(crate) maintenance: &'a MaintenanceTimer,
    pub(crate) draft: &'a Draft,
    pub(crate) role_changes: &'a RoleChanges,
}

impl Snapshot<'_> {
    /// See [`crate::Node::status`].
    pub(crate) fn status(&self, now: Time) -> Status {
        let now = now.max(self.view.env.now);
        let leads = self.view.leads();
        let record = self.view.record();

        let mut status = Status {
            cluster: self.view.env.config.as_ref().map(|c| c.name.clone()).unwrap_or_default(),
            node: Some(self.view.env.id.clone()),
            incarnation: self.view.env.incarnation,
            complete: leads,
            quorum: leads || self.view.live_leader().is_some(),
            coordinator: if leads {
                Some(self.view.env.id.clone())
            } else {
                self.view.coordinator()
            },
            epoch: self.view.durable().epoch,
            stamp: self.view.durable().stamp,
            applied: self.view.applied().map(|o| o.record.stamp).unwrap_or_default(),
            config: record.map(|r| r.config.digest).unwrap_or_default(),
            draft_differs: self.draft.differs(),
            protection: self.protection().map(sentences::protection_text).unwrap_or_default(),
            protection_kind: self.protection(),
            warning_details: Vec::new(),
            warnings: Vec::new(),
            maintenance: self.maintenance.describe_maintenance(self.view, now),
            cluster_stopped: record.is_some_and(|r| r.intents.cluster_stopped),
            nodes: self.node_statuses(now),
            witness: self.witness_status(now).or_else(|| self.store_status(now)),
            groups: self.group_statuses(now),
            services: self.role_changes.service_statuses(self.view, self.local, now),
            checks: self.check_statuses(),
            everywhere: self.everywhere_statuses(),
            versions: self.view.versions_of_members(),
            maintenance_left: self.maintenance.maintenance_left(self.view, now),
            maintained: self.maintenance.maintained(self.view, now),
            rollouts: self.rollout_statuses(),
            reboot: record.and_then(|it| self.planner.runs().reboot_status(it)),
            last_reboot: record.and_then(|it| it.reboot.clone()).filter(|run| run.is_dismissed),
            under_way: self.under_way().unwrap_or_default(),
            interrupted: record.map(|it| it.intents.interrupted.clone()).unwrap_or_default(),
            fencing_times: fencing_times(self.view, self.local),
            duplicates: self.view.members.duplicates(self.view.env, now),
            one_way_links: self.view.members.one_way_links(self.view.env, now),
            miswired: self.fences.miswired_devices(self.view),
            readiness: node_findings(self.view, self.local),
            config_risks: self
                .view
                .env
                .config
                .as_ref()
                .map(|c| c.risks.clone())
                .unwrap_or_default(),
        };

        groups::doubt_stopped_groups(&mut status);
        self.warnings(&status).into_iter().for_each(|warning| status.warn(warning));
        status
    }

    /// Only the coordinator knows that.
    fn under_way(&self) -> Option<SortedSet<GroupId>> {
        let (view, local, placement) = (self.view, self.local, self.planner.last().placement());
        let (record, cluster) = view.record().zip(view.env.config.as_deref())?;
        view.leads().then(|| Progress { view, local, record, cluster, placement }.under_way())
    }

    /// The coordinator's view with the facts that only this node knows: its links and its draft.
    pub(crate) fn merge_local(&self, mut status: Status) -> Status {
        let local = self.status(self.view.env.now);
        status.draft_differs = local.draft_differs;

        for node in status.nodes.iter_mut().chain(&mut status.witness) {
            node.links = local
                .nodes
                .iter()
                .chain(&local.witness)
                .find(|other| other.id == node.id)
                .map(|other| other.links.clone())
                .unwrap_or_default();
        }
        for group in &mut status.groups {
            let Some(own) = local.groups.iter().find(|own| own.id == group.id) else { continue };
            if group.data.is_empty() {
                // The coordinator may have no report yet.
                group.data.clone_from(&own.data);
            }
            if group.owner.as_ref() == Some(&self.view.env.id) {
                group.resources.clone_from(&own.resources);
                group.frozen.clone_from(&own.frozen);
            }
        }

        groups::doubt_stopped_groups(&mut status);
        self.readiness.merge_readiness(self.view.env, &mut status);
        // A coordinator that is not upgraded yet knows fewer of them.
        status.config_risks = local.config_risks;

        for device in local.miswired {
            if !status.miswired.contains(&device) {
                status.miswired.push(device);
            }
        }
        for duplicate in local.duplicates {
            if status.duplicates.iter().all(|known| known.node != duplicate.node) {
                status.duplicates.push(duplicate);
            }
        }
        for link in local.one_way_links {
            if !status.one_way_links.contains(&link) {
                status.one_way_links.push(link);
            }
        }
        local.warning_details.into_iter().for_each(|warning| status.warn(warning));

        status.node = local.node;
        status.incarnation = local.incarnation;
        status.applied = local.applied;
        status.stamp = local.stamp;
        status
    }
}
