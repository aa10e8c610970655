//! Carries out the core's operations. Each is one agent call, bounded in time, memory and
//! processes.
//!
//! A call is journalled before it starts (H15) and runs in its own session and, if available, its
//! own cgroup. It is reported once none of its processes is left. The exceptions are those that a
//! successful start or promotion leaves running, and those stuck in the kernel (see `unkillable`).

mod cleanup;
pub(crate) mod client_addresses;
pub(crate) mod external_mounts;
#[cfg(fuzzing)]
pub(crate) mod fuzzing;
mod journal;
mod launch;
mod mount_order;
mod output;
mod results;
mod special_calls;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub(crate) use cleanup::orphaned_calls::clean_up_orphaned_calls;
pub(crate) use cleanup::reaper::{Reaped, Reaper};
pub(crate) use cleanup::unkillable::Unkillable;
pub(crate) use journal::{CallKind, Journal, JournalEntry};
pub(crate) use launch::cgroup::Parent as CgroupParent;
pub(crate) use launch::child::{AwaitedChildren, ExitReason, Launch};
pub(crate) use launch::command_line::{AgentPaths, call as agent_call};
pub(crate) use launch::concurrency_limit::ConcurrencyLimit;
pub(crate) use launch::environment::{self, TOKEN, clean as clean_environment};
pub(crate) use launch::spawn_retry;
pub(crate) use output::fd3_reader::printable;
pub(crate) use output::output_tail::last_line;
pub(crate) use output::redact::Redactor;
pub(crate) use special_calls::check_command::CheckCommand;
pub(crate) use special_calls::event_stream::{Attribute, listen};
pub(crate) use special_calls::helper_program;
pub(crate) use special_calls::read_only_calls::{
    Network, OUTPUT, READINESS_OP, ReadOnlyCalls, Validated,
};

use crate::event_sender::{EventSender, Notice};
use crate::log;
use crate::log::timing::mark;
use crate::masking::Masking;
use crate::watches::Watch;
use cleanup::{process_tree, reaper};
use crm_collections::SortedMap;
use crm_core::Input;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation, SHORTAGE};
use crm_core::types::id::{GroupId, OpId};
use launch::spawn_retry::SpawnError;
use launch::{child, command_line, concurrency_limit};
use output::{hook_output, progress_events};
use results::exit_status::{self, Explanation};
use results::{failed_start, verify_result};
use special_calls::batch_probe;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tracing::Level;

/// How long a start or a stop waits for the readiness check that it has cancelled. A process that
/// is left then has been killed, and hangs in the kernel.
const CANCELLED_CHECK_WAIT: Duration = Duration::from_millis(500);

/// The state that all calls share.
#[derive(Debug)]
pub(crate) struct CallContext {
    pub(crate) paths: AgentPaths,
    pub(crate) journal: Journal,
    pub(crate) cgroups: Option<CgroupParent>,
    pub(crate) awaited: AwaitedChildren,
    pub(crate) slots: ConcurrencyLimit,
    pub(crate) batch_probe: batch_probe::BatchProbe,
    pub(crate) unkillable: Unkillable,
    /// Real-time priority of the built-in agents, if the daemon may grant one.
    pub(crate) priority: Option<i32>,
    /// Each running program of a fencing device holds a clone.
    pub(crate) fence_programs: Rc<()>,
    /// Identifies this daemon instance in the tokens of its calls.
    pub(crate) run: String,
    pub(crate) masking: Masking,
    pub(crate) to_loop: EventSender<Notice>,
}

/// An agent call has finished.
#[derive(Debug)]
pub(crate) struct CallFinished {
    pub(crate) operation: Box<Operation>,
    pub(crate) result: OpResult,
    /// The watches that the agent has asked for.
    pub(crate) watches: Vec<Watch>,
}

/// The agent calls in progress.
#[derive(Debug)]
pub(crate) struct AgentCalls {
    context: Rc<CallContext>,
    finished: EventSender<CallFinished>,
    open: Rc<RefCell<SortedMap<OpId, oneshot::Sender<()>>>>,
    degraded: progress_events::Degraded,
    disks: Rc<external_mounts::MountedDisks>,
    /// The readiness checks in progress, each with the sender that cancels it.
    readiness: Vec<(GroupId, oneshot::Sender<()>, tokio::task::JoinHandle<()>)>,
}

impl AgentCalls {
    pub(crate) fn new(context: Rc<CallContext>, finished: EventSender<CallFinished>) -> AgentCalls {
        AgentCalls {
            context,
            finished,
            open: Rc::default(),
            readiness: Vec::new(),
            degraded: progress_events::Degraded::default(),
            disks: Rc::default(),
        }
    }

    /// Starts a call, which ends with [`CallFinished`].
    pub(crate) fn run(&mut self, operation: Operation) {
        let (cancel, mut cancelled) = oneshot::channel();
        self.open.borrow_mut().insert(operation.op, cancel);
        let (context, open, disks) = (self.context.clone(), self.open.clone(), self.disks.clone());
        let (degraded, finished) = (self.degraded.clone(), self.finished.clone());
        // No call of a readiness check runs beside a start or a stop of its group.
        let changes = operation.action != Action::Status;
        let checks =
            Vec::from_iter(self.readiness.extract_if(.., |it| changes && it.0 == operation.group));
        tokio::task::spawn_local(async move {
            for (_, cancel, check) in checks {
                let _ = cancel.send(());
                let _ = tokio::time::timeout(CANCELLED_CHECK_WAIT, check).await;
            }
            let refusal = disks.refuse_start(&context, &operation, &mut cancelled).await;
            let (result, watches) = match refusal {
                Some(refusal) => (refusal, Vec::new()),
                None => call_agent(&context, &operation, cancelled).await,
            };
            open.borrow_mut().remove(&operation.op);
            disks.note(&operation, result.outcome);
            mount_order::after_call(&operation, result.outcome);
            degraded.note(&context.to_loop, &operation, &result);
            let operation = Box::new(operation);
            finished.send(CallFinished { operation, result, watches });
        });
    }

    /// Starts work that can be cancelled like a call, and ends with [`Input::Finished`].
    pub(crate) fn run_other(
        &self,
        op: OpId,
        work: impl AsyncFnOnce(Rc<CallContext>, oneshot::Receiver<()>) -> OpResult + 'static,
    ) {
        let (cancel, cancelled) = oneshot::channel();
        self.open.borrow_mut().insert(op, cancel);
        let (context, open) = (self.context.clone(), self.open.clone());
        tokio::task::spawn_local(async move {
            let result = work(context.clone(), cancelled).await;
            open.borrow_mut().remove(&op);
            context.to_loop.input(Input::Finished { op, result });
        });
    }

    /// Starts a readiness check, which the next start or stop in its group cancels.
    pub(crate) fn run_readiness_check(
        &mut self,
        group: GroupId,
        work: impl AsyncFnOnce(Rc<CallContext>, oneshot::Receiver<()>) + 'static,
    ) {
        let (cancel, cancelled) = oneshot::channel();
        let context = self.context.clone();
        let check = tokio::task::spawn_local(async move { work(context, cancelled).await });
        self.readiness.retain(|(.., check)| !check.is_finished());
        self.readiness.push((group, cancel, check));
    }

    /// Kills a call; it still ends with [`CallFinished`].
    pub(crate) fn cancel(&mut self, op: OpId) {
        if let Some(cancel) = self.open.borrow_mut().remove(&op) {
            let _ = cancel.send(());
        }
    }
}

/// Calls an agent, and corrects its result by what else is known about the resource.
pub(crate) async fn call_agent(
    context: &CallContext,
    operation: &Operation,
    cancelled: oneshot::Receiver<()>,
) -> (OpResult, Vec<Watch>) {
    let (unkillable, journal) = (&context.unkillable, &context.journal);
    if let Some(result) = unkillable.refuse_call(journal, operation).await {
        return (result, Vec::new());
    }
    let (result, watches) = call_and_verify(context, operation, cancelled).await;
    let result = unkillable.override_stopped(journal, operation, result).await;
    let mut result = journal.verify_after_failed_stop(operation, result);
    // A shortage is an external fault: the start is repeated, and no failure keeps the group off
    // this node afterwards.
    if operation.action == Action::Start
        && operation.word.roles.is_none()
        && result.attributes.contains_key(SHORTAGE)
    {
        result.attributes.entry("outside".to_owned()).or_default();
    }
    (journal.apply_started_marker(operation, result), watches)
}

/// Calls an agent, and follows up with a status check if its result alone proves nothing.
async fn call_and_verify(
    context: &CallContext,
    operation: &Operation,
    mut cancelled: oneshot::Receiver<()>,
) -> (OpResult, Vec<Watch>) {
    let token = format!("{}.{}", context.run, operation.op);
    if let Some(result) = batch_probe::answer(context, operation, &token).await {
        return (result, Vec::new());
    }
    external_mounts::before_stop(context, operation).await;
    let begun = Instant::now();
    let CallResult { result, watches, explanation } =
        verify_result::call_with_retry(context, operation, &token, &mut cancelled).await;
    let result = verify_result::verify(
        context,
        operation,
        result,
        explanation,
        &token,
        begun,
        &mut cancelled,
    )
    .await;
    (result, watches)
}

/// The result of a single call.
struct CallResult {
    result: OpResult,
    watches: Vec<Watch>,
    /// `None` if the agent has given its own reason, or has left processes that cannot be killed.
    explanation: Option<Explanation>,
}

impl From<OpResult> for CallResult {
    fn from(result: OpResult) -> CallResult {
        CallResult { result, watches: Vec::new(), explanation: None }
    }
}

/// Makes one call as soon as a slot is free.
async fn one_call(
    context: &CallContext,
    operation: &Operation,
    token: &str,
    cancelled: &mut oneshot::Receiver<()>,
) -> CallResult {
    let slot = tokio::select! {
        biased;
        () = cancellation(cancelled) => return OpResult::of(OpOutcome::Cancelled).into(),
        slot = context.slots.wait(operation.action) => slot,
    };
    // Queued calls get no real-time priority: hundreds would starve services and kernel threads.
    // Nor does any call while a fence agent runs, which has none and must not wait for them.
    let is_fencing = Rc::strong_count(&context.fence_programs) > 1;
    let priority = context.priority.filter(|_| !slot.queued && !is_fencing);
    // Boxed, so that the hundreds of queued calls do not hold buffers yet.
    slot.during(
        concurrency_limit::busy_for(operation.action),
        Box::pin(call_now(context, operation, token, priority, cancelled)),
    )
    .await
}

/// Finds the agent and calls it.
async fn call_now(
    context: &CallContext,
    operation: &Operation,
    token: &str,
    priority: Option<i32>,
    cancelled: &mut oneshot::Receiver<()>,
) -> CallResult {
    step(operation, "is called");
    let call = match command_line::call(&context.paths, operation, token) {
        Ok(call) => call,
        Err(reason) => return with_reason(OpOutcome::Missing, reason).into(),
    };
    if let Some(missing) = command_line::missing_dependency(&context.paths, operation) {
        let outcome = OpOutcome::Failed { code: exit_status::NOT_INSTALLED };
        return with_reason(outcome, missing.reason()).into();
    }
    launch_call(context, operation, call, token, priority, cancelled).await
}

/// Journals and runs one call, then verifies that no process of it is left or records what is.
async fn launch_call(
    context: &CallContext,
    operation: &Operation,
    call: command_line::Call,
    token: &str,
    priority: Option<i32>,
    cancelled: &mut oneshot::Receiver<()>,
) -> CallResult {
    let action = operation.action;
    let (program, convention) = (call.program.display().to_string(), call.convention);
    let timeout = Duration::from_micros(operation.timeout.as_micros());
    let cgroup = context.cgroups.as_ref().and_then(|parent| parent.make(token).ok());
    let mut entry = JournalEntry {
        token: token.to_owned(),
        cgroup: cgroup.as_ref().map(|cgroup| cgroup.path().to_owned()),
        leader: None,
        what: CallKind::of(operation),
    };
    let noted = context.journal.mark_started(operation);
    if let Err(error) = noted.and_then(|()| context.journal.begin(&entry))
        && !matches!(action, Action::Stop | Action::Demote | Action::Status | Action::Sync)
    {
        // Without the entry a restarted daemon would not know of the call (H15), so nothing is
        // started. Checks and stops still run: failing them for a full run directory would get the
        // node fenced (R21).
        let reason = format!("the call cannot be journalled: {error}; is the run directory full?");
        return failed_with(1, reason, &error).into();
    }
    let launch = Launch {
        program: call.program,
        own_name: call.own_name,
        arguments: call.arguments,
        environment: call.environment,
        input: None,
        token: token.to_owned(),
        cgroup: cgroup.clone(),
        // Only built-in agents get the priority: they are short and do not pass it on. On a busy
        // machine an agent that waits for the CPU prolongs an outage, but what an external agent
        // would do with that priority is unknown.
        priority: call.own_name.and(priority),
    };
    let start = || launch.clone().start(&context.awaited);
    let (mut running, timeout) =
        match spawn_retry::wait_for(timeout, cancellation(cancelled), start).await {
            Ok(made) => made,
            Err(refused) => {
                context.journal.end(token);
                if let Some(cgroup) = cgroup {
                    let _ = cgroup.remove();
                }
                let result = not_started(refused, &program);
                return result.into();
            }
        };
    entry.leader = running.tree.since.map(|since| (running.tree.leader, since));
    // A failure is harmless: the first entry, with the token and the cgroup, already exists.
    let _ = context.journal.begin(&entry);

    step(operation, "is spawned");
    running.output.fd3.may_advance = action == Action::Start && operation.word.roles.is_some();
    let _reporter = progress_events::report(context, operation, &running.output.fd3.progress);
    let ended = running.wait(timeout, cancellation(cancelled));
    let ended = match ended.await {
        Ok(ended) => (Some(ended.end), ended.left),
        Err(_) => (None, running.tree.end(process_tree::KILL_TIMEOUT).await.err()),
    };
    step(operation, "has exited");
    conclude(context, operation, (&program, convention), running, ended).await
}

fn step(operation: &Operation, what: &str) {
    mark(format_args!("{} of {} {what}", operation.action.as_str(), operation.resource));
}

/// Builds the result of a finished call, and kills the processes that it must not leave behind.
/// `left` lists processes that could not be killed.
async fn conclude(
    context: &CallContext,
    operation: &Operation,
    (program, convention): (&str, exit_status::Convention),
    mut running: child::RunningChild,
    (end, mut left): (Option<ExitReason>, Option<String>),
) -> CallResult {
    let action = operation.action;
    let (raw_output, dropped) = (running.output.tail.text(), running.output.tail.dropped());
    let printed = (raw_output.as_str(), &running.output.fd3);
    let redactor = Redactor::of_call(operation, printed, &context.masking).await;
    let output = redactor.redact(raw_output.clone(), dropped > 0);
    log_output(operation, &output, dropped);
    let mut fd3 = std::mem::take(&mut running.output.fd3);
    redactor.redact_messages(&mut fd3);
    if let Some(event) = hook_output::event(operation, &fd3, &output) {
        context.to_loop.event(event);
    }
    if let Some(ExitReason::Exited(status)) = end
        && action == Action::Status
        && let Some(why) = exit_status::degraded(convention, status, &output)
    {
        fd3.attributes.entry("degraded".to_owned()).or_insert(why);
    }
    let (outcome, explanation) = outcome_of(end.as_ref(), program, |status| {
        exit_status::interpret(convention, action, status, &raw_output)
    });
    let is_short = match (end, outcome) {
        (Some(ExitReason::NotExecuted(number)), _) => {
            crm_linux::is_shortage(&std::io::Error::from_raw_os_error(number))
        }
        (_, OpOutcome::Failed { code }) => {
            exit_status::is_shortage(code, &raw_output)
                || explanation == Some(Explanation::OutOfResources)
        }
        _ => false,
    };
    if is_short {
        fd3.attributes.insert(SHORTAGE.to_owned(), "yes".to_owned());
    }
    if operation.op == READINESS_OP {
        fd3.attributes.insert(OUTPUT.to_owned(), raw_output);
    }
    let background = fd3.attributes.remove(BACKGROUND).filter(|_| action == Action::Status);
    let works_on = background.is_some_and(|it| it == "always" || outcome == OpOutcome::Done);
    let keeps = works_on
        || (outcome == OpOutcome::Done
            && matches!(action, Action::Start | Action::Promote | Action::Demote));
    if matches!(end, Some(ExitReason::Exited(_))) && !keeps && !running.tree.is_empty().await {
        left = running.tree.end(process_tree::KILL_TIMEOUT).await.err();
    }
    if let Some(cgroup) = running.tree.cgroup().filter(|_| keeps && action == Action::Start) {
        context.journal.note_cgroup(operation, cgroup);
    }
    let output = match dropped {
        0 => output,
        _ => format!("{}[...]\n{output}", redactor.redact(running.output.tail.head(), false)),
    };
    let words = explanation.as_ref().map(|it| it.text().to_owned());
    let explanation = explanation.filter(|_| fd3.reason.is_none() && left.is_none());
    let mut reason = reason(outcome, fd3.reason, words, &output);
    if let Some(end) =
        fd3.attributes.remove(reaper::ENDED_PROCESS).and_then(|pid| reaper::describe_end(&pid))
    {
        reason = reason.map(|text| format!("{text}, {end}"));
    }
    // After an external fault the start is repeated, and has not failed.
    if action == Action::Start && has_failed(outcome) && !fd3.attributes.contains_key("outside") {
        let name = format!("{}.{}.failed-start", operation.group, operation.resource);
        let says_more = output.lines().filter(|line| !line.trim().is_empty()).count() > 1;
        let file = context.paths.agent_state_dir.join(name);
        let found = failed_start::findings(file, says_more.then_some(output)).await;
        reason = reason.into_iter().chain(found).reduce(|text, more| text + "; " + &more);
    }
    match left {
        Some(pids) => {
            let text = format!("its processes cannot be killed (they hang in the kernel): {pids}");
            context.unkillable.keep(context, operation, &running.tree, &text);
            reason = Some(text);
        }
        None => {
            running.tree.remove_cgroup();
            context.journal.end(running.tree.token());
        }
    }
    let result = OpResult { outcome, reason, attributes: fd3.attributes };
    CallResult { result, watches: fd3.watches, explanation }
}

/// With this attribute, a status check leaves work running on purpose.
const BACKGROUND: &str = "background";

fn not_started(refused: SpawnError, program: &str) -> OpResult {
    match refused {
        SpawnError::Cancelled => OpResult::of(OpOutcome::Cancelled),
        SpawnError::Error(error) => {
            let reason = format!("cannot start {program}: {error}");
            failed_with(exit_status::CANNOT_EXECUTE, reason, &error)
        }
    }
}

/// The outcome of a call, with the daemon's own explanation. `exited` interprets a normal exit.
fn outcome_of(
    end: Option<&ExitReason>,
    program: &str,
    exited: impl FnOnce(std::process::ExitStatus) -> (OpOutcome, Option<Explanation>),
) -> (OpOutcome, Option<Explanation>) {
    match end {
        Some(ExitReason::Exited(status)) => exited(*status),
        Some(ExitReason::NotExecuted(number)) => {
            let error = std::io::Error::from_raw_os_error(*number);
            let text = format!("{program} cannot be executed: {error}");
            exit_status::failed(exit_status::CANNOT_EXECUTE, &text)
        }
        // The outcome already reports the timeout.
        Some(ExitReason::TimedOut) => (OpOutcome::TimedOut, None),
        Some(ExitReason::Cancelled) => (OpOutcome::Cancelled, None),
        None => exit_status::failed(1, "its exit status cannot be read"),
    }
}

/// Resolves when the call is cancelled.
pub(crate) async fn cancellation(cancelled: &mut oneshot::Receiver<()>) {
    if cancelled.is_terminated() || cancelled.await.is_err() {
        // The sender is gone, so the call can no longer be cancelled.
        std::future::pending::<()>().await;
    }
}

fn has_failed(outcome: OpOutcome) -> bool {
    matches!(outcome, OpOutcome::Failed { .. } | OpOutcome::Signalled { .. } | OpOutcome::TimedOut)
}

/// Prefers the agent's own reason, then the daemon's, then the first error or the last line of the
/// output.
fn reason(
    outcome: OpOutcome,
    agent_reason: Option<String>,
    own_reason: Option<String>,
    output: &str,
) -> Option<String> {
    match outcome {
        OpOutcome::Done | OpOutcome::NotRunning | OpOutcome::RunningPromoted => {
            agent_reason.or(own_reason)
        }
        _ => agent_reason.or(own_reason).or_else(|| {
            let error = crm_linux::error_line::first_error(output);
            last_line(error.as_deref().unwrap_or(output))
        }),
    }
}

/// The result of a call that the daemon could not make.
fn failed_with(code: i32, reason: String, error: &std::io::Error) -> OpResult {
    let mut result = with_reason(OpOutcome::Failed { code }, reason);
    if crm_linux::is_shortage(error) || error.kind() == std::io::ErrorKind::StorageFull {
        result.attributes.insert(SHORTAGE.to_owned(), "yes".to_owned());
    }
    result
}

fn with_reason(outcome: OpOutcome, reason: String) -> OpResult {
    OpResult { reason: Some(reason), ..OpResult::of(outcome) }
}

fn log_output(operation: &Operation, output: &str, dropped: u64) {
    if !log::is_enabled(log::Target::Agent, Level::DEBUG) {
        return;
    }
    if dropped > 0 {
        log::agent_output(
            Level::DEBUG,
            operation,
            format_args!("output was cut by {dropped} bytes"),
        );
    }
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        log::agent_output(Level::DEBUG, operation, format_args!("{}", printable(line)));
    }
}
