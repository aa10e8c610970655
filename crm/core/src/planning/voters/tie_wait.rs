//! In a tie, the side that runs fewer groups waits (R6). The wait follows from the times that the
//! nodes measured for the fencing devices.

use crate::consensus::View;
use crate::data::record::{Record, TieWait};
use crate::data::status::FencingTimes;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Fencing};
use crate::planning::scene::Scene;
use crate::types::time::Span;

/// Each change takes two record versions, and at most halves or doubles the wait. The nodes of
/// a tie may hold consecutive records, and the turns by both values must overlap (see
/// `consensus/fence_slots.rs`).
pub(crate) fn measure_tie_wait(scene: Scene<'_>, next: &mut Record) {
    let Fencing::Devices { delay, fixed, .. } = &scene.cluster.fencing else {
        next.tie_wait = TieWait::default();
        return;
    };
    if *fixed || !may_tie(scene.cluster) {
        next.tie_wait = TieWait::default();
        return;
    }

    let TieWait { now, before } = next.tie_wait;
    let now = if now == Span::ZERO { *delay } else { now };
    if next.tie_wait != TieWait::default() && now != before {
        next.tie_wait.before = now;
        return;
    }

    let bound = scene.cluster.fencing.worst_case().max(*delay);
    let Some(wanted) = wanted_tie_wait(scene, bound) else { return };
    // The nodes report only changes that are worth a record.
    if wanted != now {
        let wanted = wanted.clamp(Span(now.0 / 2), now * 2);
        next.tie_wait = TieWait { now: wanted, before: now };
    }
}

/// The wait for the slowest device. `None` until every node that may have to use one has
/// reported its measurement.
fn wanted_tie_wait(scene: Scene<'_>, bound: Span) -> Option<Span> {
    let reports = scene.reports();
    let mut slowest = Span::ZERO;
    for node in scene.cluster.nodes.iter().filter(|node| node.voter) {
        let act = reports.get(&node.id)?.devices_act;
        slowest = slowest.max(if act == Span::ZERO { bound } else { act });
    }
    Some(scene.cluster.timing.tie_wait(slowest).min(bound))
}

/// For the status; `None` without devices.
pub(crate) fn fencing_times(view: View<'_>, local: &LocalGroups) -> Option<FencingTimes> {
    let cluster = view.env.config.as_ref()?;
    let Fencing::Devices { delay, fixed, .. } = &cluster.fencing else { return None };
    let TieWait { now, before } = view.record()?.tie_wait;
    let wait = if *fixed || now == Span::ZERO { *delay } else { now.max(before) };
    let slowest = local.reports(view).values().map(|report| report.devices_act).max();
    let is_measured = may_tie(cluster) && !fixed;
    Some(FencingTimes {
        devices_act: slowest.filter(|act| *act > Span::ZERO),
        tie_wait: may_tie(cluster).then_some(wait),
        shortest_wait: is_measured.then(|| cluster.timing.tie_wait(Span::ZERO)),
    })
}

/// Whether half of the voters can lose the other half.
fn may_tie(cluster: &Cluster) -> bool {
    let witness = usize::from(cluster.has_witness());
    (cluster.nodes.iter().filter(|node| node.voter).count() + witness).is_multiple_of(2)
}
