//! What is specific to managed services: `sync`, the role policy, their defaults, and the group that represents the primary.

use super::Reader;
use super::groups::service_group;
use super::section::Section;
use crate::descriptions::Descriptions;
use crate::keys::{service, timeouts};
use crm_core::model::{Cluster, Failback, Group, RolePolicy, Service, SyncMode};
use crm_core::types::time::Span;

/// Time between two status checks. When a standby disappears, commits block until the next check notices it.
const INTERVAL: Span = Span::secs(2);
/// A start may have to recover from a crash, or to copy the whole database.
const START: Span = Span::secs(3600);

/// The keys that tell the nodes of a managed service apart.
pub(super) const POLICY_KEYS: &[&str] = &[
    service::PREFER.name,
    service::FAILBACK.name,
    service::FAILBACK_DELAY.name,
    service::WAIT_FOR.name,
    service::ASYNCHRONOUS.name,
    service::NEVER_PROMOTE.name,
];

impl Reader<'_> {
    pub(super) fn role_policy(&mut self, section: &Section<'_>, path: &str) -> RolePolicy {
        // The lists note their own positions.
        let values = [service::FAILBACK.name, service::FAILBACK_DELAY.name, service::WAIT_FOR.name];
        for entry in values.into_iter().filter_map(|key| section.entry(key)) {
            self.places.note(format!("{path}/{}", entry.key), &entry.key_at);
        }

        RolePolicy {
            failback: self.value(section, service::FAILBACK),
            failback_delay: self.value(section, service::FAILBACK_DELAY),
            wait_for: self.value(section, service::WAIT_FOR),
            prefer: self.list(section, path, service::PREFER),
            asynchronous: self.list(section, path, service::ASYNCHRONOUS),
            never_promote: self.list(section, path, service::NEVER_PROMOTE),
        }
    }

    pub(super) fn managed(&mut self, section: &Section<'_>, service: &mut Service) {
        if section.entry(service::SYNC.name).is_some() {
            service.params.remove(service::SYNC.name);
            service.sync = self.value(section, service::SYNC);
        }
        if section.entry(service::INTERVAL.name).is_none() {
            service.interval = INTERVAL;
        }
        let written = section.entry(service::TIMEOUTS).map(|it| it.value.entries());
        if !written.unwrap_or_default().iter().any(|it| it.key == timeouts::START.name) {
            service.timeouts.start = START;
        }
    }
}

/// Gives each managed service its list of nodes and its group.
pub(crate) fn add_primaries(cluster: &mut Cluster, agents: &Descriptions<'_>) {
    let Cluster { services, nodes, groups, .. } = cluster;
    for service in services.iter_mut().filter(|service| service.is_managed()) {
        if service.nodes.is_empty() {
            service.nodes = nodes.iter().map(|node| node.id.clone()).collect();
        }
        if service.sync == SyncMode::Off {
            service.policy.asynchronous.clear();
        }

        let policy = &service.policy;
        let others = service.nodes.iter().filter(|node| !policy.prefer.contains(node));
        let mut server = service.server();
        agents.attach_claims(&mut server);
        groups.push(Group {
            prefer: policy.prefer.iter().chain(others).cloned().collect(),
            only_preferred: true,
            failback: policy.failback,
            failback_delay: if policy.failback == Failback::Auto {
                policy.failback_delay
            } else {
                Span::ZERO
            },
            ..service_group(service.group_id(), server)
        });
    }
}
