//! The operator's command to serve a stale copy, because no better copy will come back (H24).
//!
//! Only this command or a resync overrides a stale mark. The command gives up the newer writes on the
//! other copies, and marks those copies instead.

use super::execute::{known_group, known_node};
use crate::consensus::View;
use crate::data::command::{Outcome, refused};
use crate::data::guard::GuardedCopy;
use crate::data::packet::GroupPhase;
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::types::id::{GroupId, NodeId};

/// `mark` is the mark that the operator saw on this copy. The command is refused if another mark
/// is in force now.
pub(super) fn promote_stale(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    (group, node): (GroupId, NodeId),
    mark: Option<&str>,
) -> Result<String, Outcome> {
    known_group(cluster, &group)?;
    known_node(cluster, &node)?;
    if cluster.managed_by(&group).is_some() {
        let hint = format!("use `crm service promote {group} {node}`");
        return Err(refused(format!("{group} is a managed service"), &hint));
    }
    // After a power cut, the owner itself may wait in vain for the other copy.
    let state = local.report_of(view, &node).and_then(|report| report.groups.get(&group));
    let is_starting = state.is_some_and(|state| state.phase == GroupPhase::Starting);
    if let Some(owner) = next.owner(&group).filter(|owner| **owner != node || !is_starting) {
        return Err(refused(
            format!("group {group} may still run on node {owner}"),
            &format!("if {owner} is off for good: `crm confirm-dead {owner}`"),
        ));
    }

    let spec = cluster.group(&group);
    let copies = || {
        let may_run = |id: &NodeId| spec.is_none_or(|spec| spec.may_run_on(id));
        cluster.nodes.iter().map(|node| &node.id).filter(move |id| may_run(id))
    };
    let others: Vec<&NodeId> = copies().filter(|id| **id != node).collect();
    let stale = |id: &NodeId| next.stale_marks.get(&group).and_then(|nodes| nodes.get(id));
    let now = stale(&node).map(String::as_str);
    let reports = local.reports(view);
    let word = |id: &NodeId| reports.get(id).and_then(|report| report.eligible.get(&group));

    let mut rivals = others.clone();
    rivals.retain(|id| !next.is_surely_stale(&group, id));
    if now.is_none() && rivals.is_empty() {
        // R46: after a mark that only expressed doubt, this copy would wait for the other one.
        if let Some(guard) = next.guards.get_mut(&group) {
            guard.copy = GuardedCopy::Decided;
        }
        return Ok(format!("the copy of group {group} on {node} is already the only valid one"));
    }
    if now != mark {
        return Err(refused(
            format!("the state of the copy of {group} on {node} has changed meanwhile"),
            &format!("check `crm why {group}` again"),
        ));
    }
    if !copies().any(|id| *id == node) {
        return Err(refused(
            format!("group {group} may not run on {node}"),
            "see `only_preferred`",
        ));
    }
    if now.is_none() && word(&node).is_none_or(|own| own.eligible == Some(true)) {
        return Err(refused(
            format!("the copy of group {group} on {node} is not known to be stale"),
            &format!("`crm why {group}` shows why the group does not run"),
        ));
    }

    // The group waits for a reachable node that has a better copy or has not reported yet.
    let better = others.iter().find(|id| {
        let said_no = word(id).is_some_and(|word| word.eligible == Some(false));
        view.members.is_reachable(view.env, id) && stale(id).is_none() && !said_no
    });
    if let Some(better) = better {
        return Err(refused(
            format!(
                "node {better} is reachable and may have a newer copy of group {group}, so use \
                 that one"
            ),
            &format!("`crm why {group}` shows why the group does not start there"),
        ));
    }

    // R39: the replication does not know where the others differ from a copy that went back in time.
    let (kind, outdated): (MarkKind, Vec<&NodeId>) = match spec {
        Some(spec) if next.needs_full_resync(&group, &node) => {
            (MarkKind::NeedsFullResync, cluster.copy_holders(spec).collect())
        }
        _ => (MarkKind::Behind, rivals),
    };
    for other in outdated {
        next.mark(&group, other, kind, &format!("an operator promoted the older copy on {node}"));
    }
    next.unmark(&group, &node);
    Ok(format!("the copy of group {group} on {node} is now the only valid one"))
}
