//! Keeps a working group on its owner until its move has been checked. Before a failback, both
//! nodes make a precheck (R36). For an operator's moves, `crm` asks for it. The same goes for
//! what a move would lose, which holds back every move that the cluster does not need (R33).

use crate::data::record::Record;
use crate::placement::{Hold, Holds, Placement, Stay, StepCause};
use crate::planning::prechecks::Prechecks;
use crate::planning::requests::{Purpose, Question};
use crate::planning::scene::Scene;
use crate::planning::served::serving_node;
use crate::types::id::{GroupId, NodeId};

/// The prechecks that the failbacks and the moves of `crm reboot` need, and the moves that wait.
pub(crate) fn check_own_moves(
    scene: Scene<'_>,
    next: &Record,
    placement: &Placement,
    prechecks: &Prechecks,
) -> (Vec<Question>, Holds) {
    let (mut questions, mut holds) = (Vec::new(), Vec::new());
    let rebooted = node_emptied_for_reboot(next);
    for (id, choice) in placement.groups() {
        let is_rebooted = rebooted.is_some() && next.owner(id) == rebooted;
        let needs_precheck = is_rebooted || choice.step == Some(StepCause::Failback);
        let is_optional = match choice.step {
            Some(StepCause::Rescue | StepCause::Migration(_)) => false,
            Some(_) => true,
            None => is_rebooted,
        };
        if !needs_precheck && !is_optional {
            continue;
        }
        let Some(owner) = serving_node(scene, next, id) else { continue };
        let Some(to) = choice.node.as_ref().filter(|node| *node != owner) else {
            // R44: a follower gets its target later. Any other group would be left down.
            let is_follower = |tied: &GroupId| {
                scene.cluster.group(tied).is_some_and(|group| group.follow.is_some())
            };
            if needs_precheck
                && choice.node.is_none()
                && !scene.cluster.tied_to(id).into_iter().any(is_follower)
            {
                holds.push((id.clone(), Hold::NoTarget));
            }
            continue;
        };
        // The tied groups that go to the same node, and are not there yet.
        let mut moving = scene.cluster.tied_to(id);
        moving.retain(|tied| {
            placement.groups().get(*tied).is_some_and(|other| other.node == choice.node)
                && next.owner(tied) != Some(to)
        });
        // Waiting must not prolong an outage.
        if moving.iter().any(|tied| serving_node(scene, next, tied).is_none()) {
            continue;
        }
        for group in moving.into_iter().filter(|tied| next.owner(tied) == Some(owner)) {
            if is_optional && let Some(loss) = scene.local.move_loss(scene.view, group, to) {
                holds.push((id.clone(), Hold::Move(Stay::WouldLose { to: to.clone(), loss })));
                continue;
            }
            for asked in [owner, to].into_iter().filter(|_| needs_precheck) {
                let purpose = Purpose::Move { to: to.clone() };
                let question = Question { asked: asked.clone(), group: group.clone(), purpose };
                if let Some(objection) = prechecks.objection(scene, &question) {
                    let cause = Stay::AwaitsPrecheck { to: to.clone(), objection };
                    holds.push((id.clone(), Hold::Move(cause)));
                }
                questions.push(question);
            }
        }
    }
    (questions, holds)
}

/// The node that `crm reboot` has put into standby, unless it is already leaving the cluster.
fn node_emptied_for_reboot(next: &Record) -> Option<&NodeId> {
    let run = next.reboot.as_ref()?;
    let node = run.node()?;
    (run.owns_standby && !next.intents.leaving.contains(node)).then_some(node)
}
