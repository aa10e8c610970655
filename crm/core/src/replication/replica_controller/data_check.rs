//! R30 for services that rank by score: between its start and its promotion, a primary waits until
//! the coordinator has compared its data position with those of its standbys. A standby
//! is promoted only with the data position for which it was chosen (R29).

use super::{Orders, ROLLED_BACK, ReplicaController};
use crate::data::operation::Action;
use crate::data::replication::{Ledger, Server, Term};
use crate::types::time::Time;

/// How often a started server is asked for its data position before its start fails.
const CHECKS_MAX: u32 = 3;

/// The check of a primary whose server has started.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct DataCheck {
    /// From then on, the positions in the ledger decide.
    due: Time,
    failed_checks: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DataVerdict {
    Proceed,
    Wait,
    Refuse(&'static str),
}

impl ReplicaController {
    /// The ledger, if the executor starts a primary for which it has data positions.
    fn ledger_to_check<'a>(&self, orders: &Orders<'a>) -> Option<&'a Ledger> {
        let starts = self.asked_action() == Some(Action::Start);
        orders.ledger.filter(|it| starts && orders.names_own() && known_positions(it).count() > 0)
    }

    /// The server runs, and the next status check reads its data position.
    pub(super) fn begin_data_check(&mut self, orders: &Orders<'_>) {
        if self.ledger_to_check(orders).is_some() {
            let due = orders.now + self.service.timeouts.start;
            (self.start_checks.data, self.checks.is_stale) =
                (Some(DataCheck { due, failed_checks: 0 }), true);
        }
    }

    /// Whether the start of the primary may take its next step.
    pub(super) fn judge_data(&mut self, orders: &Orders<'_>) -> DataVerdict {
        let Some(ledger) = self.ledger_to_check(orders) else { return DataVerdict::Proceed };
        if let Term::RolledBack(_) = ledger.term() {
            return DataVerdict::Refuse(ROLLED_BACK);
        }

        // A standby that has kept running costs the failover no further status check.
        let found = self.copy.report.as_ref().and_then(|copy| copy.data_position);
        if ledger.chosen_position().is_some_and(|chosen| found >= Some(chosen)) {
            return DataVerdict::Proceed;
        }

        let server = self.copy.server();
        if self.start_checks.data.is_none() && matches!(server, Server::Standby | Server::Starting)
        {
            self.begin_data_check(orders);
        }
        let Some(check) = self.start_checks.data.as_mut().filter(|_| server != Server::Primary)
        else {
            return DataVerdict::Proceed;
        };
        if self.checks.is_stale || self.open.is_some() {
            return DataVerdict::Wait;
        }

        let Some(found) = found else {
            check.failed_checks += 1;
            self.checks.is_stale = check.failed_checks < CHECKS_MAX;
            return match self.checks.is_stale {
                true => DataVerdict::Wait,
                false => DataVerdict::Refuse("its server does not report its data position"),
            };
        };

        // Without a lease, no coordinator answers.
        let may_wait = orders.may_start && orders.now < check.due;
        if ledger.is_verified(found) {
            DataVerdict::Proceed
        } else if may_wait {
            DataVerdict::Wait
        } else if known_positions(ledger).all(|known| found >= known) {
            DataVerdict::Proceed
        } else {
            DataVerdict::Refuse("a node that has not answered may have newer data")
        }
    }
}

fn known_positions(ledger: &Ledger) -> impl Iterator<Item = u64> {
    ledger.data_positions.values().copied().chain(ledger.chosen_position())
}
