//! What is unsafe in the configuration in force. An older version may have accepted what `crm check` refuses now.

use super::{ClusterProblem, NAMED, ProblemKind};
use crate::formatting::names;
use crm_core::data::status::Status;
use crm_core::model::ConfigRisk;

/// Many risks with the same reason and the same remedy share a line.
pub(super) fn problems(status: &Status) -> impl Iterator<Item = ClusterProblem> {
    status.config_risks.iter().filter_map(|risk| {
        let ConfigRisk { line, what, why, help } = risk;
        let is_alike = |other: &&ConfigRisk| (&other.why, &other.help) == (why, help);
        let alike = Vec::from_iter(status.config_risks.iter().filter(is_alike));
        let place = match alike.len() {
            ..NAMED => format!("line {line}"),
            _ if alike.first() != Some(&risk) => return None,
            _ => {
                let lines = Vec::from_iter(alike.iter().map(|other| other.line));
                format!("lines {}", names(&lines, 2 * NAMED))
            }
        };

        let change = format!("change {place} of cluster.yaml and run `crm apply`");
        let next = if help.is_empty() { change } else { format!("{change}: {help}") };
        let kind = ProblemKind::ConfigRisk { finding: what.clone() };
        Some(ClusterProblem::new(kind).why(why).next(next))
    })
}
