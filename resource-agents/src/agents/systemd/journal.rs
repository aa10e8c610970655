//! Reads from the journal why a unit has failed. systemd itself only knows the exit code.

use crate::contract::Failure;
use crate::contract::deadline::Deadline;
use crate::shared::child;
use crm_linux::error_line::first_error;
use std::io::Write;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The takeover waits for each call of `journalctl`, so a slow journal is given up.
const TIMEOUT: Duration = Duration::from_millis(700);
const BYTES_MAX: u64 = 256 * 1024;
/// Older output does not explain an exit.
const RECENT: Duration = Duration::from_secs(15);

/// Adds the first error that the unit has printed since `began`, or else its last lines. The whole
/// output goes to the daemon, which saves it.
pub(super) fn explain_start(
    failure: Failure,
    unit: &str,
    began: SystemTime,
    deadline: Deadline,
) -> Failure {
    let output = output(unit, began, deadline);
    let _ = std::io::stderr().write_all(output.as_bytes());
    with_output(failure, &child::cause(&output))
}

/// Adds the error of a unit that has just failed. A `Type=simple` unit fails after its start job.
pub(super) fn explain_exit(failure: Failure, unit: &str, deadline: Deadline) -> Failure {
    let since = SystemTime::now().checked_sub(RECENT).unwrap_or(UNIX_EPOCH);
    with_output(failure, &first_error(&output(unit, since, deadline)).unwrap_or_default())
}

fn with_output(mut failure: Failure, cause: &str) -> Failure {
    if !cause.is_empty() {
        // The cause comes before the advice, because short lines keep only the first clause.
        let end = failure.reason.find("; ").unwrap_or(failure.reason.len());
        failure.reason.insert_str(end, &format!(", after it printed: {cause}"));
    }
    failure
}

/// The output of the unit's processes, without systemd's messages about the unit.
fn output(unit: &str, since: SystemTime, deadline: Deadline) -> String {
    let Some(program) = child::find_tool("journalctl") else { return String::new() };
    let run = |arguments: &[&str]| {
        let limit = Deadline::after(TIMEOUT.min(deadline.remaining() / 3));
        let done = child::run_for_output(Command::new(&program).args(arguments), limit, BYTES_MAX);
        done.map(|(_, output)| output).unwrap_or_default()
    };
    // journald may not have written the last lines yet.
    run(&["--sync"]);
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
    let since = format!("--since=@{}.{:06}", since.as_secs(), since.subsec_micros());
    run(&["--quiet", "--no-pager", "--output=cat", &since, &format!("_SYSTEMD_UNIT={unit}")])
}
