//! Reports on the drain of a move: beforehand, why clients cannot be spared; afterwards, how many
//! connections were cut.

use super::script_result::PreviewResult;
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, Output, say};
use crm_core::data::preview::{Impact, Preview};
use crm_core::data::status::Status;

pub(crate) fn warn_of_faults(status: &Status, preview: &Preview) {
    for change in preview.groups.iter().filter(|change| change.effect.interrupts()) {
        let id = &change.group;
        if let Some(fault) = find_group(status, id).and_then(|group| group.move_fault.as_ref()) {
            say(format!("warning: {id} cannot be prepared or drained: {fault}"));
        }

        let Some(node) = &change.from else { continue };
        for fault in status.readiness.get(node).into_iter().flat_map(|found| &found.setup) {
            if fault.resource.as_ref().is_some_and(|(group, _)| group == id) {
                say(format!("warning: {id} on {node}: {}; {}", fault.reason, fault.help));
            }
        }
    }
}

pub(crate) fn report(
    session: &mut Session,
    preview: &PreviewResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let Ok(status) = session.status() else { return Ok(()) };
    for change in
        preview.groups.iter().filter(|it| matches!(it.effect, Impact::Moves | Impact::Stops))
    {
        if let Some(count) = find_group(&status, &change.group).and_then(|it| it.connections_cut) {
            let noun = if count == 1 { "connection was" } else { "connections were" };
            output.line(format!("group {} was drained; {count} {noun} cut", change.group))?;
        }
    }
    Ok(())
}
