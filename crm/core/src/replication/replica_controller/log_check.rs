//! Compares this node's copy with the positions that the cluster knows, and adds to them (R29,
//! R30).
//!
//! A status check is compared only with what was known when it began. A healthy copy has all of
//! that, however long the reports of other nodes took to arrive.

use super::{Orders, ReplicaController};
use crate::data::operation::Action;
use crate::data::replication::{CopyReport, Data, LogPoint, Position, Progress, Rollback, Server};
use crate::rules::Rule;
use crate::types::time::Span;

/// How long a stopped primary waits for the positions of a node that is reachable.
const STANDBY_WAIT: Span = Span::secs(3);
/// How often a chosen standby is asked for its position before its promotion fails.
const PROMOTION_CHECKS_MAX: u32 = 3;

impl ReplicaController {
    /// For heartbeats. `None` until this node has checked its own copy.
    pub(crate) fn progress(&self) -> Option<&Progress> {
        self.progress.as_ref().filter(|_| self.copy.report.is_some())
    }

    /// Collects the positions from the record, from the other nodes and from the last status check.
    pub(super) fn update_progress(&mut self, orders: &Orders<'_>) {
        let recorded = orders.ledger.and_then(|ledger| ledger.progress.as_ref());
        if self.progress.as_ref().map(|own| own.since) != recorded.map(|it| it.since) {
            (self.progress, self.copy.rollback) = (recorded.cloned(), None);
        }
        let (Some(ledger), Some(progress)) = (orders.ledger, &mut self.progress) else { return };
        let before = progress.written;
        let others = orders.peer_progress.iter().flatten().copied();
        others.chain(recorded).for_each(|other| progress.merge(other));
        let Some(copy) = &self.copy.report else { return };
        if orders.names_own() {
            self.checks.is_stale |= copy.server == Server::Stopped && progress.written != before;
            self.copy.rollback = ledger.rollback().filter(|it| it.diverged).or(self.copy.rollback);
        }
        let Some(log) = copy.log().filter(|_| ledger.has_opened() && ledger.defect(copy).is_none())
        else {
            return;
        };
        if !orders.names_own() {
            // A standby on the primary's timeline has nothing that the primary did not have first.
            let follows = (log.timeline, log.fork)
                == (progress.written.timeline, progress.written.fork)
                && copy.data == Data::Standby
                && !ledger.renew.contains_key(orders.own);
            if let Some(position) = copy.end.filter(|_| follows) {
                progress.note_written(LogPoint { position, ..log });
            }
        } else if copy.server == Server::Primary && self.copy.rollback.is_none() {
            progress.note_written(log);
            for (node, stream) in self.feed.streams().iter().filter(|(_, stream)| stream.streams) {
                let flushed =
                    stream.lag_bytes.map(|lag| Position(log.position.0.saturating_sub(lag)));
                if let Some(position) = flushed.filter(|flushed| Some(*flushed) > log.fork) {
                    progress.note_acknowledged(node, LogPoint { position, ..log });
                }
            }
        }
    }

    /// Judges a status check by the positions that were `known` when it began.
    pub(super) fn check_log(
        &mut self,
        orders: &Orders<'_>,
        known: Option<&Progress>,
        copy: &mut CopyReport,
    ) {
        let Some(ledger) = orders.ledger else { return };
        let current = ledger.progress.as_ref().map(|progress| progress.since);
        let Some(known) = known.filter(|known| Some(known.since) == current) else { return };
        let log =
            copy.log().filter(|_| copy.server != Server::Unknown && ledger.defect(copy).is_none());
        if !orders.names_own() {
            copy.behind = log.is_some_and(|log| known.missing_on(orders.own, log).is_some());
            return;
        }
        let previous = self.copy.rollback.or(ledger.rollback());
        let Some(found) = log.filter(|_| previous.is_none_or(|it| !it.diverged)) else {
            self.copy.rollback = previous;
            return;
        };
        let expected = known.written;
        // A promotion discards an incomplete last record, which the standby may have acknowledged.
        let is_promoted = !ledger.has_opened() && found.timeline > expected.timeline;
        let is_older = !found.contains(&expected) && !is_promoted;
        let rollback = Rollback { found, expected, diverged: copy.server == Server::Primary };
        self.copy.rollback = (is_older && Rule::RolledBackStaysClosed.holds()).then_some(rollback);
    }

    /// R29: the data may have been replaced since this standby was chosen. So when nothing else
    /// delays the promotion, a new status check compares them with the position in the record.
    pub(super) fn confirm_before_promotion(&mut self, orders: &Orders<'_>) {
        let starts = self.asked_action() == Some(Action::Start);
        let is_chosen = orders.ledger.is_some_and(|it| !it.has_opened() && it.progress.is_some());
        if !starts || !is_chosen || orders.readers_here {
            self.start_checks.confirmations = 0;
            return;
        }

        let repeats =
            self.has_failed_to_confirm() && self.start_checks.confirmations < PROMOTION_CHECKS_MAX;
        if self.start_checks.confirmations == 0 || repeats {
            self.start_checks.confirmations += 1;
            self.checks.is_stale = true;
        }
    }

    /// A stopped server may have reported no position. It is then checked once it has started.
    pub(super) fn confirm_after_start(&mut self) {
        self.checks.is_stale = self.start_checks.confirmations > 0 && !self.has_position();
        self.start_checks.confirmations += u32::from(self.checks.is_stale);
    }

    fn has_position(&self) -> bool {
        self.copy.report.as_ref().and_then(CopyReport::log).is_some()
    }

    /// Whether the check before the promotion has ended without a position.
    pub(super) fn has_failed_to_confirm(&self) -> bool {
        let lacks_position = match self.copy.server() {
            Server::Unknown => true,
            Server::Standby => !self.has_position(),
            Server::Stopped => {
                !self.has_position() && self.start_checks.confirmations >= PROMOTION_CHECKS_MAX
            }
            Server::Starting | Server::Primary => false,
        };
        self.start_checks.confirmations > 0
            && !self.checks.is_stale
            && self.open.is_none()
            && lacks_position
    }

    /// After a boot, only a standby may know how far the primary had come.
    pub(super) fn awaits_standby_positions(&mut self, orders: &Orders<'_>) -> bool {
        let starts = self.asked_action() == Some(Action::Start);
        let reopens = starts && self.copy.server() == Server::Stopped;
        let Some(own) = self.progress.as_ref().filter(|_| reopens) else {
            self.start_checks.standbys_due = None;
            return false;
        };
        let is_known = |other: &Option<&Progress>| other.is_some_and(|it| it.since == own.since);
        let due = *self.start_checks.standbys_due.get_or_insert(orders.now + STANDBY_WAIT);
        orders.now < due && !orders.peer_progress.iter().all(is_known)
    }
}
