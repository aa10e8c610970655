//! `reboot`, and a group's keys for its planned moves.

use super::Reader;
use super::section::Section;
use crate::keys::{group, reboot, top};
use crm_core::model::{Drain, Group, PlannedWork, RebootSettings, Resource};
use crm_core::types::id::{GroupId, ResourceId};
use crm_core::types::time::Span;
use crm_metadata::{ClaimKind, DRAIN, PREPARE};
use std::sync::Arc;

/// Linux gives a connection attempt up after a little more than this.
const DRAIN_MAX: Span = Span::secs(120);

impl Reader<'_> {
    pub(super) fn planned_move(&mut self, section: &Section<'_>, path: &str, id: GroupId) {
        if let Some(timeout) = self.given(section, group::PREPARE_TIMEOUT) {
            self.planned.prepare_timeouts.insert(id.clone(), timeout);
        }

        let limit = self.value(section, group::DRAIN);
        let hook = section.entry(group::ON_DRAIN).and_then(|it| self.single_hook(it, path));
        if limit > DRAIN_MAX {
            let at = self.places.find(&format!("{path}/drain"));
            self.findings
                .error(at, format!("`drain` can be at most {DRAIN_MAX}"))
                .help("new clients wait meanwhile, and would give up");
        } else if limit > Span::ZERO {
            let hook =
                hook.map(|it| Arc::new(Resource { id: ResourceId::new(group::ON_DRAIN), ..it }));
            self.planned.drains.insert(id, Drain { limit, hook });
        } else if hook.is_some() {
            let at = self.places.find(&format!("{path}/on_drain"));
            self.findings
                .warning(at, "`on_drain` never runs without `drain`")
                .help("add `drain: 5s`");
        }
    }

    /// Call it when all groups and services have been read.
    pub(super) fn planned_work(&mut self, top: &Section<'_>, groups: &[Group]) -> PlannedWork {
        let Some(agents) = self.agents else { return PlannedWork::default() };
        for group in groups.iter().filter(|it| self.planned.drains.contains_key(&it.id)) {
            let mut resources = group.resources.clone();
            resources.iter_mut().for_each(|it| agents.attach_claims(it));
            if !resources.iter().any(|it| it.claims_a(ClaimKind::Address)) {
                let at = self.places.find(&format!("groups/{}/drain", group.id));
                self.findings
                    .warning(at, format!("group `{}` has no address to drain", group.id))
                    .help("put `drain` into the group that has the address");
            }
        }
        // The meta-data of an OCF agent do not describe the built-in agent that replaces it.
        let with = |action, replacements: &[&str]| {
            let replacements = replacements.iter().map(ToString::to_string);
            agents.agents_with(action).into_iter().chain(replacements).collect()
        };
        PlannedWork {
            preparing_agents: with(PREPARE, &["ocf-mysql"]),
            draining_agents: with(DRAIN, &["ocf-mysql", "ocf-redis"]),
            reboot: self.reboot(top).unwrap_or_default(),
            ..std::mem::take(&mut self.planned)
        }
    }

    fn reboot(&mut self, top: &Section<'_>) -> Option<RebootSettings> {
        let section = Section::open(&top.entry(top::REBOOT)?.value, "`reboot`".to_owned(), self)?
            .allow(reboot::ALL, self);
        Some(RebootSettings {
            update: self.given(&section, reboot::UPDATE),
            command: self
                .given(&section, reboot::COMMAND)
                .unwrap_or(RebootSettings::default().command),
            timeout: self.value(&section, reboot::TIMEOUT),
        })
    }
}
