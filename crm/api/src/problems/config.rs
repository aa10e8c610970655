//! What is unsafe in the configuration in force. An older version may have accepted what `crm check` refuses now.

use super::{ClusterProblem, ProblemKind};
use crm_core::data::status::Status;
use crm_core::model::ConfigRisk;

pub(super) fn problems(status: &Status) -> impl Iterator<Item = ClusterProblem> {
    status.config_risks.iter().map(|ConfigRisk { line, what, why, help }| {
        let change = format!("change line {line} of cluster.yaml and run `crm apply`");
        let next = if help.is_empty() { change } else { format!("{change}: {help}") };
        ClusterProblem::new(ProblemKind::ConfigRisk { finding: what.clone() }).why(why).next(next)
    })
}
