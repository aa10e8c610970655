//! Settings of a managed service that are not in force, wait for a restart, or differ between its nodes.

use super::{ClusterProblem, ProblemKind, WHY_CHARS};
use crate::formatting::clause;
use crate::server_settings::{differences, reports};
use crm_collections::SortedSet;
use crm_core::data::status::Status;

pub(super) fn problems(status: &Status) -> Vec<ClusterProblem> {
    let mut all = Vec::new();
    for service in status.services.iter().filter(|_| status.complete) {
        let (Some(managed), id) = (&service.managed, &service.id) else { continue };
        let (mut nodes, mut pending) = (Vec::new(), SortedSet::new());
        for (node, report) in reports(managed) {
            if let Some(why) = &report.fault {
                let kind = ProblemKind::SettingsRefused { service: id.clone(), node: node.clone() };
                let next = "correct what the message names, then `crm apply`";
                all.push(
                    ClusterProblem::new(kind).node(node).why(clause(why, WHY_CHARS)).next(next),
                );
            }
            if !report.overridden.is_empty() {
                let settings = report.overridden.keys().cloned().collect();
                let kind = ProblemKind::SettingsOverridden {
                    service: id.clone(),
                    node: node.clone(),
                    settings,
                };
                let places: SortedSet<&str> =
                    report.overridden.values().map(String::as_str).collect();
                let why = format!("another value is in {}", Vec::from_iter(places).join(" and "));
                let next = "remove it there, for example with `ALTER SYSTEM RESET`, and reload that server";
                all.push(ClusterProblem::new(kind).node(node).why(why).next(next));
            }
            nodes.extend((!report.pending_restart.is_empty()).then(|| node.clone()));
            pending.extend(report.pending_restart.iter().cloned());
        }
        if !nodes.is_empty() {
            let settings = Vec::from_iter(pending);
            let why = clause(&format!("for {}", settings.join(", ")), WHY_CHARS);
            let kind = ProblemKind::PendingRestart { service: id.clone(), nodes, settings };
            all.push(
                ClusterProblem::new(kind)
                    .why(why)
                    .next(format!("`crm service restart {id} --pending`")),
            );
        }
        let settings: Vec<String> = differences(managed).into_keys().collect();
        if !settings.is_empty() {
            let next = format!(
                "`crm service status {id}`; make them equal, in `settings` or in the files"
            );
            all.push(
                ClusterProblem::new(ProblemKind::SettingsDiffer { service: id.clone(), settings })
                    .next(next),
            );
        }
    }
    all
}
