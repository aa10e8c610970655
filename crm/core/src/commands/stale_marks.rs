//! The commands with which DRBD's handlers and operators set and remove stale marks (H24, R39).

use crate::consensus::View;
use crate::data::command::{Outcome, refused};
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::data::stale_mark::mark_reason;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};
use std::sync::Arc;

/// The longest reason for a stale mark that a record keeps, in characters.
const MARK_REASON_MAX: usize = 200;

/// The owner `by` is about to write without the copy on `node`.
pub(super) fn mark(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    (group, node): (&GroupId, &NodeId),
    by: &NodeId,
    reason: &str,
) -> Result<String, Outcome> {
    may_mark(next, group, node, by)?;
    let has_another_copy = local.has_another_copy(view, group, by, node)
        && !view.members.went_back(view.env, by)
        && !next.needs_full_resync(group, by);
    if !next.is_stale(group, node) && !has_another_copy {
        return Err(refused(
            format!("{node} has the only complete copy of group {group}"),
            "restore the replication link",
        ));
    }

    if !next.needs_full_resync(group, node) {
        let reason: String = reason.chars().take(MARK_REASON_MAX).collect();
        next.mark(group, node, MarkKind::Behind, &reason);
    }
    Ok(format!("group {group} does not run on {node} until its copy is up to date again"))
}

fn may_mark(next: &Record, group: &GroupId, node: &NodeId, by: &NodeId) -> Result<(), Outcome> {
    let hint = "only the node that owns the group may report a stale copy";
    match next.owner(group) {
        Some(owner) if owner == by && by != node => Ok(()),
        _ if !Rule::OnlyOwnerMarks.holds() => Ok(()),
        Some(owner) => {
            Err(refused(format!("group {group} is owned by {owner}, not by {by}"), hint))
        }
        None => Err(refused(format!("group {group} has no owner"), hint)),
    }
}

/// Whether the check by the node `by` proves that a copy of the group is current. The target of a
/// resync cannot know: it is up to date before its source learns that, and if the link breaks in
/// between, the owner writes on alone without calling the handler.
pub(super) fn may_confirm(next: &Record, group: &GroupId, by: &NodeId) -> bool {
    !next.is_stale(group, by) && next.owner(group).is_none_or(|owner| owner == by)
}

/// A resync has ended. `seen` is the mark that the caller saw before it checked the copy.
pub(super) fn lift(
    next: &mut Record,
    group: &GroupId,
    node: &NodeId,
    seen: &str,
) -> Result<String, Outcome> {
    if next.needs_full_resync(group, node) {
        return Err(refused(
            format!("the copy of group {group} on {node} needs a full resync after a rollback"),
            "`crm status` shows the command",
        ));
    }
    let now = next.stale_marks.get(group).and_then(|nodes| nodes.get(node));
    if let Some(newer) = now.filter(|now| *now != seen && Rule::LiftNamesItsMark.holds()) {
        return Err(refused(
            format!("the copy of group {group} on {node} was banned again: {}", mark_reason(newer)),
            "check the copy again: the last check is older than this ban",
        ));
    }

    Ok(match next.unmark(group, node) {
        true => format!("the copy of group {group} on {node} is up to date again"),
        false => format!("the copy of group {group} on {node} was not banned"),
    })
}

/// The way out for agents that cannot report a discarded copy, and for a group that has kept a mark
/// but lost its replicated resources.
pub(super) fn confirm_full_resync(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    cluster: &Cluster,
    group: &GroupId,
    node: &NodeId,
) -> Result<String, Outcome> {
    let copy = format!("the copy of group {group} on {node}");
    if !next.needs_full_resync(group, node) {
        let earlier = next.retired.get(group).map(Arc::as_ref);
        let is_watched = cluster.group(group).into_iter().chain(earlier).any(Group::has_copies);
        if !is_watched && next.unmark(group, node) {
            return Ok(format!("{copy} is no longer marked as stale"));
        }
        return Ok(format!("{copy} does not wait for a full resync"));
    }
    let report = local.report_of(view, node).filter(|_| view.members.is_reachable(view.env, node));
    let is_checked =
        report.and_then(|it| it.groups.get(group)).is_some_and(|it| it.phase.is_stopped());
    if !is_checked || view.members.went_back(view.env, node) {
        return Err(refused(
            format!("node {node} has not rejoined the cluster since its rollback"),
            "`crm status` shows what it needs first",
        ));
    }
    let data = local.data_of(view, node, group);
    if let Some(command) = data.and_then(|data| data.discard_commands.first()) {
        return Err(refused(
            format!("{copy} still has its old data"),
            &format!("run `{command}` on {node}; the mark then goes by itself"),
        ));
    }

    // Where the owner can tell, it also has to confirm that the copy is current (R33).
    let of_owner = next.owner(group).and_then(|owner| local.data_of(view, owner, group));
    if of_owner.into_iter().chain(data).any(|data| !data.peers.is_empty()) {
        next.mark(group, node, MarkKind::Behind, "its full resync is not confirmed yet");
    } else {
        next.unmark(group, node);
    }
    Ok(format!("{copy} no longer waits for a full resync"))
}
