//! `crm maintenance on` while groups start, stop or move. The coordinator lets those steps end.

use crate::daemon_client::Session;
use crate::group_state::{find_group, is_running};
use crate::output::{Failure, say};
use crm_api::formatting;
use crm_collections::SortedSet;
use crm_core::MAINTENANCE_WAIT;
use crm_core::data::command::Command;
use crm_core::data::status::Status;
use crm_core::types::id::GroupId;
use std::time::{Duration, Instant};

const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// Prints the steps that the maintenance waits for. With `safe`, the command waits here, so that it
/// can still refuse.
pub(super) fn await_steps(
    session: &mut Session,
    command: &Command,
    safe: bool,
) -> Result<(), Failure> {
    let mut status = session.status()?;
    let mut awaited = under_way(&status, command);
    if awaited.is_empty() {
        return Ok(());
    }
    say(format!(
        "note: waiting up to {MAINTENANCE_WAIT} for the start, stop or move of {}{}",
        names(&awaited),
        if safe { "" } else { "; to begin at once, give the command a second time" }
    ));
    if !safe {
        return Ok(());
    }

    let until = Instant::now() + Duration::from_micros(MAINTENANCE_WAIT.as_micros());
    let mut busy = awaited.clone();
    // Only the coordinator's status shows what is under way.
    while (!busy.is_empty() || !status.complete) && Instant::now() < until {
        std::thread::sleep(LOOK_AGAIN);
        status = session.status()?;
        busy = under_way(&status, command);
        awaited.extend(busy.iter().cloned());
    }

    awaited.retain(|id| busy.contains(id) || is_down(&status, id));
    if awaited.is_empty() {
        return Ok(());
    }
    Err(Failure::refused(
        format!("the maintenance would leave {} down or half started", names(&awaited)),
        "nothing was changed; see `crm status`, and try again later or leave out `--safe`",
    ))
}

fn under_way(status: &Status, command: &Command) -> SortedSet<GroupId> {
    let Command::Maintain { group, .. } = command else { return status.under_way.clone() };
    let is_covered = |id: &&GroupId| {
        let follows = find_group(status, id).and_then(|it| it.follows.as_ref());
        *id == group || follows.is_some_and(|it| it.service.as_str() == group.as_str())
    };
    status.under_way.iter().filter(is_covered).cloned().collect()
}

fn is_down(status: &Status, id: &GroupId) -> bool {
    let wanted =
        find_group(status, id).filter(|it| !it.stopped_by_operator && !status.cluster_stopped);
    wanted.is_some_and(|group| !is_running(group, status))
}

fn names(groups: &SortedSet<GroupId>) -> String {
    formatting::names(&Vec::from_iter(groups), 8)
}
