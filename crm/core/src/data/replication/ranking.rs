//! What follows from the way in which an agent ranks its copy: by a position in a log with
//! timelines, as PostgreSQL does, or by a score.

use super::Position;
use super::ledger::Promotion;
use super::replica_report::CopyReport;
use crate::types::id::Stamp;
use crate::types::time::Span;

impl CopyReport {
    fn has_score(&self) -> bool {
        self.score.is_some()
    }

    /// Of several standbys, the one with the highest rank is promoted.
    pub(crate) fn rank(&self) -> Option<Position> {
        self.score.map(Position).or(self.position)
    }

    /// A score is only a preference, which a switchover overrides.
    pub(crate) fn has_optional_rank(&self) -> bool {
        self.has_score()
    }

    /// Whether its agent forbids a promotion.
    pub(crate) fn is_barred(&self) -> bool {
        self.score == Some(0)
    }

    /// With a score, a primary does not report its standbys, so each one's own report counts.
    #[must_use]
    pub fn standbys_report_themselves(&self) -> bool {
        self.has_score()
    }

    /// With a score, nothing shows that a stopped primary still has all its data.
    pub(crate) fn may_lose_data_unnoticed(&self) -> bool {
        self.has_score()
    }

    /// Whether its agent can replace the data with a new copy. One with a score shows that by
    /// always reporting `renewed`.
    #[must_use]
    pub fn can_be_renewed(&self) -> bool {
        !self.has_score() || self.renewed.is_some()
    }

    /// Whether the `start` of this running standby may wait for its primary.
    pub(crate) fn may_block_in_start(&self) -> bool {
        self.has_score() && !self.streams
    }

    /// Whether this standby has neither streamed nor advanced since the check `before`, so that a
    /// new start may help. With a score, that repairs nothing, and may discard the data.
    pub(crate) fn is_stalled_since(&self, before: &CopyReport) -> bool {
        let stands_still = self.position.is_some() && self.position == before.position;
        !self.has_score() && !self.streams && stands_still
    }

    /// Only the coordinator can tell the lag of a standby that reports nothing but a position.
    pub(crate) fn leaves_lag_to_coordinator(&self) -> bool {
        self.has_score() && self.position.is_some() && self.lag_bytes.is_none()
    }

    /// A standby with a score may need as long for its backlog as the primary did.
    pub(crate) fn backlog(&self) -> Option<Span> {
        self.lag_age.filter(|_| self.has_score())
    }

    /// The timeline of a new primary. With a score there is none, so the promotions are counted.
    pub(crate) fn timeline_after(&self, last: Option<&Promotion>) -> Option<u32> {
        let counted = last.map_or(1, |last| last.timeline.saturating_add(1));
        self.timeline.or(self.has_score().then_some(counted))
    }

    /// With a score, the address does not wait for the next status check. The record that grants
    /// it must also have the text from which the standbys will replicate.
    pub(crate) fn note_promotion(&mut self, under: Stamp, published: Option<String>) {
        if self.has_score() {
            (self.under, self.published, self.fork, self.end) = (under, published, None, None);
        }
    }
}
