//! Schedules the readiness checks and prechecks. They go to the process thread a few at a time, so
//! that hundreds of groups delay no heartbeat.

mod prechecks;

use crate::event_loop::Daemon;
use crate::event_loop::outputs::Flow;
use crate::system::clock;
use crm_collections::SortedSet;
use crm_core::Input;
use crm_core::data::readiness::{Findings, ReadinessInput, ReadinessOrder, Subject};
use crm_core::types::time::{Span, Time};

/// The most groups that are checked at once. The checks of the machine do not count, so hanging
/// agents cannot hold them up.
const GROUPS_AT_ONCE: usize = 3;
/// How often the core is asked for checks that are due, unless one has just ended.
const POLL: Span = Span::millis(250);

/// The checks that are under way.
#[derive(Debug, Default)]
pub(crate) struct OpenChecks {
    subjects: SortedSet<Subject>,
    next_poll: Time,
    prechecks: Vec<prechecks::OpenPrecheck>,
}

impl OpenChecks {
    fn has_room_for(&self, subject: &Subject) -> bool {
        let is_group = |subject: &&Subject| subject.group().is_some();
        !self.subjects.contains(subject)
            && (!is_group(&subject)
                || self.subjects.iter().filter(is_group).count() < GROUPS_AT_ONCE)
    }
}

impl Daemon {
    /// Begins the checks that are due. No timer is needed, because heartbeats wake the loop.
    pub(crate) fn poll_readiness(&mut self, now: Time) -> Result<Flow, String> {
        let open = &mut self.readiness;
        if now < open.next_poll {
            return Ok(Flow::Continue);
        }
        open.next_poll = now + POLL;
        while let Some(order) = open.next_precheck_order(&self.node) {
            self.parts.processes.check_readiness(Box::new(order));
        }
        while let Some(answer) = open.take_ended_precheck(now) {
            self.parts.to_loop.input(answer);
        }

        while let Some(order) = self.node.readiness_due(now, |it| open.has_room_for(it)) {
            open.subjects.insert(order.subject.clone());
            self.parts.processes.check_readiness(Box::new(order));
        }
        match self.parts.links.probe(now, self.node.known_peers()) {
            Some(findings) => self.input(Input::Readiness(ReadinessInput::Links(findings))),
            None => Ok(Flow::Continue),
        }
    }

    /// `findings` is `None` if the check gave way to a start or a stop.
    pub(crate) fn readiness_checked(
        &mut self,
        order: Box<ReadinessOrder>,
        findings: Option<Findings>,
    ) -> Result<Flow, String> {
        if self.readiness.note_precheck_result(&order, findings.as_ref()) {
            if findings.is_some() {
                self.readiness.next_poll = clock::now();
            }
            return Ok(Flow::Continue);
        }
        let is_awaited = self.readiness.subjects.remove(&order.subject);
        let Some(findings) = findings.filter(|_| is_awaited) else { return Ok(Flow::Continue) };
        self.readiness.next_poll = clock::now();
        self.input(Input::Readiness(ReadinessInput::Checked { order, findings }))
    }
}
