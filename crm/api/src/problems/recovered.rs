//! Outages that are over. The status lists them for an operator who was paged.

use super::{ClusterProblem, ProblemInput, ProblemKind};
use crate::Interruption;
use crate::served::is_served;
use crm_core::data::status::GroupStatus;
use crm_core::data::status::event::RestartCount;
use std::time::Duration;

/// How long a repaired fault is shown.
const SHOWN: Duration = Duration::from_secs(3600);
/// A shorter time would be rounded to none.
const SHORTEST: Duration = Duration::from_millis(100);
/// `crm events` has the others.
const LINES_MAX: usize = 3;

pub(super) fn problems(seen: ProblemInput<'_>) -> Vec<ClusterProblem> {
    let served = seen.status.groups.iter().filter(|group| is_served(group, seen.status));
    let mut recent: Vec<&Interruption> = served
        .filter(|group| is_history_current(group, seen))
        .filter_map(|group| seen.background.recovered.get(&group.id))
        .filter(|past| past.ended.is_some_and(|ended| seen.now.saturating_sub(ended) < SHOWN))
        .collect();
    recent.sort_by_key(|past| std::cmp::Reverse(past.ended));
    let mut lines = Vec::new();
    while let Some(newest) = recent.first().copied().filter(|_| lines.len() < LINES_MAX) {
        let (same, others): (Vec<_>, _) = recent
            .into_iter()
            .partition(|past| past.from == newest.from && past.account() == newest.account());
        lines.extend(line(newest, &same, seen));
        recent = others;
    }
    lines
}

/// A node that has just returned may not have fetched the last takeover yet.
fn is_history_current(group: &GroupStatus, seen: ProblemInput<'_>) -> bool {
    let runs = seen.background.last_runs.get(&group.id).into_iter().flatten();
    let last = runs.max_by_key(|(_, run)| run.since);
    last.is_none_or(|(node, _)| Some(node) == group.owner.as_ref())
}

fn line(
    newest: &Interruption,
    same: &[&Interruption],
    seen: ProblemInput<'_>,
) -> Option<ClusterProblem> {
    let now = seen.now;
    let from = newest.from.as_ref().filter(|_| newest.to.is_some())?;
    let mut groups: Vec<_> = same.iter().map(|past| past.group.clone()).collect();
    groups.sort();
    let longest = same.iter().max_by_key(|past| past.lasted(now))?;
    let millis = u64::try_from(longest.lasted(now).max(SHORTEST).as_millis()).ok()?;
    let are_alike = same.iter().all(|past| past.length(now) == longest.length(now));
    let bound = if are_alike { longest.bound() } else { "up to " };
    let began = crate::rfc3339(longest.began);
    let kind = ProblemKind::GroupRecovered { groups: groups.clone(), millis, began, bound };

    let restarts = newest.restart.filter(|_| newest.to == newest.from && newest.command.is_none());
    let why = newest.account() + &restarts.map(restarts_left).unwrap_or_default();
    let group = seen.status.groups.iter().find(|group| group.id == newest.group)?;
    let is_excluded = group.verdicts.iter().any(|it| it.node == *from && !it.possible);
    let next = match is_excluded {
        true => format!("`crm why {}` shows what keeps it off {from}", group.id),
        false if newest.failed_start.is_some() || newest.command.is_some() => {
            format!("make sure that the cause is gone; `crm why {}` has the steps", group.id)
        }
        false => format!("no command is needed for this; look for the cause in the logs of {from}"),
    };
    let problem = ClusterProblem::new(kind).why(why).next(next);
    Some(ClusterProblem { groups, ..problem }.since(longest.ended, now))
}

/// Describes the effect of the next crash.
fn restarts_left(RestartCount { number, allowed, window }: RestartCount) -> String {
    format!(
        "; that was restart {number} of {allowed} allowed within {window}, after which a crash stops the group on that node"
    )
}
