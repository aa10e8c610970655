//! Waiting until the cluster has carried a change out, with one line for each thing that changes.

use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::group_state::phase;
use crate::output::{Failure, say};
use crm_api::{Annotations, Exit, progress};
use crm_collections::SortedMap;
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{GroupStatus, Status};
use crm_core::types::id::GroupId;
use std::time::{Duration, Instant};

/// Between two looks at the status: a move takes some milliseconds, a database minutes.
const FIRST_LOOK: Duration = Duration::from_millis(5);
const LAST_LOOK: Duration = Duration::from_millis(250);

/// The progress of a change, according to one status query.
pub(crate) enum Progress {
    Done,
    /// The change is not complete. Holds the step that is missing.
    Waiting(String),
    /// The change will not complete without the operator.
    Failed(String),
}

/// Looks until `judge` is content, prints what changes meanwhile.
pub(crate) fn wait(
    session: &mut Session,
    timeout: Duration,
    hint: &str,
    mut judge: impl FnMut(&Status) -> Progress,
) -> Result<(), Failure> {
    let until = Instant::now() + timeout;
    let mut known: SortedMap<String, String> = SortedMap::new();
    let mut first = true;
    let mut pause = FIRST_LOOK;
    loop {
        let status = session.status()?;
        // Only a slow change has progress to show.
        let background =
            if pause == LAST_LOOK { session.background()? } else { Annotations::default() };
        for group in &status.groups {
            let step = progress(group, &background).map(|step| format!(", {step}"));
            let line = place_of(group) + &step.unwrap_or_default();
            let before = known.insert(group.id.to_string(), line.clone());
            if !first && before.as_deref() != Some(&line) {
                say(format!("  {line}"));
            }
        }
        match judge(&status) {
            Progress::Done => return Ok(()),
            Progress::Failed(reason) => return Err(Failure::new(Exit::Failed, reason, hint)),
            Progress::Waiting(missing) if Instant::now() >= until => {
                let reason = format!(
                    "after {} s: {missing}; the change is committed and goes on",
                    timeout.as_secs()
                );
                return Err(Failure::new(Exit::TimedOut, reason, hint));
            }
            // Print the missing step once, before anything changes.
            Progress::Waiting(missing) if first => say(format!("  {missing}")),
            Progress::Waiting(_) => {}
        }
        first = false;
        std::thread::sleep(pause.min(until.saturating_duration_since(Instant::now())));
        pause = (pause * 3 / 2).min(LAST_LOOK);
    }
}

/// Describes a group's place in a few words.
fn place_of(group: &GroupStatus) -> String {
    match &group.owner {
        // During a move, the owner may still be the node that the group has left.
        Some(_) if group.phase == GroupPhase::Stopped && !group.ending => {
            format!("{}: waiting to start", group.id)
        }
        Some(owner) => format!("{}: {} on {owner}", group.id, phase(group.phase)),
        None => format!("{}: {}", group.id, phase(group.phase)),
    }
}

pub(crate) fn limit(waiting: Waiting) -> Duration {
    waiting.timeout.clamp(Duration::from_secs(1), Duration::from_secs(86_400))
}

pub(crate) fn why(group: &GroupId) -> String {
    format!("see `crm why {group}` for details")
}

/// Refuses a command that would wait in vain, because nothing is started, stopped or moved during maintenance. The command is allowed if its goal is
/// already reached. `concerns` selects the groups and services that it waits for.
pub(crate) fn not_in_maintenance(
    session: &mut Session,
    waiting: Waiting,
    concerns: impl Fn(&GroupId, &Status) -> bool,
    judge: impl Fn(&Status) -> Progress,
) -> Result<(), Failure> {
    if waiting.no_wait {
        return Ok(());
    }
    let status = session.status()?;
    let is_reached = |status: &Status| matches!(judge(status), Progress::Done);
    let (what, of) =
        match (&status.maintenance, status.maintained.keys().find(|id| concerns(id, &status))) {
            _ if is_reached(&status) => return Ok(()),
            (Some(maintenance), _) => {
                (format!("maintenance is {maintenance}: until then nothing is"), String::new())
            }
            (None, Some(id)) => (format!("{id} is in maintenance, so it is not"), format!(" {id}")),
            (None, None) => return Ok(()),
        };
    Err(Failure::refused(
        format!("{what} started, stopped or moved"),
        format!(
            "run `crm maintenance off{of}` first, or pass `--no-wait` to have it done when the maintenance ends"
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_called_stopped_only_on_the_node_that_it_leaves() {
        let on_beta = |ending| GroupStatus {
            owner: Some("beta".into()),
            phase: GroupPhase::Stopped,
            ending,
            ..GroupStatus::new("web".into())
        };
        assert_eq!(place_of(&on_beta(true)), "web: stopped on beta");
        assert_eq!(place_of(&on_beta(false)), "web: waiting to start");
    }
}
