//! Chooses the meta-data by which a configuration is read, and collects those that must be committed with it.
//!
//! For each agent the first of these counts:
//!
//! 1. what the agent reports on this machine, when a new text is checked;
//! 2. what was committed with the configuration in force;
//! 3. what is [assumed](committed::assumed) of an agent that was known by name before agents described themselves.
//!
//! A daemon uses only 2 and 3, so all nodes read a configuration alike, whatever is installed on them.

use crate::agents::{AgentCatalog, Lookup};
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::{AgentClass, AgentRef, Resource, Timeouts};
use crm_core::types::time::Span;
use crm_metadata::{MetaData, committed};
use std::cell::RefCell;
use std::rc::Rc;

pub(crate) struct Description {
    pub(crate) meta: MetaData,
    /// `meta` lists every parameter of the agent.
    pub(crate) is_complete: bool,
    /// The description equals the one that is assumed without meta-data, so it is not committed.
    is_assumed: bool,
}

pub(crate) struct Descriptions<'a> {
    catalog: &'a dyn AgentCatalog,
    committed: committed::Descriptions,
    used: RefCell<SortedMap<AgentRef, Option<Rc<Description>>>>,
}

impl<'a> Descriptions<'a> {
    pub(crate) fn new(catalog: &'a dyn AgentCatalog, committed: committed::Descriptions) -> Self {
        Descriptions { catalog, committed, used: RefCell::default() }
    }

    pub(crate) fn description(&self, agent: &AgentRef) -> Option<Rc<Description>> {
        let mut used = self.used.borrow_mut();
        used.entry(agent.clone()).or_insert_with(|| self.choose(agent).map(Rc::new)).clone()
    }

    fn choose(&self, agent: &AgentRef) -> Option<Description> {
        let name = agent.to_string();
        let assumed = committed::assumed(&name);
        let reported = match self.catalog.lookup(agent) {
            Lookup::Described(meta) if agent.class == AgentClass::Own => Some(meta),
            Lookup::Described(meta) => Some(meta.of_ocf_agent(&name)),
            _ => self.committed.get(&name).cloned(),
        };
        Some(match reported.map(|meta| meta.for_cluster()) {
            Some(meta) => Description {
                is_assumed: assumed.is_some_and(|assumed| meta.means_the_same_as(assumed)),
                is_complete: !meta.other_parameters,
                meta,
            },
            None => Description { meta: assumed?.clone(), is_complete: false, is_assumed: true },
        })
    }

    /// Whether released versions checked this agent's resources by the same facts. Otherwise a fault may be in force already.
    pub(crate) fn is_released(&self, agent: &AgentRef) -> bool {
        agent.class == AgentClass::Own && self.description(agent).is_some_and(|it| it.is_assumed)
    }

    /// The core derives the claims of an assumed agent itself.
    pub(crate) fn attach_claims(&self, resource: &mut Resource) {
        if let Some(agent) = self.description(&resource.agent).filter(|it| !it.is_assumed) {
            let name = resource.agent.to_string();
            resource.described_claims = agent.meta.claims(&name, &resource.params);
        }
    }

    /// The agents in use that have this optional action.
    pub(crate) fn agents_with(&self, action: &str) -> SortedSet<String> {
        let used = self.used.borrow();
        let has_it = |it: &Rc<Description>| it.meta.actions.iter().any(|it| it.name == action);
        let found = used.iter().filter(|(agent, it)| {
            agent.class == AgentClass::Own && it.as_ref().is_some_and(has_it)
        });
        found.map(|(agent, _)| agent.name.clone()).collect()
    }

    /// The meta-data that a daemon needs to read the text in the same way.
    pub(crate) fn to_commit(&self) -> committed::Descriptions {
        let used = self.used.borrow();
        let needed = used.iter().filter_map(|(agent, description)| {
            let description = description.as_ref().filter(|it| !it.is_assumed)?;
            Some((agent.to_string(), description.meta.clone()))
        });
        needed.collect()
    }
}

/// The timeouts and the status interval of a resource whose configuration sets none.
pub(crate) fn default_times(meta: &MetaData) -> (Timeouts, Span) {
    let timeout = |action| Span::millis(meta.timeout_ms(action).unwrap_or_default());
    let timeouts =
        Timeouts { start: timeout("start"), stop: timeout("stop"), status: timeout("status") };
    (timeouts, Span::millis(meta.interval_ms()))
}
