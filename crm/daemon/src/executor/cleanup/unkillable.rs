//! Processes that cannot be killed (state D). Their call is over, but they may still act.
//!
//! The call is reported anyway, or dead storage would hold its group forever on a node that cannot
//! run it (I4, R21). But while a process of a start remains, no result of the agent proves the
//! resource stopped (H15), and no call is made that the process could undo.

use super::process_tree::ProcessTree;
use crate::executor::{CallContext, Journal, READINESS_OP};
use crm_core::data::operation::{Action, OpOutcome, OpResult, Operation, SHORTAGE};
use crm_core::data::status::event::EventData;
use crm_core::types::id::{GroupId, ResourceId};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The pause between two attempts to kill them, and the length of one attempt.
const AGAIN_AFTER: Duration = Duration::from_secs(1);
const KILL_ATTEMPT: Duration = Duration::from_millis(100);
/// The length of an attempt on which the result of a call depends.
const FINAL_KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// The calls that still have unkillable processes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unkillable(Rc<RefCell<Vec<Leftover>>>);

#[derive(Debug)]
struct Leftover {
    group: GroupId,
    resource: ResourceId,
    action: Action,
    /// The call belongs to a readiness check, and so holds up only further readiness checks.
    is_readiness: bool,
    tree: ProcessTree,
}

impl Leftover {
    fn is_of(&self, operation: &Operation) -> bool {
        self.group == operation.group
            && self.resource == operation.resource
            && (!self.is_readiness || operation.op == READINESS_OP)
    }
}

/// Whether a process of this action could still start something.
fn changes(action: Action) -> bool {
    !matches!(action, Action::Stop | Action::Status)
}

impl Unkillable {
    /// Keeps trying to kill the processes. A start stays in the journal until they are gone, so
    /// that the next daemon waits for them too.
    pub(in crate::executor) fn keep(
        &self,
        context: &CallContext,
        operation: &Operation,
        tree: &ProcessTree,
        text: &str,
    ) {
        let (group, resource) = (operation.group.clone(), operation.resource.clone());
        let (action, reason) = (operation.action.as_str().to_owned(), text.to_owned());
        context.to_loop.event(EventData::OperationHangs {
            group: group.clone(),
            resource: resource.clone(),
            action,
            reason,
        });
        let journal = context.journal.clone();
        if !changes(operation.action) {
            journal.end(tree.token());
        }
        let (action, is_readiness) = (operation.action, operation.op == READINESS_OP);
        let left = Leftover { group, resource, action, is_readiness, tree: tree.clone() };
        self.0.borrow_mut().push(left);
        let (unkillable, tree) = (self.clone(), tree.clone());
        tokio::task::spawn_local(async move {
            while tree.end(KILL_ATTEMPT).await.is_err() {
                tokio::time::sleep(AGAIN_AFTER).await;
            }
            unkillable.drop_ended(&journal, &tree);
        });
    }

    /// Why a new daemon could not start: it would wait for these processes.
    pub(crate) fn blocks_next_daemon(&self) -> Option<String> {
        let unkillable = self.0.borrow();
        let Leftover { action, resource, .. } =
            unkillable.iter().find(|left| changes(left.action))?;
        Some(format!(
            "processes of a {} of {resource} cannot be killed\nhint: repair the storage that they wait for, or reboot",
            action.as_str()
        ))
    }

    /// Forgets a call whose processes are all gone.
    fn drop_ended(&self, journal: &Journal, tree: &ProcessTree) {
        tree.remove_cgroup();
        journal.end(tree.token());
        self.0.borrow_mut().retain(|left| left.tree.token() != tree.token());
    }

    /// A failure if a matching call still has processes. Tries to kill them once more first: the
    /// blockage may have just cleared, and a failed stop gets the node fenced (R21).
    async fn failure(
        &self,
        journal: &Journal,
        is_meant: impl Fn(&Leftover) -> bool,
    ) -> Option<OpResult> {
        loop {
            let (action, tree) = {
                let unkillable = self.0.borrow();
                let left = unkillable.iter().find(|left| is_meant(left))?;
                (left.action, left.tree.clone())
            };
            match tree.end(FINAL_KILL_TIMEOUT).await {
                Ok(()) => self.drop_ended(journal, &tree),
                Err(pids) => return Some(failed(action, &pids)),
            }
        }
    }

    /// A failure to return instead of making the call: another status would hang too, and a start
    /// could be undone or doubled.
    pub(in crate::executor) async fn refuse_call(
        &self,
        journal: &Journal,
        operation: &Operation,
    ) -> Option<OpResult> {
        let is_meant = |left: &Leftover| {
            left.is_of(operation)
                && match operation.action {
                    Action::Stop | Action::Demote => false,
                    Action::Status => left.action != Action::Stop,
                    Action::Start | Action::Promote | Action::Sync => true,
                }
        };
        let mut refusal = self.failure(journal, is_meant).await?;

        // If the resource runs, such a start only announced its address again. That is no evidence
        // against it, and a restart would end in a failed stop and a fencing.
        let is_start = |left: &Leftover| left.is_of(operation) && left.action == Action::Start;
        if operation.action == Action::Status && self.0.borrow().iter().any(is_start) {
            refusal.attributes.insert(SHORTAGE.to_owned(), "yes".to_owned());
        } else if operation.action == Action::Status {
            // The earlier check is still waiting for its answer.
            refusal.attributes.insert("silent".to_owned(), "disk".to_owned());
        }
        Some(refusal)
    }

    #[cfg(test)]
    pub(in crate::executor) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Turns a "stopped" result into a failure while a leftover process could still start it.
    pub(in crate::executor) async fn override_stopped(
        &self,
        journal: &Journal,
        operation: &Operation,
        result: OpResult,
    ) -> OpResult {
        let says_stopped = match result.outcome {
            OpOutcome::NotRunning | OpOutcome::Missing => true,
            OpOutcome::Done => operation.action == Action::Stop,
            _ => false,
        };
        if !says_stopped {
            return result;
        }
        let is_meant = |left: &Leftover| left.is_of(operation) && changes(left.action);
        self.failure(journal, is_meant).await.unwrap_or(result)
    }
}

fn failed(action: Action, pids: &str) -> OpResult {
    let reason = format!(
        "processes of an earlier {} still hang in the kernel, waiting for a disk or a server: {pids}",
        action.as_str()
    );
    OpResult { reason: Some(reason), ..OpResult::of(OpOutcome::Failed { code: 1 }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::{call_context, operation};
    use crm_linux::cgroup::Cgroup;
    use crm_test_support::TempDir;
    use std::fs;

    #[test]
    fn a_readiness_check_that_hangs_holds_up_only_the_next_such_check() {
        let dir = TempDir::new();
        fs::write(dir.path().join("cgroup.events"), "populated 1\n").expect("written");
        let cgroup = Cgroup::at(dir.path());
        let tree = ProcessTree::new(i32::MAX, Some(u64::MAX), "held.2".to_owned(), Some(cgroup));
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let (context, _inbox) = call_context(dir.path());
            let (unkillable, journal) = (&context.unkillable, &context.journal);
            let check = Operation { op: READINESS_OP, ..operation("agent", Action::Status) };
            unkillable.keep(&context, &check, &tree, "its processes hang");
            for action in [Action::Status, Action::Start] {
                let refused = unkillable.refuse_call(journal, &operation("agent", action)).await;
                assert_eq!(refused, None, "{action:?}");
            }
            assert!(unkillable.refuse_call(journal, &check).await.is_some());
        });
    }

    /// Plain files stand in for a cgroup and say whether it is populated.
    #[test]
    fn r21_a_process_that_has_just_exited_fails_nothing() {
        let dir = TempDir::new();
        let populated = |is: u8| {
            fs::write(dir.path().join("cgroup.events"), format!("populated {is}\n"))
                .expect("written");
        };
        let cgroup = Cgroup::at(dir.path());
        let tree = ProcessTree::new(i32::MAX, Some(u64::MAX), "held.1".to_owned(), Some(cgroup));
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("runtime");
        tokio::task::LocalSet::new().block_on(&runtime, async {
            let (present, _inbox) = call_context(dir.path());
            let (unkillable, journal) = (&present.unkillable, &present.journal);
            let status = operation("agent", Action::Status);
            let stop = operation("agent", Action::Stop);
            let stopped = OpResult::of(OpOutcome::Done);
            for kept in [Action::Start, Action::Status] {
                populated(1);
                unkillable.keep(&present, &operation("agent", kept), &tree, "its processes hang");
                let result = unkillable.override_stopped(journal, &stop, stopped.clone()).await;
                assert_eq!(result.outcome == OpOutcome::Done, kept == Action::Status, "{kept:?}");
                let refused = unkillable.refuse_call(journal, &status).await.expect("refused");
                assert_eq!(refused.attributes.contains_key(SHORTAGE), kept == Action::Start);
                assert_eq!(refused.attributes.contains_key("silent"), kept == Action::Status);
                // Wait until the background task has just made an attempt and is pausing.
                while fs::remove_file(dir.path().join("cgroup.kill")).is_ok() {
                    tokio::time::sleep(KILL_ATTEMPT * 2).await;
                }
                populated(0);
                if kept == Action::Start {
                    let result = unkillable.override_stopped(journal, &stop, stopped.clone()).await;
                    assert_eq!(result, stopped);
                } else {
                    assert_eq!(unkillable.refuse_call(journal, &status).await, None);
                }
                assert!(unkillable.is_empty());
            }
        });
    }
}
