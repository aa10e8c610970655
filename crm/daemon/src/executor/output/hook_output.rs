//! Logs the output of a group's hook line by line, and reports its result as one event.

use super::fd3_reader::{Fd3Reader, printable};
use crm_core::data::operation::Operation;
use crm_core::data::status::event::EventData;
use crm_core::model::AgentClass;
use tracing::Level;

/// The event for the hook that this call ran, if it ran one.
pub(in crate::executor) fn event(
    operation: &Operation,
    fd3: &Fd3Reader,
    output: &str,
) -> Option<EventData> {
    let agent = &operation.spec.agent;
    if agent.class != AgentClass::Own || agent.name != crm_agents::agents::hook::NAME {
        return None;
    }
    let done = fd3.attributes.get("hook")? == "done";
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        // The hook agent has prefixed each line with its time.
        crate::log::agent_output(Level::INFO, operation, format_args!("{}", printable(line)));
    }
    let (group, message) = (operation.group.clone(), fd3.reason.clone().unwrap_or_default());
    Some(match done {
        true => EventData::HookDone { group, message },
        false => EventData::HookFailed { group, message },
    })
}
