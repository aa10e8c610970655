//! Which nodes a coordinator fences, and when (H30, R21).

use super::{Effect, Fences, Why, is_frozen_for_good, others_could_take_over};
use crate::consensus::View;
use crate::consensus::fence_slots::Turn;
use crate::consensus::quorum::{Weight, weigh};
use crate::data::output::Output;
use crate::data::packet::{GroupPhase, Report};
use crate::data::record::{Record, SecondCopy};
use crate::data::status::event::EventData;
use crate::env::Env;
use crate::model::Fencing;
use crate::outbox::Outbox;
use crate::rules::Rule;
use crate::types::id::{GroupId, NodeId};
use crate::types::time::{Span, Time};
use crate::witness_store::client::StoreClient;
use crm_collections::SortedSet;

/// A coordinator that stepped down to be fenced, and was not, tries again after this.
const GIVES_WAY_AGAIN: Span = Span::secs(60);

impl Fences {
    /// H30: a coordinator whose first record is committed and whose lease holds fences lost nodes
    /// that own something, nodes whose death it needs for a decision, and nodes where a stop
    /// failed.
    pub(crate) fn fence_nodes_that_need_it(
        &mut self,
        view: View<'_>,
        witness_store: &StoreClient,
        out: &mut Outbox<Effect>,
    ) {
        let (Some(record), Some(cluster)) = (view.record(), view.env.config.clone()) else {
            return;
        };
        if matches!(cluster.fencing, Fencing::None) || record.intents.maintenance.is_some() {
            return;
        }

        let mut present: SortedSet<NodeId> =
            view.peers().iter().filter(|(_, p)| p.alive).map(|(name, _)| name.clone()).collect();
        present.insert(view.env.id.clone());
        present.extend(view.reachable_store());

        // A node that is cut off loses all the others at nearly the same moment, while its lease
        // still holds. It may conclude that others are lost only if it has recent heartbeats from a
        // quorum (H30).
        let lately: SortedSet<NodeId> = view
            .peers()
            .iter()
            .filter(|(_, p)| {
                p.heard.is_some_and(|at| view.env.now.since(at) <= view.env.timing.warntime)
            })
            .map(|(name, _)| name.clone())
            .chain([view.env.id.clone()])
            .chain(witness_store.store_confirmed_within(view, view.env.timing.warntime))
            .collect();

        let alone_too = !Rule::FenceNeedsCompany.holds();
        let successors = weigh(record, &lately, &view.proved(), view.tie_authority());
        let surrounded = successors == Weight::Decisive || alone_too;
        // In a tie, recent heartbeats from half of the voters are enough.
        let half = matches!(successors, Weight::Tie(_)) || surrounded;
        let tied = match weigh(record, &present, &view.proved(), view.tie_authority()) {
            Weight::Tie(missing) if view.tie_authority() && !view.stays_stopped(record) => missing,
            _ => SortedSet::new(),
        };

        let turn = view.turn(&tied);
        let mut wanted: Vec<(NodeId, Why)> = Vec::new();
        // A coordinator that stepped down to be fenced, and was not, must plan again in order to
        // repeat the step-down.
        let mut review_at: Option<Time> =
            self.gave_way.map(|at| at + GIVES_WAY_AGAIN).filter(|at| *at > view.env.now);
        for (name, peer) in view.peers() {
            if !cluster.has_device(name) || peer.is_proved_dead() {
                continue;
            }
            // A dropped group waits for no node, so its failed stop is left to the operator. A node
            // is fenced for a failed stop only while it reports one. A later instance probes and
            // stops by itself, and a silent node is handled as lost.
            let stop_failed = record.failures.iter().any(|(group, nodes)| {
                cluster.group(group).is_some()
                    && !record.intents.in_maintenance(group)
                    && nodes.get(name).is_some_and(|failures| failures.stop_failed)
                    && record.owner(group) == Some(name)
                    && peer.report.as_ref().is_some_and(|report| is_stuck(report, group))
            });
            let stop_failed = stop_failed && others_could_take_over(view, record, &cluster, name);
            // H35: a diverged node stops its groups without an order in the record.
            let cannot_give_way = view.is_refused_by(name)
                && peer.report.as_ref().is_some_and(|report| {
                    cluster.groups.iter().any(|group| is_stuck(report, &group.id))
                });
            let is_frozen =
                peer.report.as_ref().is_some_and(|report| is_frozen_for_good(view, name, report));
            if (stop_failed || cannot_give_way || is_frozen) && peer.alive {
                if peer.instances.has_successor(view.env.now, view.env.timing.deadtime) {
                    let soon = view.env.now + view.env.timing.keepalive;
                    review_at = Some(review_at.map_or(soon, |other| other.min(soon)));
                } else {
                    let why = if is_frozen { Why::CannotServe } else { Why::StopFailed };
                    wanted.push((name.clone(), why));
                }
                continue;
            }
            let may_run = record.groups_run_by(name) > 0 || has_blocking_copy(record, name);
            if peer.alive
                || !(tied.contains(name) || (may_run && !view.members.is_only_lost_to_me(name)))
            {
                continue;
            }
            let at = match turn {
                _ if !tied.contains(name) => pause_ends(view, name),
                Turn::Later { at } if !self.reports_off(name) => at,
                Turn::Never => continue,
                _ => lost_at(view, name),
            };
            let decides = surrounded || (half && tied.contains(name));
            if !decides {
                let soon = view.env.now + view.env.timing.keepalive;
                review_at = Some(review_at.map_or(soon, |other| other.min(soon)));
            } else if view.env.now < at {
                review_at = Some(review_at.map_or(at, |other| other.min(at)));
            } else if tied.contains(name) {
                wanted.push((name.clone(), Why::Tie));
            } else {
                wanted.push((name.clone(), Why::Lost));
            }
        }

        for (name, why) in wanted {
            if why == Why::Tie && !self.reports_off(&name) && !self.reaches_tiebreak(view.env, out)
            {
                self.wake_planner_at(view.env, Some(view.env.now + view.env.timing.keepalive), out);
                continue;
            }
            self.want_fence(view, &name, why, out);
        }
        self.wake_planner_at(view.env, review_at, out);
    }

    /// R21 and R50 on the coordinator itself: a group is stuck here and a device could power this
    /// machine off, but no node fences itself. Returns whether it has to step down, so that another voter can
    /// lead and fence it.
    pub(crate) fn must_give_way(&mut self, view: View<'_>, own_report: &Report) -> bool {
        let (Some(record), Some(cluster)) = (view.record(), view.env.config.as_ref()) else {
            return false;
        };
        // No node would fence it for a group that the configuration has dropped.
        let failed = record.failures.iter().any(|(group, nodes)| {
            cluster.group(group).is_some()
                && !record.intents.in_maintenance(group)
                && nodes.get(&view.env.id).is_some_and(|failures| failures.stop_failed)
                && record.owner(group) == Some(&view.env.id)
                && is_stuck(own_report, group)
        });
        let again = self.gave_way.is_none_or(|at| view.env.now.since(at) >= GIVES_WAY_AGAIN);
        if !(failed || is_frozen_for_good(view, &view.env.id, own_report))
            || !again
            || !cluster.has_device(&view.env.id)
            || record.intents.maintenance.is_some()
        {
            return false;
        }
        if !view.another_can_lead(view.stamp())
            || !others_could_take_over(view, record, cluster, &view.env.id)
        {
            return false;
        }
        self.gave_way = Some(view.env.now);

        true
    }

    /// In a tie a coordinator fences only while the address of `tiebreak` answers, as a candidate
    /// does. Returns whether the address has answered within the dead time, or none is set.
    /// Pings it again if the last answer is older.
    fn reaches_tiebreak(&mut self, env: &Env, out: &mut Outbox<Effect>) -> bool {
        let address = env.config.as_ref().and_then(|cluster| cluster.tiebreak_ping.clone());
        let Some(address) = address else { return true };
        match self.pinged {
            Some((at, answered)) if env.now.since(at) < env.timing.deadtime => answered,
            _ => {
                self.pinged = Some((env.now, false));
                out.output(Output::Ping { address });
                false
            }
        }
    }

    pub(crate) fn on_coordinator_pinged(&mut self, answered: bool, out: &mut Outbox<Effect>) {
        if let Some((_, known)) = self.pinged.as_mut().filter(|_| answered) {
            *known = true;
            out.push(Effect::Replan);
        }
    }
}

/// Whether a second copy on that node keeps a group from starting (R22). A copy that only a
/// readiness check has found does not hold up an owner.
fn has_blocking_copy(record: &Record, node: &NodeId) -> bool {
    let intents = &record.intents;
    record.second_copies.iter().any(|(group, copies)| {
        let is_wanted = !intents.cluster_stopped && !intents.stopped.contains(group);
        let blocks = |it: &SecondCopy| *it != SecondCopy::Reported || record.owner(group).is_none();
        is_wanted && !intents.in_maintenance(group) && copies.get(node).is_some_and(blocks)
    })
}

/// A peer that this instance has never reached gets time to come up.
fn lost_at(view: View<'_>, name: &NodeId) -> Time {
    match view.peers().get(name).and_then(|peer| peer.heard) {
        Some(heard) => heard + view.env.timing.deadtime,
        None => view.coordinating().map_or(view.env.now, |it| it.elected) + view.boot_wait(name),
    }
}

pub(super) fn pause_ends(view: View<'_>, name: &NodeId) -> Time {
    let usual = lost_at(view, name) + view.pause_of(name);
    view.listens_until(name).map_or(usual, |until| until.max(usual))
}

/// When a coordinator with a quorum will fence this silent node. `None` if it need not.
pub(super) fn due_at(view: View<'_>, name: &NodeId) -> Option<Time> {
    let record = view.record().filter(|it| view.leads() && it.intents.maintenance.is_none())?;
    (view.reaches_a_quorum(record) && record.groups_run_by(name) > 0)
        .then(|| pause_ends(view, name))
}

/// Tells the operator why a node that has just been lost is not fenced at once.
pub(crate) fn report_wait(view: View<'_>, name: &NodeId, out: &mut Outbox<Effect>) {
    let Some((record, cluster)) = view.last_known_state() else { return };
    let is_needed = record.groups_run_by(name) > 0 || !view.reaches_a_quorum(record);
    let is_proved = view.proved().contains(name);
    if !is_needed || is_proved || !cluster.has_device(name) || view.env.is_witness() {
        return;
    }

    let (node, wait) = (name.clone(), view.pause_of(name));
    if view.abstains_in_tie(&[node.clone()].into()) {
        out.event(EventData::StandbyLeftOn { node });
    } else if wait > Span::ZERO {
        out.event(EventData::PauseTolerated { node, wait });
    }
}

/// Whether a node reports an unresolved failed stop of this group.
fn is_stuck(report: &Report, group: &GroupId) -> bool {
    report.groups.get(group).is_some_and(|state| state.phase == GroupPhase::StopFailed)
}
