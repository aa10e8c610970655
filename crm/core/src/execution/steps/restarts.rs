//! The restarts of a group that the record asks for, and how far this node has got with them.

use crate::execution::edits::validation::Planned;

#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Restarts {
    /// The value of the record's counter that has been dealt with.
    done: u64,
    /// The value that is being carried out: everything stops once before it starts again.
    under_way: Option<u64>,
    /// For a service: the restart that the record plans for it.
    of_service: Option<Planned>,
}

impl Restarts {
    pub(crate) fn new(done: u64) -> Restarts {
        Restarts { done, ..Restarts::default() }
    }

    pub(crate) fn done(&self) -> u64 {
        self.done
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.under_way.is_some()
    }

    /// The newest value of the counter that has been taken up.
    pub(crate) fn known(&self) -> u64 {
        self.under_way.unwrap_or(self.done)
    }

    pub(crate) fn begin(&mut self, counter: u64) {
        self.under_way = Some(counter);
    }

    pub(crate) fn finish(&mut self) {
        self.skip_to(self.known());
    }

    /// Counts the restarts up to this one as done, without carrying them out.
    pub(crate) fn skip_to(&mut self, counter: u64) {
        self.done = counter;
        self.under_way = None;
    }

    pub(crate) fn of_service(&self) -> Option<&Planned> {
        self.of_service.as_ref()
    }

    /// Returns whether that is a change.
    pub(crate) fn plan_for_service(&mut self, planned: Option<Planned>) -> bool {
        let is_new = self.of_service != planned;
        self.of_service = planned;
        is_new
    }
}
