//! R47: decides for which copies an owner that shuts down still waits.
//!
//! It waits for a copy whose node is present and stays, while that copy makes progress. The owner
//! limits the whole wait by its own clock (`leaving.rs`), so a new coordinator cannot prolong it.

use super::Kept;
use super::successors::{groups_with_copies, possible_successors};
use crate::data::record::Record;
use crate::data::replication::{Server, SyncState};
use crate::data::status::Obstacle;
use crate::data::status::event::EventData;
use crate::model::Group;
use crate::outbox::Outbox;
use crate::placement::Placement;
use crate::planning::effect::Effect;
use crate::planning::scene::Scene;
use crate::planning::served::serving_node;
use crate::types::id::{GroupId, NodeId, Stamp};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// How long a copy may show no progress. After a boot, its server has to start and to connect.
const STALL: Span = Span::secs(30);

/// The copies that could take a group from an owner that shuts down.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ShutdownWaits {
    copies: SortedMap<(GroupId, NodeId), Wait>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct Wait {
    /// A record that has the owner's request to leave.
    since: Stamp,
    progress: Option<u64>,
    /// When the wait ends, unless the copy makes progress. `None` once it has ended.
    until: Option<Time>,
    is_logged: bool,
}

impl ShutdownWaits {
    pub(crate) fn update(&mut self, scene: Scene<'_>, next: &Record) {
        let (before, now) = (std::mem::take(&mut self.copies), scene.now());

        for group in groups_with_copies(scene.cluster, next) {
            let owner = serving_node(scene, next, &group.id);
            let Some(owner) = owner.filter(|owner| next.intents.leaving.contains(*owner)) else {
                continue;
            };
            let can_wait = scene.last_report(owner).is_some_and(|it| it.waits_for_copies);
            let has_request = |record: &&Record| record.intents.leaving.contains(owner);
            let since = scene.view.record().filter(has_request).unwrap_or(next).stamp;

            let nodes = possible_successors(scene, next, group, owner).into_iter();
            for node in nodes.filter(|node| is_staying(scene, next, node)) {
                let key = (group.id.clone(), node.clone());
                let progress = progress(scene, group, owner, node);
                let until = Some(now + longest_stall(group));
                let new = can_wait.then_some(Wait { since, progress, until, is_logged: false });
                let Some(mut wait) = before.get(&key).copied().or(new) else { continue };

                if progress.is_some() && progress != wait.progress {
                    (wait.progress, wait.until) = (progress, until);
                }
                wait.until.take_if(|until| *until <= now || !can_wait);
                self.copies.insert(key, wait);
            }
        }
    }

    pub(crate) fn next_due(&self) -> Option<Time> {
        self.copies.values().filter_map(|wait| wait.until).min()
    }

    /// If the group's owner waits for the copy on this node: since which record.
    pub(crate) fn awaited_since(&self, group: &GroupId, node: &NodeId) -> Option<Stamp> {
        let wait = self.copies.get(&(group.clone(), node.clone()))?;
        wait.until.and(Some(wait.since))
    }

    /// Whether the group's owner has waited for the copy on this node in vain.
    pub(super) fn has_given_up(&self, group: &GroupId, node: &NodeId) -> bool {
        self.copies.get(&(group.clone(), node.clone())).is_some_and(|wait| wait.until.is_none())
    }

    /// The owner of a group without a place, and a node that only has to catch up to take it.
    pub(super) fn waiting_owner<'a>(
        &self,
        scene: Scene<'_>,
        next: &'a Record,
        placement: &'a Placement,
        group: &GroupId,
    ) -> Option<(&'a NodeId, &'a NodeId)> {
        let verdicts = placement.groups().get(group)?.verdicts.iter();
        let exclusion = verdicts.filter_map(|verdict| verdict.exclusion.as_ref()).find(|it| {
            self.awaited_since(group, &it.node).is_some()
                && may_catch_up(scene, next, group, &it.node, &it.obstacle)
        })?;
        Some((next.owner(group)?, &exclusion.node))
    }

    /// Logs once why a shutdown takes longer than usual. `kept` has the groups that wait.
    pub(super) fn log_waits(&mut self, kept: &SortedMap<GroupId, Kept>, out: &mut Outbox<Effect>) {
        for ((group, node), wait) in &mut self.copies {
            if let Some(Kept { node: owner, .. }) = kept.get(group)
                && wait.until.is_some()
                && !std::mem::replace(&mut wait.is_logged, true)
            {
                let (group, node, owner) = (group.clone(), node.clone(), owner.clone());
                out.event(EventData::ShutdownWaits { group, node, owner });
            }
        }
    }
}

/// When a UPS shuts the whole site down, no node waits for another.
fn is_staying(scene: Scene<'_>, next: &Record, node: &NodeId) -> bool {
    scene.is_reachable(node)
        && !scene.view.is_refused_by(node)
        && !next.intents.empties(node)
        && !scene.report_of(node).is_some_and(|report| report.leaving)
}

/// Progress shows only in status checks, which may be rare.
fn longest_stall(group: &Group) -> Span {
    group.resources.iter().map(|resource| resource.interval * 2).fold(STALL, Span::max)
}

/// A number that changes while the copy on `node` catches up.
fn progress(scene: Scene<'_>, group: &Group, owner: &NodeId, node: &NodeId) -> Option<u64> {
    let figures: Vec<Option<u64>> = match scene.cluster.managed_by(&group.id) {
        Some(service) => {
            let stream = scene.copy_on(service, owner).and_then(|it| it.standbys.get(node));
            let standby = scene.copy_on(service, node);
            let positions = standby.into_iter().flat_map(|copy| [copy.position, copy.end]);
            let positions = positions.map(|position| Some(position?.0));
            positions.chain([stream.map(|stream| stream.copied)]).collect()
        }
        None => {
            let resyncs = scene.data_of(owner, &group.id)?.resyncs.values();
            resyncs.map(|resync| resync.left_bytes.or(resync.done_per_mille)).collect()
        }
    };
    figures.into_iter().flatten().reduce(u64::wrapping_add)
}

/// Whether the obstacle can end when the copy has caught up.
fn may_catch_up(
    scene: Scene<'_>,
    next: &Record,
    group: &GroupId,
    node: &NodeId,
    obstacle: &Obstacle,
) -> bool {
    let is_about_data = matches!(
        obstacle,
        Obstacle::Joining
            | Obstacle::Awaited
            | Obstacle::Stale { .. }
            | Obstacle::NotEligible { .. }
            | Obstacle::EligibilityUnknown { .. }
            | Obstacle::EligibilityNotReported
    );
    let Some(service) = scene.cluster.managed_by(group) else { return is_about_data };

    let state = next.ledgers.get(&service.id).and_then(|ledger| ledger.standing(node));
    let counts = matches!(state, Some(SyncState::InSync | SyncState::Near));
    let is_hopeless = scene.copy_on(service, node).is_some_and(|copy| {
        let cannot_start = copy.server == Server::Stopped && copy.problem.is_some();
        let has_caught_up = counts && copy.staleness(service).is_none();
        cannot_start || has_caught_up
    });
    // A failure is forgotten when the standby counts again.
    (is_about_data || matches!(obstacle, Obstacle::Failed { .. })) && !is_hopeless
}
