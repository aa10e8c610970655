//! The problems of the cluster, one line each.

use crate::local_time;
use crate::output::{Output, Tone};
use crm_api::{ClusterProblem, Gravity, ProblemKind, moment};

/// Lines at most: what is beyond is counted.
const LINES_MAX: usize = 14;

pub(crate) fn draw(cluster: &str, problems: &[ClusterProblem], output: &Output) -> String {
    if problems.is_empty() {
        return output.tone(Tone::Good, &format!("cluster {cluster} has no problems")) + "\n";
    }
    let problems = crm_api::by_cause(problems);
    let problems = merged(&problems);
    let shown = if problems.len() > LINES_MAX { LINES_MAX - 1 } else { problems.len() };
    let mut text = String::new();
    for (index, (problem, others)) in problems.iter().enumerate().take(shown) {
        let above = problems.iter().take(index).map(|(other, _)| *other);
        let problem = &without_repeated_advice(problem, above);
        let code = output.tone(Tone::Faint, &format!("[{}]", problem.kind.code()));
        text.push_str(&format!("{}{others} {code}\n", marked_line(problem, output)));
    }
    if problems.len() > shown {
        let more = problems.len() - shown;
        text.push_str(&format!("      and {more} more: `crm status --json` has them all\n"));
    }
    text
}

/// The problems that follow from a lost quorum all have its long advice.
fn without_repeated_advice<'a>(
    problem: &ClusterProblem,
    mut above: impl Iterator<Item = &'a ClusterProblem>,
) -> ClusterProblem {
    let has_it = |other: &ClusterProblem| {
        matches!(other.kind, ProblemKind::NoQuorum { .. }) && other.next == problem.next
    };
    match above.any(has_it) {
        true => ClusterProblem { next: "restore the quorum (above)".to_owned(), ..problem.clone() },
        false => problem.clone(),
    }
}

/// The problems, of which those that many groups share appear once, with a note about the others.
pub(crate) fn merged<'a>(
    problems: impl IntoIterator<Item = &'a ClusterProblem>,
) -> Vec<(&'a ClusterProblem, String)> {
    super::repeats::merged(problems, |problem| {
        let ClusterProblem { gravity, what, why, next, groups, .. } = problem;
        let [group] = &groups[..] else { return None };
        Some((group, format!("{gravity:?} {what}: {why}: {next}")))
    })
}

/// The problem's line after `DOWN`, `RISK` or `NOTE`.
pub(crate) fn marked_line(problem: &ClusterProblem, output: &Output) -> String {
    format!("{} {}", mark(problem.gravity, output), line(problem))
}

/// The problem in one line, since when by the reader's clock.
pub(crate) fn line(problem: &ClusterProblem) -> String {
    let since = problem.since.as_deref().and_then(moment).map(local_time::local);
    let ProblemKind::GroupRecovered { began, .. } = &problem.kind else {
        return problem.line(since.as_deref());
    };
    let began = moment(began).map(local_time::local).unwrap_or_default();
    let why = format!("at {began}, {}", problem.why);
    ClusterProblem { why, ..problem.clone() }.line(since.as_deref())
}

/// Says the same without colours.
fn mark(gravity: Gravity, output: &Output) -> String {
    match gravity {
        Gravity::Down => output.tone(Tone::Bad, "DOWN "),
        Gravity::Risk => output.tone(Tone::Warn, "RISK "),
        Gravity::Note => output.tone(Tone::Faint, "NOTE "),
    }
}
