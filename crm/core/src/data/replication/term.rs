//! The term of a service's primary: its states, and every change between them.
//!
//! A [`Term`] is computed from the stored fields of the [`Ledger`]. Only the methods in this file
//! change those fields. They assert in debug builds only, because a record may come from another
//! release.

use super::Position;
use super::ledger::{Ledger, Promotion};
use super::progress::{LogPoint, Progress, Rollback};
use super::replica_report::{CopyReport, Server};
use crate::data::record::{Grant, GrantState};
use crate::model::Service;
use crate::types::id::{NodeId, Stamp};
use std::debug_assert_matches;

/// How many promotions the record remembers.
const PROMOTIONS_MAX: usize = 16;

/// The cluster's view of the node that [`Ledger::primary`] names. A node's view of its own server
/// is a `CopyState`, and the cluster's view of a standby is a [`SyncState`](super::SyncState).
///
/// A failover and a switchover both go `Serving`, `Vacant`, `Opening`, `Serving`. A new ledger is
/// `Opening` only until the coordinator finds that it has no grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Term {
    /// The node holds the grant, and has not reported yet that it takes writes. No running
    /// standby is redirected to it.
    ///
    /// - `Serving`, by `open`: it reports that it runs as the primary.
    /// - `Vacant`, by `vacate`: its grant has ended, as after a failed promotion.
    /// - `RolledBack`, by `roll_back`: it lacks the data for which it was chosen.
    Opening,
    /// The node holds the grant, and has taken writes since it became the primary. The standbys
    /// follow it. The term stays the same while its server restarts or stops.
    ///
    /// - `Vacant`, by `vacate`: its grant has ended, with a reported stop or a proof of death.
    /// - `RolledBack`, by `roll_back`: its data are older than they were.
    Serving,
    /// No node holds the grant. The nodes report their positions anew, and are compared.
    ///
    /// - `Serving`, by `grant`: the same node gets the grant again, and had opened before.
    /// - `Opening`, by `grant`: another node gets it, or one that has yet to open.
    /// - `RolledBack`, by `roll_back`: the stopped primary's data were replaced with older ones.
    /// - It stays `Vacant` when `choose`, `force` or `adopt` names the node that is to open next.
    Vacant(Vacancy),
    /// R30: the primary's data went back in time. Its grant ends, and no node gets a new one.
    ///
    /// - `Vacant`, by `force` or `adopt`: an operator chooses the data that count. It is `Opening`
    ///   if the operator forces the node that still holds the grant.
    /// - `Vacant`, by `end_rollback`: the data are back, or a standby with a score may take over
    ///   by itself. While the grant is still held, the earlier term resumes instead. A rollback
    ///   that has diverged never ends this way.
    RolledBack(Rollback),
}

/// What is known about the last primary while no node holds the grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vacancy {
    /// The grant had ended in this record. Only a position that was read under it, or under a later
    /// one, is final.
    pub since: Stamp,
    /// The primary was stopped for a failback, so it is not preferred in the election.
    pub failing_back: bool,
    /// With `sync: off` or a score: the primary was stopped on purpose, and its successor must have
    /// its log up to here.
    pub final_position: Option<LogPoint>,
    /// The primary has stopped cleanly here, and its node has left. A standby that has reached this
    /// point has every commit.
    pub shutdown_point: Option<LogPoint>,
    /// The primary's node has left before its promotion took effect, so the former primary still
    /// has every commit.
    pub left_unpromoted: bool,
}

impl Ledger {
    #[must_use]
    pub fn term(&self) -> Term {
        match (self.rollback, self.vacancy()) {
            (Some(rollback), _) => Term::RolledBack(rollback),
            (None, Some(vacancy)) => Term::Vacant(vacancy),
            (None, None) if self.opened => Term::Serving,
            (None, None) => Term::Opening,
        }
    }

    /// `Some` in a vacant term, and in a rolled back one whose grant has ended.
    #[must_use]
    pub fn vacancy(&self) -> Option<Vacancy> {
        Some(Vacancy {
            since: self.vacant?,
            failing_back: self.failing_back,
            final_position: self.final_position,
            shutdown_point: self.shutdown_point,
            left_unpromoted: self.left_unpromoted,
        })
    }

    #[must_use]
    pub fn rollback(&self) -> Option<Rollback> {
        self.rollback
    }

    /// Whether the primary has taken writes since it was named, even if it has stopped since.
    #[must_use]
    pub fn has_opened(&self) -> bool {
        self.opened
    }

    /// Whether the primary has opened and holds the grant, even if it is rolled back.
    #[must_use]
    pub fn is_served(&self) -> bool {
        self.opened && self.vacant.is_none()
    }

    /// The primary before this one, until this one has opened.
    #[must_use]
    pub fn former(&self) -> Option<&NodeId> {
        self.former.as_ref()
    }

    /// The data position for which the cluster has chosen this primary, until it has opened.
    #[must_use]
    pub fn chosen_position(&self) -> Option<u64> {
        self.chosen_position
    }

    /// Whether a primary that starts again may open with this data position.
    pub(crate) fn is_verified(&self, position: u64) -> bool {
        self.verified == Some(position)
    }

    /// Whether the grant has ended since this status check began.
    #[must_use]
    pub fn is_outdated(&self, copy: &CopyReport) -> bool {
        Some(copy.under) < self.vacant
    }

    /// Whether this status check began after the end of the grant.
    #[must_use]
    pub fn is_final(&self, copy: &CopyReport) -> bool {
        self.vacant.is_some_and(|since| copy.under >= since)
    }
}

/// The changes from one term to another.
impl Ledger {
    /// No node holds the grant in the record `next`. Each pass of the planner calls this or `grant`.
    pub(crate) fn vacate(&mut self, next: Stamp) {
        self.vacant.get_or_insert(next);
        debug_assert_matches!(self.term(), Term::Vacant(_) | Term::RolledBack(_));
    }

    /// The record `next` has this grant. If its owner is another node, that node is the primary.
    pub(crate) fn grant(&mut self, grant: &Grant, service: &Service, next: Stamp) {
        self.vacant = None;
        if grant.state == GrantState::Held {
            self.failing_back = false;
            self.forget_last_report();
            // Until the primary serves, the check of its data position needs to know of a clean
            // stop.
            self.final_position.take_if(|_| self.data_positions.is_empty());
        }
        if grant.owner != self.primary {
            self.hand_to(&grant.owner, service, next);
        }
        debug_assert!(self.vacancy().is_none() && self.primary == grant.owner);
    }

    /// The primary takes writes on this timeline.
    pub fn open(&mut self, timeline: u32, fork: Option<Position>) {
        debug_assert_matches!(self.term(), Term::Opening);
        (self.opened, self.former, self.chosen_position) = (true, None, None);
        self.progress = None;
        let promotion = Promotion { node: self.primary.clone(), timeline, fork };
        if self.promotions.last() != Some(&promotion) {
            self.promotions.push(promotion);
        }
        if self.promotions.len() > PROMOTIONS_MAX {
            self.promotions.remove(0);
        }
        debug_assert_matches!(self.term(), Term::Serving);
    }

    /// R30: the primary's data are older than they were. A rollback that has diverged is final.
    pub(crate) fn roll_back(&mut self, rollback: Rollback) {
        debug_assert!(!matches!(self.term(), Term::RolledBack(Rollback { diverged: true, .. })));
        self.rollback = Some(rollback);
    }

    /// R30: the rollback needs no choice of an operator.
    pub(crate) fn end_rollback(&mut self) {
        debug_assert_matches!(self.term(), Term::RolledBack(_));
        self.rollback = None;
    }

    /// The cluster replaces a primary with a score by the standby that has this data position.
    pub(crate) fn choose(&mut self, node: &NodeId, position: u64, service: &Service, next: Stamp) {
        debug_assert_matches!(self.term(), Term::Vacant(_));
        self.hand_to(node, service, next);
        self.chosen_position = Some(position);
    }

    /// An operator has decided that the data on `node` count, whatever they lack.
    pub(crate) fn force(&mut self, node: &NodeId, service: &Service, next: Stamp) {
        let restored = self.rollback.take().map(|_| self.primary.clone());
        let has_positions = !self.data_positions.is_empty() || self.chosen_position.is_some();
        self.hand_to(node, service, next);
        (self.progress, self.chosen_position) = (None, None);
        // If this promotion fails, no position is left to check the former primary's data against.
        self.former.take_if(|_| has_positions);
        if let Some(restored) = restored {
            // A restore forks the history within one timeline, which no rewind can undo.
            self.former = None;
            let others = service.nodes.iter().filter(|other| *other != node);
            self.order_copies(others.filter(|it| restored == *node || restored == **it), next);
        }
        debug_assert_matches!(self.term(), Term::Vacant(_) | Term::Opening);
    }

    /// An operator has replaced the data on `node`, and every other node has to copy them. The last
    /// report may be older than that work, so the system identifier is taken from the primary
    /// when it opens.
    pub(crate) fn adopt(&mut self, node: &NodeId, service: &Service, next: Stamp) {
        self.hand_to(node, service, next);
        self.system.clear();
        (self.former, self.progress, self.rollback) = (None, None, None);
        self.chosen_position = None;
        self.order_copies(service.nodes.iter().filter(|other| *other != node), next);
        debug_assert_matches!(self.term(), Term::Vacant(_) | Term::Opening);
    }

    /// The data on `node` count from now on. Every standby has to catch up with them anew.
    fn hand_to(&mut self, node: &NodeId, service: &Service, next: Stamp) {
        self.former = Some(std::mem::replace(&mut self.primary, node.clone()));
        (self.opened, self.published) = (false, None);
        self.forget_last_report();
        let acknowledged = self.progress.take().and_then(|mut old| old.acknowledged.remove(node));
        self.progress = acknowledged.map(|written| Progress::new(next, written));
        self.renew.remove(node);
        self.standbys.clear();
        self.interrupted.clear();
        self.data_positions.clear();
        (self.quorum, self.final_position, self.verified) = (None, None, None);
        self.require_a_standby(service, next);
    }

    fn order_copies<'a>(&mut self, nodes: impl Iterator<Item = &'a NodeId>, next: Stamp) {
        for node in nodes {
            self.renew.insert(node.clone(), next);
            self.names.insert(node.clone(), next);
        }
    }
}

/// What a term learns while it stays the same.
impl Ledger {
    /// The primary was told to stop for a failback.
    pub(crate) fn begin_failback(&mut self) {
        self.failing_back = true;
    }

    /// R30: an operator may have replaced the data of a stopped service, so earlier reports must
    /// not choose its primary.
    pub(crate) fn outdate_reports(&mut self, next: Stamp) {
        self.vacant = self.vacant.and(Some(next));
    }

    /// R29: the standby that is about to get the grant has this data position. After a failed
    /// promotion, the former primary needs what its successor had.
    pub(crate) fn expect_position(&mut self, position: Option<u64>) {
        self.chosen_position = position.max(self.chosen_position);
    }

    /// R30: no standby has a later data position than the primary that starts again.
    pub(crate) fn verify(&mut self, position: u64) {
        debug_assert_matches!(self.term(), Term::Serving);
        self.verified = Some(position);
    }

    /// A verified position counts only while the primary still waits to open with exactly that one.
    pub(crate) fn expire_verification(&mut self, primary: Option<&CopyReport>) {
        let starting = primary.filter(|copy| copy.server == Server::Standby);
        self.verified.take_if(|it| starting.and_then(|copy| copy.data_position) != Some(*it));
    }

    /// The primary was stopped on purpose, and its log ends here.
    pub(crate) fn note_final_position(&mut self, end: LogPoint) {
        debug_assert!(self.opened, "only a primary that has opened has writes to hand over");
        self.final_position = Some(end);
    }

    /// R30: an operator may have restored the primary's data, so older ones are no sign of a crash.
    /// An unknown end is stored as the start of the log.
    pub(crate) fn allow_for_restore(&mut self) {
        debug_assert!(self.opened, "only a primary that has opened has writes to hand over");
        self.final_position.get_or_insert_default();
    }

    /// The primary takes writes again, or has lost its data.
    pub(crate) fn forget_final_position(&mut self) {
        self.final_position = None;
    }

    /// Keeps the report of a stopped primary whose node leaves, because the report leaves with it.
    pub(crate) fn keep_last_report(&mut self, last: &CopyReport, is_unpromoted: bool) {
        debug_assert_eq!(last.server, Server::Stopped);
        self.shutdown_point = last.shutdown_point();
        self.left_unpromoted = self.former.is_some() && is_unpromoted;
    }

    /// Drops that report, because the primary's data may change again.
    pub(crate) fn forget_last_report(&mut self) {
        (self.shutdown_point, self.left_unpromoted) = (None, false);
    }
}

#[cfg(test)]
impl Ledger {
    /// A serving primary without a history of promotions.
    pub(crate) fn serving(primary: &str, system: &str) -> Ledger {
        Ledger { opened: true, ..Ledger::new(primary.into(), system) }
    }
}
