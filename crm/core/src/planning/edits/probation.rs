//! Watches the groups after an edit: notes that all of them run, or finds that an edit on probation
//! has failed (R42).

use crate::data::record::Record;
use crate::data::revision::Probation;
use crate::model::{Cluster, Group};
use crate::planning::failures::FailureHistory;
use crate::planning::last_placement::LastPlacement;
use crate::planning::runs::{Runs, SHORT_TRIAL, trial};
use crate::planning::scene::Scene;
use crate::planning::served::why_unserved;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, Stamp};
use crate::types::time::Time;
use crm_collections::SortedSet;

/// What this coordinator has seen of the newest revision.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct RevisionWatch {
    number: u32,
    stamp: Stamp,
    began: Time,
    served_since: Option<Time>,
}

/// Why an edit is to be reverted.
pub(crate) struct EditFailure {
    pub(crate) cause: String,
    /// If the previous configuration is refused now, there is no further attempt.
    pub(crate) is_last_attempt: bool,
}

/// Why an edit has not succeeded.
enum Shortfall {
    MayPass(String),
    Final(String),
}

/// What the other steps of planning know about why a group or service does not run yet.
#[derive(Clone, Copy)]
pub(crate) struct Delays<'a> {
    pub(crate) last: &'a LastPlacement,
    pub(crate) failures: &'a FailureHistory,
    pub(crate) runs: &'a Runs,
}

impl RevisionWatch {
    /// Ends the probation of an edit that works. Returns the cause if the edit is to be reverted.
    pub(crate) fn watch_revision(
        &mut self,
        scene: Scene<'_>,
        delays: Delays<'_>,
        next: &mut Record,
        wake_up: &mut WakeUp,
    ) -> Option<EditFailure> {
        let (now, current) = (scene.now(), scene.view.record()?);
        let (number, ran) = match next.revision() {
            Some(revision) => (revision.number, revision.ran),
            None => (0, true),
        };
        if current.config.digest != next.config.digest || (ran && next.probation.is_none()) {
            return None;
        }
        if self.number != number || self.stamp == Stamp::default() {
            *self = RevisionWatch { number, stamp: current.stamp, began: now, served_since: None };
        }

        let probation = next.probation.as_deref();
        let shortfall = self.shortfall(scene, delays, next, probation);
        let Some(shortfall) = shortfall else {
            let stable = if probation.is_some() { trial(next) } else { SHORT_TRIAL };
            let due = *self.served_since.get_or_insert(now) + stable;
            if now < due {
                wake_up.at(Some(due));
            } else {
                next.probation = None;
                next.revision_mut()?.ran = self.all_groups_run(scene, delays, next);
            }
            return None;
        };

        self.served_since = None;
        let limit = probation?.limit;
        let ends = self.began + limit;
        let gives_up = self.began + limit * 2;
        wake_up.at([ends, gives_up].into_iter().find(|at| now < *at));
        let cause = match shortfall {
            Shortfall::Final(cause) => cause,
            Shortfall::MayPass(cause) if ends <= now => format!("after {limit}, {cause}"),
            Shortfall::MayPass(_) => return None,
        };
        Some(EditFailure { cause, is_last_attempt: gives_up <= now })
    }

    /// Whether everything that should run is served by its newest definition.
    pub(crate) fn all_groups_run(
        &self,
        scene: Scene<'_>,
        delays: Delays<'_>,
        record: &Record,
    ) -> bool {
        self.shortfall(scene, delays, record, None).is_none()
    }

    /// Without a probation, all groups count.
    fn shortfall(
        &self,
        scene: Scene<'_>,
        delays: Delays<'_>,
        record: &Record,
        probation: Option<&Probation>,
    ) -> Option<Shortfall> {
        if record.intents.cluster_stopped && probation.is_none() {
            return Some(Shortfall::MayPass("the cluster is stopped".to_owned()));
        }
        // A maintenance ends a probation, but shows nothing about the new definition.
        let is_exempt = |id: &GroupId| {
            record.intents.stops(id) || (probation.is_some() && record.intents.in_maintenance(id))
        };
        // A group that was down before the edit excuses none that the edit has tied to it.
        let was_up = |id: &GroupId| {
            scene.cluster.group(id).is_none()
                || probation.is_none_or(|probation| probation.groups.contains(id))
        };
        let exempt = with_dependents(scene.cluster, |id| is_exempt(id) && was_up(id));
        // A group that runs without serving anybody can still show that the edit does not start.
        let refuses_edit = |id: &GroupId| {
            let report = record.owner(id).and_then(|owner| scene.last_report(owner));
            report.and_then(|report| report.groups.get(id)?.held_edit()).is_some()
        };
        let watched = scene.cluster.groups.iter().filter(|group| {
            !exempt.contains(&group.id) && (was_up(&group.id) || refuses_edit(&group.id))
        });
        let of_groups =
            watched.filter_map(|group| self.group_shortfall(scene, delays, record, group));

        let rollouts = record.rollouts.iter().filter(|(id, _)| !is_exempt(id));
        let of_services = rollouts.filter_map(|(id, rollout)| {
            let mut outdated_nodes = rollout.earlier.keys();
            let outdated = outdated_nodes.find(|node| scene.is_reachable(node))?;
            let cause = match delays.runs.rollout_waits_for(id) {
                Some(node) => format!("the new definition of {id} does not work on {node}"),
                None => format!("{id} still has its earlier definition on {outdated}"),
            };
            Some(Shortfall::MayPass(cause))
        });

        // The first final shortfall, or else the first of all.
        let shortfalls = of_groups.chain(of_services);
        shortfalls.min_by_key(|shortfall| matches!(shortfall, Shortfall::MayPass(_)))
    }

    fn group_shortfall(
        &self,
        scene: Scene<'_>,
        delays: Delays<'_>,
        record: &Record,
        group: &Group,
    ) -> Option<Shortfall> {
        let id = &group.id;
        let Some(owner) = record.owner(id) else {
            let cause = match delays.last.choice(id) {
                Some(choice) => format!("group {id} runs nowhere: {}", choice.reason),
                None => format!("group {id} runs nowhere"),
            };
            let has_failed =
                record.failures.contains_key(id) && delays.failures.retry_at(id).is_some();
            return Some(if has_failed {
                Shortfall::Final(cause)
            } else {
                Shortfall::MayPass(cause)
            });
        };

        let report = scene.last_report(owner).filter(|report| report.applied >= self.stamp);
        let state = report.and_then(|report| report.groups.get(id));
        if let Some(why) = state.and_then(|state| state.held_edit()) {
            return Some(Shortfall::Final(format!("group {id} cannot start on {owner}: {why}")));
        }
        let has_taken_edit = state.is_some_and(|state| !state.redefining);
        let why = match why_unserved(scene, record, group) {
            Some(why) => why,
            None if has_taken_edit => return None,
            None => "it has not taken the edit".to_owned(),
        };
        Some(Shortfall::MayPass(format!("group {id} is not served on {owner}: {why}")))
    }
}

/// The selected groups and services, and the groups that cannot run without them.
fn with_dependents(cluster: &Cluster, selects: impl Fn(&GroupId) -> bool) -> SortedSet<&GroupId> {
    let all = cluster.all_groups().map(|group| &group.id);
    let mut found = SortedSet::from_iter(all.filter(|id| selects(id)));
    while let Some(dependent) = cluster.groups.iter().find(|group| {
        !found.contains(&group.id) && found.iter().any(|base| depends_on(group, base))
    }) {
        found.insert(&dependent.id);
    }
    found
}

fn depends_on(group: &Group, base: &GroupId) -> bool {
    let name = base.as_str();
    group.runs_with.contains(base)
        || group.starts_after.contains(base)
        || (group.stops_on_need_failure && group.needs.iter().any(|need| need == name))
        || group.follow.as_ref().is_some_and(|follow| follow.service.as_str() == name)
}
