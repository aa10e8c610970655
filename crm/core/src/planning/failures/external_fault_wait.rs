//! Tracks how long each group has waited on its owner for an external cause to end.
//!
//! A switch that restarts takes the carrier from one node a moment before it takes it from the
//! next, and gives it back in some order. So a group leaves for such a cause only when another node
//! has been without it for a while.
//!
//! The same holds for a shared disk. A standby does not watch that, so it is asked for prechecks.

use super::FailureHistory;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record};
use crate::placement::{FaultDuration, Objection};
use crate::planning::prechecks::Prechecks;
use crate::planning::requests::{Purpose, Question};
use crate::planning::scene::Scene;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// After this long, a node is tried even if it does not report whether it could run the group.
const ANY_NODE_AFTER: Span = Span::secs(30);
/// How long another node must have been able to read a disk that does not answer on the owner.
/// After a fault of the storage, the nodes log in again at different times.
const DISK_WORKS_FOR: Span = Span::secs(15);

/// A group that waits on its owner.
#[derive(Clone, Debug, Hash)]
pub(super) struct ExternalFaultTimers {
    owner: NodeId,
    since: Time,
    /// Since when another node reports that it could run the group.
    alternative_since: Option<Time>,
    /// While the fault is in its disk: the other nodes, each with what it has found against a move.
    objections: SortedMap<NodeId, Option<Objection>>,
}

impl FailureHistory {
    /// The groups that have waited for long enough to go elsewhere.
    pub(crate) fn external_faults(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        prechecks: &Prechecks,
        wake_up: &mut WakeUp,
    ) -> SortedMap<GroupId, FaultDuration> {
        let (now, deadtime) = (scene.now(), scene.view.env.timing.deadtime);
        let reports = scene.reports();
        let is_eligible =
            |node: &NodeId, group: &GroupId| reports.get(node)?.eligible.get(group)?.eligible;
        let is_reachable = |node: &NodeId| scene.is_reachable(node);

        let before = std::mem::take(&mut self.waiting);
        // R36: the prechecks also choose the target, so they count until the owner has stopped.
        for (group, known) in before.iter().filter(|(_, known)| !known.objections.is_empty()) {
            let Some(grant) = next.grants.get(group) else { continue };
            if grant.owner == known.owner && grant.state != GrantState::Held {
                self.waiting.insert(group.clone(), known.clone());
            }
        }

        let mut long_enough = SortedMap::new();
        for (group, grant) in &next.grants {
            let state = reports.get(&grant.owner).and_then(|report| report.groups.get(group));
            let Some(state) = state else { continue };
            if grant.state != GrantState::Held || state.phase != GroupPhase::Starting {
                continue;
            }
            let known = before.get(group).filter(|known| known.owner == grant.owner);
            if is_eligible(&grant.owner, group) != Some(false) {
                // The owner tries again. If it meets the cause again, it has waited all along.
                self.waiting.extend(known.map(|known| (group.clone(), known.clone())));
                continue;
            }

            let mut reachable = reports.keys().copied().filter(|node| is_reachable(node));
            let mut objections = SortedMap::new();
            let has_alternative = if state.awaits_disk {
                for node in reachable.filter(|node| **node != grant.owner) {
                    let objection = prechecks.objection(scene, &precheck(group, node));
                    objections.insert(node.clone(), objection);
                }
                objections.values().any(Option::is_none)
            } else {
                reachable.any(|node| is_eligible(node, group) == Some(true))
            };
            let since = known.map_or(now, |known| known.since);
            let alternative_since = has_alternative
                .then(|| known.and_then(|known| known.alternative_since).unwrap_or(now));

            let cluster = scene.view.env.config.as_ref();
            let tolerated =
                cluster.and_then(|cluster| Some(cluster.tolerated_outage(cluster.group(group)?)));
            let earliest = since + deadtime + tolerated.unwrap_or_default();

            // If two stages have been reached, the second one counts.
            let stages = if state.awaits_disk {
                vec![(alternative_since.map(|since| since + DISK_WORKS_FOR), FaultDuration::Long)]
            } else {
                vec![
                    (alternative_since.map(|since| since + deadtime), FaultDuration::Awhile),
                    (Some(since + ANY_NODE_AFTER), FaultDuration::Long),
                ]
            };
            for (begins, stage) in stages {
                let Some(begins) = begins.map(|at| at.max(earliest)) else { continue };
                if begins <= now {
                    long_enough.insert(group.clone(), stage);
                } else {
                    wake_up.at(Some(begins));
                }
            }

            let owner = grant.owner.clone();
            let timers = ExternalFaultTimers { owner, since, alternative_since, objections };
            self.waiting.insert(group.clone(), timers);
        }
        long_enough
    }

    /// The prechecks for the groups whose disk does not answer, each with its objection.
    pub(crate) fn disk_prechecks(&self) -> impl Iterator<Item = (Question, Option<&Objection>)> {
        self.waiting.iter().flat_map(|(group, waits)| {
            waits.objections.iter().map(|(node, found)| (precheck(group, node), found.as_ref()))
        })
    }
}

fn precheck(group: &GroupId, node: &NodeId) -> Question {
    let purpose = Purpose::Move { to: node.clone() };
    Question { asked: node.clone(), group: group.clone(), purpose }
}
