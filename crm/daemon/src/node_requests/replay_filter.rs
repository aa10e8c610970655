//! Refuses a question that was received before: a replay, or its copy from another link.
//!
//! A daemon instance numbers its questions in rising order, and the instance is part of each
//! authenticated datagram. A question that was overtaken is refused too; its client asks again.
//!
//! A question does not name the receiver's instance, so a daemon that has restarted answers a
//! recorded one once more. Orders that change a disk therefore also need a ticket (`volume_step`).

use crm_core::types::id::{Incarnation, NodeId};
use std::collections::VecDeque;

/// Beyond this, the instance that has not asked for longest is forgotten.
const INSTANCES_MAX: usize = 256;

#[derive(Debug)]
struct LastQuestion {
    node: NodeId,
    instance: Incarnation,
    number: u64,
}

/// The last question of each daemon instance, newest first.
#[derive(Debug, Default)]
pub(crate) struct ReplayFilter(VecDeque<LastQuestion>);

impl ReplayFilter {
    /// True if the question is new. It is refused from then on.
    pub(crate) fn admit(&mut self, node: &NodeId, instance: Incarnation, number: u64) -> bool {
        let is_same_sender = |last: &LastQuestion| last.node == *node && last.instance == instance;
        if self.0.iter().any(|last| is_same_sender(last) && number <= last.number) {
            return false;
        }
        self.0.retain(|last| !is_same_sender(last));
        self.0.push_front(LastQuestion { node: node.clone(), instance, number });
        self.0.truncate(INSTANCES_MAX);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replayed_question_is_refused_also_after_later_ones() {
        let mut filter = ReplayFilter::default();
        let admit = |number| filter.admit(&"alpha".into(), Incarnation(7), number);
        assert_eq!([1, 1, 5, 1, 5, 6].map(admit), [true, false, true, false, false, true]);
    }

    #[test]
    fn each_node_and_daemon_instance_has_its_own_numbers() {
        let mut filter = ReplayFilter::default();
        let questions = [("alpha", 7, 9), ("beta", 7, 1), ("alpha", 8, 1)];
        for is_new in [true, false] {
            for (node, instance, number) in questions {
                assert_eq!(filter.admit(&node.into(), Incarnation(instance), number), is_new);
            }
        }
    }
}
