//! A standby whose slot was lost tries the archive before it takes a new copy.
//!
//! Only the replay shows whether the archive has all that is missing. The cluster restarts a standby that neither streams nor
//! replays, so a start that finds no progress since the last one gives up.

use std::fs;

use crate::agents::pgsql::Instance;
use crate::agents::pgsql::data::control_file::ControlFile;
use crate::agents::pgsql::data::side_directory::{OUTDATED, SideDirectory};
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::agents::pgsql::server::{launch, settings};
use crate::contract::{Call, Failure, Outcome};
use crm_metadata::replica::Position;

/// Holds the position from which the new slot keeps the WAL, and the position of the data at the last start.
const MARKER: &str = "catching-up";

pub(super) fn has_archive(instance: &Instance) -> bool {
    launch::config(instance).get("restore_command").is_some_and(|command| !command.is_empty())
}

/// The slot must have been replaced.
pub(super) fn begin(call: &Call, instance: &Instance, primary: &Upstream<'_>) -> Outcome {
    call.channel
        .progress("the primary has removed the log that this node needs; trying the archive");
    let target = primary.kept_log_from(&call.context.node)?;
    note(instance, target, reached(call, instance).unwrap_or(Position(0)))?;
    SideDirectory::of(instance).remove(OUTDATED)
}

/// Marks the data as outdated if the attempt of an earlier start has got stuck. Returns whether it has.
pub(super) fn give_up_if_stuck(call: &Call, instance: &Instance) -> Result<bool, Failure> {
    let side = SideDirectory::of(instance);
    let Ok(text) = settings::as_owner(instance, || fs::read_to_string(side.join(MARKER))) else {
        return Ok(false);
    };
    let mut positions = text.split(' ').filter_map(Position::parse);
    match (positions.next(), positions.next(), reached(call, instance)) {
        (Some(target), _, Some(now)) if now >= target => side.remove(MARKER).map(|()| false),
        (Some(target), Some(last), Some(now)) if now > last => {
            note(instance, target, now).map(|()| false)
        }
        _ => side.note_outdated().and_then(|()| side.remove(MARKER)).map(|()| true),
    }
}

fn reached(call: &Call, instance: &Instance) -> Option<Position> {
    let control = ControlFile::read(instance, call.context.deadline).ok()?;
    Some(control.checkpoint.max(control.recovered))
}

fn note(instance: &Instance, target: Position, reached: Position) -> Outcome {
    let path = SideDirectory::of(instance).join(MARKER);
    settings::store_as_owner(instance, &path, &format!("{target} {reached}"))
}
