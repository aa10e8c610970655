//! Everything about one group. A long reason stands once, under the failures.

use super::problems::line;
use super::table::table;
use crate::group_state::{GroupState, is_running, other_copies};
use crate::local_time;
use crate::output::{Output, Tone};
use crm_api::formatting::clause;
use crm_api::{
    ClusterProblem, Gravity, Interruption, OutageLog, ProblemKind, Snapshot, degradations,
    is_served, runs,
};
use crm_core::data::readiness::Readiness;
use crm_core::data::stale_mark::mark_reason;
use crm_core::data::status::{
    Decision, Exclusion, GroupStatus, NodeState, Obstacle, Reason, ResourcePhase, Status,
};
use crm_core::types::id::NodeId;
use std::time::Duration;

/// The length to which a long reason is cut where it is only mentioned.
const MENTIONED_CHARS: usize = 100;

pub(crate) fn draw(
    group: &GroupStatus,
    address: Option<&str>,
    snapshot: &Snapshot,
    outages: &OutageLog,
    verbose: bool,
    output: &Output,
) -> String {
    let short = |text: &str| mention(group, text);
    let state = GroupState::of(group, &snapshot.status);
    let problems = snapshot.problems();
    // Since this node lost sight of the group, the history shows an outage of the node and not of
    // the group.
    let is_out_of_sight = problems
        .iter()
        .any(|it| matches!(&it.kind, ProblemKind::GroupOutOfSight(all) if all.contains(&group.id)));
    let copies = other_copies(group, &snapshot.status);
    let place = match &group.owner {
        Some(owner) if is_out_of_sight => {
            format!("{}: unknown; it last ran on {owner}, and probably still does", group.id)
        }
        Some(owner) if state == GroupState::Unknown && copies.is_none() => {
            format!("{}: {}", group.id, not_heard(owner, &snapshot.status))
        }
        Some(owner) => format!("{}: {} on {owner}", group.id, state.word()),
        None => format!("{}: {}", group.id, state.word()),
    };
    let place = place + &copies.map(|it| format!("; another copy: {it}")).unwrap_or_default();
    let mut text = format!("{}\n", output.tone(Tone::Strong, &place));
    text.push_str(&format!(
        "  {}\n",
        short(&super::groups::reason(group, &snapshot.status, &snapshot.background))
    ));
    text.extend(address.map(|address| format!("  address: {address}\n")));
    text.push_str(&how_it_came(group, &snapshot.status, outages));
    text.push_str(&super::services::followed(group, &snapshot.status, &snapshot.background));
    text.push_str(&super::needs::of_group(group, &snapshot.status));
    if !snapshot.status.complete {
        text.push_str("  (this node knows only itself: no coordinator answers)\n");
    }
    if let Some(time) = super::status::takeover_time(group, &snapshot.status) {
        text.push_str(&format!("  takeover: {time}\n"));
    }
    if let Some(node) = &group.pinned_to {
        text.push_str(&format!("  an operator sends it to {node}\n"));
    }
    let own = problems.iter().filter(|problem| concerns(problem, group));
    section(&mut text, "problem", own.map(|problem| line(&after_why(problem))));
    section(
        &mut text,
        "interruptions, newest last",
        outages
            .of(&group.id)
            .filter(|past| {
                past.ended.is_some() || !is_served(group, &snapshot.status) && !is_out_of_sight
            })
            .map(|past| interruption(past, snapshot.now, &short)),
    );
    // During maintenance, an outage is counted only when it is handled.
    let is_uncounted = !runs(group, &snapshot.status) && snapshot.status.in_maintenance(&group.id);
    let availability = snapshot
        .background
        .availability
        .get(&group.id)
        .filter(|_| !is_out_of_sight && !is_uncounted);
    section(&mut text, "availability", availability.into_iter().flat_map(|it| it.lines()));
    if !group.verdicts.is_empty() {
        let rows: Vec<Vec<String>> = group
            .verdicts
            .iter()
            .map(|verdict| {
                let unready = group.readiness.get(&verdict.node).and_then(Readiness::obstacle);
                let can = match (verdict.possible, unready) {
                    (false, _) => "no",
                    (true, Some(_)) => "not ready",
                    (true, None) => "yes",
                };
                vec![verdict.node.to_string(), can.to_owned(), short(&verdict.reason)]
            })
            .collect();
        text.push('\n');
        text.push_str(&table(&["NODE", "COULD RUN IT", "BECAUSE"], &rows, |_, _, cell| {
            cell.to_owned()
        }));
    }
    // Passing the checks says little about a node that has just failed, or whose copy is stale.
    let is_ruled_out = |node: &NodeId| {
        let exclusions = group.verdicts.iter().filter_map(|it| it.exclusion.as_ref());
        exclusions.filter(|it| it.node == *node).any(|it| {
            matches!(
                it.obstacle,
                Obstacle::Failed { .. } | Obstacle::ExternalFault { .. } | Obstacle::Stale { .. }
            )
        })
    };
    let readiness =
        group.readiness.iter().filter(|(node, it)| it.obstacle().is_some() || !is_ruled_out(node));
    let readiness = readiness.flat_map(|(node, it)| {
        let head = if it.is_ready() { format!("{node}: ready") } else { format!("{node}: {it}") };
        let evidence = crm_api::standby_evidence(group, node, snapshot);
        [head].into_iter().chain(evidence.into_iter().map(|line| format!("  {line}")))
    });
    section(&mut text, "readiness", readiness);
    section(&mut text, "failures", group.failures.iter().map(|(n, f)| format!("on {n} {f}")));
    section(
        &mut text,
        "stale until the copy has caught up",
        group.stale_marks.iter().map(|(n, r)| format!("on {n}: {}", mark_reason(r))),
    );
    section(
        &mut text,
        "not proved stopped elsewhere",
        group.elsewhere.iter().map(|(n, p)| format!("on {n}: {}", crate::group_state::phase(*p))),
    );
    if !group.resources.is_empty() {
        text.push_str(&format!("\n{}", resources(group, snapshot)));
    }
    let newest = group.decision_details.last();
    let decisions = group.decision_details.iter();
    let decisions = decisions.map(|past| decision(past, verbose, verbose || Some(past) == newest));
    section(&mut text, "decisions, newest last", decisions.map(|line| short(&line)));
    text
}

/// Whether the problem is the group's, or is a problem of the cluster or a node that explains the
/// group's.
fn concerns(problem: &ClusterProblem, group: &GroupStatus) -> bool {
    match problem.kind {
        ProblemKind::GroupStopped(_)
        | ProblemKind::FailedOnNode(_)
        | ProblemKind::RepeatedRepairs { .. } => problem.groups.contains(&group.id),
        ProblemKind::NodeIsolated(_)
        | ProblemKind::HeartbeatsDropped { .. }
        | ProblemKind::NoQuorum { .. }
        | ProblemKind::ClusterStopped
        | ProblemKind::NodeOff(_) => true,
        _ => problem.groups.contains(&group.id) && problem.gravity != Gravity::Note,
    }
}

/// Why a group that runs is on its node and not on another.
fn how_it_came(group: &GroupStatus, status: &Status, outages: &OutageLog) -> String {
    let Some(owner) = group.owner.as_ref().filter(|_| is_running(group, status)) else {
        return String::new();
    };
    let arrival = |past: &Interruption| {
        let from = past.from.as_ref().filter(|from| *from != owner)?;
        let at = local_time::local(past.ended.filter(|_| past.to.as_ref() == Some(owner))?);
        Some(format!(
            "it came to {owner} from {from} at {at}: {}",
            past.failure.as_ref().unwrap_or(&past.cause)
        ))
    };
    let decided = group.decision_details.last().and_then(|last| last.reasons.0.first());
    let after_failure = decided.and_then(|reason| match reason {
        Reason::Leaves(Exclusion {
            node, obstacle: Obstacle::Failed { group, failures }, ..
        }) => {
            let cause = failures.last().1;
            Some(format!("it is on {owner} because {group} failed on {node}: {cause}"))
        }
        _ => None,
    });
    let origin = after_failure
        .or_else(|| outages.of(&group.id).last().and_then(arrival))
        .or_else(|| decided.map(|reason| format!("it was placed on {owner}: {reason}")))
        .or_else(|| outages.of(&group.id).filter_map(arrival).last())
        .or_else(|| Some(format!("it was on {owner} before, and has no reason to move")));
    // Any further reason would be an obstacle to that move.
    let back = match group.reasons.0.as_slice() {
        [Reason::StaysAway { preferred }] if crm_api::is_safe_target(group, preferred) => {
            let command = format!("crm migrate {} {preferred}", group.id);
            Some(format!("it need not move back; `{command}` does that, with a short outage"))
        }
        _ => None,
    };
    origin.into_iter().chain(back).fold(String::new(), |text, line| text + "  " + &line + "\n")
}

/// Describes a group whose owner does not report the current state.
fn not_heard(owner: &NodeId, status: &Status) -> String {
    match status.nodes.iter().find(|node| node.id == *owner).map(|node| node.state) {
        Some(NodeState::Dead) => format!("down; {owner} ran it and is off"),
        Some(NodeState::Lost | NodeState::Unseen) => {
            format!("may be down; {owner} ran it and is silent")
        }
        _ => format!("unknown; {owner} has not reported yet"),
    }
}

/// The next step without `crm why GROUP`, which is being read.
fn after_why(problem: &ClusterProblem) -> ClusterProblem {
    let next = problem.next_after_why.as_ref().unwrap_or(&problem.next);
    ClusterProblem { next: next.clone(), ..problem.clone() }
}

/// The status contains the resource states of only one node: the local node if it owns the group or
/// has no coordinator, otherwise the coordinator. These states do not apply to a group that another
/// node owns.
fn resources(group: &GroupStatus, snapshot: &Snapshot) -> String {
    let status = &snapshot.status;
    let is_local = group.owner == status.node || !status.complete;
    let reporter = if is_local { status.node.as_ref() } else { status.coordinator.as_ref() };
    let elsewhere = group.owner.as_ref().filter(|owner| Some(*owner) != reporter);
    let has_fault = group.reasons.0.iter().any(|reason| matches!(reason, Reason::Reported { .. }));
    let degraded = degradations(group, &snapshot.background);
    let rows = group.resources.iter().map(|resource| {
        let state = match elsewhere {
            Some(_) if runs(group, status) && !has_fault => "running (as its group)",
            Some(_) => "not reported",
            None => word(resource.phase),
        };
        let fault = degraded.iter().find(|(id, ..)| **id == resource.id).map(|(_, why, _)| *why);
        let reason = resource
            .reason
            .as_deref()
            .filter(|_| elsewhere.is_none())
            .or(fault)
            .unwrap_or_default();
        [resource.id.as_str(), &resource.agent, state, reason].map(str::to_owned).to_vec()
    });
    let node = elsewhere.or(reporter).map_or("this node", NodeId::as_str);
    let heads = ["RESOURCE", "AGENT", &format!("STATE ON {node}"), ""];
    table(&heads, &rows.collect::<Vec<_>>(), |_, _, cell| cell.to_owned())
}

/// The same text, with the long reasons of failures cut down to a clause.
fn mention(group: &GroupStatus, text: &str) -> String {
    group.failure_details.values().fold(text.to_owned(), |text, failures| {
        text.replace(&failures.reason, &clause(failures.last().1, MENTIONED_CHARS))
    })
}

/// Cause, evidence, result, and how long that took.
fn interruption(past: &Interruption, now: Duration, short: &impl Fn(&str) -> String) -> String {
    let lasted = past.length(now);
    let mut text = format!("{}  {}", local_time::local(past.began), short(&past.cause));
    for evidence in &past.evidence {
        text.push_str(&format!("\n            {}", short(evidence)));
    }
    let end = match (past.ended, &past.to) {
        (Some(ended), Some(to)) => {
            let (ended, ending) = (local_time::local(ended), past.ending());
            format!("{ended}  served by {to} after {lasted} without service: {ending}")
        }
        (Some(ended), None) => {
            format!("{}  still not served after {lasted}", local_time::local(ended))
        }
        _ if past.unconfirmed => "whether it has been served since is unknown".to_owned(),
        _ => format!("no node has reported it running since, for {lasted}"),
    };
    format!("{text}\n  {end}")
}

pub(super) fn section(text: &mut String, title: &str, lines: impl Iterator<Item = String>) {
    let mut lines = lines.peekable();
    if lines.peek().is_some() {
        text.push_str(&format!("\n{title}:\n"));
    }
    for line in lines {
        text.push_str(&format!("  {line}\n"));
    }
}

fn word(phase: ResourcePhase) -> &'static str {
    match phase {
        ResourcePhase::Unknown => "unknown",
        ResourcePhase::Stopped => "stopped",
        ResourcePhase::Starting => "starting",
        ResourcePhase::Running => "running",
        ResourcePhase::Stopping => "stopping",
        ResourcePhase::Failed => "failed",
        ResourcePhase::StopFailed => "stop failed",
    }
}

/// Renders a decision with its main reason, and optionally a line of evidence for each node.
fn decision(decision: &Decision, verbose: bool, with_evidence: bool) -> String {
    let mut text = if verbose { format!("version {}: ", decision.stamp) } else { String::new() };
    text += &decision.change;
    text.extend(decision.reasons.0.first().map(|reason| format!(": {reason}")));
    if with_evidence {
        text.extend(decision.evidence.iter().map(|line| format!("\n      {line}")));
    }
    text
}
