//! The coordinator's requests for a new check of a group's data (R33), or of a move (R36).
//!
//! A report that a copy is current may be older than the fault that has made it stale. So the
//! coordinator asks again before it relies on one.

use crate::data::data_report::CheckRequest;
use crate::data::guard::GuardState;
use crate::types::id::{Epoch, GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// What the answer is needed for. Each new purpose needs a new check.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Purpose {
    /// To remove exactly this stale mark.
    Unmark {
        node: NodeId,
        mark: String,
    },
    Move {
        to: NodeId,
    },
    /// To learn whether the disk of a successor still works.
    Disk {
        asked: Time,
    },
    /// To record that the standby's copy of this generation guards the owner (R46).
    Guard {
        generation: String,
        state: GuardState,
    },
    /// To learn whether the standby's copy had changed before its owner stopped (R46).
    GuardAfterStop,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Question {
    pub(crate) asked: NodeId,
    pub(crate) group: GroupId,
    pub(crate) purpose: Purpose,
}

#[derive(Clone, Debug, Hash)]
pub(crate) struct Requests {
    last: CheckRequest,
    open: SortedMap<Question, CheckRequest>,
}

impl Requests {
    pub(crate) fn new(epoch: Epoch) -> Requests {
        Requests { last: CheckRequest { epoch, number: 0 }, open: SortedMap::new() }
    }

    pub(crate) fn asked(&self) -> u64 {
        self.last.number
    }

    /// Whether the answer comes from checks that began after the question was asked.
    pub(crate) fn is_answered(&self, question: &Question, answer: Option<CheckRequest>) -> bool {
        let (Some(asked), Some(answer)) = (self.open.get(question), answer) else { return false };
        answer.epoch == asked.epoch && answer.number >= asked.number
    }

    /// Keeps exactly these questions open. Returns the nodes that have a new one.
    pub(crate) fn ask(&mut self, questions: Vec<Question>) -> SortedSet<NodeId> {
        let before = std::mem::take(&mut self.open);
        let mut nodes = SortedSet::new();
        for question in questions {
            let request = before.get(&question).copied().unwrap_or_else(|| {
                nodes.insert(question.asked.clone());
                self.last.number += 1;
                self.last
            });
            self.open.insert(question, request);
        }
        nodes
    }

    /// The newest request for each group. Its answer also settles the earlier ones.
    pub(crate) fn addressed_to(&self, node: &NodeId) -> SortedMap<GroupId, CheckRequest> {
        let mut requests: Vec<_> =
            self.open.iter().filter(|(question, _)| question.asked == *node).collect();
        requests.sort_by_key(|(_, request)| request.number);
        requests.into_iter().map(|(question, request)| (question.group.clone(), *request)).collect()
    }
}
