//! Turns an agent's side reports into events, so that every node can show them: the progress of a
//! slow call, and that a resource is degraded.

use super::redact::{Redactor, read_secret_files};
use crate::event_sender::{EventSender, Notice};
use crate::executor::CallContext;
use crm_collections::SortedMap;
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation};
use crm_core::data::status::event::EventData;
use crm_core::types::id::{GroupId, ResourceId};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

/// Faster calls report nothing. The pause doubles, so that a chatty agent cannot fill the history.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LAST_PAUSE: Duration = Duration::from_secs(30);

/// The newest `progress` line of a call that is not yet in the history.
pub(crate) type Progress = Rc<Cell<Option<String>>>;

/// Reports the progress of one call until it is dropped.
pub(in crate::executor) struct Reporter {
    task: tokio::task::JoinHandle<()>,
    to_loop: EventSender<Notice>,
    /// Set once a line was reported: the event that removes it from the status again.
    closing: Rc<Cell<Option<EventData>>>,
}

/// `None` for a status check, which repeats forever and which no operator waits for.
pub(in crate::executor) fn report(
    context: &CallContext,
    operation: &Operation,
    progress: &Progress,
) -> Option<Reporter> {
    if operation.action == Action::Status {
        return None;
    }
    let closing = Rc::<Cell<_>>::default();
    let task = tokio::task::spawn_local({
        let (to_loop, closing) = (context.to_loop.clone(), closing.clone());
        let masking = context.masking.clone();
        let (operation, progress) = (operation.clone(), progress.clone());
        async move {
            let mut pause = FIRST_PAUSE;
            loop {
                tokio::time::sleep(pause).await;
                let Some(line) = progress.take() else { continue };
                read_secret_files(&operation.spec.params, &masking).await;
                let message = Redactor::of_resource(&operation.spec, &masking).redact(line, false);
                let (group, resource) = (operation.group.clone(), operation.resource.clone());
                let action = operation.action.as_str().to_owned();
                to_loop.event(EventData::Progress {
                    group: group.clone(),
                    resource: resource.clone(),
                    message,
                });
                closing.set(Some(EventData::ProgressOver { group, resource, action }));
                pause = (pause * 2).min(LAST_PAUSE);
            }
        }
    });
    Some(Reporter { task, to_loop: context.to_loop.clone(), closing })
}

impl Drop for Reporter {
    fn drop(&mut self) {
        self.task.abort();
        if let Some(event) = self.closing.take() {
            self.to_loop.event(event);
        }
    }
}

/// This node's resources that were reported as degraded, each with its reason.
#[derive(Clone, Debug, Default)]
pub(in crate::executor) struct Degraded(Rc<RefCell<SortedMap<(GroupId, ResourceId), String>>>);

impl Degraded {
    /// Raises an event if this result changes whether or why the resource is degraded.
    pub(in crate::executor) fn note(
        &self,
        to_loop: &EventSender<Notice>,
        operation: &Operation,
        result: &OpResult,
    ) {
        let (reason, otherwise) = match (operation.action, result.outcome) {
            (Action::Status, OpOutcome::Done | OpOutcome::RunningPromoted) => {
                (result.attributes.get("degraded"), "the resource is healthy again")
            }
            (Action::Stop, OpOutcome::Done) => (None, "the resource is stopped"),
            _ => return,
        };
        let key = (operation.group.clone(), operation.resource.clone());
        let (group, resource) = key.clone();
        let mut known = self.0.borrow_mut();
        if let Some(reason) = reason {
            // Ignore digits, so that a changing percentage does not raise an event at every check.
            let words = reason.replace(|c: char| c.is_ascii_digit(), "");
            if known.insert(key, words.clone()) != Some(words) {
                to_loop.event(EventData::Degraded { group, resource, message: reason.clone() });
            }
        } else if known.remove(&key).is_some() {
            to_loop.event(EventData::DegradedOver { group, resource, message: otherwise.into() });
        }
    }
}
