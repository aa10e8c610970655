//! How groups are moved and nodes are rebooted when nothing has failed.

use super::Resource;
use crate::types::id::GroupId;
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

pub const PREPARE_TIMEOUT: Span = Span::secs(60);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlannedWork {
    pub drains: SortedMap<GroupId, Drain>,
    /// Those that differ from [`PREPARE_TIMEOUT`].
    pub prepare_timeouts: SortedMap<GroupId, Span>,
    /// The agents that have the action `prepare`, and those that have `drain`.
    pub preparing_agents: SortedSet<String>,
    pub draining_agents: SortedSet<String>,
    pub reboot: RebootSettings,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drain {
    pub limit: Span,
    pub hook: Option<Arc<Resource>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebootSettings {
    pub update: Option<String>,
    pub command: String,
    /// For each step on each node.
    pub timeout: Span,
}

impl Default for RebootSettings {
    fn default() -> Self {
        RebootSettings {
            update: None,
            command: "systemctl reboot".to_owned(),
            timeout: Span::secs(1800),
        }
    }
}

impl PlannedWork {
    #[must_use]
    pub fn prepare_timeout(&self, group: &GroupId) -> Span {
        self.prepare_timeouts.get(group).copied().unwrap_or(PREPARE_TIMEOUT)
    }

    pub(crate) fn prepares(&self, group: &GroupId, resource: &Resource) -> bool {
        is_among(&self.preparing_agents, resource) && self.prepare_timeout(group) > Span::ZERO
    }

    pub(crate) fn closes_idle_connections(&self, resource: &Resource) -> bool {
        is_among(&self.draining_agents, resource)
    }

    /// How long a planned stop of the group may wait before it begins.
    pub(crate) fn longest_wait(&self, group: &super::Group) -> Span {
        let drain = self.drains.get(&group.id).map_or(Span::ZERO, |it| it.limit);
        match group.resources.iter().any(|it| self.prepares(&group.id, it)) {
            true => drain + self.prepare_timeout(&group.id),
            false => drain,
        }
    }
}

fn is_among(agents: &SortedSet<String>, resource: &Resource) -> bool {
    match resource.agent.built_in_replacement().filter(|_| resource.options.is_managed) {
        Some(name) => agents.contains(name),
        None => {
            resource.agent.class == super::AgentClass::Own && agents.contains(&resource.agent.name)
        }
    }
}
