//! The true state of the machines and their copies, and the time of each change. Nothing here asks
//! a daemon.

use super::machines::State;
use crm_core::model::SyncMode;
use crm_sim::clock::{Micros, SECOND};
use crm_sim::promises::ground_truth::CopyState;
use crm_sim::queue::Seat;
use crm_sim::world::World;

/// Clients notice nothing if their writes wait no longer than this.
const STALL: Micros = 2 * SECOND;

#[derive(Clone, Debug, Default)]
pub(super) struct Scene {
    /// The witness comes last.
    pub(super) nodes: Vec<Node>,
    /// The machine on which everything runs that the clients use.
    pub(super) server: Option<Seat>,
    /// The machine whose copy was written last.
    pub(super) last_writer: Seat,
    /// When a machine last came or went, or its standby began or ended.
    pub(super) changed_at: Micros,
    acknowledged: (u32, u64),
    acknowledged_at: Micros,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    /// The node's daemon runs, or is being reloaded.
    pub(super) is_present: bool,
    is_powered: bool,
    pub(super) is_leaving: bool,
    pub(super) is_updating: bool,
    /// An operator's command has put the node in standby, and not `crm reboot`.
    pub(super) is_in_standby: bool,
    /// `None` on a machine that has no copy.
    pub(super) copy: Option<CopyState>,

    /// When the node last came up or went down, or its standby began or ended.
    pub(super) changed_at: Micros,
    pub(super) came_at: Micros,
    pub(super) went_at: Micros,
    /// When the daemon last started, which includes a reload.
    pub(super) started_at: Micros,
    /// When the node was last in standby for any reason, or was shutting down.
    pub(super) asked_to_go_at: Option<Micros>,
    /// How long the copy has been receiving and in sync, counted while another copy is written.
    pub(super) receiving_for: Micros,
    pub(super) in_sync_for: Micros,
    /// The node lost power while its copy was written, or before its daemon could report the stop.
    pub(super) was_cut_off: bool,
    /// The node lost power while no machine served, so it may have been taking over.
    pub(super) was_cut_off_in_outage: bool,
    /// The operator has run `crm confirm-dead` since the node went down.
    pub(super) is_confirmed_dead: bool,
    /// The node on which that was confirmed had left, or had no vote.
    pub(super) was_confirmed_from_outside: bool,
}

impl Node {
    /// Whether the operator allows the node to run the service now.
    pub(super) fn may_run(&self) -> bool {
        self.is_staying() && !self.is_in_standby
    }

    pub(super) fn is_staying(&self) -> bool {
        self.copy.is_some() && self.is_present && !self.is_leaving && !self.is_updating
    }

    pub(super) fn is_complete(&self) -> bool {
        self.copy.is_some_and(|copy| copy.is_complete)
    }

    fn availability(&self) -> [bool; 4] {
        [self.is_present, self.is_leaving, self.is_updating, self.is_in_standby]
    }
}

impl Scene {
    pub(super) fn update(&mut self, world: &World, states: &[State], elapsed: Micros) {
        self.nodes.resize_with(states.len(), Node::default);
        for (seat, state) in states.iter().enumerate() {
            self.update_machine(world, seat, *state);
        }

        let is_written = |it: &Node| it.is_present && it.copy.is_some_and(|it| it.is_written);
        let mut writers = (0..states.len()).filter(|seat| is_written(&self.nodes[*seat]));
        let writer = writers.next();
        if let Some(seat) = writer {
            self.last_writer = seat;
            for node in &mut self.nodes {
                let copy = node.copy.unwrap_or_default();
                let count = |holds: bool, so_far: Micros| if holds { so_far + elapsed } else { 0 };
                node.receiving_for = count(copy.is_receiving, node.receiving_for);
                node.in_sync_for = count(copy.is_in_sync, node.in_sync_for);
            }
        }

        let front = world.cluster.groups.iter().find(|group| group.id.as_str() == "front");
        self.server = writer.filter(|seat| front.is_some_and(|it| world.runs_whole(*seat, it)));
        let acknowledged = match world.databases.first() {
            Some(database) => database.last_acknowledged(),
            None => (0, world.drbd.completed_writes()),
        };
        if std::mem::replace(&mut self.acknowledged, acknowledged) != acknowledged {
            self.acknowledged_at = world.now;
        }
    }

    fn update_machine(&mut self, world: &World, seat: Seat, state: State) {
        let (node, machine) = (&mut self.nodes[seat], &world.machines[seat]);
        let (before, was_present) = (node.availability(), node.is_present);

        let record = world.newest_committed().map(|(_, record)| record);
        let is_in_standby = record.is_some_and(|it| it.intents.standby.contains(&machine.id));
        let run = record.and_then(|it| it.reboot.as_ref());
        node.is_in_standby =
            is_in_standby && !run.is_some_and(|it| it.owns_standby_of(&machine.id));
        node.is_present = machine.daemon.is_some() || matches!(state, State::Reloading { .. });
        node.is_leaving = matches!(state, State::ShuttingDown { .. });
        node.is_updating = matches!(state, State::Updating { .. });
        node.copy = match world.databases.first() {
            Some(database) => database.copy_state(seat),
            None => world.drbd.copy_state(seat),
        };

        if is_in_standby || node.is_leaving {
            node.asked_to_go_at = Some(world.now);
        }
        if node.availability() != before {
            (node.changed_at, self.changed_at) = (world.now, world.now);
        }
        // The fencing device may lose and regain its power together with the machine.
        if std::mem::replace(&mut node.is_powered, machine.powered) != machine.powered {
            self.changed_at = world.now;
        }
        if matches!(state, State::Reloading { .. }) || (node.is_present && !was_present) {
            node.started_at = world.now;
        }
        if node.is_present && !was_present {
            (node.came_at, node.was_cut_off, node.is_confirmed_dead) = (world.now, false, false);
        } else if was_present && !node.is_present {
            (node.went_at, node.was_cut_off) = (world.now, !machine.powered);
            node.was_cut_off_in_outage = node.was_cut_off && self.server.is_none();
        }
    }

    pub(super) fn is_served(&self, now: Micros) -> bool {
        self.server.is_some() && now <= self.acknowledged_at + STALL
    }

    /// The nodes on which the operator can type a command.
    pub(super) fn reachable_nodes(&self) -> Vec<Seat> {
        let is_reachable = |node: &Node| node.is_present && node.copy.is_some() && !node.is_leaving;
        (0..self.nodes.len()).filter(|seat| is_reachable(&self.nodes[*seat])).collect()
    }

    /// With `sync: required`, the configuration forbids serving without a standby.
    pub(super) fn has_enough_nodes(&self, world: &World) -> bool {
        let needs_two = world.cluster.managed().any(|it| it.sync == SyncMode::Required);
        !needs_two || self.nodes.iter().filter(|node| node.may_run()).count() > 1
    }

    /// With `sync: required`, each commit waits until a standby has caught up.
    pub(super) fn awaits_required_standby(&self, world: &World) -> bool {
        let copies = || self.nodes.iter().filter_map(|node| node.copy).filter(|it| !it.is_written);
        world.cluster.managed().any(|it| it.sync == SyncMode::Required)
            && copies().any(|copy| copy.is_lagging)
            && !copies().any(|copy| copy.is_in_sync && !copy.is_lagging)
    }

    /// An operator who puts every node in standby wants the service to stop.
    pub(super) fn is_service_wanted(&self) -> bool {
        self.nodes.iter().any(|node| node.copy.is_some() && !node.is_in_standby)
    }

    pub(super) fn has_majority(&self) -> bool {
        2 * self.nodes.iter().filter(|node| node.is_present).count() > self.nodes.len()
    }
}
