//! Withdraws an edit if a resource that it has just added to a working group fails. The group runs
//! on without the added resources, and the edit waits as after a failed readiness check.

use super::progress::{Clearance, Incoming};
use crate::data::packet::GroupPhase;
use crate::data::status::event::EventData;
use crate::execution::group::GroupState;
use crate::execution::outputs::Outputs;
use crate::execution::resource::ResourceState;
use crate::types::id::ResourceId;
use crate::types::time::{Span, Time};

/// A resource counts as new for this long, after the longest time that its start may take.
const NEW_FOR: Span = Span::secs(60);

impl Incoming {
    /// Until when this edit can be withdrawn, if it only adds to the `old` resources.
    pub(crate) fn withdrawable_until(&self, now: Time, old: &[ResourceState]) -> Option<Time> {
        let mut old = old.iter().peekable();
        let mut until = now + NEW_FOR;
        for new in &self.resources {
            let is_added = old.next_if(|it| it.spec.is_same_thing(new)).is_none();
            // A server must not go back and forth between two places for its data.
            if is_added && (new.has_copies() || (new.is_storage() && old.peek().is_some())) {
                return None;
            }
            until += new.timeouts.start;
        }
        old.next().is_none().then_some(until)
    }
}

impl GroupState {
    /// Takes the new resources back, if the failed one is among them.
    pub(crate) fn withdraw(
        &mut self,
        now: Time,
        i: usize,
        reason: &str,
        outputs: &mut Outputs,
    ) -> bool {
        let Some(until) = self.resources[i].new_until.filter(|until| now < *until) else {
            return false;
        };
        if self.edit.incoming().is_some() {
            return self.edit.clearance() == Some(Clearance::Withdrawing);
        }

        // Resources that an earlier edit has added are kept.
        for resource in &mut self.resources {
            resource.new_until.take_if(|it| *it != until);
        }
        let from = self.resources.iter().position(|it| it.new_until.is_some()).unwrap_or(i);
        if self.announced == GroupPhase::Running
            && self.resources[from..].iter().all(|it| it.new_until.is_some())
        {
            self.edit.begin_extension(from);
        }
        let waiting = self.resources[from..].iter().map(|it| it.spec.clone()).collect();
        self.edit.withdraw(from, waiting, reason.to_owned());
        self.restarted.clear();

        let (group, resource, _) = self.event_subject(i);
        outputs.event(EventData::EditWithdrawn { group, resource, reason: reason.to_owned() });
        true
    }

    /// The resources that a waiting edit would add.
    pub(crate) fn withheld(&self) -> Vec<ResourceId> {
        let waiting = self.edit.incoming().filter(|_| self.holds_edit());
        let names = waiting.into_iter().flat_map(|it| &it.resources).map(|it| it.id.clone());
        names.filter(|id| self.resources.iter().all(|it| it.spec.id != *id)).collect()
    }

    /// Forgets the added resources, once they have stopped.
    pub(crate) fn end_withdrawal(&mut self, outputs: &mut Outputs) {
        for new in self.resources.extract_if(.., |it| it.new_until.is_some()) {
            outputs.unwatch(&self.id, &new.spec.id);
        }
        self.edit.decide(Clearance::Withdrawn);
    }
}
