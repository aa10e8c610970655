//! `crm-config`: parses and validates `cluster.yaml` into the core's model.
//!
//! A text means the same on every node and at every time, because nothing here depends on the
//! machine. Every error is reported with its position, what was expected, what was found and what
//! to do.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod agents;
mod descriptions;
mod diagnostic;
mod diff;
mod duration;
mod failover_budget;
mod fence_agent_waits;
mod fence_classes;
mod invisible_characters;
mod keys;
pub mod ocf_agents;
mod outage_limits;
mod pauses;
mod positions;
mod power_loss;
mod read;
mod redact;
mod rules;
mod sbd;
mod templates;
mod unfinished;
mod uplinks;
pub mod web;
mod witness;
mod yaml_mistakes;
mod yaml_parser;
mod yaml_tree;

pub use agents::{AgentCatalog, FenceAgent, FenceParameter, Lookup, NoCatalog, Objection};
pub use diagnostic::{DIAGNOSTICS_MAX, Diagnostic, Diagnostics, Severity};
pub use diff::{Change, Effect, describe_change};
pub use duration::parse_duration;
pub use failover_budget::{GroupBudget, Protection, Usual, assumed_acting, budget, budget_by};
pub use fence_agent_waits::{agent_delay, unavoidable_wait, untried_acting};
pub use fence_classes::{
    DeviceKind, FenceClass, FenceTraits, WeakeningFlag, reads_power, reports_paused_as_off,
    weakening_flags,
};
pub use keys::KEYS;
pub use outage_limits::outage_limits;
pub use pauses::{AfterPause, PauseLimit, pause_limits};
pub use power_loss::{loses_power_with, uncovered_power_loss};
pub use read::{AlertKind, AlertSpec, AlertTo, Hook, HookFormat, HookHeaders, alerts};
pub use redact::{
    ChangedValue, Redacted, Redactor, SecretFile, changed_values, is_redacted, redact, secrets_in,
    secrets_of, without_secrets,
};
pub use rules::{
    BootEntry, Here, MeasuredGap, Mismatch, StartedAtBoot, UnfitWatchdog,
    addresses_of_alike_devices,
};
pub use sbd::{Sbd, SbdTimes};
pub use templates::{DraftError, DraftProtection, draft};
pub use unfinished::TO_FILL_IN;
pub use uplinks::uncovered_uplinks;
pub use witness::{CLUSTERS_MAX, CheckedWitness, WitnessConfig, WitnessedCluster, check_witness};
pub use yaml_parser::{DEPTH_MAX, NODES_MAX, SCALAR_BYTES_MAX, TEXT_BYTES_MAX};

use crm_collections::SortedMap;
use crm_core::model::{Cluster, join_committed, split_committed};
use crm_core::types::id::GroupId;
use crm_core::types::time::Span;
use crm_metadata::committed;
use descriptions::Descriptions;
use diagnostic::Findings;

/// The file name used in diagnostics when the caller gives none.
pub const FILE_NAME: &str = "cluster.yaml";

/// The result of `crm check`.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The model, if there are no errors.
    pub cluster: Option<Cluster>,
    /// Errors and warnings, in the order of the text.
    pub diagnostics: Vec<Diagnostic>,
    /// The text with the meta-data that [`parse`] needs to arrive at the same model on any node.
    pub committed: String,
    /// The recipients of alerts, which are not part of the model.
    pub alerts: Vec<AlertSpec>,
    /// The groups' `max_outage`, which is not part of the model either.
    pub outage_limits: SortedMap<GroupId, Span>,
}

/// Turns a configuration that may be in force into the model, every default filled in. Whatever an
/// earlier version of this program has accepted is accepted here; a new text is for [`check`]. The
/// text may carry its agents' meta-data.
///
/// # Errors
/// All errors, together with the warnings.
pub fn parse(committed: &str) -> Result<Cluster, Diagnostics> {
    let checked = check_in_force(committed);
    checked.cluster.ok_or(Diagnostics(checked.diagnostics))
}

/// [`parse`], with all else that the text says.
#[must_use]
pub fn check_in_force(committed: &str) -> Checked {
    read_in_force(committed, committed, &NoCatalog)
}

/// Adds to `text` the meta-data that `crm apply` would commit with it in place of the configuration
/// `in_force`.
#[must_use]
pub fn with_meta_data(text: &str, in_force: &str, agents: &dyn AgentCatalog) -> String {
    read_in_force(text, in_force, agents).committed
}

fn read_in_force(committed: &str, in_force: &str, agents: &dyn AgentCatalog) -> Checked {
    let (text, _) = split_committed(committed);
    let here = Here { in_force: in_force.to_owned(), ..Here::default() };
    read_and_validate(text, Findings::in_force(FILE_NAME, text), agents, &here)
}

/// Checks a new configuration and returns all diagnostics. `agents` describes the installed agents;
/// `file_name` is used in messages.
#[must_use]
pub fn check(file_name: &str, text: &str, agents: &dyn AgentCatalog) -> Checked {
    check_here(file_name, text, agents, &Here::default())
}

/// [`check_here`] for a text that is to replace `here.in_force`. A fault that only newer versions
/// refuse is a warning if the configuration in force already has it.
#[must_use]
pub fn check_replacement_here(
    file_name: &str,
    text: &str,
    agents: &dyn AgentCatalog,
    here: &Here,
) -> Checked {
    let in_force = &here.in_force;
    let strict = check_here(file_name, text, agents, here);
    if strict.cluster.is_some() {
        return strict;
    }

    let parameters = |checked: &Checked| -> Vec<_> {
        let groups = checked.cluster.iter().flat_map(|cluster| &cluster.groups);
        groups.flat_map(|group| &group.resources).map(|it| it.params.clone()).collect()
    };
    let as_running = check_in_force(in_force);
    let described = read_in_force(in_force, in_force, agents);
    // If this machine's meta-data give the text other parameters, the faults of that reading are
    // not in force.
    let old =
        if parameters(&described) == parameters(&as_running) { described } else { as_running };
    let found = old.diagnostics.iter().flat_map(Diagnostic::with_repeats);
    let risks = found.filter_map(Diagnostic::risk_identity).collect();
    read_and_validate(text, Findings::replacing(file_name, text, risks), agents, here)
}

/// [`check`], plus the checks against what this machine has measured.
#[must_use]
pub fn check_here(file_name: &str, text: &str, agents: &dyn AgentCatalog, here: &Here) -> Checked {
    read_and_validate(text, Findings::new(file_name, text), agents, here)
}

fn read_and_validate(
    text: &str,
    mut findings: Findings,
    agents: &dyn AgentCatalog,
    here: &Here,
) -> Checked {
    let earlier = committed::decode(split_committed(&here.in_force).1).unwrap_or_else(|error| {
        findings.error(0..0, format!("the committed meta-data of the agents are invalid: {error}"));
        committed::Descriptions::new()
    });
    let descriptions = Descriptions::new(agents, earlier);
    let tree = yaml_parser::read(text, &mut findings);
    let alerts = tree.as_ref().map(|tree| read::alerts_in(tree, text)).unwrap_or_default();
    let outage_limits = tree.as_ref().map(outage_limits::limits_in).unwrap_or_default();
    let read = tree.and_then(|tree| read::read_cluster(&tree, &descriptions, &mut findings));
    let cluster = read.map(|(mut cluster, places)| {
        fence_agent_waits::fit(&mut cluster, &places);
        let resources = cluster.groups.iter_mut().flat_map(|group| &mut group.resources);
        resources.for_each(|resource| descriptions.attach_claims(resource));
        rules::validate(&cluster, &places, &descriptions, agents, &mut findings);
        cluster.groups.iter_mut().for_each(read::start_after_required);
        read::add_primaries(&mut cluster, &descriptions);
        rules::validate_protection(&cluster, &places, &descriptions, here, &mut findings);
        let groups = cluster.groups.iter().map(|group| group.id.as_str());
        let services = cluster.services.iter().map(|service| service.id.as_str());
        findings.note_subjects(&groups.chain(services).collect());
        cluster
    });
    unfinished::warn(text, &mut findings);
    let to_commit = descriptions.to_commit();
    let meta_data = committed::encode(&to_commit);
    if meta_data.len() > TEXT_BYTES_MAX {
        findings.error(0..0, format!("the agents' meta-data exceed {TEXT_BYTES_MAX} bytes"));
    }
    let cluster = cluster.filter(|_| !findings.has_errors());
    let diagnostics = findings.finish();
    let found = diagnostics.iter().flat_map(Diagnostic::with_repeats);
    let risks = found.filter_map(Diagnostic::as_risk).take(DIAGNOSTICS_MAX).collect();
    let cluster = cluster.map(|cluster| Cluster { risks, ..cluster });
    let committed = join_committed(text, &meta_data);
    Checked { cluster, diagnostics, committed, alerts, outage_limits }
}

/// [`parse`] for the core: a [`crm_core::model::ParseConfig`].
///
/// # Errors
/// The first error in one line, and how many more there are.
pub fn parse_for_core(text: &str) -> Result<Cluster, String> {
    parse(text).map_err(|diagnostics| diagnostics.one_line())
}
