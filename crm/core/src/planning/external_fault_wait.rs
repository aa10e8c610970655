//! Tracks how long each group has waited on its owner for an external cause to end.
//!
//! A switch that restarts takes the carrier from one node a moment before it takes it from the
//! next, and gives it back in some order. So a group leaves for such a cause only when another node
//! has been without it for a while.
//!
//! The same holds for a shared disk. A standby does not watch that, so it is asked for prechecks.

use super::Planner;
use super::data_checks::{Purpose, Question};
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::record::{GrantState, Record};
use crate::local_groups::LocalGroups;
use crate::placement::Hindered;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::hash::Hash;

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
    /// Since when another node says that it could run the group.
    could: Option<Time>,
    /// While the fault is in its disk: the other nodes, each with what it has found against a move.
    prechecks: SortedMap<NodeId, Option<String>>,
}

impl Planner {
    /// Those that have waited for long enough to go elsewhere.
    pub(super) fn hindered(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
    ) -> SortedMap<GroupId, Hindered> {
        let (now, awhile) = (view.env.now, view.env.timing.deadtime);
        let reports = local.reports(view);
        let word =
            |node: &NodeId, group: &GroupId| reports.get(node)?.eligible.get(group)?.eligible;
        let alive = |node: &NodeId| {
            *node == view.env.id || view.peers().get(node).is_some_and(|peer| peer.alive)
        };

        let before = std::mem::take(&mut self.waiting);
        // R36: the prechecks also choose the target, so they count until the owner has stopped.
        for (group, known) in before.iter().filter(|(_, it)| !it.prechecks.is_empty()) {
            let grant = next.grants.get(group);
            if grant.is_some_and(|it| it.owner == known.owner && it.state != GrantState::Held) {
                self.waiting.insert(group.clone(), known.clone());
            }
        }

        let mut look_again: Option<Time> = None;
        let mut long_enough = SortedMap::new();
        for (group, grant) in next.grants.iter().filter(|(_, it)| it.state == GrantState::Held) {
            let report = reports.get(&grant.owner).and_then(|report| report.groups.get(group));
            if report.is_none_or(|it| it.phase != GroupPhase::Starting) {
                continue;
            }
            let known = before.get(group).filter(|known| known.owner == grant.owner);
            if word(&grant.owner, group) != Some(false) {
                // The owner tries again. If it meets the cause again, it has waited all along.
                self.waiting.extend(known.map(|known| (group.clone(), known.clone())));
                continue;
            }

            let awaits_disk = report.is_some_and(|it| it.awaits_disk);
            let asked =
                reports.keys().filter(|at| awaits_disk && ***at != grant.owner && alive(at));
            let prechecks = SortedMap::from_iter(
                asked.map(|at| ((*at).clone(), self.obstacle(view, local, &precheck(group, at)))),
            );
            let could = match awaits_disk {
                true => prechecks.values().any(Option::is_none),
                false => reports.keys().any(|at| alive(at) && word(at, group) == Some(true)),
            };
            let waits = ExternalFaultTimers {
                owner: grant.owner.clone(),
                since: known.map_or(now, |known| known.since),
                could: could.then(|| known.and_then(|known| known.could).unwrap_or(now)),
                prechecks,
            };
            let cluster = view.env.config.as_ref();
            let pause = cluster.and_then(|it| Some(it.tolerated_outage(it.group(group)?)));
            let earliest = waits.since + awhile + pause.unwrap_or_default();
            let steps = match awaits_disk {
                true => vec![(waits.could.map(|since| since + DISK_WORKS_FOR), Hindered::Long)],
                false => vec![
                    (waits.could.map(|since| since + awhile), Hindered::Awhile),
                    (Some(waits.since + ANY_NODE_AFTER), Hindered::Long),
                ],
            };
            for (at, word) in steps {
                let Some(at) = at.map(|at| at.max(earliest)) else { continue };
                if at <= now {
                    long_enough.insert(group.clone(), word);
                } else {
                    look_again = Some(look_again.map_or(at, |other| other.min(at)));
                }
            }
            self.waiting.insert(group.clone(), waits);
        }

        self.plan_again_at(look_again);
        long_enough
    }

    /// The prechecks for the groups whose disk does not answer, each with its objection.
    pub(super) fn disk_prechecks(&self) -> impl Iterator<Item = (Question, Option<&String>)> {
        self.waiting.iter().flat_map(|(group, waits)| {
            waits.prechecks.iter().map(|(node, found)| (precheck(group, node), found.as_ref()))
        })
    }
}

fn precheck(group: &GroupId, node: &NodeId) -> Question {
    let purpose = Purpose::Move { to: node.clone() };
    Question { asked: node.clone(), group: group.clone(), purpose }
}
