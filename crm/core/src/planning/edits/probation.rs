//! Watches the groups after an edit: notes that all of them run, or finds that an edit on probation
//! has failed (R42).

use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::data::revision::Probation;
use crate::data::status::NeedState;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::planning::Planner;
use crate::planning::moves::planned_moves::holder;
use crate::types::id::{GroupId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedSet;

/// How long a new definition must work without a break, to pass a probation or the first node of a
/// rollout.
pub(crate) const TRIAL: Span = Span::secs(10);
/// The same where less depends on it. A program with a wrong option often exits within this time.
pub(crate) const SHORT_TRIAL: Span = Span::secs(2);

/// A probation with a short limit shortens the trial, so that the edit can pass in time.
pub(crate) fn trial(record: &Record) -> Span {
    record.probation.as_ref().map_or(TRIAL, |probation| TRIAL.min(Span(probation.limit.0 / 3)))
}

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

impl Planner {
    pub(crate) fn watch_revision(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
    ) -> Option<EditFailure> {
        let (now, current, cluster) = (view.env.now, view.record()?, view.env.config.as_ref()?);
        let (number, ran) = match next.revision() {
            Some(revision) => (revision.number, revision.ran),
            None => (0, true),
        };
        if current.config.digest != next.config.digest || (ran && next.probation.is_none()) {
            return None;
        }
        if self.revision.number != number || self.revision.stamp == Stamp::default() {
            self.revision =
                RevisionWatch { number, stamp: current.stamp, began: now, served_since: None };
        }

        let probation = next.probation.as_deref();
        let shortfall = self.shortfall(view, local, next, cluster, probation);
        let Some(shortfall) = shortfall else {
            let stable = if probation.is_some() { trial(next) } else { SHORT_TRIAL };
            let due = *self.revision.served_since.get_or_insert(now) + stable;
            if now < due {
                self.plan_again_at(Some(due));
            } else {
                next.probation = None;
                next.revision_mut()?.ran = self.all_groups_run(view, local, next, cluster);
            }
            return None;
        };

        self.revision.served_since = None;
        let limit = probation?.limit;
        let ends = self.revision.began + limit;
        let gives_up = self.revision.began + limit * 2;
        self.plan_again_at([ends, gives_up].into_iter().find(|at| now < *at));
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
        view: View<'_>,
        local: &LocalGroups,
        record: &Record,
        cluster: &Cluster,
    ) -> bool {
        self.shortfall(view, local, record, cluster, None).is_none()
    }

    /// Without a probation, all groups count.
    fn shortfall(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        record: &Record,
        cluster: &Cluster,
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
            cluster.group(id).is_none()
                || probation.is_none_or(|probation| probation.groups.contains(id))
        };
        let exempt = with_dependents(cluster, |id| is_exempt(id) && was_up(id));
        // A group that runs without serving anybody can still show that the edit does not start.
        let refuses_edit = |id: &GroupId| {
            let report = record.owner(id).and_then(|owner| local.last_report(view, owner));
            report.and_then(|report| report.groups.get(id)?.held_edit()).is_some()
        };
        let watched = cluster.groups.iter().filter(|group| {
            !exempt.contains(&group.id) && (was_up(&group.id) || refuses_edit(&group.id))
        });
        let of_groups =
            watched.filter_map(|group| self.group_shortfall(view, local, record, group));

        let rollouts = record.rollouts.iter().filter(|(id, _)| !is_exempt(id));
        let of_services = rollouts.filter_map(|(id, rollout)| {
            let mut outdated_nodes = rollout.earlier.keys();
            let outdated = outdated_nodes.find(|node| view.members.is_reachable(view.env, node))?;
            let cause = match self.rollout_waits_for(id) {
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
        view: View<'_>,
        local: &LocalGroups,
        record: &Record,
        group: &Group,
    ) -> Option<Shortfall> {
        let id = &group.id;
        let Some(owner) = record.owner(id) else {
            let cause = match self.choice(id) {
                Some(choice) => format!("group {id} runs nowhere: {}", choice.reason),
                None => format!("group {id} runs nowhere"),
            };
            let has_failed = record.failures.contains_key(id) && self.retry_at(id).is_some();
            return Some(if has_failed {
                Shortfall::Final(cause)
            } else {
                Shortfall::MayPass(cause)
            });
        };

        let report =
            local.last_report(view, owner).filter(|report| report.applied >= self.revision.stamp);
        let state = report.and_then(|report| report.groups.get(id));
        if let Some(why) = state.and_then(|state| state.held_edit()) {
            return Some(Shortfall::Final(format!("group {id} cannot start on {owner}: {why}")));
        }
        let has_taken_edit = state.is_some_and(|state| !state.redefining);
        let why = match why_unserved(view, local, record, group) {
            Some(why) => why,
            None if has_taken_edit => return None,
            None => "it has not taken the edit".to_owned(),
        };
        Some(Shortfall::MayPass(format!("group {id} is not served on {owner}: {why}")))
    }
}

/// `None` if the group's clients get an answer, as far as its owner knows.
pub(crate) fn why_unserved(
    view: View<'_>,
    local: &LocalGroups,
    record: &Record,
    group: &Group,
) -> Option<String> {
    let Some(owner) = holder(record, &group.id) else { return Some("it is stopping".to_owned()) };
    let is_reachable = view.members.is_reachable(view.env, owner);
    let report = if is_reachable { local.last_report(view, owner) } else { None };
    let state = report.and_then(|report| report.groups.get(&group.id));
    let (Some(report), Some(state)) = (report, state) else {
        return Some("that node does not report".to_owned());
    };

    if state.phase != GroupPhase::Running {
        return Some(state.reason.clone().unwrap_or_else(|| "it has not started".to_owned()));
    }
    if let Some(fault) = &state.check_fault
        && fault.health.is_failing()
    {
        return Some(format!("the check of {} {}", fault.resource, fault.health));
    }
    if let Some(why) = &state.frozen {
        return Some(why.clone());
    }
    for name in &group.needs {
        if !record.intents.stops(&name.as_str().into())
            && let Some(need) = report.needs.get(name)
            && need.state == NeedState::Failed
            && let Some(unmet) = need.unmet(name)
        {
            return Some(format!("that node {unmet}"));
        }
    }
    None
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
