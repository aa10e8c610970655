//! Notes in the record which stops are planned, and lets them wait for `prepare` (R43).
//!
//! The note of a plain move comes and goes with the changes of its grant, so it costs no record of
//! its own. With `drain`, and during `crm reboot`, it stays until the group runs again.

use super::Planner;
use super::probation::why_unserved;
use crate::consensus::View;
use crate::data::packet::{GroupPhase, GroupReport};
use crate::data::planned_move::{FinishedMove, PLANNED_MINOR, PlannedMove};
use crate::data::record::{GrantState, Record};
use crate::data::status::Reason;
use crate::local_groups::LocalGroups;
use crate::model::{Cluster, Group};
use crate::placement::Placement;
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

/// The inputs of one plan.
#[derive(Clone, Copy)]
pub(super) struct Scene<'a> {
    pub(super) view: View<'a>,
    pub(super) local: &'a LocalGroups,
    pub(super) cluster: &'a Cluster,
}

impl Planner {
    pub(crate) fn connections_cut(&self, group: &GroupId) -> Option<u32> {
        self.move_log.connections_cut.get(group).copied()
    }

    /// A dry run calls no agent, so it waits for neither `prepare` nor the checks of a disk.
    pub(crate) fn begin_dry_run(&mut self) {
        self.is_dry_run = true;
    }

    /// Call it before the grants change. Returns the groups whose stop has to wait.
    pub(super) fn note_planned_moves(
        &mut self,
        scene: Scene<'_>,
        next: &mut Record,
        placement: &mut Placement,
    ) -> SortedSet<GroupId> {
        self.end_moves(scene, next, placement);
        next.moves.retain(|_, it| it.has_begun);

        let mut waiting = SortedSet::new();
        for (id, choice) in &placement.groups {
            let Some(owner) = holder(next, id).filter(|_| !next.moves.contains_key(id)) else {
                continue;
            };
            if choice.node.as_ref() == Some(owner) && choice.stops_for.is_none() {
                continue;
            }
            self.move_log.connections_cut.remove(id);
            let related = scene.related(id);
            let is_sound = |other: &&GroupId| match next.owner(other) {
                _ if next.moves.get(*other).is_some_and(|it| it.has_begun) => true,
                Some(_) => scene.is_healthy(next, other),
                None => !next.failures.contains_key(*other),
            };
            if scene.view.too_old_for(PLANNED_MINOR).is_some() || !related.iter().all(is_sound) {
                continue;
            }

            let is_unprepared = scene.report(owner, id).is_some_and(|it| it.is_unprepared);
            if is_unprepared && !next.intents.stops(id) && !self.is_dry_run {
                waiting.extend(related.into_iter().cloned());
            }
            let planned = PlannedMove { from: owner.clone(), ..PlannedMove::default() };
            next.moves.insert(id.clone(), planned);
        }

        waiting.retain(|id| next.moves.get(id).is_some_and(|it| !it.has_begun));
        for (_, choice) in placement.groups.iter_mut().filter(|it| waiting.contains(it.0)) {
            choice.reason.0.push(Reason::Other { text: "its move is being prepared".to_owned() });
        }
        waiting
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
            let followers = scene.cluster.followers(id.as_str()).map(|it| &it.id);
            let followers = followers.filter(|it| {
                holder(next, it) == Some(&planned.from) && !next.intents.in_maintenance(it)
            });
            for id in Vec::from_iter(followers.chain([&id])) {
                next.moves.insert(id.clone(), PlannedMove { has_begun: true, ..planned.clone() });
                self.move_log.began.insert(id.clone(), scene.view.env.now);
            }
        }
        self.end_moves(scene, next, placement);
    }

    fn end_moves(&mut self, scene: Scene<'_>, next: &mut Record, placement: &Placement) {
        for (id, mut planned) in next.moves.clone().into_iter().filter(|it| it.1.has_begun) {
            let reported = scene.report(&planned.from, &id).and_then(|it| it.connections_cut);
            planned.connections_cut = planned.connections_cut.or(reported);
            self.move_log
                .connections_cut
                .extend(planned.connections_cut.map(|it| (id.clone(), it)));

            let drains = scene.cluster.planned.drains.contains_key(&id);
            let is_followed = drains || next.reboot.as_ref().is_some_and(|it| !it.has_ended());
            let arrived = scene.arrival(next, &id);
            // An ended grant stays while its group waits to start on the same node again.
            let waits_to_return = |owner: &NodeId| {
                holder(next, &id).is_none()
                    && placement
                        .groups
                        .get(&id)
                        .is_some_and(|it| it.wait && it.node.as_ref() == Some(owner))
                    && scene.report(owner, &id).is_some_and(|it| it.phase.is_stopped())
            };
            let lasts = match next.owner(&id).filter(|it| !waits_to_return(it)) {
                _ if arrived.is_some() || scene.cluster.group(&id).is_none() => false,
                _ if is_followed && scene.has_met_a_failure(next, &id, &planned.from) => false,
                Some(owner) => {
                    is_followed
                        || (*owner == planned.from
                            && scene.view.members.is_reachable(scene.view.env, owner))
                }
                None => is_followed && scene.is_expected(next, placement, &id),
            };
            if lasts {
                planned.to = scene.target(next, placement, &id).filter(|_| drains);
                next.moves.insert(id, planned);
                continue;
            }

            next.moves.remove(&id);
            let outage = self.move_log.began.remove(&id).map(|it| scene.view.env.now.since(it));
            let run =
                next.reboot.as_mut().filter(|it| !it.has_ended() && it.moves.len() < SUMMARY_MAX);
            if let Some((run, to)) = run.zip(arrived) {
                let PlannedMove { from, connections_cut, .. } = planned;
                run.moves.push(FinishedMove { group: id, from, to, outage, connections_cut });
            }
        }
    }
}

pub(crate) fn holder<'a>(record: &'a Record, group: &GroupId) -> Option<&'a NodeId> {
    record.grants.get(group).filter(|it| it.state == GrantState::Held).map(|it| &it.owner)
}

impl<'a> Scene<'a> {
    fn report(self, node: &NodeId, group: &GroupId) -> Option<&'a GroupReport> {
        self.local.last_report(self.view, node)?.groups.get(group)
    }

    /// The group of the managed service that this one follows.
    pub(super) fn primary_of(self, id: &GroupId) -> Option<&'a GroupId> {
        self.cluster.followed_primary(self.cluster.group(id)?).map(|it| &it.id)
    }

    /// The groups whose failure could be the cause of this one's move.
    fn related(self, id: &GroupId) -> SortedSet<&'a GroupId> {
        let mut all = self.cluster.tied_to(id);
        for id in all.clone() {
            let followers = self.cluster.followers(id.as_str());
            let of_primary = followers.filter(|it| {
                it.follow.as_ref().is_some_and(|it| crate::placement::is_exclusive(&it.role))
            });
            all.extend(of_primary.map(|it| &it.id).chain(self.primary_of(id)));
        }
        all
    }

    pub(super) fn is_healthy(self, record: &Record, id: &GroupId) -> bool {
        let (Some(group), Some(owner)) = (self.cluster.group(id), record.owner(id)) else {
            return false;
        };
        let lacks_data = self.local.data_of(self.view, owner, id).is_some_and(|it| it.incomplete);
        why_unserved(self.view, self.local, record, group).is_none()
            && !lacks_data
            && self.has_role(group, owner)
    }

    fn has_role(self, group: &Group, node: &NodeId) -> bool {
        let Some(follow) = &group.follow else { return true };
        let report = self.local.last_report(self.view, node);
        let role = report.and_then(|it| it.services.get(&follow.service)?.role.as_ref());
        role.is_some_and(|it| *it == follow.role || Some(it) == follow.otherwise.as_ref())
    }

    /// The node on which the group runs after its stop.
    fn arrival(self, record: &Record, id: &GroupId) -> Option<NodeId> {
        let owner = holder(record, id)?;
        let is_leaving =
            |primary| record.owner(primary) == Some(owner) && holder(record, primary).is_none();
        let runs = self.report(owner, id)?.phase == GroupPhase::Running;
        (runs && !self.primary_of(id).is_some_and(is_leaving)).then(|| owner.clone())
    }

    fn has_met_a_failure(self, next: &Record, id: &GroupId, from: &NodeId) -> bool {
        let has_failed = |it: &GroupId| {
            let is_waiting = next.moves.get(it).is_some_and(|it| !it.has_begun);
            is_waiting && !self.is_healthy(next, it)
        };
        let is_stuck = self.report(from, id).is_some_and(|it| it.phase == GroupPhase::StopFailed);
        next.owner(id).is_some_and(|it| !self.view.members.is_reachable(self.view.env, it))
            || is_stuck
            || next.intents.in_maintenance(id)
            || self.related(id).into_iter().any(has_failed)
    }

    /// Whether a group without an owner is about to get one. A primary has no target until it is
    /// elected.
    fn is_expected(self, next: &Record, placement: &Placement, id: &GroupId) -> bool {
        let is_elected_soon = |it: &GroupId| {
            self.cluster.managed_by(it).is_some_and(|service| {
                let is_candidate = |node| {
                    !next.intents.standby.contains(node)
                        && !next.intents.leaving.contains(node)
                        && self.view.members.is_reachable(self.view.env, node)
                };
                !next.intents.stops(it)
                    && (next.moves.contains_key(it) || !self.is_healthy(next, it))
                    && service.nodes.iter().any(is_candidate)
            })
        };
        let lacks_base = || self.related(id).into_iter().any(|it| next.intents.stops(it));
        let has_target = placement
            .groups
            .get(id)
            .is_some_and(|it| it.node.is_some() && !(it.wait && lacks_base()));
        has_target
            || (!next.intents.stops(id) && is_elected_soon(self.primary_of(id).unwrap_or(id)))
    }

    fn target(self, next: &Record, placement: &Placement, id: &GroupId) -> Option<NodeId> {
        let of =
            |id: &GroupId| holder(next, id).or(placement.groups.get(id)?.node.as_ref()).cloned();
        of(id).or_else(|| of(self.primary_of(id)?))
    }
}
