//! Status: distinguishes running, stopped, starting and failed.

use super::Instance;
use super::client::{self, Answer};
use super::planned_move::missing_privilege;
use super::start::{is_same, other};
use crate::contract::silence::Silent;
use crate::contract::{Call, Failure, Outcome, Watch};
use crate::metadata::MOVE_FAULT;
use crate::supervised::answering_server::ServerProcesses;
use crate::supervised::output;
use crate::supervised::ready_marker::{mark_ready, was_ready};
use crate::supervised::record::Record;

pub(super) fn status(call: &Call, instance: &Instance) -> Outcome {
    let served = instance.served();
    let found = served.server().inspect_err(|_| call.channel.attribute(STATE, "failed"))?;
    // A server that has just started may not be in its data directory yet.
    let ours = Record::load(&call.context)?.filter(Record::main_is_alive).map(|record| record.pid);
    let Some(pid) = found.map(|server| server.pid).or(ours) else {
        client::expect_no_answer(instance, call.context.deadline)
            .inspect_err(|_| call.channel.attribute(STATE, "failed"))?;
        call.channel.attribute(STATE, "stopped");
        return Err(Failure::not_running(format!(
            "no server works in {}",
            instance.datadir.display()
        )));
    };
    let asked = ServerProcesses::new(pid, || Ok(Vec::new()));
    output::truncate_if_long(&call.context);
    let (problem, silent) = match client::ask(instance, &asked, call.context.probe_deadline()) {
        Answer::Serves(found, limit) if is_same(&found, &instance.datadir) => {
            if let Some(limit) = limit.filter(|limit| sockets_of(pid) > *limit) {
                let why = format!("it is at its limit of {limit} clients; see `max_connections`");
                call.channel.attribute("degraded", why);
            }
            if let Some(why) = missing_privilege(instance, call.context.probe_deadline()) {
                call.channel.attribute(MOVE_FAULT, why);
            }
            return report_running(call, pid);
        }
        Answer::LoginRefused(text) => {
            call.channel.attribute("query", format!("refused: {text}; see `client_options`"));
            let why = format!("crm cannot log in to the server; see `client_options`: {text}");
            call.channel.attribute(MOVE_FAULT, why);
            return report_running(call, pid);
        }
        Answer::Serves(found, _) => (other(&found), None),
        Answer::NotListening(text) if !was_ready(call, pid) => {
            call.channel.attribute(STATE, "starting");
            call.channel.watch(Watch::Process(pid));
            return Err(Failure::generic(format!(
                "process {pid} is starting (after a crash it recovers first): {text}"
            )));
        }
        Answer::NotListening(text) | Answer::Failed(text) => (text, None),
        Answer::Hangs(text) => (text, Some(Silent::Server)),
    };
    call.channel.attribute(STATE, "failed");
    call.channel.watch(Watch::Process(pid));
    let reason = format!("process {pid} runs and does not serve: {problem}");
    Err(Failure { silent, ..Failure::generic(reason) })
}

/// Counts the server's sockets: one for each client, and a few listeners. Asking the server for its
/// count would need one of the server's locks.
fn sockets_of(pid: i32) -> usize {
    let files = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let targets = files.flat_map(|file| std::fs::read_link(file.path()));
    targets.filter(|target| target.to_string_lossy().starts_with("socket:")).count()
}

fn report_running(call: &Call, pid: i32) -> Outcome {
    mark_ready(call, pid);
    call.channel.attribute(STATE, "running");
    call.channel.watch(Watch::Process(pid));
    Ok(())
}

const STATE: &str = "state";
