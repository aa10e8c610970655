//! A move that is given up names its cause: in `crm why`, and for a while in the group's status.

use super::Moves;
use super::evidence::evidence;
use crate::data::record::Record;
use crate::data::status::{Decision, Reason, Reasons};
use crate::placement::{Hold, Holds, Placement};
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::time::Span;

/// `crm migrate` reports the cause when the group runs again.
const SHOWN_FOR: Span = Span::secs(60);

impl Moves {
    /// Returns the causes that the status shows now.
    pub(crate) fn note_given_up_moves(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        placement: &Placement,
        wake_up: &mut WakeUp,
    ) -> Holds {
        let (now, choices) = (scene.now(), placement.groups());
        self.given_up.retain(|group, (_, until)| {
            now < *until && choices.get(group).is_some_and(|choice| choice.step.is_none())
        });

        for (group, choice) in choices {
            if let Some(text) = &choice.given_up {
                let (change, evidence) = ("is not moved".to_owned(), evidence(scene, group));
                let reasons = Reasons(vec![Reason::Other { text: text.clone() }]);
                self.remember(group, Decision { stamp: next.stamp, change, reasons, evidence });
                self.given_up.insert(group.clone(), (text.clone(), now + SHOWN_FOR));
            }
        }

        wake_up.at(self.given_up.values().map(|(_, until)| *until).min());
        let shown = self.given_up.iter();
        shown.map(|(group, (why, _))| (group.clone(), Hold::GivenUp { why: why.clone() })).collect()
    }
}
