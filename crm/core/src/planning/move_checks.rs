//! Keeps a working group on its owner until its move has been checked. Before a failback, both
//! nodes make a precheck (R36). For an operator's moves, `crm` asks for it.

use super::data_checks::{Purpose, Question};
use super::{Effect, Planner};
use crate::consensus::View;
use crate::data::packet::GroupPhase;
use crate::data::readiness::PRECHECK_MINOR;
use crate::data::record::{GrantState, Record};
use crate::data::status::{Reason, Reasons};
use crate::local_groups::LocalGroups;
use crate::model::Cluster;
use crate::outbox::Outbox;
use crate::placement::{Choice, Placement, StepCause};
use crate::types::id::{GroupId, NodeId};
use crm_collections::SortedSet;

/// A group that may not move yet, and why.
pub(super) type Delay = (GroupId, Reasons);

impl Planner {
    /// Requests the checks that the failbacks and the moves of `crm reboot` need.
    pub(super) fn check_own_moves(
        &mut self,
        view: View<'_>,
        local: &LocalGroups,
        next: &Record,
        cluster: &Cluster,
        placement: &Placement,
        out: &mut Outbox<Effect>,
    ) -> Vec<Delay> {
        let (mut questions, mut delays) = (Vec::new(), Vec::new());
        let rebooted = next.reboot.as_ref().filter(|it| it.owns_standby).and_then(|it| it.node());
        let rebooted = rebooted.filter(|it| !next.intents.leaving.contains(*it));
        for (id, choice) in &placement.groups {
            let fails_back = choice.step == Some(StepCause::Failback);
            let is_rebooted = rebooted.is_some() && next.owner(id) == rebooted;
            if !fails_back && !is_rebooted {
                continue;
            }
            let Some(owner) = serving_node(view, local, next, id) else { continue };
            let Some(to) = choice.node.as_ref().filter(|it| *it != owner) else {
                // R44: a follower gets its target later. Any other group would be left down.
                let follows =
                    |it: &GroupId| cluster.group(it).is_some_and(|it| it.follow.is_some());
                if choice.node.is_none() && !cluster.tied_to(id).into_iter().any(follows) {
                    delays.push((id.clone(), choice.reason.clone()));
                }
                continue;
            };
            let mut moving = cluster.tied_to(id);
            moving.retain(|it| {
                placement.groups.get(*it).is_some_and(|it| it.node == choice.node)
                    && next.owner(it) != Some(to)
            });
            // Waiting must not prolong an outage.
            if moving.iter().any(|it| serving_node(view, local, next, it).is_none()) {
                continue;
            }
            for group in moving.into_iter().filter(|it| next.owner(it) == Some(owner)) {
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
        for node in
            asked.into_iter().filter(|it| *it != view.env.id && makes_prechecks(view, local, it))
        {
            out.push(Effect::SendHeartbeat(node));
        }
        delays
    }

    pub(super) fn obstacle(
        &self,
        view: View<'_>,
        local: &LocalGroups,
        question: &Question,
    ) -> Option<String> {
        let Question { asked, group, .. } = question;
        let report =
            local.last_report(view, asked).filter(|_| makes_prechecks(view, local, asked))?;
        if report.groups.get(group).is_some_and(|it| it.held_edit().is_some()) {
            return Some(format!("the new definition of {group} does not start"));
        }
        match report.readiness.as_ref()?.moves.get(group) {
            Some((_, Some(why))) => Some(format!("on {asked}, {why}")),
            Some((request, _)) if self.move_checks.is_answered(question, Some(*request)) => None,
            _ => Some(format!("node {asked} is checking {group}")),
        }
    }
}

fn makes_prechecks(view: View<'_>, local: &LocalGroups, node: &NodeId) -> bool {
    view.members.versions().get(node).is_none_or(|minor| *minor >= PRECHECK_MINOR)
        && local.last_report(view, node).is_some_and(|it| it.readiness.is_some())
}

/// Keeps these groups where they run, with those that are tied to them or share their step.
pub(super) fn delay_moves(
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
        // In a standby, the followers have nowhere to go until their primary has moved.
        let mut all = match owner.is_some_and(|owner| next.intents.standby.contains(owner)) {
            true => cluster.tied_to_with_followers(&group),
            false => cluster.tied_to(&group),
        };
        all.retain(|tied| serving_node(view, local, next, tied) == owner);
        let mut all = SortedSet::from_iter(all.into_iter().cloned());
        if let Some(delayed) = placement.groups.get(&group).filter(|it| it.step.is_some()) {
            let is_in_step =
                |other: &Choice| other.step.is_some() && other.family == delayed.family;
            let in_step = placement.groups.iter().filter(|(_, other)| is_in_step(other));
            all.extend(in_step.map(|(id, _)| id.clone()));
        }

        for id in all {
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
    for choice in placement.groups.values_mut() {
        if choice.stops_for.take_if(|base| kept.contains(base)).is_some() && choice.wait {
            choice.reason = Reasons(vec![Reason::Stays]);
        }
    }
}

/// The owner of a group that runs and that no operator has stopped.
pub(super) fn serving_node<'a>(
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
