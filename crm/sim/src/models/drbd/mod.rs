//! DRBD 8.4 with crm's handler, for the ordinary days and for the groups with `early_takeover`
//! (R46). Such a group may run on two nodes, so it is judged by its completed writes.

mod agent;
mod faults;
mod volume;

pub use faults::DrbdFault;

use crate::clock::{MILLI, Micros};
use crate::models::agents::Key;
use crate::promises::ground_truth::CopyState;
use crate::queue::{Seat, WorldEvent};
use crate::world::World;
use agent::{AgentState, Answer};
use crm_collections::SortedMap;
use crm_core::data::operation::DataFacts;
use crm_core::model::Group;
use crm_core::types::id::GroupId;
use volume::{Link, Volume};

pub const NO_LOSS: &str = "no_completed_write_is_lost";
pub const ONE_WRITER: &str = "only_one_node_completes_writes";
pub(crate) const NO_SPLIT_BRAIN: &str = "a_former_owner_rejoins_without_a_split_brain";

const TURN: Micros = 100 * MILLI;

#[derive(Clone, Debug, Default)]
pub struct Drbd {
    resources: Vec<Replicated>,
    /// What each open agent call was told.
    calls: SortedMap<(Seat, Key), DataFacts>,
    /// The node that has promoted a volume of each group last.
    promoted: SortedMap<GroupId, Seat>,
    /// The machines whose watchdogs do not reset them for now.
    stuck_watchdogs: Vec<Seat>,
}

/// One `drbd` resource of a group.
#[derive(Clone, Debug)]
struct Replicated {
    key: Key,
    seats: [Seat; 2],
    volume: Volume,
    agents: [AgentState; 2],
    /// The open faults that cut its link.
    cuts: u32,
    /// The states of which the daemons have been told.
    announced: [[bool; 7]; 2],
}

impl Replicated {
    fn side_of(&self, seat: Seat) -> Option<usize> {
        self.seats.iter().position(|it| *it == seat)
    }
}

impl Drbd {
    pub(crate) fn is_watchdog_stuck(&self, seat: Seat) -> bool {
        self.stuck_watchdogs.contains(&seat)
    }

    /// Whether another node has been promoted since this one was.
    pub(crate) fn is_superseded(&self, seat: Seat, group: &GroupId) -> bool {
        self.promoted.get(group).is_some_and(|last| *last != seat)
    }

    fn has_volume(&self, group: &GroupId) -> bool {
        self.resources.iter().any(|resource| resource.key.0 == *group)
    }

    /// Whether a copy on this machine has not been compared with its peer since it was attached.
    pub fn is_unverified(&self, seat: Seat) -> bool {
        let is_unverified =
            |it: &Replicated| Some(it.volume.sides[it.side_of(seat)?].is_unverified);
        self.resources.iter().any(|resource| is_unverified(resource) == Some(true))
    }

    /// The number of writes that every volume has completed.
    pub fn completed_writes(&self) -> u64 {
        self.resources.iter().map(|it| it.volume.completed).min().unwrap_or_default()
    }

    /// The state of all volumes together, if the machine has a copy of each.
    pub fn copy_state(&self, seat: Seat) -> Option<CopyState> {
        let states = self.resources.iter().map(|it| Some(it.volume.copy_state(it.side_of(seat)?)));
        let both = |a: CopyState, b: CopyState| CopyState {
            is_complete: a.is_complete && b.is_complete,
            is_written: a.is_written || b.is_written,
            is_receiving: a.is_receiving && b.is_receiving,
            is_in_sync: a.is_in_sync && b.is_in_sync,
            is_lagging: a.is_lagging || b.is_lagging,
        };
        states.reduce(|a, b| Some(both(a?, b?)))?
    }

    pub(crate) fn power_off(&mut self, seat: Seat) {
        self.calls.retain(|(at, _), _| *at != seat);
        for resource in &mut self.resources {
            let Some(own) = resource.side_of(seat) else { continue };
            resource.volume.sides[own].power_off();
            resource.agents[own] = AgentState::default();
        }
    }
}

impl World {
    pub fn install_drbd(&mut self, is_modelled: fn(&Group) -> bool) {
        let (cluster, known) = (self.cluster.clone(), self.drbd.resources.len());
        for group in cluster.groups.iter().filter(|group| is_modelled(group)) {
            let nodes = cluster.nodes.iter().filter(|node| group.may_run_on(&node.id));
            let seats = Vec::from_iter(nodes.filter_map(|node| self.seat_of(&node.id)));
            let Ok(seats) = <[Seat; 2]>::try_from(seats) else { continue };
            let disks = group.resources.iter().filter(|resource| resource.has_copies());
            self.drbd.resources.extend(disks.map(|resource| Replicated {
                key: (group.id.clone(), resource.id.clone()),
                seats,
                volume: Volume::default(),
                agents: Default::default(),
                cuts: 0,
                announced: Default::default(),
            }));
        }
        if known == 0 && !self.drbd.resources.is_empty() {
            self.queue.push(TURN, WorldEvent::DrbdTurn);
        }
    }

    pub(crate) fn drbd_turn(&mut self) {
        self.queue.push(self.now + TURN, WorldEvent::DrbdTurn);
        for at in 0..self.drbd.resources.len() {
            let seats = self.drbd.resources[at].seats;
            let (runs, is_open) = (seats.map(|seat| self.is_running(seat)), self.is_link_open(at));
            let slowdown = self.load.slowdown(seats[0]).max(self.load.slowdown(seats[1]));
            let volume = &mut self.drbd.resources[at].volume;
            volume.update_backlog(TURN, self.load.is_bulk, slowdown);
            volume.advance(self.now, TURN, runs, is_open);

            for own in (0..2).filter(|own| runs[*own]) {
                self.follow_role(at, own);
                let side = &self.drbd.resources[at].volume.sides[own];
                let calls_handler = side.is_primary && side.is_suspended && side.is_attached;
                if calls_handler && self.ask_handler(at, own) == Answer::Marked {
                    self.drbd.resources[at].volume.go_on_alone(own);
                }
            }
            self.judge_volume(at);
            self.announce_states(at);
        }
    }

    fn is_running(&self, seat: Seat) -> bool {
        self.machines[seat].powered && self.machines[seat].pause.is_none()
    }

    /// DRBD uses the cluster's last link.
    fn is_link_open(&self, at: usize) -> bool {
        let Replicated { seats: [a, b], cuts, .. } = self.drbd.resources[at];
        let is_cut = |from, to| self.network.is_cut(from, to, self.links - 1);
        cuts == 0 && !is_cut(a, b) && !is_cut(b, a) && self.is_running(a) && self.is_running(b)
    }

    fn judge_volume(&mut self, at: usize) {
        let resource = &mut self.drbd.resources[at];
        let writers = std::mem::take(&mut resource.volume.writers);
        let Replicated { key: (group, id), seats, volume, .. } = resource.clone();
        for (own, side) in volume.sides.iter().enumerate() {
            let node = self.machines[seats[own]].id.clone();
            let is_superseded = self.drbd.is_superseded(seats[own], &group);
            let serves = side.is_primary && !is_superseded;
            if serves && self.judges(NO_LOSS, None) && side.writes < volume.completed {
                let lacks = volume.completed - side.writes;
                self.blame(NO_LOSS, format!("{node} serves {group}/{id} without {lacks} writes"));
            }
            if writers[own] && self.judges(ONE_WRITER, None) && is_superseded {
                self.blame(ONE_WRITER, format!("{node} writes to {group}/{id} after the takeover"));
            }
        }

        if volume.has_split_brain && self.judges(NO_SPLIT_BRAIN, None) {
            self.blame(NO_SPLIT_BRAIN, format!("the copies of {group}/{id} have diverged"));
        }
    }

    /// The daemons are told of each change, as by `drbdsetup events2`.
    fn announce_states(&mut self, at: usize) {
        let resource = &mut self.drbd.resources[at];
        for (own, side) in resource.volume.sides.iter().enumerate() {
            let states = [
                side.is_primary,
                side.is_suspended,
                side.is_attached,
                side.is_up_to_date(),
                side.peer_is_behind,
                side.link == Link::Connected,
                side.link == Link::StandAlone,
            ];
            if std::mem::replace(&mut resource.announced[own], states) == states {
                continue;
            }
            let (seat, (group, id)) = (resource.seats[own], resource.key.clone());
            let (node, boot) = (self.machines[seat].id.as_str(), self.machines[seat].boot);
            self.trace.line(self.now, node, "drbd", format_args!("{group}/{id}: {side}"));
            self.queue
                .push(self.now + MILLI, WorldEvent::Changed { seat, boot, group, resource: id });
        }
    }
}
