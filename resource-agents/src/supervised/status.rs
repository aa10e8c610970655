//! Status: checks that the started program is still running.

use super::answering_server::ServerProcesses;
use super::descendants::Members;
use super::output;
use super::record::Record;
use super::server_identity::ExclusiveData;
use crate::contract::deadline::Deadline;
use crate::contract::{Call, Context, Exit, Failure, Outcome, Watch};
use crate::shared::procfs;
use crate::shared::tracked_processes::pids;

pub(crate) const NOT_STARTED: &str = "it has not been started here";

/// Returns the record if its main process is alive, and asks the daemon to watch that process.
fn ours(call: &Call) -> Result<Option<Record>, Failure> {
    let Some(record) = Record::load(&call.context)? else { return Ok(None) };
    let mut members = Members::of(&call.context, &record);
    if !record.main_is_alive() {
        let left = members.scan()?;
        if left.is_empty() {
            call.channel.attribute("ended-process", record.pid);
            let error = output::last_error(&call.context);
            let error = error.map(|line| format!(" after it printed: {line}")).unwrap_or_default();
            return Err(Failure::not_running(format!("process {} has ended{error}", record.pid)));
        }
        return Err(Failure::generic(format!(
            "process {} has ended and left {} behind",
            record.pid,
            procfs::describe_all(&left)
        )));
    }
    // The program runs even if the record cannot be updated.
    let _ = members.note(&record);
    output::truncate_if_long(&call.context);
    call.channel.watch(Watch::Process(record.pid));
    Ok(Some(record))
}

/// True if a status check would only confirm that the program is alive: its cgroup tracks its
/// children, and its output needs no truncating.
pub(crate) fn needs_only_liveness_check(call: &Call) -> bool {
    let Ok(Some(record)) = Record::load(&call.context) else { return false };
    let inside = record.cgroup.as_ref().and_then(|cgroup| cgroup.pids().ok());
    inside.is_some_and(|pids| pids.contains(&record.pid))
        && record.children.is_empty()
        && output::is_quiet(&call.context)
}

/// Checks that the server runs and answers a probe, whether or not we started it. `deadline`
/// gives the probe its time.
///
/// # Errors
/// The server is not running or is unhealthy, or another server answers instead.
pub(crate) fn answers(
    call: &Call,
    served: Option<&ExclusiveData<'_>>,
    deadline: fn(&Context) -> Deadline,
    ask: impl Fn(&ServerProcesses<'_>, Deadline) -> Result<(), String>,
) -> Outcome {
    let question = |server: &ServerProcesses<'_>| {
        let deadline = deadline(&call.context);
        ask(server, deadline).map_err(|found| {
            Failure::generic(format!("it runs and does not serve: {found}")).silent_after(deadline)
        })
    };
    let ended = match ours(call) {
        Ok(Some(record)) => {
            let members = Members::of(&call.context, &record);
            return question(&members.server(record.pid));
        }
        Ok(None) => Failure::not_running(NOT_STARTED),
        Err(failure) if failure.exit == Exit::NotRunning => failure,
        Err(failure) => return Err(failure),
    };
    // A server may have been started outside the cluster.
    let Some(served) = served else { return Err(ended) };
    let Some(server) = served.server()? else { return Err(ended) };
    call.channel.watch(Watch::Process(server.pid));
    question(&ServerProcesses::new(server.pid, || served.servers().map(|found| pids(&found))))
}
