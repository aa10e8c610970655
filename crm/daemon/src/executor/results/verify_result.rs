//! Many scripts exit with 0 whatever happened, so their starts and stops are verified by a status
//! check. Calls that ran out of resources are retried.

use super::exit_status::{CANNOT_EXECUTE, Explanation};
use super::started_markers::is_refusal;
use crate::executor::launch::command_line::knows_status;
use crate::executor::{CallContext, CallResult, one_call, with_reason};
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation, SHORTAGE};
use crm_core::model::AgentClass;
use crm_core::types::time::Span;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long after a start the status may take to reflect it, and the least time for one status.
const SETTLES_WITHIN: Duration = Duration::from_secs(5);
/// The first and the longest pause between two attempts.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
const AGAIN_AFTER_MAX: Duration = Duration::from_secs(2);
/// LSB's status code for "unknown". Unlike a failing script, that is a deliberate answer.
const UNKNOWN: i32 = 4;

/// Whether the status confirms the script's result.
#[derive(Debug, PartialEq, Eq)]
enum Verification {
    /// The status agrees with the result, or is unclear.
    Confirmed,
    /// The status contradicts the result, and reports this state.
    Contradicted(&'static str),
    /// The operation was cancelled meanwhile.
    Cancelled,
}

/// Makes a call. A status or stop that ran out of resources is retried until its timeout.
pub(in crate::executor) async fn call_with_retry(
    context: &CallContext,
    operation: &Operation,
    token: &str,
    cancelled: &mut oneshot::Receiver<()>,
) -> CallResult {
    let end = Instant::now() + Duration::from_micros(operation.timeout.as_micros());
    let mut answer = one_call(context, operation, token, cancelled).await;
    let mut number = 0_u32;
    while matches!(operation.action, Action::Status | Action::Stop)
        && answer.result.attributes.contains_key(SHORTAGE)
        && Instant::now() + AGAIN_AFTER < end
    {
        tokio::time::sleep(AGAIN_AFTER).await;
        number += 1;
        let again = Operation { timeout: until(end), ..operation.clone() };
        let next = one_call(context, &again, &format!("{token}.again{number}"), cancelled).await;
        // The retry had only the remaining time, so the shortage is still the cause. A timeout with
        // a reason is kept, because that reports leftover processes.
        if next.result.outcome == OpOutcome::TimedOut && next.result.reason.is_none() {
            break;
        }
        answer = next;
    }
    answer
}

/// Verifies a call's result by a status check if the result alone proves nothing.
pub(in crate::executor) async fn verify(
    context: &CallContext,
    operation: &Operation,
    result: OpResult,
    explanation: Option<Explanation>,
    token: &str,
    begun: Instant,
    cancelled: &mut oneshot::Receiver<()>,
) -> OpResult {
    let is_script = matches!(operation.spec.agent.class, AgentClass::Heartbeat | AgentClass::Lsb);
    let was_short_of_resources = explanation == Some(Explanation::OutOfResources);
    match (operation.action, result.outcome) {
        (Action::Stop, outcome) if is_refusal(outcome) => {
            let token = format!("{token}.look");
            let state = status(context, operation, SETTLES_WITHIN, &token, cancelled).await.result;
            let never_ran = context.journal.never_ran(operation, state.outcome);
            let outcome = if never_ran { OpOutcome::Done } else { outcome };
            return OpResult { outcome, ..result };
        }
        (Action::Start, OpOutcome::Done) if is_script => {}
        (Action::Stop, OpOutcome::Done) if is_script || was_short_of_resources => {}
        _ => return result,
    }
    if !knows_status(&context.paths, &operation.spec) {
        return result;
    }
    match poll_status(context, operation, token, begun, cancelled).await {
        Verification::Confirmed => result,
        Verification::Cancelled => OpResult::of(OpOutcome::Cancelled),
        Verification::Contradicted(contradiction) => {
            let reason = format!(
                "its {} exited with 0, but by its own status it {contradiction}; its log may say why",
                operation.action.as_str()
            );
            with_reason(OpOutcome::Failed { code: 0 }, reason)
        }
    }
}

/// Polls the status until it agrees or the operation times out; after a start, only for
/// [`SETTLES_WITHIN`]. It checks at least once even if the script used all its time, so that a slow
/// script is not trusted more than a fast one. A check that has begun gets time to answer, because
/// a failed stop can get the node fenced.
async fn poll_status(
    context: &CallContext,
    operation: &Operation,
    token: &str,
    begun: Instant,
    cancelled: &mut oneshot::Receiver<()>,
) -> Verification {
    let mut end = begun + Duration::from_micros(operation.timeout.as_micros());
    if operation.action == Action::Start {
        end = end.min(Instant::now() + SETTLES_WITHIN);
    }
    let mut contradiction = None;
    let mut pause = AGAIN_AFTER;
    for number in 0_u32.. {
        let left = end.saturating_duration_since(Instant::now()).max(SETTLES_WITHIN);
        if cancelled.is_terminated() {
            return Verification::Confirmed;
        }
        let token = format!("{token}.look{number}");
        let CallResult { result, explanation, .. } =
            status(context, operation, left, &token, cancelled).await;
        contradiction = match (operation.action, result.outcome) {
            (_, OpOutcome::Cancelled) => return Verification::Cancelled,
            (Action::Start, OpOutcome::NotRunning) => Some("does not run"),
            (Action::Stop, OpOutcome::Done | OpOutcome::RunningPromoted) => Some("runs"),
            (Action::Start, OpOutcome::Done | OpOutcome::RunningPromoted)
            | (Action::Stop, OpOutcome::NotRunning) => return Verification::Confirmed,
            // Old scripts print nothing for a stopped service.
            (Action::Stop, OpOutcome::Failed { .. })
                if explanation == Some(Explanation::NoOutput) =>
            {
                return Verification::Confirmed;
            }
            // An unclear status does not override an earlier contradiction.
            _ if contradiction.is_some() => contradiction,
            // The server may be about to exit. The resource was never seen running here, so the
            // stop is the only evidence. Keep polling.
            (Action::Stop, OpOutcome::Failed { code: UNKNOWN }) if operation.probe => None,
            // A status that hangs, cannot be executed or is killed does not prove the stop.
            (Action::Stop, OpOutcome::TimedOut) => Some("may run (the status timed out)"),
            (
                Action::Stop,
                OpOutcome::Failed { code: CANNOT_EXECUTE } | OpOutcome::Signalled { .. },
            ) => Some("may run (the status could not be run)"),
            _ => return Verification::Confirmed,
        };
        if Instant::now() + pause >= end {
            break;
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(AGAIN_AFTER_MAX);
    }
    contradiction.map_or(Verification::Confirmed, Verification::Contradicted)
}

async fn status(
    context: &CallContext,
    operation: &Operation,
    within: Duration,
    token: &str,
    cancelled: &mut oneshot::Receiver<()>,
) -> CallResult {
    let timeout = Span::micros(u64::try_from(within.as_micros()).unwrap_or(u64::MAX));
    let probe = operation.action == Action::Stop;
    let status = Operation { action: Action::Status, timeout, probe, ..operation.clone() };
    one_call(context, &status, token, cancelled).await
}

fn until(end: Instant) -> Span {
    let left = end.saturating_duration_since(Instant::now()).as_micros();
    Span::micros(u64::try_from(left).unwrap_or(u64::MAX))
}
