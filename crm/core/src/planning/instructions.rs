//! The records that a node must have applied before its reports count.
//!
//! A report that was made before an edit or a command says nothing about its result.

use crate::data::packet::Report;
use crate::model::Cluster;
use crate::types::id::{GroupId, Stamp};
use crm_collections::SortedMap;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Instructions {
    /// The last record that changed what the nodes have to check, or to run besides their groups.
    last: Stamp,
    /// The record in which each group last got other resources.
    redefined: SortedMap<GroupId, Stamp>,
}

impl Instructions {
    pub(crate) fn note(&mut self, stamp: Stamp) {
        self.last = stamp;
    }

    /// Notes an edit that gives other resources to the `changed` groups.
    pub(crate) fn note_edit(&mut self, stamp: Stamp, after: &Cluster, changed: &[GroupId]) {
        self.last = stamp;
        self.redefined.retain(|id, _| after.group(id).is_some());
        for group in changed {
            self.redefined.insert(group.clone(), stamp);
        }
    }

    pub(crate) fn last(&self) -> Stamp {
        self.last
    }

    /// Whether the report is about an earlier definition of the group.
    pub(crate) fn lacks_edit(&self, report: &Report, group: &GroupId) -> bool {
        self.redefined.get(group).is_some_and(|edited| report.applied < *edited)
    }
}
