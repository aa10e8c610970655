//! R46: keeps the record's entry that says which copy guards which owner.
//!
//! A group has an entry whenever it has an owner and no stale mark. The standby's own report counts
//! only if it is older than the grant. Any later one needs a new check by the owner. If the owner
//! loses its grant, the entry stays until that node has stopped the group, and it is known which
//! copy is the newer one.

use super::Copies;
use super::early_takeover::generation_of;
use crate::data::guard::{Guard, GuardState, GuardedCopy};
use crate::data::record::Record;
use crate::data::stale_mark::MarkKind;
use crate::model::{Cluster, Group};
use crate::planning::requests::{Purpose, Question};
use crate::planning::scene::Scene;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};

impl Copies {
    /// Returns the checks that are needed.
    pub(crate) fn update_guards(&self, scene: Scene<'_>, next: &mut Record) -> Vec<Question> {
        note_displaced_owners(next);
        let (mut before, mut questions) = (std::mem::take(&mut next.guards), Vec::new());
        for group in &scene.cluster.groups {
            let id = &group.id;
            let mut known =
                before.remove(id).filter(|guard| scene.cluster.node(&guard.owner).is_some());
            if let Some(guard) = &mut known {
                note_stop_of_displaced_owner(scene, id, guard);
            }

            // The entry says what kind of mark this is, so it lasts as long as the mark.
            if let Some(guard) = known.as_mut().filter(|it| it.copy == GuardedCopy::Doubtful) {
                if next.is_stale(id, &guard.standby) {
                    next.guards.insert(id.clone(), guard.clone());
                    continue;
                }
                guard.copy = GuardedCopy::Decided;
            }

            if let Some(guard) = known.take_if(|guard| guard.state == GuardState::Stopped) {
                known = self.after_stop(scene, next, group, guard, &mut questions);
            }
            let mut guard = match known {
                Some(guard) if guard.is_of_former_owner() => guard,
                known => {
                    let Some(mut fresh) = new_guard(next, scene.cluster, group) else { continue };
                    if !Rule::GuardPrecedesReport.holds() {
                        fresh.copy = reported_copy(scene, &fresh.standby, id);
                    }
                    let goes_on = |guard: &Guard| {
                        guard.standby == fresh.standby && guard.copy != GuardedCopy::Decided
                    };
                    let mut guard = known.filter(goes_on).unwrap_or(fresh);
                    questions.extend(self.confirm(scene, next, id, &mut guard));
                    guard
                }
            };

            if next.stale_marks.contains_key(id) {
                guard.copy = GuardedCopy::Decided;
            }
            mark_changed_copy(scene, next, id, &mut guard);
            let is_needed = match guard.copy {
                GuardedCopy::Unreported => Rule::GuardPrecedesReport.holds(),
                GuardedCopy::Generation(_) | GuardedCopy::Doubtful => true,
                GuardedCopy::Decided => guard.is_displaced(),
            };
            if is_needed {
                next.guards.insert(id.clone(), guard);
            }
        }
        questions
    }

    /// The entry of an owner that has stopped. `None` once the standby is known to lack nothing.
    fn after_stop(
        &self,
        scene: Scene<'_>,
        next: &Record,
        group: &Group,
        guard: Guard,
        questions: &mut Vec<Question>,
    ) -> Option<Guard> {
        let id = &group.id;
        // During a maintenance, an operator may have promoted the standby's copy.
        let is_adopted = next.intents.in_maintenance(id) && next.owner(id) == Some(&guard.standby);
        if !group.early_takeover || is_adopted || is_settled(scene, id, &guard) {
            return None;
        }
        if next.owner(id) == Some(&guard.owner) {
            return Some(Guard { state: GuardState::Unconfirmed, ..guard });
        }

        // The owner writes no more, so one new check shows whether the copy has changed before.
        let (asked, purpose) = (guard.standby.clone(), Purpose::GuardAfterStop);
        let question = Question { asked, group: id.clone(), purpose };
        let of_standby = scene.data_of(&guard.standby, id);
        let is_answered =
            of_standby.is_some_and(|data| self.data_checks.is_answered(&question, data.answers));
        if is_answered && !has_changed(scene, id, &guard) {
            return None;
        }
        questions.push(question);
        Some(guard)
    }

    /// Brings the entry up to date with the owner's answer. Returns the question if that is open.
    fn confirm(
        &self,
        scene: Scene<'_>,
        next: &Record,
        group: &GroupId,
        guard: &mut Guard,
    ) -> Option<Question> {
        // A later daemon instance gets no lease until it has replaced this one in `armed` (H16).
        let armed = next.armed.get(&guard.owner).map(|armed| armed.run);
        let of_owner = scene.data_of(&guard.owner, group);
        let is_fit = of_owner.is_none_or(|data| data.generation.is_some())
            && !next.retired.contains_key(group)
            && !next.intents.in_maintenance(group);
        let wanted =
            armed.filter(|_| is_fit).map_or(GuardState::Unconfirmed, GuardState::Confirmed);
        if guard.state != wanted {
            guard.state = GuardState::Unconfirmed;
        }

        let generation = generation_of(scene, &guard.standby, group)?;
        if guard.state == wanted && guard.copy.generation() == Some(generation) {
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
        (guard.copy, guard.state) = (GuardedCopy::Generation(generation.to_owned()), wanted);
        None
    }
}

/// The entry with which a group would begin now. `None` if it is to have none.
fn new_guard(next: &Record, cluster: &Cluster, group: &Group) -> Option<Guard> {
    if !group.early_takeover || next.stale_marks.contains_key(&group.id) {
        return None;
    }
    let owner = next.owner(&group.id)?;
    let mut nodes = cluster.nodes.iter().map(|node| &node.id);
    let standby = nodes.find(|node| *node != owner && group.may_run_on(node))?;
    Some(Guard {
        owner: owner.clone(),
        standby: standby.clone(),
        copy: GuardedCopy::Unreported,
        state: GuardState::Unconfirmed,
    })
}

/// Begins an entry in the same record as each new grant. That owner has written nothing yet, so the
/// standby can take the group back if the owner dies before its first check.
pub(crate) fn guard_new_owners(scene: Scene<'_>, next: &mut Record) {
    for group in &scene.cluster.groups {
        let id = &group.id;
        let Some(mut guard) = new_guard(next, scene.cluster, group) else { continue };
        let is_new = next.grants.get(id).is_some_and(|grant| grant.since == next.stamp);
        let state = scene.report_of(&guard.owner).and_then(|report| report.groups.get(id));
        let is_stopped = state.is_some_and(|state| state.phase.is_stopped());

        if is_new && is_stopped && !next.guards.contains_key(id) {
            guard.copy = reported_copy(scene, &guard.standby, id);
            next.guards.insert(id.clone(), guard);
        }
    }
}

fn reported_copy(scene: Scene<'_>, standby: &NodeId, group: &GroupId) -> GuardedCopy {
    match generation_of(scene, standby, group) {
        Some(generation) => GuardedCopy::Generation(generation.to_owned()),
        None => GuardedCopy::Unreported,
    }
}

/// The owner has reported its stop. The entry ends if that report shows the standby's copy as
/// current, as in every planned move. Returns whether that copy has been marked as stale instead.
pub(crate) fn note_stopped_owner(scene: Scene<'_>, next: &mut Record, group: &GroupId) -> bool {
    let known = next.guards.get(group).filter(|guard| !guard.is_of_former_owner());
    let Some(mut guard) = known.cloned() else { return false };
    guard.state = GuardState::Stopped;
    if is_settled(scene, group, &guard) {
        next.guards.remove(group);
        return false;
    }

    let is_marked = mark_changed_copy(scene, next, group, &mut guard);
    next.guards.insert(group.clone(), guard);
    is_marked
}

/// Notes each owner that has lost its grant without a stop.
pub(crate) fn note_displaced_owners(next: &mut Record) {
    for (group, guard) in next.guards.iter_mut().filter(|(_, guard)| !guard.is_of_former_owner()) {
        if next.grants.get(group).is_none_or(|grant| grant.owner != guard.owner) {
            guard.state = GuardState::Displaced(next.stamp);
        }
    }
}

fn note_stop_of_displaced_owner(scene: Scene<'_>, group: &GroupId, guard: &mut Guard) {
    let GuardState::Displaced(since) = guard.state else { return };
    let report = scene.report_of(&guard.owner).filter(|report| report.applied >= since);
    let state = report.and_then(|report| report.groups.get(group));
    if state.is_some_and(|state| state.phase.is_stopped()) {
        guard.state = GuardState::Stopped;
    }
}

/// Whether a stale mark has decided between the copies, or the stopped owner has found them equal.
fn is_settled(scene: Scene<'_>, group: &GroupId, guard: &Guard) -> bool {
    let of_owner = scene.data_of(&guard.owner, group);
    guard.copy == GuardedCopy::Decided
        || of_owner.is_some_and(|data| data.is_current(&guard.standby))
        || !Rule::GuardOutlivesStop.holds()
}

fn has_changed(scene: Scene<'_>, group: &GroupId, guard: &Guard) -> bool {
    let Some(reported) = generation_of(scene, &guard.standby, group) else { return false };
    guard.copy != GuardedCopy::Decided && guard.copy.generation() != Some(reported)
}

/// A copy that was resynchronised while its owner could not say so may lack writes, although it
/// calls itself up to date. The watchdog wait would not change that. Returns whether it was marked.
fn mark_changed_copy(
    scene: Scene<'_>,
    next: &mut Record,
    group: &GroupId,
    guard: &mut Guard,
) -> bool {
    let is_away = guard.is_of_former_owner() || !scene.is_reachable(&guard.owner);
    let is_doubtful = is_away
        && has_changed(scene, group, guard)
        && !next.stale_marks.contains_key(group)
        && !next.intents.in_maintenance(group)
        && Rule::GuardNamesGeneration.holds();
    if is_doubtful {
        let owner = &guard.owner;
        let reason =
            format!("it may have been resynchronised, and {owner} has not confirmed the result");
        next.mark(group, &guard.standby, MarkKind::Behind, &reason);
        guard.copy = GuardedCopy::Doubtful;
    }
    is_doubtful
}
