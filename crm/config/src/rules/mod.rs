//! Consistency checks between the parts of a configuration, run after all parts are read.

mod agents;
mod early_takeover;
mod exclusive_claims;
mod fence_agent_waits;
mod fence_agents;
mod fence_wiring;
mod measured;
mod needs;
mod nodes;
mod ocf;
mod order;
mod ports;
mod protection;
mod references;
mod role_policy;
mod secrets;
mod server_settings;
mod services;
mod storage_stacks;
mod timing;
mod volumes;

pub(crate) use agents::suggest_agent;
pub use fence_wiring::addresses_of_alike_devices;
pub use measured::{BootEntry, Here, MeasuredGap, Mismatch, StartedAtBoot, UnfitWatchdog};
pub(crate) use timing::{DAEMON_RESTART, KEEPALIVE_MIN};

use crate::agents::AgentCatalog;
use crate::descriptions::Descriptions;
use crate::diagnostic::Findings;
use crate::positions::Places;
use crm_core::model::Cluster;

/// The input and output shared by all checks.
pub(crate) struct Rulebook<'a> {
    cluster: &'a Cluster,
    places: &'a Places,
    agents: &'a Descriptions<'a>,
    findings: &'a mut Findings,
}

/// Validates `cluster`. `agents` is only used for the checks of agents and parameters.
pub(crate) fn validate(
    cluster: &Cluster,
    places: &Places,
    descriptions: &Descriptions<'_>,
    agents: &dyn AgentCatalog,
    findings: &mut Findings,
) {
    let mut rules = Rulebook { cluster, places, agents: descriptions, findings };
    rules.nodes();
    rules.timing();
    rules.references();
    rules.services();
    rules.needs();
    rules.order();
    rules.volumes();
    rules.storage_stacks();
    rules.early_takeover();
    rules.clashes();
    rules.ports();
    rules.agents(agents);
    rules.ocf_agents();
    rules.server_settings(agents);
    rules.fence_agents(agents);
    rules.fence_wiring();
    rules.agent_waits(agents);
    rules.secrets();
}

/// Checks how the groups are protected. Skipped if the configuration has errors.
pub(crate) fn validate_protection(
    cluster: &Cluster,
    places: &Places,
    descriptions: &Descriptions<'_>,
    here: &Here,
    findings: &mut Findings,
) {
    let mut rules = Rulebook { cluster, places, agents: descriptions, findings };
    if !rules.findings.has_errors() {
        rules.protection();
        rules.here(here);
    }
}
