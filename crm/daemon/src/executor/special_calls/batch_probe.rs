//! Combines the probes or `validate` calls of many `process` resources into one agent call, because
//! most probes find nothing.
//!
//! The shared call starts after all questions of the batch were asked, so each answer is as fresh
//! as that of a single call. A batch can only prove a resource absent or valid. In any other case
//! the resource gets its own call.

use crate::executor::launch::command_line;
use crate::executor::{CallContext, one_call, with_reason};
use crm_agents::batch_probe::{NAME, NOT_STARTED, RESOURCES, RESULTS, covers};
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::model::{AgentClass, AgentRef, Resource};
use crm_core::types::time::Span;
use std::cell::RefCell;
use std::sync::Arc;
use tokio::sync::{Mutex, oneshot};

/// The questions are in one environment variable, and the answer is a line with a digit for each.
const QUESTIONS_MAX: usize = 200;
const QUESTION_BYTES_MAX: usize = 100_000;
/// A hanging batch delays its probes by this time.
const TIMEOUT: Span = Span::secs(2);

#[derive(Debug, Default)]
pub(crate) struct BatchProbe {
    probes: Queue,
    validations: Queue,
}

#[derive(Debug, Default)]
struct Queue {
    /// For each waiting question: its line for the agent, and a channel that signals a 1.
    waiting: RefCell<Vec<(String, oneshot::Sender<()>)>>,
    one_at_a_time: Mutex<()>,
}

/// The result of a probe, if a batch has found its resource absent.
pub(in crate::executor) async fn answer(
    context: &CallContext,
    probe: &Operation,
    token: &str,
) -> Option<OpResult> {
    let queue = &context.batch_probe.probes;
    let would_queue = context.slots.checks_must_queue() || queue.one_at_a_time.try_lock().is_err();
    if !would_queue || !is_covered(context, probe, token) {
        return None;
    }
    let line = format!("{}/{}", probe.group, probe.resource);
    let is_absent = queue.ask(context, probe, line, token).await;
    is_absent.then(|| with_reason(OpOutcome::NotRunning, NOT_STARTED.to_owned()))
}

/// Whether a batch has found that `validate` with this environment passes without a remark.
pub(super) async fn is_valid(
    context: &CallContext,
    probe: &Operation,
    environment: &SortedMap<String, String>,
    token: &str,
) -> bool {
    let line = serde_json::to_string(environment).ok();
    match line.filter(|line| line.len() < QUESTION_BYTES_MAX && is_covered(context, probe, token)) {
        Some(line) => context.batch_probe.validations.ask(context, probe, line, token).await,
        None => false,
    }
}

impl Queue {
    async fn ask(
        &self,
        context: &CallContext,
        probe: &Operation,
        line: String,
        token: &str,
    ) -> bool {
        let (signal, mut answer) = oneshot::channel();
        self.waiting.borrow_mut().push((line, signal));

        // The lock is fair. A question that is still unanswered on getting the lock is therefore
        // first in the queue.
        let _lock = self.one_at_a_time.lock().await;
        let mut answered = answer.try_recv();
        if answered == Err(oneshot::error::TryRecvError::Empty) {
            let (lines, signals): (Vec<_>, Vec<_>) = self.take_batch().into_iter().unzip();
            let digits = run_batch(context, probe, &lines, token).await.unwrap_or_default();
            for (signal, _) in signals.into_iter().zip(digits.chars()).filter(|it| it.1 == '1') {
                let _ = signal.send(());
            }
            answered = answer.try_recv();
        }
        answered.is_ok()
    }

    fn take_batch(&self) -> Vec<(String, oneshot::Sender<()>)> {
        let (mut waiting, mut bytes) = (self.waiting.borrow_mut(), 0);
        let fitting = waiting.iter().take(QUESTIONS_MAX).take_while(|(line, _)| {
            bytes += line.len() + 1;
            bytes <= QUESTION_BYTES_MAX
        });
        let count = fitting.count();
        waiting.drain(..count).collect()
    }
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
    let digits = result.attributes.remove(RESULTS)?;
    (result.outcome == OpOutcome::Done && digits.len() == lines.len()).then_some(digits)
}
