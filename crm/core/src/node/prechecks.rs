//! Carries a precheck to the node that is asked, and its answer back.

use super::Node;
use crate::Output;
use crate::data::packet::Message;
use crate::data::readiness::{
    Precheck, PrecheckAnswer, PrecheckTask, ReadinessOrder, precheck_limit,
};
use crate::readiness::precheck;
use crate::types::id::{NodeId, RequestId};
use crate::types::time::Span;

impl Node {
    pub(super) fn ask_for_precheck(
        &mut self,
        node: NodeId,
        request: RequestId,
        question: Precheck,
    ) {
        if node == self.base.env.id {
            self.begin_precheck(node, request, &question);
        } else {
            self.send(&node, Message::PrecheckWanted(Box::new((request.0, question))));
        }
    }

    pub(super) fn begin_precheck(&mut self, from: NodeId, request: RequestId, question: &Precheck) {
        let tasks = precheck::tasks(self.base.view(), question);
        self.outputs.push_back(Output::Precheck { from, request, tasks, limit: question.limit() });
    }

    /// The time that a precheck needs for the configuration in force.
    #[must_use]
    pub fn precheck_limit(&self) -> Span {
        self.base.env.config.as_deref().map(precheck_limit).unwrap_or_default()
    }

    /// The checks of one task of an [`Output::Precheck`]. `None` if its group is gone.
    #[must_use]
    pub fn precheck_order(&self, task: &PrecheckTask) -> Option<ReadinessOrder> {
        precheck::order(&self.readiness, self.base.view(), &self.local, task)
    }

    pub(super) fn answer_precheck(
        &mut self,
        to: &NodeId,
        request: RequestId,
        answer: PrecheckAnswer,
    ) {
        if *to == self.base.env.id {
            self.outputs.push_back(Output::Prechecked { request, answer });
        } else {
            self.send(to, Message::PrecheckReply(Box::new((request.0, answer))));
        }
    }
}
