//! This node's copy of the data and the server on it: their states, and the changes between them.

use crate::data::replication::{CopyReport, Rollback, Server};
use crate::types::hashing::hash_by;
use crate::types::id::{NodeId, Stamp};

/// The state of the server on this node. The controller changes it by a call of the agent, and a
/// status check may find it in any other state than the expected one.
///
/// - A standby goes `Stopped`, `Starting`, `Standby`.
/// - A promotion goes `Standby`, `AwaitingStandbys`, `Primary`.
/// - A primary that starts again goes `Stopped`, `Starting`, `AwaitingStandbys`, `Primary`.
/// - A primary never becomes a standby while it runs. `demote` and `stop` both lead from every
///   state to `Stopped`, or to `Unknown` if they fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyState<'a> {
    /// There has been no status check yet, or the last check or stop has failed. The server may be
    /// running, and keeps its role.
    ///
    /// - The state that the next successful check finds.
    /// - `Starting`, by `start`: the executor asks for the primary.
    /// - `Stopped`, by `stop`: without the grant, after `fall` failed checks.
    Unknown,
    /// No server runs.
    ///
    /// - `Starting`, by `start`: a standby is wanted here, or the executor asks for the primary.
    Stopped,
    /// `start` recovers, rewinds or copies the data, or has just ended.
    ///
    /// - `Standby`, by the next status check.
    /// - `AwaitingStandbys`, by `promote`: the executor has asked for the primary.
    Starting,
    /// The server takes no writes. It has the role `standby` while it streams within the limits of
    /// lag. `follows` is the primary that its last `start` named, unless it needs another `start`.
    ///
    /// - `Standby` again, by `start`: another primary serves than the one it follows, or its agent
    ///   asks for that. A standby with a score that does not stream passes through `Starting`.
    /// - `AwaitingStandbys`, by `promote`: the node has the grant, its readers have left, and its
    ///   position is confirmed (R29).
    /// - `Stopped`, by `stop`: for the reasons in `why_stop`.
    Standby { follows: Option<&'a NodeId> },
    /// The server is promoted, but does not have the role `primary` yet. It may have recovered
    /// commits that a failover would take back, so no client may read them.
    ///
    /// - `Primary`: every standby that is in sync has those commits. At once if there is none.
    /// - `RolledBack`: as from `Primary`.
    AwaitingStandbys,
    /// The server takes writes. It has the role `primary` if this node holds the grant.
    ///
    /// - `Stopped`, by `demote` when the executor stops the role, or by `stop` without the grant.
    /// - `RolledBack`: a status check finds less log than the cluster knows of (R30).
    Primary,
    /// The server runs as a primary on data that went back in time. It has no role.
    ///
    /// - `Stopped`, by `demote`: its status checks count as failed.
    RolledBack,
}

/// What the controller knows about the copy. The [`CopyState`] is computed, because a status check
/// replaces the report, whereas the effects of the controller's calls outlast it.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalCopy {
    /// The last status check, corrected by the calls since. `None` before the first check.
    pub(super) report: Option<CopyReport>,
    /// The role that groups may follow here.
    pub(super) role: Option<&'static str>,
    /// R30: the primary's log is shorter than it was, whether its server runs or not.
    pub(super) rollback: Option<Rollback>,
    /// The open request for a restart, once the server has been stopped for it.
    pub(super) restarted: Option<Stamp>,
    /// R30: the primary was down while the cluster left it alone, as in a maintenance. An operator
    /// may have restored its data since the last status check.
    pub(super) was_left_stopped: bool,
    /// This daemon has seen the primary run here, or the grant was given after the daemon's start.
    pub(super) may_reopen: bool,
    follows: Option<NodeId>,
    awaits_standbys: bool,
}

hash_by!(LocalCopy: report role rollback restarted follows awaits_standbys;
    without was_left_stopped may_reopen);

impl LocalCopy {
    pub(super) fn state(&self) -> CopyState<'_> {
        match self.server() {
            Server::Unknown => CopyState::Unknown,
            Server::Stopped => CopyState::Stopped,
            Server::Starting => CopyState::Starting,
            Server::Standby => CopyState::Standby { follows: self.follows.as_ref() },
            Server::Primary if self.rollback.is_some() => CopyState::RolledBack,
            Server::Primary if self.awaits_standbys => CopyState::AwaitingStandbys,
            Server::Primary => CopyState::Primary,
        }
    }

    /// The state without the controller's own knowledge, as the other nodes see it.
    pub(super) fn server(&self) -> Server {
        self.report.as_ref().map_or(Server::Unknown, |report| report.server)
    }

    /// `start` has begun. A running standby counts as starting if its agent may wait for the
    /// primary, which must not hold up an election.
    pub(super) fn begin_start(&mut self) {
        if let Some(report) = &mut self.report
            && (report.server == Server::Stopped || report.may_block_in_start())
        {
            report.server = Server::Starting;
        }
    }

    /// The `start` of a primary has succeeded, and its promotion follows.
    pub(super) fn await_promotion(&mut self) {
        self.set_server(Server::Starting);
    }

    /// The `start` of a standby has succeeded. `None` makes the controller call `start` again.
    pub(super) fn follow(&mut self, primary: Option<NodeId>) {
        self.follows = primary;
    }

    /// `promote` has succeeded.
    pub(super) fn promote(&mut self) -> &mut CopyReport {
        self.awaits_standbys = true;
        self.set_server(Server::Primary)
    }

    /// The standbys have all that the primary has recovered.
    pub(super) fn finish_catching_up(&mut self) {
        std::debug_assert_matches!(self.state(), CopyState::AwaitingStandbys);
        self.awaits_standbys = false;
    }

    /// `stop` or `demote` has ended.
    pub(super) fn stop(&mut self, has_succeeded: bool) {
        (self.awaits_standbys, self.follows) = (false, None);
        self.set_server(if has_succeeded { Server::Stopped } else { Server::Unknown });
    }

    /// Drops what only the next status check can tell.
    fn set_server(&mut self, server: Server) -> &mut CopyReport {
        let copy = self.report.get_or_insert_default();
        (copy.server, copy.streams, copy.timeline, copy.position) = (server, false, None, None);
        (copy.lag_bytes, copy.lag_age, copy.stopped_at) = (None, None, None);
        (copy.settings, copy.data_position, copy.republished) = (None, None, None);
        copy
    }
}
