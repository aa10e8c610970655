//! Keeps a working group on its owner until its move has been checked. Before a failback, both
//! nodes make a precheck (R36). For an operator's moves, `crm` asks for it.

use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::readiness::PRECHECK_MINOR;
use crate::data::record::{GrantState, Record};
use crate::data::status::{Reason, Reasons};
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{Placement, StepCause};
use crate::planning::requests::{Purpose, Question};
use crate::planning::{Effect, Planner};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedSet;

/// A group that may not move yet, and why.
pub(crate) type Delay = (GroupId, Reasons);

impl Planner {
    /// Requests the checks that the failbacks and the moves of `crm reboot` need.
    pub(crate) fn check_own_moves(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        cluster: &Cluster,
        placement: &Placement,
        out: &mut Outbox<Effect>,
    ) -> Vec<Delay> {
        let (mut questions, mut delays) = (Vec::new(), Vec::new());
        let rebooted = node_emptied_for_reboot(next);
        for (id, choice) in &placement.groups {
            let fails_back = choice.step == Some(StepCause::Failback);
            let is_rebooted = rebooted.is_some() && next.owner(id) == rebooted;
            if !fails_back && !is_rebooted {
                continue;
            }
            let Some(owner) = serving_node(view, local, next, id) else { continue };
            let Some(to) = choice.node.as_ref().filter(|node| *node != owner) else {
                // R44: a follower gets its target later. Any other group would be left down.
                let is_follower = |tied: &GroupId| {
                    cluster.group(tied).is_some_and(|group| group.follow.is_some())
                };
                if choice.node.is_none() && !cluster.tied_to(id).into_iter().any(is_follower) {
                    delays.push((id.clone(), choice.reason.clone()));
                }
                continue;
            };
            // The tied groups that go to the same node, and are not there yet.
            let mut moving = cluster.tied_to(id);
            moving.retain(|tied| {
                placement.groups.get(*tied).is_some_and(|other| other.node == choice.node)
                    && next.owner(tied) != Some(to)
            });
            // Waiting must not prolong an outage.
            if moving.iter().any(|tied| serving_node(view, local, next, tied).is_none()) {
                continue;
            }
            for group in moving.into_iter().filter(|tied| next.owner(tied) == Some(owner)) {
                for asked in [owner, to] {
                    let purpose = Purpose::Move { to: to.clone() };
                    let question = Question { asked: asked.clone(), group: group.clone(), purpose };
                    if let Some(why) = self.obstacle(view, local, &question) {
                        let text = format!("it does not move to {to} yet: {why}");
                        delays.push((id.clone(), Reasons(vec![Reason::Other { text }])));
                    }
                    questions.push(question);
                }
            }
        }

        questions.extend(self.disk_prechecks().map(|(question, _)| question));
        let asked = self.move_checks.ask(questions);
        out.push(Effect::CheckMoves(self.move_checks.addressed_to(&view.env.id)));
        for node in asked {
            if node != view.env.id && makes_prechecks(view, local, &node) {
                out.push(Effect::SendHeartbeat(node));
            }
        }
        delays
    }

    /// What the asked node has found against the move, or that its answer is still missing.
    pub(crate) fn obstacle(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        question: &Question,
    ) -> Option<String> {
        let Question { asked, group, .. } = question;
        if !makes_prechecks(view, local, asked) {
            return None;
        }
        let report = local.last_report(view, asked)?;
        if report.groups.get(group).is_some_and(|state| state.held_edit().is_some()) {
            return Some(format!("the new definition of {group} does not start"));
        }
        match report.readiness.as_ref()?.moves.get(group) {
            Some((_, Some(why))) => Some(format!("on {asked}, {why}")),
            Some((request, _)) if self.move_checks.is_answered(question, Some(*request)) => None,
            _ => Some(format!("node {asked} is checking {group}")),
        }
    }
}

/// The node that `crm reboot` has put into standby, unless it is already leaving the cluster.
fn node_emptied_for_reboot(next: &Record) -> Option<&NodeId> {
    let run = next.reboot.as_ref()?;
    let node = run.node()?;
    (run.owns_standby && !next.intents.leaving.contains(node)).then_some(node)
}

fn makes_prechecks(view: View<'_>, local: &LocalGroups, node: &NodeId) -> bool {
    view.members.versions().get(node).is_none_or(|minor| *minor >= PRECHECK_MINOR)
        && local.last_report(view, node).is_some_and(|report| report.readiness.is_some())
}

/// Keeps these groups where they run, with those that are tied to them or share their step.
pub(crate) fn delay_moves(
    view: View<'_>,
    local: &LocalGroups,
    next: &Record,
    cluster: &Cluster,
    delays: Vec<Delay>,
    placement: &mut Placement,
) {
    let mut kept = SortedSet::new();
    for (group, reason) in delays {
        let owner = next.owner(&group);
        // On an emptied node, the followers have nowhere to go until their primary has moved.
        let mut tied = if owner.is_some_and(|owner| next.intents.empties(owner)) {
            cluster.tied_to_with_followers(&group)
        } else {
            cluster.tied_to(&group)
        };
        tied.retain(|id| serving_node(view, local, next, id) == owner);

        let mut staying = SortedSet::from_iter(tied.into_iter().cloned());
        if let Some(delayed) = placement.groups.get(&group)
            && delayed.step.is_some()
        {
            for (id, other) in &placement.groups {
                if other.step.is_some() && other.family == delayed.family {
                    staying.insert(id.clone());
                }
            }
        }

        for id in staying {
            if let Some(owner) = serving_node(view, local, next, &id)
                && let Some(choice) = placement.groups.get_mut(&id)
                && choice.node.as_ref() != Some(owner)
            {
                choice.node = Some(owner.clone());
                choice.reason = reason.clone();
                // A service that it needs is not restarted under it meanwhile (R35).
                (choice.move_is_delayed, choice.is_unsettled) = (true, true);
                kept.insert(id);
            }
        }
    }
    // A group no longer has to stop for a base that stays.
    for choice in placement.groups.values_mut() {
        let kept_base = choice.stops_for.take_if(|base| kept.contains(base));
        if kept_base.is_some() && choice.wait {
            choice.reason = Reasons(vec![Reason::Stays]);
        }
    }
}

/// The owner of a group that runs and that no operator has stopped.
pub(crate) fn serving_node<'a>(
    view: View<'_>,
    local: &LocalGroups,
    next: &'a Record,
    group: &GroupId,
) -> Option<&'a NodeId> {
    let grant = next.grants.get(group).filter(|grant| grant.state == GrantState::Held)?;
    let phase = local.last_report(view, &grant.owner)?.groups.get(group)?.phase;
    let is_stopped = next.intents.cluster_stopped || next.intents.stopped.contains(group);
    (phase == GroupPhase::Running && !is_stopped).then_some(&grant.owner)
}
