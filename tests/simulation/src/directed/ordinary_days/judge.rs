//! The judge of availability (I4). It decides by the true state of the machines and copies, and
//! reads the status only to see whether that names the command which helps.

use super::excuses::{self, Excuse, NOTICE};
use super::machines::State;
use super::scene::Scene;
use crate::directed::lost_nodes::last_survivors::{advised, problems_of, status};
use crm_sim::clock::{Micros, SECOND};
use crm_sim::queue::Seat;
use crm_sim::world::World;

pub(super) const SERVED: &str = "clients_are_served_while_a_node_has_every_write";
pub(super) const STAYS_ON: &str = "the_serving_node_is_not_switched_off";
pub(super) const HANDS_OVER: &str = "the_serving_node_stops_only_for_a_successor";
const ADVISES: &str = "the_status_names_the_command_that_helps";

/// The documented time of a takeover or a boot, and the time that the model's resources need to
/// stop and to start.
const OUTAGE_MAX: Micros = 45 * SECOND;
/// The documented time for which a shutdown waits for a copy that is catching up.
const SHUTDOWN_WAIT: Micros = 240 * SECOND;
/// The cluster may have decided on a stop this long before the stop begins.
const DECISION: Micros = 5 * SECOND;

#[derive(Clone, Debug, Default)]
pub(super) struct Judge {
    server: Option<Seat>,
    /// Since when the clients could have been served and are not, without a change of the scene.
    outage: Option<Micros>,
    is_outage_excused: bool,
    hand_over: Option<HandOver>,
}

/// The cluster has stopped the service on a healthy node, and must start it again.
#[derive(Clone, Copy, Debug)]
struct HandOver {
    from: Seat,
    at: Micros,
    is_shutdown: bool,
}

impl Judge {
    /// Returns the excuse of an outage that has just become too long.
    pub(super) fn check(
        &mut self,
        world: &mut World,
        scene: &Scene,
        states: &[State],
    ) -> Option<Excuse> {
        let former = std::mem::replace(&mut self.server, scene.server);
        if let Some(seat) = former.filter(|it| scene.server != Some(*it)) {
            match world.machines[seat].powered {
                true => self.judge_stop(world, scene, seat, states[seat]),
                false => judge_loss_of_power(world, scene, seat, states[seat]),
            }
        }
        self.judge_hand_over(world, scene);
        self.judge_outage(world, scene)
    }

    fn judge_stop(&mut self, world: &mut World, scene: &Scene, from: Seat, state: State) {
        if let Some(excuse) = lost_lease(world, scene) {
            world.judges(HANDS_OVER, Some(excuse.unknown_fact()));
            return;
        }
        let (now, name) = (world.now, world.machines[from].id.clone());
        if scene.nodes[from].asked_to_go_at.is_none_or(|at| now > at + NOTICE) {
            return world.blame(HANDS_OVER, format!("{name} stops, and nobody has asked for that"));
        }

        let others = || scene.nodes.iter().enumerate().filter(|(seat, _)| *seat != from);
        let (is_shutdown, is_successor_due) = match state {
            State::ShuttingDown { since, is_ordered_by_crm: false, .. } => {
                let catches_up = others().any(|(_, it)| it.may_run() && it.receiving_for >= NOTICE);
                (true, catches_up && now + DECISION < since + SHUTDOWN_WAIT)
            }
            // An operator who puts every node in standby wants the service to stop.
            _ => (false, others().any(|(_, it)| it.copy.is_some() && !it.is_in_standby)),
        };
        if is_successor_due {
            self.hand_over = Some(HandOver { from, at: now, is_shutdown });
        }
    }

    fn judge_hand_over(&mut self, world: &mut World, scene: &Scene) {
        let Some(HandOver { from, at, is_shutdown }) = self.hand_over else { return };
        let is_overtaken = scene.nodes.iter().enumerate().any(|(seat, node)| match seat == from {
            true => node.was_cut_off || (node.is_leaving && !is_shutdown),
            false => !node.may_run() && node.changed_at + DECISION > at,
        });

        if scene.server.is_some() || !scene.has_enough_nodes(world) && is_written(scene) {
            world.judges(HANDS_OVER, None);
        } else if is_overtaken {
            world.judges(HANDS_OVER, Some("which step the operator would take next"));
        } else if is_shutdown && scene.nodes.len() > 2 && !scene.has_majority() {
            world.judges(HANDS_OVER, Some(Excuse::NoMajority.unknown_fact()));
        } else if world.now > at + OUTAGE_MAX {
            let (name, at) = (&world.machines[from].id, at / SECOND);
            let why = if is_shutdown { "its shutdown" } else { "its standby" };
            let detail = format!("{name} stopped at {at} s for {why}, and no node took over");
            world.blame(HANDS_OVER, detail);
        } else {
            return;
        }
        self.hand_over = None;
    }

    fn judge_outage(&mut self, world: &mut World, scene: &Scene) -> Option<Excuse> {
        let has_good_copy =
            |seat: &Seat| scene.nodes[*seat].is_staying() && scene.nodes[*seat].is_complete();
        let good = Vec::from_iter((0..scene.nodes.len()).filter(has_good_copy));
        let is_wanted = scene.is_service_wanted() && !scene.awaits_required_standby(world);
        let is_served = scene.is_served(world.now);
        if is_served || good.is_empty() || !is_wanted || !scene.has_enough_nodes(world) {
            if self.outage.take().is_some() && is_served && !self.is_outage_excused {
                world.judges(SERVED, None);
            }
            self.is_outage_excused = false;
            return None;
        }

        let since = self.outage.get_or_insert(world.now);
        if scene.changed_at > *since {
            (*since, self.is_outage_excused) = (scene.changed_at, false);
        }
        let from = end_of_boot_wait(world, scene).max(*since);
        if self.is_outage_excused || world.now <= from + OUTAGE_MAX {
            return None;
        }
        self.is_outage_excused = true;
        judge_long_outage(world, scene, &good)
    }
}

/// After a boot or a reload, a daemon waits `initdead` for the machines that are missing.
fn end_of_boot_wait(world: &World, scene: &Scene) -> Micros {
    let is_one_missing = scene.nodes.iter().any(|node| !node.is_present);
    let present = scene.nodes.iter().filter(|node| node.is_present && is_one_missing);
    let ends = present.map(|node| node.started_at + world.cluster.timing.initdead.as_micros());
    ends.max().unwrap_or_default()
}

fn is_written(scene: &Scene) -> bool {
    scene.nodes.iter().any(|node| node.copy.is_some_and(|copy| copy.is_written))
}

/// A node with a watchdog must stop when it loses contact with the majority, which might take over.
fn lost_lease(world: &World, scene: &Scene) -> Option<Excuse> {
    let was_away = |it: &&super::scene::Node| !it.is_present || world.now < it.came_at + DECISION;
    let has_lost_majority = 2 * scene.nodes.iter().filter(was_away).count() > scene.nodes.len();
    (world.plan.layout.watchdog && has_lost_majority).then_some(Excuse::NoMajority)
}

fn judge_loss_of_power(world: &mut World, scene: &Scene, seat: Seat, state: State) {
    let is_by_crm = !matches!(state, State::Off { .. });
    let excuse = lost_lease(world, scene).filter(|_| is_by_crm).map(Excuse::unknown_fact);
    if world.judges(STAYS_ON, excuse) && is_by_crm {
        world.blame(STAYS_ON, format!("{} served and had no fault", world.machines[seat].id));
    }
}

/// Each of the complete copies needs an excuse, and the status must name the remedy for one.
fn judge_long_outage(world: &mut World, scene: &Scene, good: &[Seat]) -> Option<Excuse> {
    good.iter().for_each(|seat| trace_status(world, *seat));
    let mut all = Vec::new();
    for seat in good.iter().copied() {
        let excuses = excuses::find(world, scene, seat);
        if excuses.is_empty() {
            let (name, view) = (&world.machines[seat].id, world.scene(&"front".into()));
            let detail = format!("{name} has every write: {view}");
            world.judges(SERVED, None);
            world.blame(SERVED, detail);
            return None;
        }
        all.extend(excuses.into_iter().map(|excuse| (seat, excuse)));
    }

    let advice = |seat: Seat| status(world, seat).map(|it| advised(&it)).unwrap_or_default();
    let is_named = |(seat, excuse): &&(Seat, Excuse)| {
        advice(*seat).iter().any(|command| command.starts_with(&excuse.command(world)))
    };
    let named = all.iter().find(is_named).map(|(_, excuse)| *excuse);
    let (seat, first) = *all.first()?;
    let detail =
        format!("crm cannot know {}, and advises {:?}", first.unknown_fact(), advice(seat));

    world.judges(SERVED, Some(named.unwrap_or(first).unknown_fact()));
    if world.judges(ADVISES, None) && named.is_none() {
        world.blame(ADVISES, detail);
    }
    named
}

fn trace_status(world: &mut World, seat: Seat) {
    for problem in status(world, seat).iter().flat_map(problems_of) {
        let (node, line) = (world.machines[seat].id.as_str(), problem.line(None));
        world.trace.line(world.now, node, "shows", format_args!("{line}"));
    }
}
