//! The queries that `crm check` and `crm apply` make about the agents of the local machine.

use crate::sbd::{Sbd, SbdTimes};
use crm_collections::SortedMap;
use crm_core::model::{AgentRef, Resource};
use crm_metadata::{MetaData, SettingsCheck, SettingsFault};

/// The agent that implements `observe: {command: …}`.
pub(crate) const OBSERVE: &str = "observe";
/// The agent that implements `after_start` and `before_stop` of a group.
pub(crate) const HOOK: &str = "hook";

/// The result of looking up an agent on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// Nothing: a workstation without agents, or a class that has no meta-data.
    CannotTell,
    Absent,
    /// The agent is installed, but printed no meta-data.
    Silent,
    /// The agent printed unusable meta-data. Holds the reason.
    Invalid(String),
    Described(MetaData),
}

/// A problem with an installed agent, unit or script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objection {
    /// True for an error, false for a warning.
    pub refuses: bool,
    /// What was found.
    pub what: String,
    /// The recommended alternative.
    pub instead: String,
}

/// What is known of a fence agent on the machine where `crm check` runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum FenceAgent {
    /// This machine cannot tell.
    #[default]
    Untold,
    /// The agent is not installed on this machine.
    Absent {
        /// How to get it.
        remedy: String,
    },
    /// From its meta-data.
    Told {
        parameters: Vec<FenceParameter>,
        /// The agent's actions: `on`, `off`, `status`, …
        actions: Vec<String>,
    },
}

/// A parameter of a fence agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FenceParameter {
    pub name: String,
    /// Older names of it, which count as well.
    pub replaces: Option<String>,
    /// It must be given.
    pub required: bool,
    /// The allowed values; empty if any is allowed.
    pub values: Vec<String>,
}

/// The agents that are installed on this machine.
pub trait AgentCatalog {
    /// Called several times for each agent, and must give the same answer each time.
    fn lookup(&self, agent: &AgentRef) -> Lookup;
    /// The bare names of the agents, to suggest one for a misspelt name.
    fn names(&self) -> Vec<String> {
        Vec::new()
    }
    /// Problems with these parameters that can be found without starting anything.
    fn objections(&self, _: &AgentRef, _: &SortedMap<String, String>) -> Vec<Objection> {
        Vec::new()
    }
    /// Warnings about a resource's timeouts and its `validate` command.
    fn advice(&self, _: &Resource) -> Vec<Objection> {
        Vec::new()
    }
    /// Why the agent would refuse these parameters on every machine, although they fit its meta-data.
    fn parameter_fault(&self, _: &AgentRef, _: &SortedMap<String, String>) -> Option<String> {
        None
    }
    /// The faults that the agent of a managed service finds in `settings` and `hba`.
    fn settings_faults(&self, _: &AgentRef, _: &SettingsCheck<'_>) -> Vec<SettingsFault> {
        Vec::new()
    }
    /// What keeps an OCF agent from reporting the role of an observed service.
    fn objections_to_observing(
        &self,
        _: &AgentRef,
        _: &SortedMap<String, String>,
    ) -> Vec<Objection> {
        Vec::new()
    }
    /// The meta-data of a `fence_…` program.
    fn fence_agent(&self, _: &str) -> FenceAgent {
        FenceAgent::Untold
    }
    /// The times on those disks of a `fence_sbd` device that this machine can read.
    fn sbd_times(&self, _: &Sbd<'_>) -> Vec<SbdTimes> {
        Vec::new()
    }
}

/// A catalog that knows no agent.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoCatalog;

impl AgentCatalog for NoCatalog {
    fn lookup(&self, _: &AgentRef) -> Lookup {
        Lookup::CannotTell
    }
}
