//! Gives a status check more time if the previous one was slow.

use std::time::Instant;

use crate::contract::{Action, Call, Outcome};
use crate::shared::state_files;

/// Runs an action, and remembers for the next status check whether this one was slow.
pub(crate) fn run(call: &mut Call, action: fn(&Call) -> Outcome) -> Outcome {
    let marker = call.context.state_dir.join(format!("{}.slow", call.context.instance));
    match call.action {
        Action::Status => {}
        Action::Start | Action::Stop => return action(call).inspect(|()| forget(&marker)),
        Action::Validate | Action::MetaData => return action(call),
    }

    // A failover does not wait for a slow standby.
    call.context.was_slow = marker.exists() && !call.context.roles.urgent;
    let (began, usual) = (Instant::now(), call.context.deadline.for_probe().remaining());
    let outcome = action(call).map_err(|it| it.silent_after(call.context.deadline));
    if outcome.as_ref().map_or_else(|it| it.silent.is_some(), |()| began.elapsed() >= usual) {
        let _ = state_files::path(&call.context, "slow").and_then(std::fs::File::create);
    } else {
        forget(&marker);
    }
    outcome
}

fn forget(marker: &std::path::Path) {
    // A marker that stays only delays the report of a stall.
    let _ = state_files::remove(marker);
}
