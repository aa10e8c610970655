//! What is specific to managed services: `sync`, their defaults, and the group that represents the primary.

use super::Reader;
use super::groups::{FAILURE_EXPIRY, RESTARTS};
use super::section::Section;
use crate::descriptions::Descriptions;
use crate::yaml_tree::Value;
use crm_core::model::{Cluster, Failback, Group, OnDiskError, Service, SyncMode};
use crm_core::types::time::Span;

/// Time between two status checks. When a standby disappears, commits block until the next check notices it.
const INTERVAL: Span = Span::secs(2);
/// A start may have to recover from a crash, or to copy the whole database.
const START: Span = Span::secs(3600);

impl Reader<'_> {
    pub(super) fn managed(&mut self, section: &Section<'_>, service: &mut Service) {
        if let Some(entry) = section.entry("sync") {
            service.params.remove("sync");
            let modes = [SyncMode::On, SyncMode::Required, SyncMode::Off];
            let chosen = self.choice(entry, &modes.map(|mode| (mode.as_str(), mode)));
            service.sync = chosen.unwrap_or_default();
        }
        if section.entry("interval").is_none() {
            service.interval = INTERVAL;
        }
        let timeouts = section.entry("timeouts").map(|entry| &entry.value.value);
        if !matches!(timeouts, Some(Value::Map(all)) if all.iter().any(|one| one.key == "start")) {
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
            id: service.group_id(),
            prefer: policy.prefer.iter().chain(others).cloned().collect(),
            only_preferred: true,
            failback: policy.failback,
            on_disk_error: OnDiskError::Stay,
            resources: vec![server],
            runs_with: Vec::new(),
            avoids: Vec::new(),
            starts_after: Vec::new(),
            follow: None,
            priority: 0,
            restart: RESTARTS,
            failure_expiry: FAILURE_EXPIRY,
            needs: Vec::new(),
            stops_on_need_failure: false,
            standby_hooks: None,
            failback_delay: if policy.failback == Failback::Auto {
                policy.failback_delay
            } else {
                Span::ZERO
            },
            unsafe_failover: false,
        });
    }
}
