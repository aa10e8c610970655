//! The outputs of the groups: operations, events and failures, numbered in one place.

use super::ExecuteOutput;
use crate::data::checks::CheckRun;
use crate::data::packet::{FailureKind, FailureReport};
use crate::data::status::event::Event;
use crate::types::id::{GroupId, OpId, ResourceId};
use std::collections::VecDeque;

/// Failures kept until the coordinator has counted them; the oldest are dropped beyond that.
const FAILURES_MAX: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Outputs {
    pub(super) queue: VecDeque<ExecuteOutput>,
    ops: u64,
    checks: u64,
    pub(super) failures: Vec<FailureReport>,
    failures_made: u64,
}

crate::types::hashing::hash_by!(Outputs: failures; without queue ops checks failures_made);

impl Outputs {
    pub(super) fn next_op(&mut self) -> OpId {
        self.ops += 1;
        OpId(self.ops)
    }

    pub(super) fn next_check(&mut self) -> CheckRun {
        self.checks += 1;
        CheckRun(self.checks)
    }

    pub(super) fn event(&mut self, event: impl Into<Event>) {
        self.queue.push_back(ExecuteOutput::Event(event.into()));
    }

    pub(super) fn unwatch(&mut self, group: &GroupId, resource: &ResourceId) {
        let (group, resource) = (group.clone(), resource.clone());
        self.queue.push_back(ExecuteOutput::Unwatch { group, resource });
    }

    pub(super) fn failure(
        &mut self,
        group: &GroupId,
        resource: &ResourceId,
        kind: FailureKind,
        reason: &str,
    ) {
        self.failures_made += 1;
        self.failures.push(FailureReport {
            number: self.failures_made,
            group: group.clone(),
            resource: resource.clone(),
            kind,
            reason: reason.to_owned(),
        });
        if self.failures.len() > FAILURES_MAX {
            self.failures.remove(0);
        }
    }

    pub(super) fn failures_counted(&mut self, upto: u64) {
        self.failures.retain(|failure| failure.number > upto);
    }
}
