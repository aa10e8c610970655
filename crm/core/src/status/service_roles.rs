//! The status of services with roles: which node holds each role, since when, and whether two nodes
//! claim the same role.

use crate::consensus::View;
use crate::data::config_change::OUTDATED_ATTRIBUTE;
use crate::data::packet::RoleReport;
use crate::data::primary_history::Standing;
use crate::data::status::event::EventData;
use crate::data::status::{ManagedStatus, RoleAnswer, RolloutStatus, ServiceStatus, Warning};
use crate::local_groups::LocalGroups;
use crate::local_groups::node_checks::CHECK_ATTRIBUTE;
use crate::model::Service;
use crate::outbox::Outbox;
use crate::placement::{is_exclusive, primary_followers};
use crate::types::id::{GroupId, NodeId, ServiceId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// When each node's answer last changed.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoleChanges {
    since: SortedMap<(ServiceId, NodeId), (RoleReport, Time)>,
    /// Services in which two nodes claim an exclusive role. Each is logged once.
    disputed: SortedSet<ServiceId>,
}

impl RoleChanges {
    /// Notes changes in the roles that a node reports.
    pub(crate) fn note_roles(
        &mut self,
        view: View<'_>,
        node: &NodeId,
        roles: &SortedMap<ServiceId, RoleReport>,
        out: &mut Outbox,
    ) {
        let now = view.env.now;
        for (service, report) in roles {
            let key = (service.clone(), node.clone());
            let known = self.since.get(&key);
            if known.is_none_or(|(last, _)| !is_same_answer(last, report)) {
                self.since.insert(key, (report.clone(), now));
            } else if let Some((last, _)) = self.since.get_mut(&key) {
                last.clone_from(report);
            }
        }
        self.since.retain(|(service, of), _| of != node || roles.contains_key(service));
        self.report_disputes(view, out);
    }

    /// The coordinator logs a dispute once. The status shows it for as long as it lasts.
    fn report_disputes(&mut self, view: View<'_>, out: &mut Outbox) {
        let Some(cluster) = view.env.config.clone().filter(|_| view.coordinating().is_some())
        else {
            return;
        };
        let disputes = cluster
            .services
            .iter()
            .filter_map(|service| Some((service.id.clone(), self.dispute(view, service)?)));
        let disputes: SortedMap<ServiceId, Warning> = disputes.collect();
        for (service, warning) in &disputes {
            if !self.disputed.contains(service) {
                out.event(EventData::RoleDisputed {
                    service: service.clone(),
                    message: warning.to_string(),
                });
            }
        }
        self.disputed = disputes.into_keys().collect();
    }

    /// The answers of the reachable nodes. Only the coordinator gets those of the others; what a
    /// former one remembers is outdated.
    fn answers<'a>(
        &'a self,
        view: View<'a>,
        service: &ServiceId,
    ) -> impl Iterator<Item = (&'a NodeId, &'a RoleReport, Time)> {
        let heard = move |node: &NodeId| {
            *node == view.env.id
                || view.coordinating().is_some()
                    && view.peers().get(node).is_some_and(|peer| peer.alive)
        };
        self.since
            .iter()
            .filter(move |((of, node), _)| of == service && heard(node))
            .map(|((_, node), (report, since))| (node, report, *since))
    }

    /// Two nodes claim a role that only one may have.
    fn dispute(&self, view: View<'_>, service: &Service) -> Option<Warning> {
        let mut claims: SortedMap<&str, Vec<NodeId>> = SortedMap::new();
        for (node, report, _) in self.answers(view, &service.id) {
            if let Some(role) = report.role.as_deref().filter(|role| is_exclusive(role)) {
                claims.entry(role).or_default().push(node.clone());
            }
        }
        let (role, nodes) = claims.into_iter().find(|(_, nodes)| nodes.len() > 1)?;
        Some(Warning::RoleDisputed { service: service.id.clone(), role: role.to_owned(), nodes })
    }

    pub(super) fn disputes(&self, view: View<'_>) -> Vec<Warning> {
        let services = view.env.config.iter().flat_map(|cluster| &cluster.services);
        services.filter_map(|service| self.dispute(view, service)).collect()
    }

    /// R49: the nodes that claim to be the primary although another one has replaced them.
    pub(super) fn stale_primaries(&self, view: View<'_>) -> Vec<Warning> {
        let Some((record, cluster)) = view.last_known_state() else { return Vec::new() };
        let mut warnings = Vec::new();
        for (service, history) in &record.primaries {
            for (node, report, _) in self.answers(view, service) {
                let claims = report.role.as_deref().is_some_and(is_exclusive);
                if !claims || !record.is_replaced(service, node) {
                    continue;
                }
                let warning = Warning::StalePrimary {
                    service: service.clone(),
                    node: node.clone(),
                    promoted: history.with(Standing::Primary).next().cloned(),
                    group: primary_followers(cluster, service).next().map(|it| it.id.clone()),
                    is_serving: history.of(node) == Some(Standing::Outgoing),
                };
                // A node that is not upgraded could not decode a status with this variant.
                warnings.push(match view.all_upgraded() {
                    true => warning,
                    false => Warning::Other { text: warning.to_string() },
                });
            }
        }
        warnings
    }

    /// The observed services whose role some nodes still find by an earlier definition.
    pub(super) fn rollouts(&self, view: View<'_>) -> SortedMap<GroupId, RolloutStatus> {
        let mut rollouts: SortedMap<GroupId, RolloutStatus> = SortedMap::new();
        for service in view.env.config.iter().flat_map(|cluster| &cluster.services) {
            for (node, report, _) in self.answers(view, &service.id) {
                let Some(failure) = report.attributes.get(OUTDATED_ATTRIBUTE) else { continue };
                let rollout = rollouts.entry(GroupId::new(service.id.as_str())).or_default();
                rollout.outdated.push(node.clone());
                if !failure.is_empty() && rollout.failure.is_none() {
                    (rollout.waits_for, rollout.failure) =
                        (Some(node.clone()), Some(failure.clone()));
                }
            }
        }
        rollouts
    }

    pub(super) fn service_statuses(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        now: Time,
    ) -> Vec<ServiceStatus> {
        let services = view.env.config.iter().flat_map(|cluster| &cluster.services);
        services.map(|service| self.service_status(view, local, service, now)).collect()
    }

    fn service_status(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        service: &Service,
        now: Time,
    ) -> ServiceStatus {
        let attribute = |report: &RoleReport, name: &str| report.attributes.get(name).cloned();
        let answers: SortedMap<NodeId, RoleAnswer> = self
            .answers(view, &service.id)
            .map(|(node, report, since)| {
                let answer = RoleAnswer {
                    role: report.role.clone(),
                    since: Some(now.since(since)),
                    lag: attribute(report, "lag"),
                    problem: attribute(report, "problem"),
                    check: attribute(report, CHECK_ATTRIBUTE),
                };
                (node.clone(), answer)
            })
            .collect();

        let known = answers.iter().filter_map(|(node, a)| Some((node.clone(), a.role.clone()?)));
        ServiceStatus {
            id: service.id.clone(),
            roles: known.collect(),
            reason: self
                .dispute(view, service)
                .as_ref()
                .map(Warning::to_string)
                .unwrap_or_default(),
            answers,
            managed: service.is_managed().then(|| managed_status(view, local, service)),
        }
    }
}

fn managed_status(view: View<'_>, local: &LocalGroups, service: &Service) -> ManagedStatus {
    let (max_lag, max_lag_age) = service.lag_limits();
    let copy = |node: &NodeId| Some((node.clone(), local.copy_on(view, service, node)?.clone()));
    let record = view.applied().map(|applied| &*applied.record).or(view.record());
    let refusal = |node: &NodeId| {
        let reason = local.report_of(view, node)?.refused_restart(&service.group_id())?;
        Some((node.clone(), reason.clone()))
    };
    ManagedStatus {
        refused_restarts: service.nodes.iter().filter_map(refusal).collect(),
        nodes: service.nodes.clone(),
        sync: service.sync,
        max_lag,
        max_lag_age,
        ledger: record.and_then(|record| record.ledgers.get(&service.id)).cloned(),
        copies: service.nodes.iter().filter_map(copy).collect(),
        wait_for: service.policy.wait_for,
        asynchronous: service.policy.asynchronous.clone(),
        never_promote: service.policy.never_promote.clone(),
    }
}

/// Whether they differ in nothing but a lag or the message of a failure.
fn is_same_answer(one: &RoleReport, other: &RoleReport) -> bool {
    let fails = |report: &RoleReport| report.attributes.contains_key("problem");
    one.role == other.role && fails(one) == fails(other)
}
