//! R46: keeps the record's entry that says which copy guards which owner.
//!
//! An entry begins as soon as the standby reports a generation, and is confirmed by a new check of
//! the owner. If the owner loses its grant without a stop, the entry stays until that stop.

use super::Planner;
use super::data_checks::{Purpose, Question};
use super::early_takeover::generation_of;
use crate::consensus::View;
use crate::data::guard::{Guard, GuardState};
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::rules::Rule;
use crate::types::id::GroupId;

impl Planner {
    /// Returns the checks that are needed.
    pub(super) fn update_guards(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        next: &mut Record,
        cluster: &Cluster,
    ) -> Vec<Question> {
        note_displaced_owners(next);
        let (mut before, mut questions) = (std::mem::take(&mut next.guards), Vec::new());
        for group in &cluster.groups {
            let id = &group.id;
            let known = before.remove(id).filter(|it| !has_ended(view, local, cluster, id, it));
            let mut guard = match known {
                Some(guard) if guard.is_displaced() => guard,
                known => {
                    let Some(fresh) = new_guard(view, local, next, cluster, group) else {
                        continue;
                    };
                    let mut guard = known.filter(|it| it.standby == fresh.standby).unwrap_or(fresh);
                    questions.extend(self.confirm(view, local, next, id, &mut guard));
                    guard
                }
            };

            mark_changed_copy(view, local, next, id, &guard);
            if next.bans.contains_key(id) {
                guard.generation.clear();
            }
            if guard.is_displaced() || !guard.generation.is_empty() {
                next.guards.insert(id.clone(), guard);
            }
        }
        questions
    }

    /// Brings the entry up to date with the owner's answer. Returns the question if that is open.
    fn confirm(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        group: &GroupId,
        guard: &mut Guard,
    ) -> Option<Question> {
        // A later daemon instance gets no lease until it has replaced this one in `armed` (H16).
        let armed = next.armed.get(&guard.owner).map(|armed| armed.run);
        let of_owner = local.data_of(view, &guard.owner, group);
        let is_fit = of_owner.is_none_or(|data| data.generation.is_some())
            && !next.retired.contains_key(group);
        let wanted =
            armed.filter(|_| is_fit).map_or(GuardState::Unconfirmed, GuardState::Confirmed);
        if guard.state != wanted {
            guard.state = GuardState::Unconfirmed;
        }

        let generation = generation_of(view, local, &guard.standby, group)?;
        if guard.state == wanted && guard.generation == generation {
            return None;
        }
        let purpose = Purpose::Guard { generation: generation.to_owned(), state: wanted };
        let question = Question { asked: guard.owner.clone(), group: group.clone(), purpose };
        let is_confirmed = of_owner.is_some_and(|data| {
            self.data_checks.is_answered(&question, data.answers) && data.is_current(&guard.standby)
        });
        if !is_confirmed && Rule::OwnerConfirmsGuard.holds() {
            return Some(question);
        }
        (guard.generation, guard.state) = (generation.to_owned(), wanted);
        None
    }
}

/// The entry with which a group would begin now. `None` if it is to have none.
fn new_guard(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    cluster: &Cluster,
    group: &Group,
) -> Option<Guard> {
    let id = &group.id;
    if !group.early_takeover || next.intents.in_maintenance(id) || next.bans.contains_key(id) {
        return None;
    }
    let owner = next.owner(id)?;
    let mut nodes = cluster.nodes.iter().map(|node| &node.id);
    let standby = nodes.find(|node| *node != owner && group.may_run_on(node))?;
    Some(Guard {
        owner: owner.clone(),
        standby: standby.clone(),
        generation: generation_of(view, local, standby, id).unwrap_or_default().to_owned(),
        state: GuardState::Unconfirmed,
    })
}

/// Notes each owner that has lost its grant. One that has reported its stop has no entry by now.
pub(super) fn note_displaced_owners(next: &mut Record) {
    for (group, guard) in next.guards.iter_mut().filter(|(_, guard)| !guard.is_displaced()) {
        if next.grants.get(group).is_none_or(|grant| grant.owner != guard.owner) {
            guard.state = GuardState::Displaced(next.stamp);
        }
    }
}

/// Whether a displaced owner has stopped the group, or has been removed from the cluster.
fn has_ended(
    view: View<'_>,
    local: &LocalGroups,
    cluster: &Cluster,
    group: &GroupId,
    guard: &Guard,
) -> bool {
    let GuardState::Displaced(since) = guard.state else { return false };
    let report = local.report_of(view, &guard.owner).filter(|report| report.obeyed >= since);
    report.and_then(|it| it.groups.get(group)).is_some_and(|state| state.phase.is_stopped())
        || cluster.node(&guard.owner).is_none()
}

/// A copy that was resynchronised while its owner could not say so may lack writes, although it
/// calls itself up to date. The watchdog wait would not change that.
fn mark_changed_copy(
    view: View<'_>,
    local: &LocalGroups,
    next: &mut Record,
    group: &GroupId,
    Guard { owner, standby, generation, state }: &Guard,
) {
    let is_away =
        matches!(state, GuardState::Displaced(_)) || !view.members.is_reachable(view.env, owner);
    let has_changed = !generation.is_empty()
        && generation_of(view, local, standby, group).is_some_and(|now| now != generation);
    if is_away
        && has_changed
        && !next.bans.contains_key(group)
        && !next.intents.in_maintenance(group)
        && local.has_another_copy(view, group, owner, standby)
        && Rule::GuardNamesGeneration.holds()
    {
        let reason = format!("it was resynchronised, and {owner} has not confirmed the result");
        next.mark(group, standby, MarkKind::Behind, &reason);
    }
}
