//! Takes a run of `crm reboot` from step to step (R44).

use super::Runs;
use crate::data::packet::GroupPhase;
use crate::data::reboot::{RebootRun, RebootStep};
use crate::data::record::Record;
use crate::data::status::Status;
use crate::data::status::event::EventData;
use crate::execution::TOLERATED_FREEZE;
use crate::model::{Cluster, SyncMode};
use crate::placement::{NodeSituation, Refusal, why_not_empty};
use crate::planning::last_placement::LastPlacement;
use crate::planning::node_situations::situations;
use crate::planning::scene::Scene;
use crate::planning::served::{holder, is_healthy};
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

const POLL: Span = Span::millis(500);
/// How long the groups must be served, or the redundancy be full, before the next step.
const STABLE: Span = Span::secs(3);
/// How long the status shows a run after its end, unless it has failed.
const SHOWN_FOR: Span = Span::secs(30);

/// What this coordinator has seen of the present step.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct StepWatch {
    since: Stamp,
    began: Time,
    fulfilled_since: Option<Time>,
    waits_for: Option<String>,
    /// The groups that hold their writes back, each since when.
    frozen_since: SortedMap<GroupId, Time>,
}

enum Progress {
    Waits(Option<String>),
    Next(RebootStep),
    Failed(String),
}

impl Runs {
    pub(crate) fn reboot_status(&self, record: &Record) -> Option<Box<RebootRun>> {
        let mut run = record.reboot.clone().filter(|run| !run.is_dismissed)?;
        if run.reason.is_none() && self.reboot.since == run.since {
            run.reason.clone_from(&self.reboot.waits_for);
        }
        Some(run)
    }

    /// Call it when `next` is otherwise complete. Returns an event if a new step begins.
    pub(crate) fn advance_reboot(
        &mut self,
        scene: Scene<'_>,
        status: &Status,
        next: &mut Record,
        last: &LastPlacement,
        wake_up: &mut WakeUp,
    ) -> Option<EventData> {
        let (Scene { cluster, .. }, now) = (scene, scene.now());
        self.reboot.measure_waiting_writes(now, status, next.reboot.as_mut()?);
        let mut run = next.reboot.clone()?;
        if self.reboot.since != run.since {
            let frozen_since = std::mem::take(&mut self.reboot.frozen_since);
            self.reboot =
                StepWatch { since: run.since, began: now, frozen_since, ..StepWatch::default() };
        }
        wake_up.at(Some(now + POLL));
        let (lasted, limit) = (now.since(self.reboot.began), cluster.planned.reboot.timeout);
        if run.has_ended() {
            if lasted >= SHOWN_FOR {
                dismiss(next);
            }
            return None;
        }

        run.groups.retain(|id| cluster.group(id).is_some() && !next.intents.stops(id));
        let (step, reason) = match self.progress(scene, status, next, last, &mut run) {
            Progress::Next(step) => (step, None),
            Progress::Failed(why) => (RebootStep::Failed, Some(why)),
            Progress::Waits(why) if lasted < limit => {
                self.reboot.waits_for = why;
                return None;
            }
            Progress::Waits(why) => {
                run.reason = why;
                (RebootStep::Failed, Some(format!("after {limit}, it was still {run}")))
            }
        };

        run.reason = reason;
        Some(self.enter_step(now, next, run, step))
    }

    /// Call it before the groups are placed, because they may need the node in standby.
    pub(crate) fn end_interrupted_reboot(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
    ) -> Option<EventData> {
        let mut run = next.reboot.clone().filter(|run| !run.has_ended())?;
        run.reason = Some(interruption(scene, next, &run)?);
        Some(self.enter_step(scene.now(), next, run, RebootStep::Failed))
    }

    fn enter_step(
        &mut self,
        now: Time,
        next: &mut Record,
        mut run: Box<RebootRun>,
        step: RebootStep,
    ) -> EventData {
        if matches!(step, RebootStep::Done | RebootStep::Cancelled | RebootStep::Failed) {
            self.reboot.end_waits(now, &mut run, |_| true);
        }
        begin_step(next, run, step)
    }

    fn progress(
        &mut self,
        scene: Scene<'_>,
        status: &Status,
        next: &Record,
        last: &LastPlacement,
        run: &mut RebootRun,
    ) -> Progress {
        let Some(node) = run.node() else {
            return self.choose_node(scene, status, next, last, run);
        };
        if !scene.is_reachable(node) {
            return Progress::Waits(Some("it is not back yet".to_owned()));
        }
        let current =
            scene.report_of(node).filter(|report| report.applied >= run.since && !report.leaving);
        let Some(report) = current.and_then(|report| report.reboot.as_ref()) else {
            return Progress::Waits(None);
        };

        let has_ended = report.ended == Some(run.since);
        if has_ended && let Some(error) = &report.error {
            return Progress::Failed(format!("on {node}, {error}"));
        }
        // R44: a new boot id proves the reboot. A new coordinator checks the groups again.
        let has_booted = report.boot_id != run.boot_id;
        let is_inherited = run.step != RebootStep::Moving && run.since.epoch < next.stamp.epoch;
        if is_inherited
            && !has_booted
            && let Some(id) = run.groups.iter().find(|id| is_down(scene, next, id))
        {
            return Progress::Failed(format!("{id} is no longer served"));
        }

        match (run.step, has_booted) {
            (RebootStep::Rebooting, true) => return Progress::Next(RebootStep::AwaitingRedundancy),
            (RebootStep::Rebooting, false) => {
                return Progress::Waits(Some("it has not gone down yet".to_owned()));
            }
            (_, true) => return Progress::Failed(format!("{node} has booted unexpectedly")),
            (RebootStep::Updating, _) if !has_ended => return Progress::Waits(None),
            _ if run.is_cancelled => return Progress::Next(RebootStep::Cancelled),
            _ => {}
        }

        let still_here = next.grants.keys().find(|id| next.owner(id) == Some(node));
        let unhealthy = run.groups.iter().find(|id| !is_healthy(scene, next, id));
        let waits_for = still_here.or(unhealthy).map(|id| match last.choice(id) {
            Some(choice) => format!("no other node serves {id} yet ({})", choice.reason),
            None => format!("no other node serves {id} yet"),
        });
        if !self.reboot.is_stable(scene.now(), waits_for.is_none()) {
            Progress::Waits(waits_for)
        } else if run.step == RebootStep::Moving && scene.cluster.planned.reboot.update.is_some() {
            Progress::Next(RebootStep::Updating)
        } else {
            Progress::Next(RebootStep::Rebooting)
        }
    }

    /// Puts the node with the least work first, among those without which all would be served.
    fn choose_node(
        &mut self,
        scene: Scene<'_>,
        status: &Status,
        next: &Record,
        last: &LastPlacement,
        run: &mut RebootRun,
    ) -> Progress {
        if run.is_cancelled {
            return Progress::Next(RebootStep::Cancelled);
        }
        let next_node = status.next_to_reboot(&run.remaining, |id| run.groups.contains(id));
        if !self.reboot.is_stable(scene.now(), next_node.is_ok()) {
            return Progress::Waits(next_node.err());
        }

        let chosen = next_node.ok().flatten();
        run.remaining.sort_by_key(|node| (Some(node) != chosen.as_ref(), status.reboot_rank(node)));
        let Some(node) = run.remaining.first() else { return Progress::Next(RebootStep::Done) };
        if let Some(why) = why_indispensable(last, scene.cluster, next, node) {
            return Progress::Failed(why);
        }
        match scene.report_of(node).and_then(|report| report.reboot.as_ref()) {
            Some(report) => run.boot_id.clone_from(&report.boot_id),
            None => return Progress::Waits(Some(format!("{node} has not reported its boot id"))),
        }
        Progress::Next(RebootStep::Moving)
    }
}

/// Why clients would get no service while this node is away.
pub(crate) fn why_indispensable(
    last: &LastPlacement,
    cluster: &Cluster,
    record: &Record,
    node: &NodeId,
) -> Option<String> {
    let is_usable = |other: &&NodeId| *other != node && !record.intents.standby.contains(*other);
    for service in cluster.managed() {
        let has_primary = record.owner(&service.group_id()).is_some();
        let usable_nodes = service.nodes.iter().filter(is_usable).count();

        // With `sync: required`, a primary without a standby blocks every commit.
        if has_primary && service.sync == SyncMode::Required && usable_nodes < 2 {
            let id = &service.id;
            return Some(format!(
                "{id} has `sync: required`, and would have no standby without {node}"
            ));
        }
    }

    Some(match why_not_empty(&last.situation(record, cluster)?, node)? {
        Refusal::NoNode { group } if holder(record, &group) == Some(node) => {
            format!("only {node} can run {group}")
        }
        refusal => format!("without {node}, {refusal}"),
    })
}

impl StepWatch {
    /// Adds each wait to the run when it has ended, so that it costs one record.
    fn measure_waiting_writes(&mut self, now: Time, status: &Status, run: &mut RebootRun) {
        let frozen =
            status.groups.iter().filter(|group| group.frozen.is_some() && !run.has_ended());
        let frozen = Vec::from_iter(frozen.map(|group| &group.id));
        for id in &frozen {
            self.frozen_since.entry((*id).clone()).or_insert(now - TOLERATED_FREEZE);
        }
        self.end_waits(now, run, |id| !frozen.contains(&id));
    }

    fn end_waits(&mut self, now: Time, run: &mut RebootRun, has_ended: impl Fn(&GroupId) -> bool) {
        for (id, since) in self.frozen_since.extract_if(.., |id, _| has_ended(id)) {
            let total = run.writes_waited.entry(id).or_default();
            *total = *total + now.since(since);
        }
    }

    fn is_stable(&mut self, now: Time, is_fulfilled: bool) -> bool {
        if !is_fulfilled {
            self.fulfilled_since = None;
            return false;
        }
        now.since(*self.fulfilled_since.get_or_insert(now)) >= STABLE
    }
}

/// Unknown does not count: the owner's daemon may just have restarted.
fn is_down(scene: Scene<'_>, next: &Record, id: &GroupId) -> bool {
    let Some(owner) = holder(next, id) else { return true };
    let state = scene.report_of(owner).and_then(|report| report.groups.get(id));
    state.is_some_and(|state| state.phase.is_stopped() || state.phase == GroupPhase::Starting)
}

/// A failure, or an operator's command, that ends the run.
fn interruption(scene: Scene<'_>, next: &Record, run: &RebootRun) -> Option<String> {
    let intents = &next.intents;
    if intents.maintenance.is_some() || !intents.maintained.is_empty() || intents.cluster_stopped {
        return Some("an operator has begun a maintenance, or stopped the cluster".to_owned());
    }
    if let Some(node) = run.node().filter(|node| !intents.standby.contains(*node)) {
        return Some(format!("an operator has ended the standby of {node}"));
    }

    for (node, situation) in situations(scene.view, next, scene.cluster) {
        let is_gone = matches!(situation, NodeSituation::Lost | NodeSituation::Gone);
        if is_gone && run.node() != Some(&node) {
            return Some(format!("{node} is no longer online"));
        }
    }
    // The groups of a node that shuts down need the others, unless one is about to go down.
    if matches!(run.step, RebootStep::AwaitingRedundancy | RebootStep::Moving)
        && let Some(node) = intents.leaving.iter().find(|node| run.node() != Some(node))
    {
        return Some(format!("{node} is shutting down"));
    }

    // Only a failure that the current record does not have yet ends the run.
    let recorded = &scene.view.record()?.failures;
    let is_watched = |id: &GroupId| run.groups.contains(id) && !intents.stops(id);
    for (id, nodes) in next.failures.iter().filter(|(id, _)| is_watched(id)) {
        for (node, failures) in nodes {
            if recorded.get(id).and_then(|nodes| nodes.get(node)) != Some(failures) {
                return Some(format!("{id} has failed on {node}"));
            }
        }
    }
    None
}

/// Takes a run that has ended out of the status. Its result stays in the record.
pub(crate) fn dismiss(next: &mut Record) {
    if let Some(run) = &mut next.reboot {
        run.is_dismissed = true;
    }
}

/// Also begins and ends the standby of the node whose turn it is.
pub(crate) fn begin_step(
    next: &mut Record,
    mut run: Box<RebootRun>,
    step: RebootStep,
) -> EventData {
    let before = run.node().cloned();
    (run.step, run.since) = (step, next.stamp);
    match (before, run.node().cloned()) {
        (None, Some(node)) => run.owns_standby = next.intents.standby.insert(node),
        (Some(node), None) => {
            if std::mem::take(&mut run.owns_standby) {
                next.intents.standby.remove(&node);
            }
            if step == RebootStep::AwaitingRedundancy {
                run.remaining.retain(|other| *other != node);
                run.rebooted.push(node);
            }
        }
        _ => {}
    }

    let run = next.reboot.insert(run);
    let message = format!("{run}; {}", run.summary().join("; "));
    match step {
        RebootStep::Failed => EventData::RebootFailed { message },
        _ if run.has_ended() => EventData::RebootEnded { message },
        _ => EventData::RebootProgress { message: run.to_string() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::status::GroupStatus;

    #[test]
    fn a_wait_of_writes_includes_the_time_before_it_was_reported() {
        let (mut watch, mut run) = (StepWatch::default(), RebootRun::default());
        for (second, frozen) in [(10, true), (12, true), (13, false), (20, false)] {
            let frozen = frozen.then(|| "I/O is suspended".to_owned());
            let groups = vec![GroupStatus { id: "db".into(), frozen, ..GroupStatus::default() }];
            let (now, status) =
                (Time(0) + Span::secs(second), Status { groups, ..Status::default() });
            watch.measure_waiting_writes(now, &status, &mut run);
        }
        assert_eq!(run.summary(), ["writes to db waited over 5.0 s"]);
    }
}
