//! A few nodes on a perfect network, driven by hand: small enough to single-step a rule.

mod agents;
mod database;
mod network;

use crate::protocol::short_configs::parse;
use crm_collections::{SortedMap, SortedSet};
use crm_core::data::checks::{CheckRun, Health};
use crm_core::data::command::Command;
use crm_core::data::operation::{Action, DataFacts, Operation};
use crm_core::data::packet::{Message, Packet};
use crm_core::data::preview::{Impact, Scenario};
use crm_core::data::record::{Record, Stored};
use crm_core::data::rollback::DiskCounters;
use crm_core::model::{Cluster, Timing};
use crm_core::types::id::{GroupId, Incarnation, NodeId, StoreId, WriteId};
use crm_core::types::time::{Span, Time};
use crm_core::{FenceResult, Input, Node, Order, Output, Start, WatchdogDuty};
use std::collections::VecDeque;
use std::sync::Arc;

type Parse = fn(&str) -> Result<Cluster, String>;

#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) node: Option<Node>,
    pub(crate) disk: Stored,
    counters: DiskCounters,
    /// When the counters that are being written reach the disk.
    counters_write: Option<(Time, DiskCounters)>,
    /// Groups, and resources that have names of their own.
    pub(crate) running: SortedSet<String>,
    pub(crate) database: database::Database,
    /// What the others have shown to speak, as a daemon keeps it for its next run.
    versions: SortedMap<NodeId, u8>,
    /// Which group started what, for agents that know their own only.
    begun: SortedSet<(GroupId, String)>,
    /// Until it boots: every stop here fails.
    pub(crate) stops_fail: bool,
    /// A daemon ran since the last boot.
    daemon_ran: bool,
    runs: u128,
    writes: VecDeque<(Time, WriteId, Stored)>,
    counter: u64,
    incarnation: Incarnation,
    /// When the kernel resets the machine, and its margin, fixed at the opening.
    pub(crate) dog: Option<(Time, Span)>,
    /// This run of the daemon was told that it is armed.
    told: bool,
    margin: Span,
    /// Where it listens, and where it believes the others.
    cluster: Option<Arc<Cluster>>,
    /// What came in since the daemon was frozen.
    frozen: Option<VecDeque<Input>>,
    /// The node's deadline after its last input. It is too costly to compute at every step.
    deadline: Option<Time>,
}

impl Machine {
    fn update_deadline(&mut self) {
        self.deadline = self.node.as_ref().and_then(Node::deadline);
    }

    fn wakes_at(&self) -> Option<Time> {
        self.deadline.filter(|_| self.node.is_some() && self.frozen.is_none())
    }

    fn end_run(&mut self) {
        self.counters_write = None;
        if let Some(node) = self.node.take() {
            self.versions.clone_from(node.versions());
        }
    }
}

/// A packet as it was sent, and what was on every disk at that moment.
#[derive(Clone)]
pub(crate) struct Sent {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: Message,
    pub(crate) disks: SortedMap<NodeId, Stored>,
}

#[derive(Clone)]
pub(crate) struct Lab {
    parse: Parse,
    /// The new agent calls, if the test plays the agents. `run` returns as soon as there is one.
    pub(crate) calls_for_test: Option<Vec<(NodeId, Operation)>>,
    /// Everything that was sent but heartbeats, while `watching`.
    pub(crate) sent: Vec<Sent>,
    /// Sender, recipient and time of each heartbeat, while `watching`.
    pub(crate) beats: Vec<(NodeId, NodeId, Time)>,
    pub(crate) watching: bool,
    /// What was on every disk when a start of a group was asked for, while `watching`.
    pub(crate) asked_to_start: Vec<(NodeId, String, SortedMap<NodeId, Stored>)>,
    /// How long a stop takes.
    pub(crate) stop_takes: Span,
    /// The resource whose stop takes an hour.
    pub(crate) hanging_stop: Option<&'static str>,
    /// The resource whose start takes ten seconds.
    pub(crate) slow_start: Option<&'static str>,
    /// The group whose stop fails and leaves it running.
    pub(crate) failing_stop: Option<&'static str>,
    pub(crate) cancelled_calls: usize,
    /// Whose watchdog somebody else has open: so many tries to feed it fail.
    pub(crate) busy_dogs: SortedMap<NodeId, u32>,
    /// Disks that take longer than the others.
    pub(crate) slow_disks: SortedMap<NodeId, Span>,
    /// A packet of this sender that it names is lost.
    pub(crate) loses: Option<fn(&NodeId, &Packet) -> bool>,
    /// Where a stop fails and leaves it running.
    pub(crate) stop_fails: Option<NodeId>,
    /// Agents know only what was started by the same name, as those do that keep a file with a
    /// process's number.
    pub(crate) agents_know_their_own: bool,
    /// Where every agent answers with exit code 1 and does nothing.
    pub(crate) broken: Option<NodeId>,
    /// The agents are not installed on this machine.
    pub(crate) without_agents: Option<NodeId>,
    /// Nodes where every start fails.
    pub(crate) refuses: SortedSet<NodeId>,
    /// Nodes without a carrier: nothing starts there, and what runs is not well, for a cause
    /// outside.
    pub(crate) unplugged: SortedSet<NodeId>,
    /// The latest check that each node has started. It passes until a test reports otherwise.
    pub(crate) checks: SortedMap<NodeId, CheckRun>,
    /// A start is refused where another machine runs the same, as an address that answers.
    pub(crate) asks_first: bool,
    /// Daemons that do not understand each configuration that the others do.
    pub(crate) old_versions: SortedSet<NodeId>,
    /// Nodes that run the former release, as far as others can tell: they speak its version of the
    /// protocol.
    pub(crate) former: SortedSet<NodeId>,
    pub(crate) former_minor: u8,
    /// Nodes whose copy of the data is not good, as their agents say.
    pub(crate) without_copy: SortedSet<NodeId>,
    /// Further attributes that the agent of a replicated resource reports on each node while it
    /// runs there.
    pub(crate) data_attributes: SortedMap<NodeId, SortedMap<String, String>>,
    /// The agent reports those attributes while it is stopped too.
    pub(crate) data_on_standbys: bool,
    /// Nodes on which the disk below a stopped copy completes requests.
    pub(crate) working_disks: SortedSet<NodeId>,
    /// Nodes on which no agent call ends any more.
    pub(crate) hanging_calls: SortedSet<NodeId>,
    /// What the last call on each node was told of the group's data.
    pub(crate) told: SortedMap<NodeId, DataFacts>,
    /// Groups seen on two nodes at once.
    pub(crate) twice: Vec<String>,
    pub(crate) now: Time,
    pub(crate) machines: SortedMap<NodeId, Machine>,
    pub(crate) cut: SortedSet<(NodeId, NodeId)>,
    /// Whom nodes without a record ask.
    pub(crate) contact: Option<NodeId>,
    flight: VecDeque<(Time, NodeId, NodeId, Input)>,
    ops: VecDeque<(Time, NodeId, Operation)>,
    fences: VecDeque<(Time, NodeId, NodeId, crm_core::types::id::FenceId)>,
    pub(crate) fence_takes: Span,
    /// AS3 broken: the device says off, and the machine runs on.
    pub(crate) fence_lies: bool,
    /// The device answers that it failed, and does nothing.
    pub(crate) fence_fails: bool,
    /// What the devices say about a machine that is off. `None`: they answer no query.
    pub(crate) off_reads_as: Option<FenceResult>,
    pub(crate) log: Vec<String>,
    pub(crate) replies: Vec<(NodeId, u64, crm_core::data::command::Outcome)>,
    pub(crate) fenced: Vec<NodeId>,
    /// Starts and stops that succeeded, in order: `start web on a`.
    pub(crate) done: Vec<String>,
}

impl Lab {
    /// A cluster whose voters are all nodes already, as after the joins.
    pub(crate) fn new(config: &str) -> Lab {
        Lab::with(config, true, parse, None)
    }

    /// Like `new`, for a test that has its own kind of configuration and plays the agents.
    pub(crate) fn with_own_agents(config: &str, parse: Parse) -> Lab {
        Lab::with(config, true, parse, Some(Vec::new()))
    }

    /// A cluster that its first node has just founded; the others have empty disks.
    pub(crate) fn founded(config: &str) -> Lab {
        Lab::with(config, false, parse, None)
    }

    fn with(
        config: &str,
        all: bool,
        parse: Parse,
        calls_for_test: Option<Vec<(NodeId, Operation)>>,
    ) -> Lab {
        let cluster = parse(config).expect("test configuration");
        let mut names: Vec<NodeId> = cluster.nodes.iter().map(|n| n.id.clone()).collect();
        names.extend(cluster.witness.iter().map(|_| NodeId::new(crm_core::model::WITNESS)));
        let store = |i: usize| StoreId(i as u128 + 1);
        let mut record = Record::founding(config, &names[0], store(0));
        for (i, name) in names.iter().enumerate().filter(|_| all) {
            record.voters.insert(name.clone(), store(i));
            record.old_voters.insert(name.clone(), store(i));
        }
        let mut lab = Lab {
            parse,
            calls_for_test,
            sent: vec![],
            beats: Vec::new(),
            watching: false,
            asked_to_start: vec![],
            stop_takes: Span::millis(20),
            hanging_stop: None,
            slow_start: None,
            failing_stop: None,
            cancelled_calls: 0,
            busy_dogs: SortedMap::new(),
            slow_disks: SortedMap::new(),
            loses: None,
            stop_fails: None,
            agents_know_their_own: false,
            broken: None,
            without_agents: None,
            refuses: SortedSet::new(),
            unplugged: SortedSet::new(),
            checks: SortedMap::new(),
            asks_first: false,
            old_versions: SortedSet::new(),
            former: SortedSet::new(),
            former_minor: crm_core::data::encoding::MINOR_LOWEST,
            data_on_standbys: false,
            working_disks: SortedSet::new(),
            hanging_calls: SortedSet::new(),
            told: SortedMap::new(),
            without_copy: SortedSet::new(),
            data_attributes: SortedMap::new(),
            twice: vec![],
            now: Time(1_000_000),
            machines: SortedMap::new(),
            cut: SortedSet::new(),
            contact: None,
            flight: VecDeque::new(),
            ops: VecDeque::new(),
            fences: VecDeque::new(),
            fence_takes: Span::millis(30),
            fence_lies: false,
            fence_fails: false,
            off_reads_as: None,
            log: vec![],
            replies: vec![],
            fenced: vec![],
            done: vec![],
        };
        for (i, name) in names.iter().enumerate() {
            let mut disk = Stored::new(store(i));
            disk.record = (all || i == 0).then(|| record.clone());
            lab.machines.insert(
                name.clone(),
                Machine {
                    node: None,
                    disk,
                    counters: DiskCounters::default(),
                    counters_write: None,
                    running: SortedSet::new(),
                    database: Default::default(),
                    versions: SortedMap::new(),
                    begun: SortedSet::new(),
                    stops_fail: false,
                    daemon_ran: false,
                    runs: 0,
                    writes: VecDeque::new(),
                    counter: 0,
                    incarnation: Incarnation(0),
                    dog: None,
                    told: false,
                    margin: Timing::default().watchdog,
                    cluster: None,
                    frozen: None,
                    deadline: None,
                },
            );
            lab.boot(name);
        }
        lab
    }

    pub(crate) fn boot(&mut self, name: &NodeId) {
        let now = self.now;
        let rank = self.machines.keys().position(|n| n == name).unwrap_or(0) as u128;
        crate::protocol::short_configs::IS_OLD.set(self.old_versions.contains(name));
        let Some(machine) = self.machines.get_mut(name) else { return };
        machine.runs += 1;
        machine.stops_fail = false;
        machine.told = false;
        machine.incarnation = Incarnation((machine.runs << 100) | (rank + 1));
        let mut node = Node::new(
            now,
            Start {
                id: name.clone(),
                incarnation: machine.incarnation,
                seed: machine.runs as u64,
                stored: machine.disk.clone(),
                parse: self.parse,
                joining: machine.disk.record.is_none(),
                watchdog_left_armed: machine.dog.is_some(),
                first_since_boot: !std::mem::replace(&mut machine.daemon_ran, true),
                maintenance_seen: None,
            },
        );
        node.recall_counters(machine.counters.clone());
        machine.versions.remove(name);
        node.recall_versions(machine.versions.clone());
        machine.node = Some(node);
        self.drain(name);
    }

    pub(crate) fn crash(&mut self, name: &NodeId) {
        if let Some(machine) = self.machines.get_mut(name) {
            machine.end_run();
            machine.writes.clear();
            machine.running.clear();
            machine.begun.clear();
            machine.dog = None;
            machine.daemon_ran = false;
        }
        self.ops.retain(|(_, n, _)| n != name);
    }

    /// Puts an earlier copy of a machine in its place, with its disk and its memory.
    pub(crate) fn revert(&mut self, name: &NodeId, snapshot: &Machine) {
        let runs = self.machines[name].runs;
        self.machines.insert(name.clone(), Machine { runs, ..snapshot.clone() });
        self.ops.retain(|(_, n, _)| n != name);
    }

    /// The daemon alone dies and comes back; what it ran goes on.
    pub(crate) fn restart_daemon(&mut self, name: &NodeId) {
        if let Some(machine) = self.machines.get_mut(name) {
            machine.end_run();
            machine.writes.clear();
        }
        self.ops.retain(|(_, n, _)| n != name);
        self.boot(name);
    }

    pub(crate) fn cut(&mut self, a: &str, b: &str) {
        self.cut.insert((a.into(), b.into()));
        self.cut.insert((b.into(), a.into()));
    }

    pub(crate) fn handle(&mut self, name: &NodeId, input: Input) {
        let now = self.now;
        crate::protocol::short_configs::IS_OLD.set(self.old_versions.contains(name));
        if let Some(frozen) = self.machines.get_mut(name).and_then(|m| m.frozen.as_mut()) {
            if !matches!(input, Input::Wake) {
                frozen.push_back(input);
            }
            return;
        }
        if let Some(node) = self.machines.get_mut(name).and_then(|m| m.node.as_mut()) {
            node.handle(now, input);
            self.drain(name);
        }
    }

    /// The daemon stands still; what it ran goes on, and what comes in waits for it.
    pub(crate) fn freeze(&mut self, name: &str) {
        if let Some(machine) = self.machines.get_mut(&NodeId::new(name)) {
            machine.frozen = Some(VecDeque::new());
        }
    }

    pub(crate) fn thaw(&mut self, name: &str) {
        let name = NodeId::new(name);
        let waiting = self.machines.get_mut(&name).and_then(|machine| machine.frozen.take());
        for input in waiting.into_iter().flatten() {
            self.handle(&name, input);
        }
    }

    fn drain(&mut self, name: &NodeId) {
        let now = self.now;
        loop {
            let Some(machine) = self.machines.get_mut(name) else { return };
            let Some(output) = machine.node.as_mut().and_then(|n| n.poll_output()) else {
                return machine.update_deadline();
            };
            match output {
                Output::Send { to, packet, minor } => self.send(name.clone(), to, *packet, minor),
                Output::Write { write, stored } => {
                    let takes = self.slow_disks.get(name).copied().unwrap_or(Span::millis(2));
                    machine.writes.push_back((now + takes, write, *stored));
                }
                Output::StoreCounters(counters) => {
                    machine.counters_write = Some((now + Span::millis(300), counters));
                }
                Output::Run(_) if self.hanging_calls.contains(name) => {}
                Output::Run(op) => {
                    if let Some(calls) = &mut self.calls_for_test {
                        calls.push((name.clone(), *op));
                        continue;
                    }
                    self.told.insert(name.clone(), op.word.clone());
                    if self.watching && op.action == Action::Start {
                        let start = (name.clone(), op.group.to_string(), self.disks());
                        self.asked_to_start.push(start);
                    }
                    // R4.
                    assert!(name.as_str() != crm_core::model::WITNESS, "a witness calls {op:?}");
                    let hangs = self.hanging_stop == Some(op.resource.as_str());
                    let is_slow = self.slow_start == Some(op.resource.as_str());
                    let takes = match op.action {
                        Action::Start if is_slow => Span::secs(10),
                        Action::Stop if hangs => Span::secs(3600),
                        Action::Stop => self.stop_takes,
                        _ => Span::millis(20),
                    };
                    self.ops.push_back((now + takes, name.clone(), *op));
                    self.ops.make_contiguous().sort_by_key(|(at, ..)| *at);
                }
                Output::Watchdog(WatchdogDuty::Feed { .. })
                    if self.busy_dogs.get(name).is_some_and(|tries| *tries > 0) =>
                {
                    self.busy_dogs.entry(name.clone()).and_modify(|tries| *tries -= 1);
                    let denied = Input::WatchdogArmed { armed: false };
                    self.flight.push_front((now, name.clone(), name.clone(), denied));
                }
                Output::Watchdog(WatchdogDuty::Feed { margin }) => {
                    let opened = machine.dog.is_none();
                    let margin = machine.dog.map_or(margin, |(_, margin)| margin);
                    machine.dog = Some((now + margin, margin));
                    if opened || !machine.told {
                        machine.told = true;
                        self.flight.push_front((
                            now,
                            name.clone(),
                            name.clone(),
                            Input::WatchdogArmed { armed: true },
                        ));
                    }
                }
                Output::Watchdog(WatchdogDuty::Disarm) => {
                    machine.dog = None;
                    machine.told = false;
                }
                Output::Fence { request, target, order: Order::Cut { .. }, .. } => {
                    self.fences.push_back((now + self.fence_takes, name.clone(), target, request));
                }
                Output::Fence { request, target, .. } => {
                    if let Some(off) = self.off_reads_as.clone() {
                        let result = if self.machines[&target].node.is_some() {
                            FenceResult::On
                        } else {
                            off
                        };
                        self.handle(name, Input::Fenced { request, result });
                    }
                }
                Output::ProbeAddresses { request, addresses } => {
                    let finding = self.probe_addresses(name, &addresses);
                    self.handle(name, Input::AddressesProbed { request, finding });
                }
                Output::Cancel { .. } => self.cancelled_calls += 1,
                Output::PowerOn { target } => self.boot(&target),
                Output::StartCheck(order) => {
                    let (run, health) = (order.run, Health::Passing);
                    self.checks.insert(name.clone(), run);
                    let last = crm_core::data::checks::LastProbe::Settled;
                    self.handle(name, Input::Checked { run, health, last });
                }
                Output::Event(event) => self.log.push(format!("{} {name} {event}", self.now)),
                Output::Reply { request, outcome } => {
                    self.replies.push((name.clone(), request.0, outcome));
                }
                Output::Configured { cluster, .. } => {
                    machine.margin = cluster.timing.watchdog;
                    machine.cluster = Some(cluster);
                }
                Output::Halt { reason, .. } => {
                    self.log.push(format!("{} {name} halted: {reason}", self.now));
                    machine.node = None;
                    return;
                }
                _ => {}
            }
        }
    }

    /// Runs until nothing is left to do before `end`.
    pub(crate) fn run(&mut self, span: Span) {
        let end = self.now + span;
        // The test may have changed or replaced a node.
        self.machines.values_mut().for_each(Machine::update_deadline);
        while self.calls_for_test.as_ref().is_none_or(Vec::is_empty) {
            let mut next = end;
            for machine in self.machines.values() {
                if let Some(at) = machine.wakes_at() {
                    next = next.min(at);
                }
                if let Some((at, ..)) = machine.writes.front() {
                    next = next.min(*at);
                }
                if let Some((at, _)) = machine.dog {
                    next = next.min(at);
                }
            }
            for at in [
                self.flight.front().map(|f| f.0),
                self.ops.front().map(|o| o.0),
                self.fences.front().map(|f| f.0),
            ]
            .into_iter()
            .flatten()
            {
                next = next.min(at);
            }
            self.now = self.now.max(next);
            if next >= end {
                return;
            }
            self.step();
        }
    }

    fn step(&mut self) {
        let now = self.now;
        let reset: Vec<NodeId> = self
            .machines
            .iter()
            .filter(|(_, m)| m.dog.is_some_and(|(at, _)| at <= now))
            .map(|(name, _)| name.clone())
            .collect();
        for name in reset {
            self.log.push(format!("{now} {name} RESET by its watchdog"));
            self.crash(&name);
        }
        while self.flight.front().is_some_and(|f| f.0 <= now) {
            if let Some((_, _, to, input)) = self.flight.pop_front() {
                self.handle(&to, input);
            }
        }
        let names: Vec<NodeId> = self.machines.keys().cloned().collect();
        for name in &names {
            if let Some(machine) = self.machines.get_mut(name)
                && let Some((_, counters)) = machine.counters_write.take_if(|it| it.0 <= now)
            {
                let own = counters.own;
                machine.counters = counters;
                self.handle(name, Input::CountersStored { own });
            }
            while let Some(machine) = self.machines.get_mut(name)
                && machine.writes.front().is_some_and(|w| w.0 <= now)
            {
                if let Some((_, write, stored)) = machine.writes.pop_front() {
                    machine.disk = stored;
                    self.handle(name, Input::Written { write });
                }
            }
        }
        while self.ops.front().is_some_and(|o| o.0 <= now) {
            if let Some((_, name, op)) = self.ops.pop_front() {
                self.finish(name, &op);
            }
        }
        while self.fences.front().is_some_and(|f| f.0 <= now) {
            if let Some((_, by, target, request)) = self.fences.pop_front() {
                if self.fence_fails {
                    let result = FenceResult::Failed { reason: "no power on the bus".into() };
                    self.handle(&by, Input::Fenced { request, result });
                    continue;
                }
                self.fenced.push(target.clone());
                if !self.fence_lies {
                    self.crash(&target);
                }
                self.handle(&by, Input::Fenced { request, result: FenceResult::Off });
            }
        }
        for name in names {
            let due = self.machines.get(&name).and_then(Machine::wakes_at);
            if due.is_some_and(|at| at <= now) {
                self.handle(&name, Input::Wake);
            }
        }
    }

    pub(crate) fn status(&self, name: &str) -> crm_core::data::status::Status {
        let machine = &self.machines[&NodeId::new(name)];
        machine.node.as_ref().map(|n| n.status(self.now)).unwrap_or_default()
    }

    /// The newest record on any disk.
    pub(crate) fn record(&self) -> &Record {
        let records = self.machines.values().filter_map(|machine| machine.disk.record.as_ref());
        records.max_by_key(|record| record.stamp).expect("a record")
    }

    fn disks(&self) -> SortedMap<NodeId, Stored> {
        self.machines.iter().map(|(name, machine)| (name.clone(), machine.disk.clone())).collect()
    }

    /// The coordinators, as the running nodes see them.
    pub(crate) fn coordinators(&self) -> SortedSet<String> {
        let nodes = self.machines.values().filter_map(|m| m.node.as_ref());
        nodes
            .map(|n| n.status(self.now))
            .map(|s| s.coordinator.map_or("-".to_owned(), |c| c.to_string()))
            .collect()
    }

    /// What the coordinator's preview of a command says about a group.
    pub(crate) fn previewed(&self, command: Command, group: &str) -> Option<Impact> {
        let coordinator = self.coordinators().pop_first().expect("a coordinator");
        let node = self.machines[&coordinator.as_str().into()].node.clone().expect("a node");
        let preview = node.dry_run(Scenario::Command(command));
        preview.groups.iter().find(|it| it.group.as_str() == group).map(|change| change.effect)
    }

    pub(crate) fn holders(&self, group: &str) -> Vec<String> {
        let machines = self.machines.iter().filter(|(_, m)| m.running.contains(group));
        machines.map(|(name, _)| name.to_string()).collect()
    }
}
