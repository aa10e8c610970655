//! Lets a primary that has crashed return as a replica, without a new copy.
//!
//! Commits that still waited for the replica are in the binary log, but not in the tables. A server
//! that starts in the role of a replica cuts them off. It also cuts off acknowledged commits that
//! InnoDB had not flushed yet, so it starts in that role only after another node has taken over,
//! and then fetches those again. A primary that restarts in place keeps its whole log.

use std::path::PathBuf;

use super::binlog::gtids::Gtids;
use super::binlog::{FileHeader, Log};
use super::history::{History, Promotion};
use super::server_state::ServerState;
use super::side_directory::SideDirectory;
use super::{Server, lost_writes};
use crate::replicated::markers::Marker;

/// Which of the two options counts depends on the server's version.
pub(super) const CUT_OFF: [&str; 2] =
    ["--loose-init-rpl-role=SLAVE", "--loose-rpl-semi-sync-slave-enabled=1"];
pub(super) const KEEP_ALL: [&str; 2] =
    ["--loose-init-rpl-role=MASTER", "--loose-rpl-semi-sync-slave-enabled=0"];

/// Whether the primary's commits wait, and where its log is. A stopped server cannot be asked.
const NOTE: &str = "crm-commits";
const WAIT: &str = "wait";
/// The last commits that were cut off, and whose clients were still waiting.
const UNACKNOWLEDGED: &str = "cut-off.binlog";
/// The server's own GTIDs right after its recovery.
const RECOVERED: Marker = Marker("recovered");

/// For a primary. On a full disk, the next check tries again.
pub(super) fn prepare(side: &SideDirectory, state: &ServerState, commits_wait: bool) {
    let Some(log) = state.log() else { return };
    let text = format!("{} {log}", if commits_wait { WAIT } else { "alone" });
    if side.load(NOTE).as_ref() != Some(&text) {
        let _ = side.store(NOTE, &text);
    }
}

/// The end of a crashed primary's log, which its successor lacks.
pub(super) struct Tail {
    log: Log,
    shared: Gtids,
    /// A copy of these transactions.
    kept: PathBuf,
    has_waited: bool,
}

impl Tail {
    /// For a stopped server. `None` if there is nothing to cut off, or if it could not be kept.
    pub(super) fn keep(server: &Server<'_>, side: &SideDirectory) -> Option<Tail> {
        let context = &server.call.context;
        RECOVERED.clear(server.call);
        let promotion = Promotion(context.other_primary().and(context.roles.published.clone())?);
        let (follows, checked) = side.followed();
        let gtids = promotion.gtids().filter(|it| !it.is_empty())?;
        follows.filter(|it| *it != promotion)?;

        let note = side.load(NOTE)?;
        let (waits, log) = note.split_once(' ')?;
        let log = Log::parse(log)?;
        let header = || FileHeader::read(&log.newest(&side.datadir)?);
        side.work("read the binary log", header).ok().filter(|it| !it.is_closed)?;

        let shared = gtids.merged(&checked.unwrap_or_default());
        let kept = lost_writes::keep_from(side, &log, &shared).ok()??;
        Some(Tail { log, shared, kept, has_waited: waits == WAIT })
    }

    /// Call it when the server has started with [`CUT_OFF`].
    pub(super) fn note_recovery(&self, server: &Server<'_>, side: &SideDirectory) {
        let _ = side.work("read the binary log", || {
            let own = self.log.own_before_newest(&side.datadir)?;
            let _ = RECOVERED.set(server.call, &own.to_string());
            if self.has_waited && !own.is_ahead_of(&self.shared) {
                lost_writes::unlist(&self.kept, &side.join(UNACKNOWLEDGED))?;
            }
            Ok(())
        });
    }
}

/// Whether the primary has transactions of this server that come after `position`. A replica skips
/// those without an error, unless it has `gtid_strict_mode`.
pub(super) fn lacks_own_commits(state: &ServerState, position: &Gtids, at: &Promotion) -> bool {
    let gtids = at.gtids().unwrap_or_default();
    gtids.iter().any(|it| it.server == state.server_id() && position.ends_before(it))
}

/// Whether a statement since the recovery has got the GTID of a commit that must be fetched again.
pub(super) fn has_reused_gtids(
    server: &Server<'_>,
    state: &ServerState,
    history: &History,
    promotion: &Promotion,
) -> bool {
    RECOVERED.get(server.call).map(|it| Gtids::parse(&it)).is_some_and(|recovered| {
        !history.is_following(promotion)
            && lacks_own_commits(state, &recovered, promotion)
            && history.own.is_ahead_of(&recovered)
    })
}
