//! Prepares a group for a planned move, and drains it.

use super::held_addresses::HeldAddresses;
use crate::executor::{CallContext, ReadOnlyCalls, call_agent, cancellation};
use crm_agents::metadata::{DRAIN, PREPARE, UNPREPARE};
use crm_core::data::operation::{OpOutcome, OpResult, Operation};
use crm_core::data::planned_move::{CONNECTIONS_LEFT, MoveOrder, MoveStep};
use crm_core::types::time::Span;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::spawn_local;
use tokio::time::Instant;

const POLL: Duration = Duration::from_millis(20);
/// The exit codes of an agent that lacks the action.
const UNKNOWN_ACTION: [i32; 2] = [2, 3];

pub(crate) async fn carry_out(
    context: Rc<CallContext>,
    held: &HeldAddresses,
    order: MoveOrder,
    mut cancelled: oneshot::Receiver<()>,
) -> OpResult {
    let end = Instant::now() + Duration::from_micros(order.limit.as_micros());
    let action = match order.step {
        MoveStep::Prepare => PREPARE,
        MoveStep::Unprepare => UNPREPARE,
        MoveStep::Drain => return drain(context, held, order, end, cancelled).await,
    };
    let mut error = None;
    for operation in order.calls {
        error = error.or(call(&context, operation, action, end, &mut cancelled).await);
    }
    result(error)
}

fn result(error: Option<String>) -> OpResult {
    let outcome = if error.is_some() { OpOutcome::Failed { code: 1 } } else { OpOutcome::Done };
    OpResult { reason: error, ..OpResult::of(outcome) }
}

/// Returns why it has failed.
async fn call(
    context: &CallContext,
    mut operation: Operation,
    action: &str,
    end: Instant,
    cancelled: &mut oneshot::Receiver<()>,
) -> Option<String> {
    operation.timeout =
        Span::millis(end.checked_duration_since(Instant::now())?.as_millis() as u64);
    let result = ReadOnlyCalls(context).beside_status(&operation, action, cancelled).await;
    let why = match result.outcome {
        OpOutcome::Done | OpOutcome::Cancelled => return None,
        OpOutcome::Failed { code } if UNKNOWN_ACTION.contains(&code) => return None,
        OpOutcome::TimedOut => "it did not end in time",
        _ => result.reason.as_deref().unwrap_or("the agent gave no reason"),
    };
    Some(format!("`{action}` of {} failed: {why}", operation.resource))
}

async fn drain(
    context: Rc<CallContext>,
    held: &HeldAddresses,
    order: MoveOrder,
    end: Instant,
    mut cancelled: oneshot::Receiver<()>,
) -> OpResult {
    let addresses = Vec::from_iter(order.addresses.iter().flat_map(|it| it.parse::<IpAddr>()));
    let mut error = held.install().await.err();
    let mut left = count_connections(&addresses).await;

    if error.is_none() {
        let (cancel_hook, hook_cancelled) = oneshot::channel();
        let hook = order.hook.map(|hook| {
            let context = context.clone();
            spawn_local(async move { call_agent(&context, &hook, hook_cancelled).await })
        });
        let calls = Vec::from_iter(order.calls.into_iter().map(|operation| {
            let (context, (cancel, mut cancelled)) = (context.clone(), oneshot::channel());
            (
                cancel,
                spawn_local(
                    async move { call(&context, operation, DRAIN, end, &mut cancelled).await },
                ),
            )
        }));

        let all_have_ended = async {
            while left != Some(0) || hook.as_ref().is_some_and(|it| !it.is_finished()) {
                tokio::time::sleep(POLL).await;
                left = count_connections(&addresses).await;
            }
        };
        tokio::select! {
            _ = tokio::time::timeout_at(end, all_have_ended) => {}
            () = cancellation(&mut cancelled) => {}
        }

        let _ = cancel_hook.send(());
        for (cancel, call) in calls {
            let _ = cancel.send(());
            if call.is_finished() {
                error = error.or(call.await.ok().flatten());
            }
        }
    }

    let mut result = result(error);
    result.attributes.extend(left.map(|it| (CONNECTIONS_LEFT.to_owned(), it.to_string())));
    result
}

/// On another thread, because a busy server has very many sockets.
async fn count_connections(addresses: &[IpAddr]) -> Option<usize> {
    let addresses = addresses.to_vec();
    let clients = tokio::task::spawn_blocking(move || crm_agents::clients_of(&addresses));
    Some(clients.await.ok()?.ok()?.len())
}
