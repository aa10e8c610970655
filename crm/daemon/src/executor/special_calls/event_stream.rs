//! A long-running agent call that keeps a connection open and reports changes as they happen.

use crate::executor::cleanup::process_tree;
use crate::executor::launch::command_line;
use crate::executor::{CallContext, CallKind, JournalEntry, Launch, cancellation};
use crm_core::data::operation::Operation;
use std::time::Duration;
use tokio::sync::oneshot;

/// A name and a value, as reported on descriptor 3.
pub(crate) type Attribute = (String, String);

/// The agent action that starts the stream.
const EVENTS: &str = "events";
/// In effect, no timeout.
const FOR_EVER: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Runs the stream until the agent exits, or returns false if `ended` fires first. Like every call
/// it is journalled and leaves no process behind.
pub(crate) async fn listen(
    context: &CallContext,
    operation: &Operation,
    on_attribute: Box<dyn Fn(Attribute)>,
    ended: &mut oneshot::Receiver<()>,
) -> bool {
    let token = format!("{}.{}", context.run, operation.op);
    let Ok(mut call) = command_line::call(&context.paths, operation, &token) else {
        return true;
    };
    if let Some(word) = call.arguments.last_mut() {
        EVENTS.clone_into(word);
    }
    let cgroup = context.cgroups.as_ref().and_then(|parent| parent.make(&token).ok());
    let mut entry = JournalEntry {
        token: token.clone(),
        cgroup: cgroup.as_ref().map(|cgroup| cgroup.path().to_owned()),
        leader: None,
        what: CallKind::of(operation),
    };
    let _ = context.journal.begin(&entry);
    let launch = Launch {
        program: call.program,
        own_name: call.own_name,
        arguments: call.arguments,
        environment: call.environment,
        input: None,
        token: token.clone(),
        cgroup: cgroup.clone(),
        priority: None,
    };
    let Ok(mut running) = launch.start(&context.awaited) else {
        context.journal.end(&token);
        if let Some(cgroup) = cgroup {
            let _ = cgroup.remove();
        }
        return true;
    };
    entry.leader = running.tree.since.map(|since| (running.tree.leader, since));
    let _ = context.journal.begin(&entry);
    running.output.fd3.on_attribute = Some(on_attribute);
    let mut over = false;
    let _ = running
        .wait(FOR_EVER, async {
            cancellation(ended).await;
            over = true;
        })
        .await;
    if running.tree.end(process_tree::KILL_TIMEOUT).await.is_ok() {
        running.tree.remove_cgroup();
        context.journal.end(&token);
    }
    !over
}
