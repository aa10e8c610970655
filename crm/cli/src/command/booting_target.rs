//! `crm migrate` to a node that has just started or resynchronised: waits a moment for it.

use crate::args::Waiting;
use crate::daemon_client::Session;
use crate::group_state::find_group;
use crate::output::{Failure, say};
use crm_api::{Annotations, is_copy_cut_off};
use crm_core::data::status::{GroupStatus, Obstacle, Verdict};
use crm_core::types::id::{GroupId, NodeId};
use std::time::{Duration, Instant};

/// DRBD tries to connect every 10 seconds, and then resynchronises what the node has missed.
/// The copy counts up to 21 seconds after that.
const PATIENCE: Duration = Duration::from_secs(50);
/// For this long a node counts as just started.
const RECENT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns when the cluster should judge the move.
///
/// # Errors
/// The target's copy is not connected. The cluster's refusal would quote that node, which cannot
/// know that the newest copy is alive, and advises how to do without it.
pub(super) fn await_target(
    session: &mut Session,
    group: &GroupId,
    to: Option<&NodeId>,
    waiting: Waiting,
) -> Result<(), Failure> {
    let patience = if waiting.no_wait { Duration::ZERO } else { waiting.timeout.min(PATIENCE) };
    let (began, mut has_said) = (Instant::now(), false);
    loop {
        let status = session.status()?;
        let Some(found) = find_group(&status, group).filter(|_| status.quorum) else {
            return Ok(());
        };
        let Some(owner) = found.owner.as_ref().filter(|it| Some(*it) != to) else { return Ok(()) };
        let others = found.verdicts.iter().filter(|it| it.node != *owner);
        let targets = others.filter(|it| to.is_none_or(|to| it.node == *to));
        if targets.clone().any(|it| it.possible) {
            return Ok(());
        }

        let settling = targets.clone().find(|target| has_just_caught_up(found, target));
        let mut late = targets.filter(|target| may_catch_up(found, target)).map(|it| &it.node);
        let background = session.background()?;
        let booting = late.clone().find(|node| has_just_started(&background, node));
        let awaited = booting.or(settling.map(|target| &target.node));
        let Some(node) = awaited.filter(|_| began.elapsed() < patience) else {
            let Some(node) = late.find(|node| is_copy_cut_off(found, node)) else {
                return Ok(());
            };
            return Err(Failure::refused(
                format!("group {group} cannot run on node {node}: its copy is not connected"),
                format!("try again when it has connected to {owner}; see `crm status`"),
            ));
        };

        if !std::mem::replace(&mut has_said, true) {
            let event = if booting.is_some() { "started" } else { "caught up" };
            say(format!("  {node} has just {event}; waiting until it can run {group}"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The owner finds the copy up to date, and the target's own agent is not sure yet.
fn has_just_caught_up(group: &GroupStatus, verdict: &Verdict) -> bool {
    let obstacle = verdict.exclusion.as_ref().map(|exclusion| &exclusion.obstacle);
    let of_owner = group.owner.as_ref().and_then(|owner| group.data.get(owner));
    matches!(obstacle, Some(Obstacle::EligibilityUnknown { .. }))
        && of_owner.is_some_and(|report| report.is_current(&verdict.node))
}

/// Whether the obstacle is one that every node has after a boot.
fn may_catch_up(group: &GroupStatus, verdict: &Verdict) -> bool {
    let Some(exclusion) = &verdict.exclusion else { return false };
    match exclusion.obstacle {
        Obstacle::Joining | Obstacle::EligibilityNotReported => true,
        Obstacle::Stale { .. }
        | Obstacle::NotEligible { .. }
        | Obstacle::EligibilityUnknown { .. } => {
            group.data.values().any(|report| report.peers.contains_key(&verdict.node))
        }
        _ => false,
    }
}

/// The event about the start may not have arrived here yet.
fn has_just_started(background: &Annotations, node: &NodeId) -> bool {
    let now = background.clock.map_or_else(crate::local_time::now, Duration::from_micros);
    let history = background.nodes.get(node).filter(|it| it.fenced.is_none());
    history.and_then(|it| it.started).is_none_or(|at| now.saturating_sub(at) < RECENT)
}
