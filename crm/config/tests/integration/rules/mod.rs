//! Relations that a configuration must keep, by the acceptance rows and rules they come from.

mod agents;
mod checks;
mod early_takeover;
mod fence_waits;
mod fence_wiring;
mod groups;
mod measured;
mod meta_data;
mod needs;
mod nodes;
mod ocf;
mod protection;
mod spellings;
mod times;
mod witness_store;

use crm_config::{AgentCatalog, Checked, Here, NoCatalog, Severity, check, check_replacement_here};

const NODES: &str = "nodes: {a: {links: [10.0.0.1, 10.1.0.1]}, b: {links: [10.0.0.2, 10.1.0.2]}}\n";
const ARMED: &str = "nodes:\n  a: {links: [10.0.0.1, 10.1.0.1], watchdog: /dev/watchdog}\n  \
                     b: {links: [10.0.0.2, 10.1.0.2], watchdog: /dev/watchdog}\n";

fn messages(text: &str, severity: Severity) -> Vec<String> {
    check("x", text, &NoCatalog)
        .diagnostics
        .into_iter()
        .filter(|found| found.severity == severity)
        .map(|found| found.message)
        .collect()
}

/// Checks `text` as a replacement of `in_force`, on a machine that has measured nothing.
fn check_replacement(text: &str, in_force: &str, agents: &dyn AgentCatalog) -> Checked {
    let here = Here { in_force: in_force.to_owned(), ..Here::default() };
    check_replacement_here("x", text, agents, &here)
}

fn errors(rest: &str) -> Vec<String> {
    messages(&format!("cluster: x\n{rest}"), Severity::Error)
}

fn warnings(rest: &str) -> Vec<String> {
    messages(&format!("cluster: x\n{rest}"), Severity::Warning)
}
