//! A move that is given up names its cause: in `crm why`, and for a while in the group's status.

use super::evidence::evidence;
use crate::consensus::View;
use crate::data::record::Record;
use crate::data::status::{Decision, Reason, Reasons};
use crate::local_groups::LocalGroups;
use crate::placement::Placement;
use crate::planning::Planner;
use crate::types::time::Span;

/// `crm migrate` reports the cause when the group runs again.
const SHOWN_FOR: Span = Span::secs(60);

impl Planner {
    pub(crate) fn explain_given_up_moves(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        placement: &mut Placement,
    ) {
        let now = view.env.now;
        self.given_up.retain(|group, (_, until)| {
            now < *until && placement.groups.get(group).is_some_and(|choice| choice.step.is_none())
        });

        for (group, choice) in &mut placement.groups {
            if let Some(text) = &choice.given_up {
                let (change, evidence) = ("is not moved".to_owned(), evidence(view, local, group));
                let reasons = Reasons(vec![Reason::Other { text: text.clone() }]);
                self.decided(group, Decision { stamp: next.stamp, change, reasons, evidence });
                self.given_up.insert(group.clone(), (text.clone(), now + SHOWN_FOR));
            }
            if let Some((text, until)) = self.given_up.get(group).cloned() {
                choice.reason.0.push(Reason::Other { text });
                self.plan_again_at(Some(until));
            }
        }
    }
}
