//! Which standby is in sync? The coordinator decides it, and the primary follows the committed
//! record.
//!
//! A standby joins first: the record names it, and the primary waits for it from then on. When the
//! primary reports that the standby has all that was written before, the next record says that it
//! is in sync. The standby also leaves by a record, and only then the primary stops waiting.
//!
//! R29: the primary knows a standby only by the name of a connection. So the standby's own node has
//! to confirm that it streams, and a name that another replica uses is replaced.

use crate::data::replication::{CopyReport, Stream};
use crate::data::replication::{Ledger, Standby, SyncState};
use crate::model::{Service, SyncMode};
use crate::rules::Rule;
use crate::types::id::{NodeId, Stamp};

/// The coordinator's view of one standby.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evidence<'a> {
    /// The primary's report.
    pub(crate) stream: Stream,
    /// The report of the standby's own node.
    pub(crate) copy: Option<&'a CopyReport>,
    /// The standby's node is silent, or runs no standby. The primary notices that much later.
    pub(crate) away: bool,
    /// The primary waits for another standby that streams.
    pub(crate) replaced: bool,
}

impl Evidence<'_> {
    /// Another replica streams under this standby's name.
    pub(crate) fn has_impostor(&self) -> bool {
        let acknowledges_nothing = self.copy.is_some_and(|copy| copy.behind && !copy.streams);
        self.stream.duplicated || (self.stream.streams && acknowledges_nothing && !self.away)
    }
}

/// A primary with a score does not report its standbys, so each one's own report counts. One that
/// stops streaming keeps its entry until [`note_interruptions`] has ruled out the primary's death.
/// `wait` is what the primary has reported about its commits.
pub(crate) fn self_reported(
    copy: Option<&CopyReport>,
    wait: Option<&Stream>,
    away: bool,
    service: &Service,
) -> Stream {
    let streaming = copy.filter(|copy| copy.streams);
    // A failover loses only what the standby has not received, which its position shows.
    let is_near = |it: &CopyReport| it.position.is_some() || it.staleness(service).is_none();
    let near = if away { Some(false) } else { streaming.map(is_near) };

    let received = streaming.and_then(|it| it.position);
    Stream {
        streams: streaming.is_some(),
        near,
        // The promotion has set the wait up, before the first status check.
        awaited: wait.is_none_or(|it| it.awaited),
        caught_up: wait.filter(|wait| received >= wait.barrier).and_then(|wait| wait.caught_up),
        ..Stream::default()
    }
}

/// Whether a standby has yet to fetch what it missed while it was away. The two reports are of
/// different times, so a small difference proves nothing.
pub(crate) fn is_far_behind(copy: &CopyReport, primary: &CopyReport, service: &Service) -> bool {
    let (max_bytes, _) = service.lag_limits();
    let Some((received, written)) = copy.position.zip(primary.position) else { return false };
    written.0.saturating_sub(received.0) > max_bytes
}

/// With `sync: off` or a score: notes in the record `next` which standbys have stopped streaming.
/// A standby also stops streaming when the primary dies. So it counts as disconnected only once the
/// primary has passed a status check that began under that record.
pub(crate) fn note_interruptions<'a>(
    ledger: &mut Ledger,
    service: &Service,
    copy_of: impl Fn(&NodeId) -> Option<&'a CopyReport>,
    next: Stamp,
) {
    let is_watched =
        |node: &&NodeId| service.ranks_by_score || ledger.standing(node) == Some(SyncState::Near);
    let interrupted = ledger.standbys.keys().filter(is_watched).filter_map(|node| {
        let noted = ledger.interrupted.get(node).copied();
        let since = copy_of(node).map_or(noted, |it| (!it.streams).then(|| noted.unwrap_or(next)));
        Some((node.clone(), since?))
    });
    ledger.interrupted = interrupted.collect();
}

/// A standby's entry in the record with the stamp `next`.
pub(crate) fn settle(
    sync: SyncMode,
    known: Option<Standby>,
    evidence: Evidence<'_>,
    next: Stamp,
) -> Option<Standby> {
    let Evidence { stream, copy, away, replaced } = evidence;
    let checks = Rule::StandbyIsIdentified.holds();
    // A standby is not refuted just because it does not stream: that is also the first sign of the
    // primary's death.
    let refuted = checks && (stream.duplicated || copy.is_some_and(|copy| copy.behind));
    let confirmed = !checks || (!refuted && copy.is_some_and(|copy| copy.streams));
    let anew = |standing| Some(Standby { standing, since: next });
    let follows = stream.streams && confirmed && !away && stream.near == Some(true);
    // An entry recorded in another mode does not count in this one.
    let off = sync == SyncMode::Off;
    let Some(known) = known.filter(|known| (known.standing == SyncState::Near) == off) else {
        return anew(if off { SyncState::Near } else { SyncState::Joining }).filter(|_| follows);
    };
    let caught_up = stream.caught_up == Some(known.since) || !Rule::SyncAwaitsCatchUp.holds();
    match known.standing {
        SyncState::Near => {
            (stream.near != Some(false) && !stream.missing && !refuted).then_some(known)
        }
        _ if (away || stream.missing) && (sync == SyncMode::On || replaced) => None,
        SyncState::Joining if caught_up && confirmed && !away => {
            Some(Standby { standing: SyncState::InSync, ..known })
        }
        // The server's setting was changed by hand, or the standby lacks what was acknowledged.
        SyncState::InSync if !stream.awaited || refuted => anew(SyncState::Joining),
        SyncState::Joining | SyncState::InSync => Some(known),
    }
}
