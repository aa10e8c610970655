//! The silence of a node with an armed watchdog can prove that its groups have stopped (R13, H9,
//! H16).
//!
//! Nothing runs on the node once T_out has passed since its last lease renewal. Such a proof voids
//! grants; it never decides a tie and never takes a vote (H4, H11).

use crate::consensus::View;
use crate::data::record::{Armed, Record};
use crate::model::NodeSpec;
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::rules::Rule;
use crate::types::id::NodeId;
use crate::types::time::{Span, Time};

/// With fewer voters, the end of a lease proves nothing.
const VOTERS_LEAST: usize = 3;
/// A daemon instance that lives this long is not in a crash loop.
const LASTS_AT_MOST: Span = Span::secs(1);

/// Records which daemon instances stop their groups without a lease, or are reset.
///
/// A later instance removes the entry only once it has run for a while. Until then it has no
/// lease (`armed_by_another_instance`), so it starts nothing and does not feed the
/// watchdog, which still resets the machine. So the proof survives a crash loop (H16).
pub(crate) fn note_armed(scene: Scene<'_>, next: &mut Record, wake_up: &mut WakeUp) {
    let view = scene.view;
    let mut armed = std::mem::take(&mut next.armed);
    let has_few_voters = next.voters.len().min(next.old_voters.len()) < VOTERS_LEAST;
    if has_few_voters || next.intents.maintenance.is_some() {
        return;
    }

    let mut next_check: Option<Time> = None;
    // A node that has not reported its times since may have applied those that this record
    // replaces.
    let (before, after) = (view.env.timing.lease_times(), scene.cluster.timing.lease_times());
    armed.retain(|name, known| {
        if before != after {
            known.times = known.times.longest(before);
        }
        let configured = scene.cluster.node(name).is_some_and(|node| node.watchdog.is_some());
        let holds = match view.live_instance(name) {
            None => true,
            Some(live) if live == known.run => !reports_unarmed(scene, name),
            Some(_) => {
                let check_at = lasts_at(view, name, known);
                next_check = next_check.into_iter().chain(check_at).min();
                check_at.is_some()
            }
        };
        configured && holds
    });

    // A watchdog that this record configures again may have been disarmed under the previous
    // one.
    let kept = |node: &&NodeSpec| {
        let known = view.env.config.as_ref().and_then(|before| before.node(&node.id));
        node.watchdog.is_some() && known.is_some_and(|known| known.watchdog.is_some())
    };
    for node in scene.cluster.nodes.iter().filter(kept) {
        if let Some(known) = reports_armed(scene, &node.id) {
            armed.insert(node.id.clone(), known);
        }
    }

    next.armed = armed;
    wake_up.at(next_check);
}

/// Schedules a new plan for when the next silent node must have been reset. That ends its grants,
/// and also settles a failed stop of a group that it does not own.
pub(crate) fn wake_up_when_reset(view: View<'_>, wake_up: &mut WakeUp) {
    let resets = view.peers().keys().filter_map(|node| reset_proved_at(view, node));
    wake_up.at(resets.filter(|at| *at > view.env.now).min());
}

/// When to check again whether a node's current instance has run long enough, or `None` if it
/// has. An eighth of the watchdog timeout is enough, so that it gets its lease before the
/// machine is reset.
fn lasts_at(view: View<'_>, name: &NodeId, known: &Armed) -> Option<Time> {
    let span = Span(known.times.watchdog.0 / 8).min(LASTS_AT_MOST);
    let (since, heard) = if *name == view.env.id {
        (view.env.started, view.env.now)
    } else {
        let peer = view.peers().get(name)?;
        (peer.alive_since, peer.heard.unwrap_or(peer.alive_since))
    };
    let lasts = since + span;
    (heard < lasts).then(|| lasts.max(view.env.now + view.env.timing.keepalive))
}

/// Whether the node's newest report says that it is not armed. A report from an earlier term of
/// this coordinator does not count if heartbeats show that there is a newer one.
fn reports_unarmed(scene: Scene<'_>, name: &NodeId) -> bool {
    let newest = scene.view.peers().get(name).and_then(|peer| peer.heartbeat.as_ref());
    scene.report_of(name).is_some_and(|report| {
        report.armed.is_none() && newest.is_none_or(|heartbeat| heartbeat.report <= report.number)
    })
}

/// The watchdog state that a node's live instance reports under the currently committed record.
/// An earlier report may have been withdrawn under a record in between.
fn reports_armed(scene: Scene<'_>, name: &NodeId) -> Option<Armed> {
    let report = scene.report_of(name)?;
    let committed = scene.view.coordinating()?.committed;
    if committed != Some(report.applied) {
        return None;
    }
    Some(Armed { run: scene.view.live_instance(name)?, times: report.armed? })
}

/// When the silence of a lost node proves that nothing of it runs: T_out after this
/// coordinator's election or its last renewal, whichever is later (H9). `None`: never.
fn reset_proved_at(view: View<'_>, name: &NodeId) -> Option<Time> {
    let term = view.coordinating()?;
    term.committed?;
    let record = view.record()?;
    if record.voters.len().min(record.old_voters.len()) < VOTERS_LEAST {
        return None;
    }
    let armed = term.armed.get(name)?;
    let peer = view.peers().get(name)?;
    // A later instance that the record does not list has had no lease, so it does not count.
    if peer.alive {
        return None;
    }
    let from = if Rule::WaitFromElection.holds() {
        peer.renewed.max(term.elected)
    } else {
        peer.heard.unwrap_or(view.env.started)
    };
    Some(from + view.env.reset_bound(armed))
}

/// R13: a lost node whose lease ended and whose watchdog has reset it since.
pub(crate) fn is_proved_reset(view: View<'_>, name: &NodeId) -> bool {
    view.coordinator_lease_left() > Span::ZERO
        && reset_proved_at(view, name).is_some_and(|at| view.env.now >= at)
}
