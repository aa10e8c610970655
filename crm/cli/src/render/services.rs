//! Services with roles: which node holds which role, and whether that report is old.

use super::table::table;
use crate::output::{Output, Tone};
use crm_api::replication::{bytes, rollback, state_with_progress};
use crm_api::{Annotations, server_settings};
use crm_core::data::status::{GroupStatus, ManagedStatus, RoleAnswer, ServiceStatus, Status};
use crm_core::types::id::{NodeId, ServiceId};
use crm_core::types::time::Span;

/// Renders one line for each reachable node, below the groups.
pub(super) fn draw(status: &Status, background: &Annotations, output: &Output) -> String {
    let mut answers = Vec::new();
    let mut rows = Vec::new();
    for service in &status.services {
        if service.answers.is_empty() {
            answers.push(None);
            let text = "no node has reported its role yet";
            rows.push([service.id.as_str(), "-", "unknown", "", text].map(str::to_owned).to_vec());
        }
        for (node, answer) in &service.answers {
            answers.push(Some(answer));
            rows.push(vec![
                service.id.to_string(),
                node.to_string(),
                role(service, answer).to_owned(),
                answer.since.filter(|_| answer.role.is_some()).map(ago).unwrap_or_default(),
                service.managed.as_ref().map_or_else(
                    || words(answer),
                    |all| server_state(&service.id, all, node, background),
                ),
            ]);
        }
    }
    if rows.is_empty() {
        return String::new();
    }
    let table = table(&["SERVICE", "NODE", "ROLE", "FOR", ""], &rows, |row, column, cell| {
        let answer = answers.get(row).copied().flatten();
        let tone = match answer {
            Some(answer) if answer.role.is_some() && answer.problem.is_none() => Tone::Good,
            _ => Tone::Warn,
        };
        if column == 2 { output.tone(tone, cell) } else { cell.to_owned() }
    });
    format!("\n{table}")
}

fn server_state(
    id: &ServiceId,
    service: &ManagedStatus,
    node: &NodeId,
    background: &Annotations,
) -> String {
    let is_pending =
        server_settings::report(service, node).is_some_and(|it| !it.pending_restart.is_empty());
    state_with_progress(id, service, node, background)
        + if is_pending { ", pending restart" } else { "" }
}

fn role<'a>(service: &ServiceStatus, answer: &'a RoleAnswer) -> &'a str {
    answer.role.as_deref().unwrap_or(if service.managed.is_some() { "-" } else { "unknown" })
}

/// All that is known of a managed service.
pub(crate) fn managed(service: &ServiceStatus, background: &Annotations) -> String {
    let (Some(all), id) = (&service.managed, &service.id) else { return String::new() };
    let (sync, max_lag) = (all.sync.as_str(), bytes(all.max_lag));
    let mut text = match all.copies.values().any(|copy| !copy.can_be_renewed()) {
        true => format!("service {id}: sync {sync}, ranked by score\n"),
        false => format!(
            "service {id}: sync {sync}, max_lag {max_lag}, max_lag_age {}\n",
            all.max_lag_age
        ),
    };
    let mut rows = Vec::new();
    let mut notes = Vec::new();
    for node in &all.nodes {
        let copy = all.copies.get(node).cloned().unwrap_or_default();
        let dash = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        rows.push(vec![
            node.to_string(),
            service.answers.get(node).map_or("unknown", |answer| role(service, answer)).to_owned(),
            dash(copy.timeline.map(|timeline| timeline.to_string())),
            dash(copy.position.or(copy.stopped_at).map(|position| position.to_string())),
            server_state(id, all, node, background),
        ]);
        notes.extend(copy.problem.iter().chain(&copy.unfit).map(|why| format!("{node}: {why}")));
        if copy.lost > 0 {
            notes.push(format!(
                "{node}: keeps {} lost transactions; `crm service lost {id}` there lists them",
                copy.lost
            ));
        }
        if copy.cancelled > 0 {
            notes.push(format!(
                "{node}: clients cancelled {} commits that waited for a standby",
                copy.cancelled
            ));
        }
    }
    text += &table(&["NODE", "ROLE", "TIMELINE", "POSITION", "STATE"], &rows, |_, _, cell| {
        cell.to_owned()
    });
    notes.extend(server_settings::notes(all));
    let run = all.ledger.as_ref().and_then(|ledger| ledger.restart_run.as_ref());
    let step = run.and_then(|run| run.present_step());
    notes.extend(step.map(|step| format!("`crm service restart` is at this step: {step}")));
    notes.extend(rollback(id, all).into_iter().flat_map(|(what, choices)| [what, choices]));
    match &all.ledger {
        None => notes.push(format!(
            "it is not set up: run `crm service init {id}` on the node that has the data"
        )),
        Some(ledger) => notes.extend(ledger.promotions.iter().rev().take(3).map(|one| {
            let from = one.fork.map(|fork| format!(", promoted at {fork}")).unwrap_or_default();
            format!("timeline {}: written by {}{from}", one.timeline, one.node)
        })),
    }
    text.extend(notes.iter().map(|note| format!("  {note}\n")));
    text
}

/// The remark that is printed beside the role.
fn words(answer: &RoleAnswer) -> String {
    match (&answer.problem, &answer.role, &answer.lag) {
        (Some(problem), Some(_), _) => format!("not confirmed since: {problem}"),
        (Some(problem), None, _) => problem.clone(),
        (None, _, Some(lag)) => format!("lag {lag}"),
        (None, _, None) => String::new(),
    }
}

/// Which role a group follows, and who holds it. For the group of a managed service, that service.
pub(super) fn followed(group: &GroupStatus, status: &Status, background: &Annotations) -> String {
    let own = status.services.iter().find(|service| service.id.as_str() == group.id.as_str());
    let Some(follow) = &group.follows else {
        return own.map(|it| managed(it, background)).unwrap_or_default();
    };
    let service = status.services.iter().find(|service| service.id == follow.service);
    let holders = |role: &str| {
        let roles = service.into_iter().flat_map(|service| &service.roles);
        let nodes: Vec<&str> =
            roles.filter(|(_, held)| *held == role).map(|(node, _)| node.as_str()).collect();
        if nodes.is_empty() { "nobody".to_owned() } else { nodes.join(" and ") }
    };
    let mut text = format!(
        "  it follows the role {} of service {}, held by {}",
        follow.role,
        follow.service,
        holders(&follow.role)
    );
    if let Some(otherwise) = &follow.otherwise {
        text.push_str(&format!("; otherwise {otherwise}, held by {}", holders(otherwise)));
    }
    text.push('\n');
    text
}

/// Whole units are enough.
fn ago(span: Span) -> String {
    let seconds = span.as_micros() / 1_000_000;
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3_600 => format!("{} min", seconds / 60),
        3_600..86_400 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
