//! Carries the cluster's state over from one configuration to the next.

use super::changed_services::{begin_rollouts, name_in_use, replaced_database};
use super::handovers::{begin_handovers, mutual_wait};
use super::last_ran;
use super::order::gaining_groups;
use super::renames::{carry_grant, carry_intents, renamed_groups};
use crate::consensus::View;
use crate::data::command::{Outcome, refused};
use crate::data::record::Record;
use crate::model::Cluster;
use crate::placement::removed_resources;
use crate::rules::Rule;
use crate::types::id::GroupId;

/// How many stops of groups that earlier edits have removed are kept for a rollback (I10).
const REMOVED_STOPS_MAX: usize = 64;

/// Refuses a change that cannot be carried out in the present state.
pub(crate) fn check_change(
    view: View<'_>,
    record: &Record,
    before: &Cluster,
    after: &Cluster,
) -> Result<(), Outcome> {
    let mut next = record.clone();
    carry_over(view, &mut next, before, after);

    if !view.all_upgraded()
        && let Some([one, other]) = mutual_wait(&next, after)
    {
        return Err(refused(
            format!(
                "groups {one} and {other} would wait for each other's stops, which cannot be \
                 arranged until all nodes are upgraded"
            ),
            "change one group at a time, or upgrade all nodes first",
        ));
    }
    if let Some((name, service)) = name_in_use(&next, after) {
        return Err(refused(
            format!("service {service} still runs under its earlier name {name} on some nodes"),
            "choose another name, or apply again when `crm status` shows that it has restarted",
        ));
    }
    if let Some((old, new)) = replaced_database(&next, before, after) {
        return Err(refused(
            format!(
                "service {new} has another name and other settings than {old}, so it would not \
                 inherit the primary and the standbys of {old}"
            ),
            &format!(
                "apply the new name and the new settings one after the other; if {new} is another \
                 database, first apply a configuration without {old}"
            ),
        ));
    }

    let would_stop = |id: &&GroupId| {
        after.all_groups().all(|group| group.id != **id)
            && (next.retired.contains_key(*id) || next.rollouts.contains_key(*id))
            && !after.nodes.iter().any(|node| next.awaits_replacement(id, &node.id))
    };
    match record.intents.maintained.keys().find(would_stop) {
        Some(id) => Err(refused(
            format!("{id} is in maintenance, and would have to stop for this change"),
            &format!("run `crm maintenance off {id}` first"),
        )),
        None => Ok(()),
    }
}

/// Returns the groups whose resources have changed.
pub(crate) fn carry_over(
    view: View<'_>,
    next: &mut Record,
    before: &Cluster,
    after: &Cluster,
) -> Vec<GroupId> {
    carry_stale_marks(next, before, after);
    carry_stops(next, before, after);

    // Without an owner, nothing would keep the edit from giving those resources to another group.
    let Record { last_ran, grants, .. } = next;
    last_ran.retain(|id, earlier| grants.contains_key(id) && last_ran::may_start(earlier, after));

    // For the rest of this function, a group that keeps its grant has always had its new name.
    let mut renamed = before.clone();
    for (old, new) in renamed_groups(before, after) {
        carry_intents(next, &old.id, &new.id);
        if carry_grant(next, old, new) {
            renamed.groups.retain(|group| group.id != old.id);
            renamed.groups.push(new.clone());
        }
    }
    let before = &renamed;

    let gaining = gaining_groups(before, after, &next.retired);
    removed_resources::keep(next, before, after);
    if Rule::ChangeIsRolledOut.holds() {
        begin_rollouts(next, before, after, !gaining.is_empty());
    }
    if Rule::HandoverIsAwaited.holds() {
        begin_handovers(view, next, (before, after), gaining);
    }
    forget_what_is_gone(next, before, after);

    let changed = after.groups.iter().filter(|new| {
        Rule::FailuresEndWithDefinition.holds()
            && before.group(&new.id).is_some_and(|old| old.resources != new.resources)
    });
    let changed: Vec<GroupId> = changed.map(|group| group.id.clone()).collect();
    for (_, nodes) in next.failures.iter_mut().filter(|(id, _)| changed.contains(id)) {
        nodes.retain(|_, failures| failures.stop_failed || failures.is_blocked());
    }
    next.failures.retain(|_, nodes| !nodes.is_empty());
    changed
}

/// An operator's stop outlasts the removal of a group or service, because an earlier revision may
/// bring it back. In any other configuration, the same name is a new group.
fn carry_stops(next: &mut Record, before: &Cluster, after: &Cluster) {
    let mut earlier_revisions = next.revisions.iter().rev().skip(1);
    let is_restored = earlier_revisions.any(|revision| revision.digest == next.config.digest);
    let has = |cluster: &Cluster, id: &GroupId| cluster.all_groups().any(|group| group.id == *id);
    let mut removed = 0;
    next.intents.stopped.retain(|id| match (has(before, id), has(after, id)) {
        (true, _) => true,
        (false, true) => is_restored,
        (false, false) => {
            removed += 1;
            removed <= REMOVED_STOPS_MAX
        }
    });
}

/// Data may pass to another group while its stale copy is on a node that may not run it (R33).
fn carry_stale_marks(next: &mut Record, before: &Cluster, after: &Cluster) {
    for (id, marks) in next.stale_marks.clone() {
        let Some(old) = before.group(&id) else { continue };
        for new in after.groups.iter().filter(|new| new.id != id && new.shares_data_with(old)) {
            // A mark that needs a full resync is not replaced by one that any resync removes.
            let mut carried = marks.clone();
            carried.retain(|node, _| !next.needs_full_resync(&new.id, node));
            next.stale_marks.entry(new.id.clone()).or_default().extend(carried);
        }
    }
}

/// A node that is added starts clean, even if the record still names it. Only the marks
/// of stale copies stay, because it may come back with the same data.
fn forget_what_is_gone(next: &mut Record, before: &Cluster, after: &Cluster) {
    let stays = |node: &_| before.node(node).is_some() && after.node(node).is_some();
    next.intents.standby.retain(stays);
    next.intents.leaving.retain(stays);
    next.failures.values_mut().for_each(|nodes| nodes.retain(|node, _| stays(node)));
    next.intents.maintained.retain(|id, _| {
        after.all_groups().any(|group| group.id == *id)
            || after.service(&id.as_str().into()).is_some()
    });
}
