//! The everywhere services and the named checks, with their state on each node.

use super::table::table;
use crate::output::{Output, Tone};
use crm_api::formatting::{clause, names};
use crm_api::{ClusterProblem, ProblemKind, Snapshot};
use crm_core::data::packet::GroupPhase;
use crm_core::data::status::{GroupStatus, NeedReport, NeedState, NeedStatus, Status};

const REASON_CHARS: usize = 70;
/// Names of groups in one cell.
const GROUPS_NAMED: usize = 3;

/// Two tables below the groups.
pub(super) fn draw(status: &Status, output: &Output) -> String {
    draw_table("SERVICE", &status.everywhere, output) + &draw_table("CHECK", &status.checks, output)
}

fn draw_table(title: &str, needs: &[NeedStatus], output: &Output) -> String {
    let lines = needs.iter().flat_map(|need| need.nodes.iter().map(move |line| (need, line)));
    let (states, rows): (Vec<NeedState>, Vec<Vec<String>>) = lines
        .map(|(need, (node, report))| {
            let (groups, state) = (names(&need.needed_by, GROUPS_NAMED), word(report).to_owned());
            let is_stopped = report.phase == Some(GroupPhase::Stopped);
            let reason =
                if is_stopped { String::new() } else { clause(&report.reason, REASON_CHARS) };
            (report.state, vec![need.name.clone(), node.to_string(), state, groups, reason])
        })
        .unzip();
    if rows.is_empty() {
        return String::new();
    }
    let table = table(&[title, "NODE", "STATE", "NEEDED BY", ""], &rows, |row, column, cell| {
        let tone = match states.get(row) {
            Some(NeedState::Healthy) => Tone::Good,
            Some(NeedState::Failed) => Tone::Bad,
            _ => Tone::Warn,
        };
        if column == 2 { output.tone(tone, cell) } else { cell.to_owned() }
    });
    format!("\n{table}")
}

fn word(report: &NeedReport) -> &'static str {
    match (report.state, report.phase) {
        (NeedState::Healthy, None) => "passing",
        (NeedState::Failed, None) => "failing",
        (NeedState::Failed, Some(GroupPhase::Running)) => "failed",
        (_, Some(phase)) => crate::group_state::phase(phase),
        (_, None) => "unknown",
    }
}

/// For `crm why`: what a group needs, and where each is healthy.
pub(super) fn of_group(group: &GroupStatus, status: &Status) -> String {
    let all = status.everywhere.iter().chain(&status.checks);
    let lines = all.filter(|need| group.needs.contains(&need.name)).map(|need| {
        let states = need.nodes.iter().map(|(node, it)| format!("{} on {node}", word(it)));
        format!("  it needs {}: {}\n", need.name, states.collect::<Vec<_>>().join(", "))
    });
    lines.collect()
}

/// `crm why` for a service or a check: its state on each node with the whole reason, and its problems.
pub(crate) fn why(need: &NeedStatus, snapshot: &Snapshot, output: &Output) -> String {
    let (name, status) = (&need.name, &snapshot.status);
    let kind = if status.checks.iter().any(|it| it.name == *name) { "check" } else { "service" };
    let mut text = format!("{}\n", output.tone(Tone::Strong, &format!("{kind} {name}")));
    for (node, report) in &need.nodes {
        let reason = if report.wavering { "its last probe failed" } else { &report.reason };
        let colon = if reason.is_empty() { "" } else { ": " };
        text.push_str(&format!("  {} on {node}{colon}{reason}\n", word(report)));
    }
    for group in status.groups.iter().filter(|group| need.needed_by.contains(&group.id)) {
        let place = group.owner.as_ref().map_or("no node", |owner| owner.as_str());
        text.push_str(&format!("  it is needed by {}, which is on {place}\n", group.id));
    }
    if !status.complete {
        text.push_str("  (this node knows only itself: no coordinator answers)\n");
    }
    let problems = snapshot.problems();
    let own = problems.iter().filter(|problem| concerns(problem, name));
    super::why::section(&mut text, "problem", own.map(super::problems::line));
    text
}

fn concerns(problem: &ClusterProblem, need: &str) -> bool {
    match &problem.kind {
        ProblemKind::ServiceUnhealthy { service, .. }
        | ProblemKind::ServiceStopped { service }
        | ProblemKind::ServiceRestarting { service, .. } => service.as_str() == need,
        ProblemKind::NodeCheckFailed { check, .. }
        | ProblemKind::NodeCheckUnknown { check, .. } => check == need,
        ProblemKind::NeedsUnmet { needs, .. } => needs.iter().any(|it| it == need),
        ProblemKind::ClusterStopped => true,
        _ => false,
    }
}
