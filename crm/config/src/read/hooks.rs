//! The hooks of groups and services.
//!
//! `after_start` and `before_stop` become the group's last resource, so they run after everything has started and before anything stops.

use super::Reader;
use super::resource::Names;
use super::section::Section;
use crate::agents::HOOK;
use crate::keys::{group, hook};
use crate::yaml_tree::{Entry, Value};
use crm_collections::SortedMap;
use crm_core::model::{AgentClass, AgentRef, OnFail, Resource, StandbyHooks, Timeouts};
use crm_core::types::id::ResourceId;
use crm_core::types::time::Span;
use std::sync::Arc;

/// The hooks of a group.
pub(super) const HOOKS: [&str; 2] = [group::AFTER_START, group::BEFORE_STOP];

/// Extra time for the hook agent to report the command's result.
const AGENT_MARGIN: Span = Span::secs(5);
/// Check interval. The hook agent's status check only reads a marker.
const INTERVAL: Span = Span::secs(60);

impl Reader<'_> {
    /// The resource that runs the hooks of a group, if it has any.
    pub(super) fn hooks(
        &mut self,
        section: &Section<'_>,
        path: &str,
        taken: &mut Names,
    ) -> Option<Resource> {
        let mut params = SortedMap::new();
        let mut longest = [hook::TIMEOUT.default_value(); 2];
        for (hook, longest) in HOOKS.into_iter().zip(&mut longest) {
            if let Some(entry) = section.entry(hook) {
                *longest = self.hook(entry, path, &mut params)?;
            }
        }
        if params.is_empty() {
            return None;
        }
        Some(resource(self.resource_id(None, &agent(), &section.at, taken), params, longest))
    }

    pub(super) fn standby_hooks(
        &mut self,
        section: &Section<'_>,
        path: &str,
    ) -> Option<Arc<StandbyHooks>> {
        let [on_standby, on_fault] = [group::ON_STANDBY, group::ON_FAULT].map(|key| {
            let hook = self.single_hook(section.entry(key)?, path)?;
            Some(Resource { id: ResourceId::new(key), ..hook })
        });
        (on_standby.is_some() || on_fault.is_some())
            .then(|| Arc::new(StandbyHooks { on_standby, on_fault }))
    }

    /// A hook that is called once for an occasion, and is no resource of a group.
    pub(super) fn single_hook(&mut self, entry: &Entry, path: &str) -> Option<Resource> {
        let mut params = SortedMap::new();
        let longest = self.hook(entry, path, &mut params)?;
        Some(resource(ResourceId::new(HOOK), params, [longest, hook::TIMEOUT.default_value()]))
    }

    /// Reads `after_start: COMMAND` or `after_start: {command: COMMAND, user: oracle, timeout: 1m}`.
    fn hook(
        &mut self,
        entry: &Entry,
        path: &str,
        params: &mut SortedMap<String, String>,
    ) -> Option<Span> {
        let name = &entry.key;
        self.places.note(format!("{path}/{name}"), &entry.key_at);
        if let Value::Scalar(command) = &entry.value.value {
            params.insert(name.clone(), command.clone());
            return Some(hook::TIMEOUT.default_value());
        }
        let section =
            Section::open(&entry.value, format!("`{name}`"), self)?.allow(hook::ALL, self);
        let example = format!("{name}: {{command: /usr/local/bin/restart-listener}}");
        let command = section.required(hook::COMMAND, &example, self)?;
        let command = self.text(&command.value, "`command`", "a command")?.to_owned();
        params.insert(name.clone(), command);
        if let Some(user) = section.entry(hook::USER) {
            let user = self.text(&user.value, "`user`", "the name of a user")?.to_owned();
            params.insert(format!("{name}_user"), user);
        }
        let timeout = self.value(&section, hook::TIMEOUT);
        params.insert(format!("{name}_timeout"), format!("{}ms", timeout.as_millis()));
        Some(timeout)
    }
}

fn agent() -> AgentRef {
    AgentRef { class: AgentClass::Own, name: HOOK.to_owned() }
}

/// `longest` holds the timeouts of the start and the stop command.
fn resource(id: ResourceId, params: SortedMap<String, String>, longest: [Span; 2]) -> Resource {
    let [start, stop] = longest.map(|span| span + AGENT_MARGIN);
    Resource {
        id,
        agent: agent(),
        params,
        args: Vec::new(),
        timeouts: Timeouts { start, stop, ..Timeouts::default() },
        interval: INTERVAL,
        may_rest: false,
        options: Default::default(),
        check: None,
        described_claims: Vec::new(),
        on_fail: OnFail::Ignore,
        stateless: true,
        observe_everywhere: false,
    }
}
