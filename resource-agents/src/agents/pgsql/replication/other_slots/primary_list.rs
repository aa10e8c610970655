//! A standby keeps its primary's list of slots in a file. After its promotion, the file shows which
//! of them are missing, even if the old primary never returns.

use std::path::Path;
use std::time::Duration;

use super::slot::{self, Slot};
use crate::agents::pgsql::queries::session::Session;
use crate::agents::pgsql::replication::peers;
use crate::agents::pgsql::replication::upstream::Upstream;
use crate::contract::Context;
use crate::shared::state_files;

const FILE: &str = "primary-slots";
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// A primary that hangs must not hold up the status check of its standby.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// A row that only a primary returns. No slot can have this name.
const IS_PRIMARY: &str = "PRIMARY";

/// The slots as of the last answer of a primary.
pub(super) fn load(context: &Context) -> Option<Vec<Slot>> {
    let rows = state_files::load(&state_files::path(context, FILE).ok()?).ok()??;
    Some(slot::parse_all(&rows))
}

/// Asks the primary, if that is due. Returns only a new answer.
pub(super) fn refresh(session: &Session<'_>, primary: &str) -> Option<Vec<Slot>> {
    let (context, instance) = (&session.call.context, session.instance);
    let file = state_files::path(context, FILE).ok()?;
    if context.roles.urgent || is_recent(&file) {
        return None;
    }

    let (peer, deadline) = (peers::find(instance, primary).ok()?, session.deadline);
    let upstream = Upstream::new(instance, peer, &context.node, deadline.at_most(REFRESH_TIMEOUT));
    let query =
        format!("{} UNION ALL SELECT '{IS_PRIMARY}' WHERE NOT pg_is_in_recovery()", slot::query());
    let answer = upstream.ask(&query).ok().filter(|rows| rows.lines().any(|it| it == IS_PRIMARY));

    // The old rows are written again to delay the next try.
    let rows = answer.clone().or_else(|| state_files::load(&file).ok()?)?;
    let rows = Vec::from_iter(rows.lines().filter(|row| *row != IS_PRIMARY));
    // A full `/run` is no fault of the server, and the readiness checks report it.
    let _ = state_files::store(&file, &rows.join("\n"));
    answer.as_deref().map(slot::parse_all)
}

/// The warning about the slots that the previous primary had, and that this one lacks.
pub(super) fn missing_after_promotion(context: &Context, own: &[Slot]) -> Option<String> {
    let (file, expected) = (state_files::path(context, FILE).ok()?, load(context)?);
    let names = expected.iter().map(|slot| slot.name.as_str());
    let missing = Vec::from_iter(names.filter(|name| slot::find(own, name).is_none()));

    // Once a slot is there, the operator is free to drop it.
    if missing.len() < expected.len() {
        let _ = state_files::store(&file, &missing.join("\n"));
    }
    (!missing.is_empty()).then(|| {
        format!(
            "the new primary lacks the replication slots {}, which the previous one had. Create \
             them, or remove {} if their tools are gone",
            missing.join(", "),
            file.display()
        )
    })
}

fn is_recent(file: &Path) -> bool {
    let written = file.metadata().and_then(|meta| meta.modified());
    written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < REFRESH_INTERVAL))
}
