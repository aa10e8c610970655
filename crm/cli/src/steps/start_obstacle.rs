//! Finds what keeps a group down until an operator acts, so that `crm start` does not wait in vain.

use crate::group_state::find_group;
use crm_core::data::status::{Obstacle, Status, Verdict};
use crm_core::model::Cluster;
use crm_core::types::id::GroupId;

pub(super) fn find(status: &Status, cluster: &Cluster, id: &GroupId) -> Option<String> {
    if status.cluster_stopped {
        return Some("the cluster is stopped; `crm start --all` starts it".to_owned());
    }

    // The group, and all that it cannot run without.
    let (mut needed, mut at) = (vec![id.clone()], 0);
    while let Some(name) = needed.get(at).cloned() {
        at += 1;
        let Some(group) = find_group(status, &name).filter(|it| it.owner.is_none()) else {
            continue;
        };
        if name != *id && group.stopped_by_operator {
            return Some(format!(
                "it needs {name}, which is stopped; `crm start {name}` starts it"
            ));
        }
        let is_barred = |verdict| is_lasting(status, verdict);
        if !group.verdicts.is_empty() && group.verdicts.iter().all(is_barred) {
            return Some(if name == *id {
                group.reason.clone()
            } else {
                format!("it needs {name}: {}", group.reason)
            });
        }

        let spec = cluster.group(&name)?;
        let followed = spec.follow.as_ref().map(|it| GroupId::new(it.service.as_str()));
        for base in spec.runs_with.iter().chain(&spec.starts_after).chain(&followed) {
            if !needed.contains(base) {
                needed.push(base.clone());
            }
        }
    }
    None
}

fn is_lasting(status: &Status, verdict: &Verdict) -> bool {
    use Obstacle::{Dead, Left, Need, NotPreferred, ServiceNotHere, Standby};
    match verdict.exclusion.as_ref().map(|it| &it.obstacle) {
        Some(Standby | Dead | Left | NotPreferred { .. } | ServiceNotHere { .. }) => true,
        Some(Need { unmet, binding: true }) => {
            status.everywhere.iter().any(|it| it.stopped_by_operator && it.name == unmet.need)
        }
        _ => false,
    }
}
