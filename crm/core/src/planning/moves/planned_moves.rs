//! Notes in the record which stops are planned, and lets them wait for `prepare` (R43).
//!
//! The note of a plain move comes and goes with the changes of its grant, so it costs no record of
//! its own. With `drain`, and during `crm reboot`, it stays until the group runs again.

use super::Moves;
use crate::data::packet::GroupPhase;
use crate::data::planned_move::{FinishedMove, PlannedMove};
use crate::data::record::Record;
use crate::placement::{Hold, Holds, Placement, is_exclusive};
use crate::planning::scene::Scene;
use crate::planning::served::{holder, is_healthy};
use crate::types::id::{GroupId, NodeId};
use crate::types::time::Time;
use crm_collections::{SortedMap, SortedSet};

/// The most moves in the summary of a reboot.
const SUMMARY_MAX: usize = 100;

/// What this coordinator has seen of the moves. It is only displayed.
#[derive(Clone, Debug, Default)]
pub(super) struct MoveLog {
    began: SortedMap<GroupId, Time>,
    connections_cut: SortedMap<GroupId, u32>,
}

impl Moves {
    pub(crate) fn connections_cut(&self, group: &GroupId) -> Option<u32> {
        self.move_log.connections_cut.get(group).copied()
    }

    /// Call it before the grants change. Returns the stops that have to wait.
    pub(crate) fn note_planned_moves(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        placement: &Placement,
    ) -> Holds {
        self.end_moves(scene, next, placement);
        next.moves.retain(|_, planned| planned.has_begun);

        let mut waiting = SortedSet::new();
        for (id, choice) in placement.groups() {
            let Some(owner) = holder(next, id) else { continue };
            let stays = choice.node.as_ref() == Some(owner) && choice.stops_for.is_none();
            if stays || next.moves.contains_key(id) {
                continue;
            }
            self.move_log.connections_cut.remove(id);

            // R43: only a stop that no failure has caused is planned.
            let related = scene.related(id);
            let is_sound = |other: &&GroupId| {
                if next.moves.get(*other).is_some_and(|planned| planned.has_begun) {
                    true
                } else if next.owner(other).is_some() {
                    is_healthy(scene, next, other)
                } else {
                    !next.failures.contains_key(*other)
                }
            };
            if !related.iter().all(is_sound) {
                continue;
            }

            let is_unprepared = scene.group_on(owner, id).is_some_and(|state| state.is_unprepared);
            if is_unprepared && !next.intents.stops(id) {
                waiting.extend(related.into_iter().cloned());
            }
            let planned = PlannedMove { from: owner.clone(), ..PlannedMove::default() };
            next.moves.insert(id.clone(), planned);
        }

        waiting.retain(|id| next.moves.get(id).is_some_and(|planned| !planned.has_begun));
        waiting.into_iter().map(|id| (id, Hold::Prepare)).collect()
    }

    /// Call it after the grants have changed.
    pub(super) fn advance_planned_moves(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        placement: &Placement,
    ) {
        for (id, planned) in next.moves.clone() {
            if planned.has_begun || holder(next, &id) == Some(&planned.from) {
                continue;
            }
            // The move of a follower begins with the stop of its primary.
            let moves_along = |follower: &&GroupId| {
                holder(next, follower) == Some(&planned.from)
                    && !next.intents.in_maintenance(follower)
            };
            let followers = scene.cluster.followers(id.as_str()).map(|follower| &follower.id);
            let moving = Vec::from_iter(followers.filter(moves_along).chain([&id]));
            for id in moving {
                next.moves.insert(id.clone(), PlannedMove { has_begun: true, ..planned.clone() });
                self.move_log.began.insert(id.clone(), scene.now());
            }
        }
        self.end_moves(scene, next, placement);
    }

    fn end_moves(&mut self, scene: Scene<'_>, next: &mut Record, placement: &Placement) {
        for (id, mut planned) in next.moves.clone() {
            if !planned.has_begun {
                continue;
            }
            if planned.connections_cut.is_none() {
                let report = scene.group_on(&planned.from, &id);
                planned.connections_cut = report.and_then(|state| state.connections_cut);
            }
            if let Some(count) = planned.connections_cut {
                self.move_log.connections_cut.insert(id.clone(), count);
            }

            let drains = scene.cluster.planned.drains.contains_key(&id);
            let is_rebooting = next.reboot.as_ref().is_some_and(|run| !run.has_ended());
            let lasts_until_arrival = drains || is_rebooting;
            let arrived = scene.arrival(next, &id);

            let is_over = arrived.is_some()
                || scene.cluster.group(&id).is_none()
                || (lasts_until_arrival && scene.has_met_a_failure(next, &id, &planned.from));
            let lasts = match next.owner(&id) {
                _ if is_over => false,
                Some(owner) if !scene.waits_to_return(next, placement, &id, owner) => {
                    lasts_until_arrival || (*owner == planned.from && scene.is_reachable(owner))
                }
                _ => lasts_until_arrival && scene.is_expected(next, placement, &id),
            };
            if lasts {
                planned.to = if drains { scene.target(next, placement, &id) } else { None };
                next.moves.insert(id, planned);
                continue;
            }

            next.moves.remove(&id);
            let began = self.move_log.began.remove(&id);
            let outage = began.map(|began| scene.now().since(began));
            if let Some(to) = arrived
                && let Some(run) = &mut next.reboot
                && !run.has_ended()
                && run.moves.len() < SUMMARY_MAX
            {
                let PlannedMove { from, connections_cut, .. } = planned;
                run.moves.push(FinishedMove { group: id, from, to, outage, connections_cut });
            }
        }
    }
}

impl<'a> Scene<'a> {
    /// The group of the managed service that this one follows.
    pub(super) fn primary_of(self, id: &GroupId) -> Option<&'a GroupId> {
        self.cluster.followed_primary(self.cluster.group(id)?).map(|primary| &primary.id)
    }

    /// The groups whose failure could be the cause of this one's move.
    fn related(self, id: &GroupId) -> SortedSet<&'a GroupId> {
        let mut all = self.cluster.tied_to(id);
        for id in all.clone() {
            for follower in self.cluster.followers(id.as_str()) {
                if follower.follow.as_ref().is_some_and(|follow| is_exclusive(&follow.role)) {
                    all.insert(&follower.id);
                }
            }
            all.extend(self.primary_of(id));
        }
        all
    }

    /// The node on which the group runs after its stop.
    fn arrival(self, record: &Record, id: &GroupId) -> Option<NodeId> {
        let owner = holder(record, id)?;
        let is_leaving =
            |primary| record.owner(primary) == Some(owner) && holder(record, primary).is_none();
        let runs = self.group_on(owner, id)?.phase == GroupPhase::Running;
        (runs && !self.primary_of(id).is_some_and(is_leaving)).then(|| owner.clone())
    }

    /// An ended grant stays while its group waits to start on the same node again.
    fn waits_to_return(
        self,
        next: &Record,
        placement: &Placement,
        id: &GroupId,
        owner: &NodeId,
    ) -> bool {
        let Some(choice) = placement.groups().get(id) else { return false };
        holder(next, id).is_none()
            && choice.wait
            && choice.node.as_ref() == Some(owner)
            && self.group_on(owner, id).is_some_and(|state| state.phase.is_stopped())
    }

    fn has_met_a_failure(self, next: &Record, id: &GroupId, from: &NodeId) -> bool {
        let has_failed = |other: &GroupId| {
            let is_waiting = next.moves.get(other).is_some_and(|planned| !planned.has_begun);
            is_waiting && !is_healthy(self, next, other)
        };
        let is_owner_silent = next.owner(id).is_some_and(|owner| !self.is_reachable(owner));
        let has_failed_stop =
            self.group_on(from, id).is_some_and(|state| state.phase == GroupPhase::StopFailed);
        is_owner_silent
            || has_failed_stop
            || next.intents.in_maintenance(id)
            || self.related(id).into_iter().any(has_failed)
    }

    /// Whether a group without an owner is about to get one. A primary has no target until it is
    /// elected.
    fn is_expected(self, next: &Record, placement: &Placement, id: &GroupId) -> bool {
        let lacks_base = || self.related(id).into_iter().any(|other| next.intents.stops(other));
        let choice = placement.groups().get(id);
        if choice.is_some_and(|choice| choice.node.is_some() && !(choice.wait && lacks_base())) {
            return true;
        }
        !next.intents.stops(id) && self.is_elected_soon(next, self.primary_of(id).unwrap_or(id))
    }

    fn is_elected_soon(self, next: &Record, primary: &GroupId) -> bool {
        let Some(service) = self.cluster.managed_by(primary) else { return false };
        let is_candidate = |node| {
            !next.intents.standby.contains(node)
                && !next.intents.leaving.contains(node)
                && self.is_reachable(node)
        };
        !next.intents.stops(primary)
            && (next.moves.contains_key(primary) || !is_healthy(self, next, primary))
            && service.nodes.iter().any(is_candidate)
    }

    /// Where the group is going, or else where the primary that it follows is going.
    fn target(self, next: &Record, placement: &Placement, id: &GroupId) -> Option<NodeId> {
        let target_of = |group: &GroupId| {
            let choice = placement.groups().get(group)?;
            holder(next, group).or(choice.node.as_ref()).cloned()
        };
        target_of(id).or_else(|| target_of(self.primary_of(id)?))
    }
}
