//! Converts the YAML tree to the model, with one file for each part of the configuration. After an error, reading continues with a default, so that
//! one run reports all errors.

mod alerts;
mod checks;
mod everywhere;
mod fencing;
mod groups;
mod hooks;
mod managed;
mod nodes;
mod observe;
mod planned_work;
mod readiness;
mod resource;
mod section;
mod server_settings;
mod services;
mod spellings;
mod timing;
mod top;
mod value;
mod witness_store;

pub(crate) use alerts::alerts_in;
pub use alerts::{AlertKind, AlertSpec, AlertTo, Hook, HookFormat, HookHeaders, alerts};
pub(crate) use groups::start_after_required;
pub(crate) use managed::add_primaries;
pub(crate) use section::Section;
pub(crate) use top::read_cluster;

use crate::descriptions::{Description, Descriptions};
use crate::diagnostic::Findings;
use crate::positions::Places;
use crm_collections::SortedMap;
use crm_core::model::{AgentRef, ResetConnections};
use crm_core::types::id::GroupId;
use std::rc::Rc;

/// State shared by all parts of the reader.
pub(crate) struct Reader<'f> {
    pub(crate) findings: &'f mut Findings,
    pub(crate) places: Places,
    /// Collected while the groups are read.
    reset_connections: SortedMap<GroupId, ResetConnections>,
    planned: crm_core::model::PlannedWork,
    /// `None` while reading something that has no agents.
    agents: Option<&'f Descriptions<'f>>,
}

impl<'f> Reader<'f> {
    pub(crate) fn new(findings: &'f mut Findings) -> Reader<'f> {
        Reader {
            findings,
            places: Places::default(),
            reset_connections: SortedMap::new(),
            planned: Default::default(),
            agents: None,
        }
    }

    fn description(&self, agent: &AgentRef) -> Option<Rc<Description>> {
        self.agents?.description(agent)
    }

    fn is_released(&self, agent: &AgentRef) -> bool {
        self.agents.is_some_and(|agents| agents.is_released(agent))
    }
}
