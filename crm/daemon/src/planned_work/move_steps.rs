//! Prepares a group for a planned move, and drains it.

use super::held_addresses::HeldAddresses;
use super::open_requests::OpenRequests;
use crate::executor::{CallContext, ReadOnlyCalls, call_agent, cancellation};
use crate::system::socket_holders::{processes, sockets_of};
use crm_agents::OPEN_SESSIONS;
use crm_agents::metadata::{DRAIN, PREPARE, UNPREPARE};
use crm_collections::SortedMap;
use crm_core::data::operation::{OpOutcome, OpResult, Operation};
use crm_core::data::planned_move::{CONNECTIONS_LEFT, MoveOrder, MoveStep};
use crm_core::types::time::Span;
use crm_linux::procfs;
use crm_linux::sock_diag;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::{spawn_blocking, spawn_local};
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
        error = error.or(call(&context, operation, action, end, &mut cancelled).await.err());
    }
    result(error)
}

fn result(error: Option<String>) -> OpResult {
    let outcome = if error.is_some() { OpOutcome::Failed { code: 1 } } else { OpOutcome::Done };
    OpResult { reason: error, ..OpResult::of(outcome) }
}

/// The error is the reason why the call has failed.
async fn call(
    context: &CallContext,
    mut operation: Operation,
    action: &str,
    end: Instant,
    cancelled: &mut oneshot::Receiver<()>,
) -> Result<OpResult, String> {
    let left = end.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Ok(OpResult::of(OpOutcome::Cancelled));
    }
    operation.timeout = Span::millis(left.as_millis() as u64);
    let result = ReadOnlyCalls(context).beside_status(&operation, action, cancelled).await;
    let why = match result.outcome {
        OpOutcome::Done | OpOutcome::Cancelled => return Ok(result),
        OpOutcome::Failed { code } if UNKNOWN_ACTION.contains(&code) => return Ok(result),
        OpOutcome::TimedOut => "it did not end in time",
        _ => result.reason.as_deref().unwrap_or("the agent gave no reason"),
    };
    Err(format!("`{action}` of {} failed: {why}", operation.resource))
}

/// Waits until no request is open and the agents have ended their sessions.
async fn drain(
    context: Rc<CallContext>,
    held: &HeldAddresses,
    order: MoveOrder,
    end: Instant,
    mut cancelled: oneshot::Receiver<()>,
) -> OpResult {
    if let Err(error) = held.install().await {
        return result(Some(error));
    }

    let (cancel_hook, hook_cancelled) = oneshot::channel();
    let hook = order.hook.map(|hook| {
        let context = context.clone();
        spawn_local(async move { call_agent(&context, &hook, hook_cancelled).await })
    });
    let calls = Vec::from_iter(order.calls.into_iter().map(|operation| {
        let (context, (cancel, mut cancelled)) = (context.clone(), oneshot::channel());
        let task = async move { call(&context, operation, DRAIN, end, &mut cancelled).await };
        (cancel, spawn_local(task))
    }));

    let addresses = Vec::from_iter(order.addresses.iter().flat_map(|it| it.parse::<IpAddr>()));
    let limit = Duration::from_micros(order.limit.as_micros());
    let is_proxy = spawn_blocking(haproxy_runs).await.unwrap_or_default();
    let mut requests = OpenRequests::new(addresses, limit, is_proxy);
    let mut listing = Ok(());
    let all_have_ended = async {
        loop {
            listing = updated(requests.clone()).await.map(|current| requests = current);
            // A session in a transaction seems idle on the network. Only the server's agent knows
            // better.
            let has_sessions =
                !requests.is_empty() && calls.iter().any(|(_, call)| !call.is_finished());
            let hook_runs = hook.as_ref().is_some_and(|hook| !hook.is_finished());
            if listing.is_err() || !(requests.has_work() || has_sessions || hook_runs) {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::select! {
        _ = tokio::time::timeout_at(end, all_have_ended) => {}
        () = cancellation(&mut cancelled) => {}
    }

    let _ = cancel_hook.send(());
    let (mut sessions, mut error, mut is_known) = (Vec::new(), None, true);
    for (cancel, call) in calls {
        let _ = cancel.send(());
        match if call.is_finished() { call.await.ok() } else { None } {
            Some(Ok(ended)) => {
                let named = ended.attributes.get(OPEN_SESSIONS).map_or("", String::as_str);
                sessions.extend(named.split(' ').flat_map(str::parse::<u16>));
            }
            Some(Err(why)) => (error, is_known) = (Some(why), false),
            None => is_known = false,
        }
    }

    if let Err(why) = listing {
        return result(Some(format!("`drain` cannot list the connections: {why}")));
    }
    // Without its agent's answer, any connection may be in a transaction.
    let cut = requests.count_unfinished(|client| !is_known || sessions.contains(&client.port()));
    let mut result = result(error);
    result.attributes.insert(CONNECTIONS_LEFT.to_owned(), cut.to_string());
    result
}

/// On another thread, because a busy server has very many sockets.
async fn updated(mut requests: OpenRequests) -> std::io::Result<OpenRequests> {
    let update = move || {
        requests.update(&sock_diag::all(sock_diag::OPEN | sock_diag::LISTENING)?, holders);
        Ok(requests)
    };
    spawn_blocking(update).await?
}

/// The process that holds each socket, by inode.
fn holders() -> SortedMap<u32, i32> {
    processes().flat_map(|pid| sockets_of(pid).into_iter().map(move |inode| (inode, pid))).collect()
}

fn haproxy_runs() -> bool {
    let name = |pid| procfs::read(format!("/proc/{pid}/comm"));
    procfs::pids().into_iter().flatten().any(|pid| name(pid).is_ok_and(|it| it == "haproxy\n"))
}
