//! The simulated world: machines, network and devices, with one event queue and one true time.
//!
//! [`World::step`] handles the next event, and then checks every invariant. The same plan gives the
//! same run on every host.

mod event_handlers;
mod node_shell;
pub mod planned_work;
pub mod sealed_packets;
pub mod write_log;

use self::sealed_packets::{Envelope, new_keys};
use self::write_log::{Diary, Entry};
use crate::clock::{MILLI, Micros, SECOND};
use crate::faults::assumptions::Assumption;
use crate::faults::clones::ClonedNode;
use crate::faults::plan::{Begin, Plan, Profile};
use crate::layouts;
use crate::models::disk::Disk;
use crate::models::fence::Devices;
use crate::models::machine::{Daemon, Machine, Mail};
use crate::models::network::Network;
use crate::models::observed_roles::Roles;
use crate::models::operator::Operator;
use crate::models::witness_store::Store;
use crate::promises::coverage::Coverage;
use crate::promises::ground_truth::{GroundTruth, Violation};
use crate::queue::{Queue, Seat, WorldEvent};
use crate::random::Random;
use crate::trace::Trace;
use crm_collections::SortedMap;
use crm_core::data::record::{Record, Stored};
use crm_core::model::Cluster;
use crm_core::types::id::{GroupId, Incarnation, LockId, Stamp, StoreId};
use crm_core::types::time::Span;
use crm_core::{Input, Node, Start};
use crm_wire::AuthKeys;
use std::sync::Arc;

/// A whole cluster and everything around it.
#[derive(Clone)]
pub struct World {
    pub plan: Plan,
    pub now: Micros,
    pub queue: Queue,
    pub machines: Vec<Machine>,
    pub cloned: Option<ClonedNode>,
    pub network: Network,
    pub devices: Devices,
    pub store: Store,
    pub operator: Operator,
    /// The log of agent calls. Only the random operator enables it.
    pub agent_log: Option<crate::models::agent_log::AgentLog>,
    pub truth: GroundTruth,
    pub trace: Trace,
    pub diary: Diary,
    pub figures: Figures,
    /// The configuration that the layout began with. `truth` has the edited ones.
    pub cluster: Arc<Cluster>,
    /// Links of every machine.
    pub links: u8,
    pub keys: AuthKeys,
    /// The key file that the cluster began with.
    pub key_text: String,
    pub pings_fail: bool,
    pub roles: Roles,
    pub health: crate::models::needs::NodeHealth,
    pub databases: Vec<crate::models::database::Database>,
    pub mirrors: crate::models::mirrored_disks::Mirrors,
    pub drbd: crate::models::drbd::Drbd,
    pub load: crate::faults::load::Load,
    /// Packets are not sealed, all machines use the true time, and starts are aligned to the
    /// heartbeat. The search needs this to recognise equal states.
    pub unsealed: bool,
    /// All faults have been repaired, and no further random fault occurs.
    pub healed: bool,
    /// The faults of the kind `When` that wait for their trigger, each with the number of triggers
    /// to skip.
    pub armed: SortedMap<usize, u32>,
    pub(crate) random: Streams,
    pub phases: crate::promises::liveness::Phases,
    /// `None`: the steps of a move take no time.
    pub planned_work: Option<Vec<(Seat, planned_work::Work)>>,
}

/// One stream of randomness for each part, so that parts do not disturb one another.
#[derive(Clone)]
pub(crate) struct Streams {
    pub(crate) disk: Random,
    pub(crate) agents: Random,
    pub(crate) fence: Random,
    pub(crate) power: Random,
    pub(crate) daemon: Random,
    pub(crate) attacker: Random,
}

/// The statistics of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Figures {
    pub events: u64,
    pub simulated: Micros,
    pub faults: SortedMap<&'static str, u64>,
    pub datagrams: u64,
    pub elections: u64,
    pub fences: u64,
    pub starts: u64,
    pub moves: u64,
    pub commits: u64,
    pub acknowledged: u64,
    /// I4: seconds from the end of all faults until everything ran and voted again, and in how many
    /// runs.
    pub healed: SortedMap<u64, u64>,
    /// Seconds from the loss of one more machine until its groups ran elsewhere.
    pub survived: SortedMap<u64, u64>,
    pub coverage: Coverage,
}

impl Figures {
    /// Adds the figures of another run.
    pub fn add(&mut self, one: Figures) {
        // Destructured, so that a new field cannot be forgotten here.
        let Figures {
            events,
            simulated,
            faults,
            datagrams,
            elections,
            fences,
            starts,
            moves,
            commits,
            acknowledged,
            healed,
            survived,
            coverage,
        } = one;
        self.coverage.add(coverage);
        self.events += events;
        self.simulated += simulated;
        self.datagrams += datagrams;
        self.elections += elections;
        self.fences += fences;
        self.starts += starts;
        self.moves += moves;
        self.commits += commits;
        self.acknowledged += acknowledged;
        for (sum, more) in [(&mut self.healed, healed), (&mut self.survived, survived)] {
            for (seconds, count) in more {
                *sum.entry(seconds).or_default() += count;
            }
        }
        for (kind, count) in faults {
            *self.faults.entry(kind).or_default() += count;
        }
    }
}

impl World {
    /// # Errors
    /// A layout whose text the parser refuses, which is a mistake in the layout.
    pub fn new(plan: Plan, trace: Trace) -> Result<World, String> {
        let root = Random::new(plan.seed).fork(plan.layout.name);
        World::with(plan, trace, root, false)
    }

    /// Creates a world without randomness.
    ///
    /// # Errors
    /// As [`World::new`].
    pub fn without_randomness(plan: Plan, trace: Trace) -> Result<World, String> {
        World::with(plan, trace, Random::least(), true)
    }

    fn with(plan: Plan, trace: Trace, root: Random, unsealed: bool) -> Result<World, String> {
        let text = plan.layout.text();
        let cluster = Arc::new(layouts::parse(&text)?);
        let (key_text, keys) = new_keys(&mut root.fork("keys"))?;
        let mut stores = root.fork("stores");
        let ids = plan.layout.machines();
        let store_ids: SortedMap<_, _> =
            ids.iter().map(|id| (id.clone(), StoreId(stores.next_u128()))).collect();
        let mut voters = store_ids.clone();
        voters.retain(|id, _| cluster.node(id).is_none_or(|node| node.voter));
        let mut record = Record::founding(&text, &ids[0], StoreId(0));
        record.voters.clone_from(&voters);
        record.old_voters.clone_from(&voters);
        let (node, count) = match plan.begin {
            Begin::Stale { node } => (node, 1),
            Begin::AllStale { node } => (node, plan.layout.groups.len()),
            Begin::Founded | Begin::Joined => (0, 0),
        };
        for group in plan.layout.groups.iter().take(count) {
            let mark = [(ids[node].clone(), "lacks acknowledged writes".to_owned())].into();
            record.stale_marks.insert(GroupId::new(group.name), mark);
        }
        if plan.begin == Begin::Joined {
            record.voters.retain(|id, _| *id == ids[0]);
            record.old_voters.clone_from(&record.voters);
        }
        let machines = ids
            .iter()
            .enumerate()
            .map(|(seat, id)| {
                let mut stored = Stored::new(store_ids.get(id).copied().unwrap_or_default());
                if plan.begin != Begin::Joined || seat == 0 {
                    stored.record = Some(record.clone());
                }
                Machine::new(id.clone(), Disk::new(stored))
            })
            .collect::<Vec<Machine>>();
        let mut world = World {
            now: 0,
            queue: Queue::default(),
            machines,
            cloned: None,
            network: Network::new(root.fork("network")),
            devices: Devices::default(),
            store: Store::new(root.fork("witness-store")),
            operator: Operator::default(),
            agent_log: None,
            planned_work: None,
            truth: GroundTruth::default(),
            trace,
            diary: Diary::default(),
            figures: Figures::default(),
            links: cluster.nodes.first().map_or(1, |node| node.links.len() as u8),
            cluster,
            keys,
            key_text,
            pings_fail: false,
            roles: Roles::default(),
            health: Default::default(),
            databases: Vec::new(),
            mirrors: Default::default(),
            drbd: Default::default(),
            load: Default::default(),
            unsealed,
            healed: false,
            armed: SortedMap::new(),
            random: Streams {
                disk: root.fork("disk"),
                agents: root.fork("agents"),
                fence: root.fork("fence"),
                power: root.fork("power"),
                daemon: root.fork("daemon"),
                attacker: root.fork("attacker"),
            },
            phases: crate::promises::liveness::Phases::default(),
            plan,
        };
        Arc::make_mut(&mut world.truth.definitions).add(&record);
        world.prepare();
        Ok(world)
    }

    /// Replaces all random streams and stops sealing packets, so that many different runs can start
    /// from one state.
    pub fn reseed(&mut self, root: &Random) {
        self.unsealed = true;
        self.network.reseed(root.fork("network"));
        self.store.random = root.fork("witness-store");
        self.random = Streams {
            disk: root.fork("disk"),
            agents: root.fork("agents"),
            fence: root.fork("fence"),
            power: root.fork("power"),
            daemon: root.fork("daemon"),
            attacker: root.fork("attacker"),
        };
    }

    fn prepare(&mut self) {
        for seat in 0..self.machines.len() {
            let drawn = self.random.power.below(2 * SECOND);
            let calm = self.plan.profile == Profile::Calm;
            let at = if calm { seat as u64 * 20 * MILLI } else { drawn };
            self.queue.push(at, WorldEvent::PowerOn { seat });
        }
        for fault in 0..self.plan.faults.len() {
            self.queue.push(self.plan.faults[fault].at, WorldEvent::FaultBegins { fault });
        }
        for act in 0..self.plan.acts.len() {
            self.queue.push(self.plan.acts[act].at, WorldEvent::OperatorActs { act });
        }
        self.queue.push(self.plan.heals, WorldEvent::Heals);
        self.queue.push(30 * SECOND, WorldEvent::MemoryCheck);
        self.install_databases();
        self.install_drbd(|group| group.early_takeover);
        if !self.cluster.everywhere.is_empty() {
            self.enable_readiness();
        }
        if self.plan.layout.roles {
            self.queue.push(SECOND, WorldEvent::RolesTurn);
        }
    }

    /// Handles the next event. Returns false if there is none, or if a promise has been violated.
    pub fn step(&mut self) -> bool {
        if self.truth.violation.is_some() {
            return false;
        }
        let Some((at, what)) = self.queue.pop() else { return false };
        self.now = at;
        self.figures.events += 1;
        self.figures.simulated = at;
        self.notice_dead_servers();
        self.handle_event(what);
        self.update_mirrors();
        crate::promises::invariants::check(self);
        true
    }

    /// Runs until this time, or until a promise is broken.
    pub fn run_until(&mut self, until: Micros) -> Option<&Violation> {
        while self.queue.next_at().is_some_and(|at| at <= until) && self.step() {}
        self.now = self.now.max(until);
        self.truth.violation.as_ref()
    }

    pub fn boot(&mut self, seat: Seat) {
        let machine = &mut self.machines[seat];
        if machine.powered || machine.lost {
            return;
        }
        machine.powered = true;
        machine.boot += 1;
        machine.daemon_ended = false;
        let boot = machine.boot;
        self.machines[seat].clock = self.new_clock();
        let machine = &self.machines[seat];
        self.trace.note(&[1, seat as u64, self.now]);
        self.trace.line(self.now, machine.id.as_str(), "power-on", format_args!("boot {boot}"));
        let drawn = self.random.power.between(50 * MILLI, 800 * MILLI);
        let calm = self.plan.profile == Profile::Calm;
        let at = self.in_step(self.now + if calm { 100 * MILLI } else { drawn }, seat);
        self.queue.push(at, WorldEvent::DaemonStarts { seat, boot });
    }

    /// The time at which a start that is due at `at` happens on this machine.
    pub fn in_step(&self, at: Micros, seat: Seat) -> Micros {
        if !self.unsealed {
            return at;
        }
        let step = self.cluster.timing.keepalive.as_micros();
        at.next_multiple_of(step) + seat as u64 * 20 * MILLI
    }

    /// Cuts the machine's power.
    pub fn power_off(&mut self, seat: Seat, why: &str) {
        let machine = &mut self.machines[seat];
        if !machine.powered {
            return;
        }
        self.trace.note(&[2, seat as u64, self.now]);
        self.trace.line(self.now, machine.id.as_str(), "power-off", format_args!("{why}"));
        machine.powered = false;
        machine.ends();
        machine.frozen_until = None;
        machine.pause = None;
        machine.backlog.clear();
        machine.watchdog = None;
        machine.daemon_ran = false;
        machine.disk.crash(&mut self.random.disk);
        if self.plan.breaks == Some(Assumption::Disk) {
            machine.disk.forgets(&mut self.random.disk);
        }
        machine.agents.power_off();
        self.drbd.power_off(seat);
        self.truth.started_on.retain(|(at, _, _), _| *at != seat);
        self.truth.resources_moved = true;
        self.truth.beliefs.retain(|(at, _, _), _| *at != seat);
    }

    /// Ends the daemon. The machine and its resources keep running.
    pub fn end_daemon(&mut self, seat: Seat, why: &str) {
        let machine = &mut self.machines[seat];
        if !machine.ends() {
            return;
        }
        self.trace.note(&[3, seat as u64, self.now]);
        self.trace.line(self.now, machine.id.as_str(), "ends", format_args!("{why}"));
        machine.frozen_until = None;
        machine.backlog.clear();
        machine.disk.crash(&mut self.random.disk);
        self.truth.beliefs.retain(|(at, _, _), _| *at != seat);
    }

    /// systemd starts the daemon. Open calls of an earlier one are killed first, and waited for
    /// (H15).
    pub fn start_daemon(&mut self, seat: Seat) {
        let boot = self.machines[seat].boot;
        let machine = &mut self.machines[seat];
        if !machine.powered || machine.daemon.is_some() {
            return;
        }
        let children: Vec<u64> = machine.agents.children().keys().copied().collect();
        if !children.is_empty() {
            let mut gone = self.now;
            for child in children {
                machine.agents.mark_cancelled(child);
                let at = self.now + machine.agents.kill_takes(&mut self.random.agents);
                gone = gone.max(at);
                self.queue.push(at, WorldEvent::ChildEnds { seat, boot, child, killed: true });
            }
            self.queue.push(gone + MILLI, WorldEvent::DaemonStarts { seat, boot });
            return;
        }
        machine.run += 1;
        machine.daemon_ended = false;
        let incarnation = Incarnation(self.random.daemon.next_u128());
        let seed = match self.unsealed {
            true => incarnation.0 as u64 ^ (seat as u64 * 2 + 2),
            false => self.random.daemon.next(),
        };
        let keys = self.keys.clone();
        let Ok(envelope) = Envelope::new(keys, &self.cluster.name, &machine.id, incarnation) else {
            return;
        };
        let stored = machine.disk.durable().clone();
        self.diary.note(seat, || Entry::Starts(Box::new(stored.clone())));
        let (epoch, stamp) = (stored.epoch, stored.stamp());
        let left_armed = machine.watchdog.is_some();
        let start = Start {
            watchdog_left_armed: left_armed,
            first_since_boot: !std::mem::replace(&mut machine.daemon_ran, true),
            maintenance_seen: None,
            id: machine.id.clone(),
            incarnation,
            seed,
            joining: stored.record.is_none(),
            stored,
            parse: layouts::parse,
        };
        let mut node = Node::new(machine.clock.read(self.now), start);
        node.holds_lock(LockId(u64::from(boot)));
        node.set_boot_id(boot.to_string());
        node.recall_versions(machine.versions.clone());
        machine.daemon = Some(Daemon {
            node,
            incarnation,
            envelope,
            wakes_at: None,
            write_failed: false,
            ending: false,
            watchdog_open: false,
            later: std::collections::VecDeque::new(),
            probes: Default::default(),
        });
        self.trace.note(&[4, seat as u64, self.now, incarnation.0 as u64]);
        let (id, run) = (machine.id.clone(), machine.run);
        self.trace.line(
            self.now,
            id.as_str(),
            "starts",
            format_args!("run {run} incarnation {incarnation} epoch {epoch} record {stamp}"),
        );
        self.truth.told.retain(|(at, _), _| *at != seat);
        if let Some(lost) = self.truth.lost.as_mut().filter(|lost| lost.node == seat) {
            lost.met = false;
        }
        if let Some(known) = self.devices.measured {
            self.give(seat, Input::DevicesAct { within: Span::micros(known.acts) });
        }
        self.begin_readiness(seat);
        self.give(seat, Input::Wake);
    }

    /// Gives a daemon an input, and carries out everything it asks for.
    pub fn give(&mut self, seat: Seat, input: Input) {
        let machine = &mut self.machines[seat];
        if machine.frozen_until.is_some() {
            machine.keep(Mail::Input(input));
            return;
        }
        let Some(daemon) = &mut machine.daemon else { return };
        // Set only when the daemon learns of the failure, because a frozen daemon first emits its
        // earlier outputs when it thaws.
        daemon.write_failed |= matches!(input, Input::WriteFailed { .. });
        let local = machine.clock.read(self.now);
        daemon.node.handle(local, input);
        self.drain(seat);
    }

    /// Carries out a daemon's outputs in order, then sets its alarm.
    pub(crate) fn drain(&mut self, seat: Seat) {
        let run = self.machines[seat].run;
        loop {
            let machine = &mut self.machines[seat];
            if machine.run != run || machine.frozen_until.is_some() {
                return;
            }
            let Some(daemon) = &mut machine.daemon else { return };
            if let Some(output) = daemon.node.poll_output() {
                self.play_output(seat, output);
            } else if let Some(input) = daemon.later.pop_front() {
                machine.is_thawing = false;
                daemon.node.handle(machine.clock.read(self.now), input);
            } else {
                break;
            }
        }
        let machine = &mut self.machines[seat];
        let Some(daemon) = &mut machine.daemon else { return };
        let Some(deadline) = daemon.node.deadline() else { return };
        let at = machine.clock.when(deadline).max(self.now + ALARM_MIN);
        if daemon.wakes_at.is_none_or(|set| at < set || set <= self.now) {
            daemon.wakes_at = Some(at);
            self.queue.push(at, WorldEvent::Wake { seat, run });
        }
    }

    /// The seat of a machine by its name.
    pub fn seat_of(&self, id: &crm_core::types::id::NodeId) -> Option<Seat> {
        self.machines.iter().position(|machine| &machine.id == id)
    }

    /// The newest record that is known to be committed.
    #[must_use]
    pub fn newest_committed(&self) -> Option<(Stamp, &Record)> {
        let (stamp, _) = self.truth.committed.last_key_value()?;
        Some((*stamp, &self.truth.records.get(stamp)?.record))
    }
}

/// The shortest delay of a wake-up, so that time passes even if a node asks to be woken at once.
const ALARM_MIN: Micros = 20;
/// The initial reading of the clock in a world without randomness.
pub(crate) const CLOCK_OFFSET: u64 = 1_000_000;
