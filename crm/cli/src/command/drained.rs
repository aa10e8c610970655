//! Says how many connections a command has cut in the groups with `drain`.

use super::change::find;
use super::script_result::PreviewResult;
use crate::daemon_client::Session;
use crate::output::{Failure, Output};
use crm_core::data::preview::Impact;

pub(super) fn report(
    session: &mut Session,
    preview: &PreviewResult,
    output: &mut Output,
) -> Result<(), Failure> {
    let Ok(status) = session.status() else { return Ok(()) };
    for change in
        preview.groups.iter().filter(|it| matches!(it.effect, Impact::Moves | Impact::Stops))
    {
        if let Some(count) = find(&status, &change.group).and_then(|it| it.connections_cut) {
            let noun = if count == 1 { "connection was" } else { "connections were" };
            output.line(format!("group {} was drained; {count} {noun} cut", change.group))?;
        }
    }
    Ok(())
}
