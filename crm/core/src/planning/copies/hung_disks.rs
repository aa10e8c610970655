//! R45: tells the owner of a frozen group whether it could help to give up its disk, and empties a
//! node that has done so.
//!
//! A forced detach can panic the kernel. It helps only if another node can run the group and has a
//! disk that works. The owner cannot know that, because its reads never reach the other disk.

use super::{Copies, Kept};
use crate::data::data_report::Successor;
use crate::data::record::Record;
use crate::outbox::Outbox;
use crate::placement::{Placement, Stay};
use crate::planning::effect::Effect;
use crate::planning::requests::{Purpose, Question};
use crate::planning::scene::Scene;
use crate::planning::served::holder;
use crate::planning::wake_up::WakeUp;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;

/// The pause between two checks of a successor's disk.
const CHECK_EVERY: Span = Span::secs(2);
/// How long a check counts. A node whose storage stalls may also stop answering.
const CHECK_COUNTS_FOR: Span = Span::secs(8);

/// What the coordinator knows about the disks to which frozen groups could move.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct HungDisks {
    checks: SortedMap<(GroupId, NodeId), DiskCheck>,
    /// By owner.
    successors: SortedMap<NodeId, SortedMap<GroupId, Successor>>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct DiskCheck {
    asked: Time,
    /// When the last check that has ended was asked for.
    answered: Option<Time>,
}

impl HungDisks {
    pub(crate) fn successors_of(&self, owner: &NodeId) -> SortedMap<GroupId, Successor> {
        self.successors.get(owner).cloned().unwrap_or_default()
    }
}

impl Copies {
    /// Finds a successor for each frozen group. `placement` still has the moves that wait for the
    /// owner. Returns the checks that are needed.
    pub(crate) fn find_successors(
        &mut self,
        scene: Scene<'_>,
        next: &Record,
        placement: &Placement,
        wake_up: &mut WakeUp,
        out: &mut Outbox<Effect>,
    ) -> Vec<Question> {
        let (before, now) = (std::mem::take(&mut self.hung_disks), scene.now());
        let mut questions = Vec::new();

        for (group, choice) in placement.groups() {
            let Some(owner) = frozen_on(scene, next, group) else { continue };
            let others =
                choice.verdicts.iter().filter(|verdict| verdict.possible && verdict.node != *owner);
            for node in others.map(|verdict| &verdict.node) {
                let Some(data) = scene.data_of(node, group) else { continue };
                let question = |asked: Time| Question {
                    asked: node.clone(),
                    group: group.clone(),
                    purpose: Purpose::Disk { asked },
                };

                let key = (group.clone(), node.clone());
                let new = DiskCheck { asked: now, answered: None };
                let mut check = before.checks.get(&key).copied().unwrap_or(new);
                if self.data_checks.is_answered(&question(check.asked), data.answers) {
                    check.answered = Some(check.asked);
                    if now.since(check.asked) >= CHECK_EVERY {
                        check.asked = now;
                    }
                }
                questions.push(question(check.asked));
                self.hung_disks.checks.insert(key, check);
                wake_up.at(Some(now + CHECK_EVERY));

                let is_recent = check.answered.is_some_and(|at| now.since(at) < CHECK_COUNTS_FOR);
                if is_recent && data.disk_answers {
                    let is_ordered =
                        choice.node.as_ref() == Some(node) && must_leave(scene, next, group, owner);
                    let successors = self.hung_disks.successors.entry(owner.clone()).or_default();
                    let successor = successors.entry(group.clone()).or_insert(Successor::Ready);
                    if is_ordered {
                        *successor = Successor::Ordered;
                    }
                }
            }
        }

        out.push(Effect::Successors(self.hung_disks.successors_of(&scene.view.env.id)));
        questions
    }
}

/// The owner of a frozen group with replicated data, if the cluster may act on that.
fn frozen_on<'a>(scene: Scene<'_>, next: &'a Record, group: &GroupId) -> Option<&'a NodeId> {
    let owner = next.owner(group)?;
    let report = scene.last_report(owner)?.groups.get(group)?;
    let is_frozen = report.frozen.is_some() && report.data.is_some();
    (is_frozen && !next.intents.in_maintenance(group)).then_some(owner)
}

/// Whether an operator wants the group elsewhere, or its owner has nothing left to lose. A failback
/// is not worth a reboot.
fn must_leave(scene: Scene<'_>, next: &Record, group: &GroupId, owner: &NodeId) -> bool {
    let is_migrated = |id: &GroupId| next.intents.pins.get(id).is_some_and(|to| to != owner);
    next.intents.empties(owner)
        || scene.cluster.tied_to(group).into_iter().any(is_migrated)
        || nodes_to_reboot(scene).contains_key(owner)
}

/// The nodes that need a reboot, each with a sentence that says why.
pub(crate) fn nodes_to_reboot(scene: Scene<'_>) -> SortedMap<NodeId, String> {
    let nodes = scene.reports().into_iter().filter_map(|(node, report)| {
        Some((node.clone(), report.readiness.as_ref()?.needs_reboot()?.to_string()))
    });
    nodes.collect()
}

/// The groups that stay on a node that needs a reboot, because they would otherwise be down.
pub(super) fn kept_until_reboot(
    next: &Record,
    to_reboot: &SortedMap<NodeId, String>,
    placement: &Placement,
) -> SortedMap<GroupId, Kept> {
    let unplaced = placement.groups().iter().filter(|(_, choice)| choice.node.is_none());
    let kept = unplaced.filter_map(|(id, _)| {
        let owner = holder(next, id).filter(|owner| to_reboot.contains_key(*owner))?;
        let may_stay = !next.intents.empties(owner) && !next.intents.stops(id);
        let cause = Stay::NeedsReboot { owner: owner.clone() };
        may_stay.then(|| (id.clone(), Kept { node: owner.clone(), cause }))
    });
    kept.collect()
}
