//! Works through the orders of the prechecks that were requested from this node.

use super::OpenChecks;
use crm_core::data::readiness::{Findings, PrecheckAnswer, PrecheckTask, ReadinessOrder};
use crm_core::types::id::{NodeId, RequestId};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Node};

/// Further questions are dropped, and asked again.
const PRECHECKS_MAX: usize = 8;
/// More than for the routine checks, so that their calls can share batches.
const GROUPS_AT_ONCE: usize = 16;

#[derive(Debug)]
pub(super) struct OpenPrecheck {
    asker: (NodeId, RequestId),
    waiting: Vec<PrecheckTask>,
    running: Vec<(PrecheckTask, ReadinessOrder)>,
    answer: PrecheckAnswer,
    until: Time,
}

impl OpenChecks {
    pub(crate) fn begin_precheck(
        &mut self,
        now: Time,
        asker: (NodeId, RequestId),
        waiting: Vec<PrecheckTask>,
        limit: Span,
    ) {
        if self.prechecks.len() < PRECHECKS_MAX && self.prechecks.iter().all(|it| it.asker != asker)
        {
            let (running, answer, until) = (Vec::new(), PrecheckAnswer::new(), now + limit);
            self.prechecks.push(OpenPrecheck { asker, waiting, running, answer, until });
            self.next_poll = now;
        }
    }

    /// An operator waits for a precheck, so its orders do not queue behind the routine checks.
    pub(super) fn next_precheck_order(&mut self, node: &Node) -> Option<ReadinessOrder> {
        let has_room = |it: &&mut OpenPrecheck| it.running.len() < GROUPS_AT_ONCE;
        self.prechecks.iter_mut().filter(has_room).find_map(|precheck| {
            let mut waiting = std::iter::from_fn(|| precheck.waiting.pop());
            let (order, task) = waiting.find_map(|it| Some((node.precheck_order(&it)?, it)))?;
            precheck.running.push((task, order.clone()));
            Some(order)
        })
    }

    /// Returns whether the order belongs to a precheck. A cancelled one is repeated.
    pub(super) fn note_precheck_result(
        &mut self,
        order: &ReadinessOrder,
        findings: Option<&Findings>,
    ) -> bool {
        let is_it = |(_, it): &(PrecheckTask, ReadinessOrder)| {
            (it.at, &it.subject) == (order.at, &order.subject)
        };
        let found =
            self.prechecks.iter_mut().find_map(|it| Some((it.running.iter().position(is_it)?, it)));
        let Some(((at, precheck), group)) = found.zip(order.subject.group()) else { return false };

        let (task, _) = precheck.running.swap_remove(at);
        match findings.cloned() {
            None => precheck.waiting.insert(0, task),
            Some(Findings { faults, unverified, running, in_use, .. }) => {
                let all = precheck.answer.entry(group.clone()).or_default();
                all.faults.extend(faults);
                all.unverified.extend(unverified);
                all.running.extend(running);
                all.in_use = in_use.or(all.in_use.take());
            }
        }
        true
    }

    /// The answer of a precheck that is complete, or has run out of time.
    pub(super) fn take_ended_precheck(&mut self, now: Time) -> Option<Input> {
        let has_ended =
            |it: &OpenPrecheck| it.until <= now || (it.waiting.is_empty() && it.running.is_empty());
        let at = self.prechecks.iter().position(has_ended)?;
        let OpenPrecheck { asker: (from, request), waiting, running, mut answer, .. } =
            self.prechecks.remove(at);
        let unfinished = waiting.iter().chain(running.iter().map(|(task, _)| task));
        for group in unfinished.filter_map(PrecheckTask::group) {
            answer.remove(group);
        }
        Some(Input::PrecheckEnded { from, request, answer })
    }
}
