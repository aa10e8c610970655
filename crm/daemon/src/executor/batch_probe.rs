//! Probes of `process` resources that would have to queue share one agent call, because most of
//! them find nothing.
//!
//! The shared call starts after each of its probes was requested, so its answer is as fresh as a
//! `status`. It can only prove a resource absent; in any other case the resource gets its own call.

use super::{CallContext, command_line, one_call, with_reason};
use crm_agents::batch_probe::{ABSENT, NAME, NOT_STARTED, RESOURCES, covers};
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::model::{AgentClass, AgentRef, Resource};
use crm_core::types::time::Span;
use std::cell::RefCell;
use std::sync::Arc;
use tokio::sync::{Mutex, oneshot};

/// The answer is one line with a digit for each resource.
const PROBES_MAX: usize = 200;
/// A hanging batch delays its probes by this time.
const TIMEOUT: Span = Span::secs(2);

#[derive(Debug, Default)]
pub(crate) struct BatchProbe {
    /// For each waiting probe: its line for the agent, and a channel that signals "absent".
    waiting: RefCell<Vec<(String, oneshot::Sender<()>)>>,
    one_at_a_time: Mutex<()>,
}

/// The result of a probe, if a batch has found its resource absent.
pub(super) async fn answer(
    context: &CallContext,
    probe: &Operation,
    token: &str,
) -> Option<OpResult> {
    let BatchProbe { waiting, one_at_a_time } = &context.batch_probe;
    let would_queue = context.slots.checks_must_queue() || one_at_a_time.try_lock().is_err();
    if !would_queue || !is_covered(context, probe, token) {
        return None;
    }
    let (absent, mut absent_signal) = oneshot::channel();
    waiting.borrow_mut().push((format!("{}/{}", probe.group, probe.resource), absent));
    // The lock is fair, so a probe that gets it without an answer is first in the queue.
    let _lock = one_at_a_time.lock().await;
    let mut signalled = absent_signal.try_recv();
    if signalled == Err(oneshot::error::TryRecvError::Empty) {
        let count = waiting.borrow().len().min(PROBES_MAX);
        let (lines, probes): (Vec<_>, Vec<_>) = waiting.borrow_mut().drain(..count).unzip();
        let digits = run_batch(context, probe, &lines, token).await.unwrap_or_default();
        for (absent, _) in probes.into_iter().zip(digits.chars()).filter(|(_, digit)| *digit == '1')
        {
            let _ = absent.send(());
        }
        signalled = absent_signal.try_recv();
    }
    signalled.ok().map(|()| with_reason(OpOutcome::NotRunning, NOT_STARTED.to_owned()))
}

fn is_covered(context: &CallContext, probe: &Operation, token: &str) -> bool {
    let Resource { agent, params, .. } = &*probe.spec;
    probe.action == Action::Status
        && probe.probe
        && agent.class == AgentClass::Own
        && covers(&agent.name, params)
        // The operator may have replaced the built-in agent.
        && command_line::call(&context.paths, probe, token).is_ok_and(|call| call.own_name.is_some())
}

/// Runs one batch and returns a digit for each line.
async fn run_batch(
    context: &CallContext,
    first: &Operation,
    lines: &[String],
    token: &str,
) -> Option<String> {
    let spec = Arc::new(Resource {
        agent: AgentRef { class: AgentClass::Own, name: NAME.into() },
        params: [(RESOURCES.to_owned(), lines.join("\n"))].into(),
        ..(*first.spec).clone()
    });
    let batch_probe = Operation {
        group: NAME.into(),
        resource: NAME.into(),
        timeout: TIMEOUT,
        spec,
        ..first.clone()
    };
    if context.unkillable.refuse_call(&context.journal, &batch_probe).await.is_some() {
        return None;
    }
    let (_nobody, mut cancelled) = oneshot::channel();
    let token = format!("{token}.survey");
    let mut result = one_call(context, &batch_probe, &token, &mut cancelled).await.result;
    let digits = result.attributes.remove(ABSENT)?;
    (result.outcome == OpOutcome::Done && digits.len() == lines.len()).then_some(digits)
}
