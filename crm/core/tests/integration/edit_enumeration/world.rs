//! Two real cores with their agents. An operator gives commands, and the oracle watches.

use super::agents::{Agents, Effect, Instance};
use super::config::{Config, GROUPS, Layout, parse};
use super::oracle::{Fault, Finding, Oracle};
use super::things::{Entry, TYPO};
use crate::protocol::cluster::Lab;
use crm_core::data::command::{Command, Outcome};
use crm_core::data::operation::{OpOutcome, OpResult, Operation};
use crm_core::data::preview::{Preview, Scenario};
use crm_core::data::readiness::{Findings, ReadinessInput};
use crm_core::data::status::Status;
use crm_core::types::id::{NodeId, RequestId};
use crm_core::types::time::{Span, Time};
use crm_core::{Input, Node};
use std::collections::BTreeSet;

/// The cluster is at rest after this long without a start or a stop. That is longer than the pause
/// between two checks of an edit that waits.
const REST: Span = Span::secs(6);
/// A group whose start fails is tried again for ever, so the operator does not always await a rest.
const PATIENCE: Span = Span::secs(30);
/// A wait that lasts this long after its cause has gone counts as endless.
const FOR_EVER: Span = Span::secs(400);

#[derive(Clone)]
pub(super) struct World {
    layout: Layout,
    lab: Lab,
    pub(super) agents: Agents,
    pub(super) oracle: Oracle,
    open_calls: Vec<OpenCall>,
    /// When the last command was given, or the last start or stop ends.
    busy_until: Time,
    commanded_at: Time,
    pub(super) findings: BTreeSet<Finding>,
    trace: Vec<String>,
}

#[derive(Clone)]
struct OpenCall {
    ends_at: Time,
    node: NodeId,
    call: Operation,
    stops: Option<Instance>,
    fails: bool,
}

/// Boots each layout only once.
#[derive(Default)]
pub(super) struct Settled(Vec<World>);

impl Settled {
    pub(super) fn world(&mut self, layout: Layout) -> World {
        self.0.iter().find(|it| it.layout == layout).cloned().unwrap_or_else(|| {
            let world = World::settled(layout);
            self.0.push(world.clone());
            world
        })
    }
}

impl World {
    /// A cluster that runs the first configuration.
    pub(super) fn settled(layout: Layout) -> World {
        let mut lab = Lab::with_own_agents(&Config::first().text(&layout), parse);
        for node in ["a", "b"] {
            lab.handle(&node.into(), Input::Readiness(ReadinessInput::Enabled));
        }
        let mut world = World {
            layout,
            agents: Agents::new(layout.things),
            oracle: Oracle::new(layout.things),
            open_calls: Vec::new(),
            busy_until: lab.now + REST,
            commanded_at: lab.now,
            findings: BTreeSet::new(),
            trace: Vec::new(),
            lab,
        };
        world.run_until_rest();
        assert!(world.is_finished(), "the cluster has not started\n{}", world.trace());

        let [g, h] = layout.nodes;
        let fencing = if layout.has_fencing { "with" } else { "without" };
        let config = Config::first().summary(layout.things);
        world.trace = vec![format!("{config} runs, g on {g} and h on {h}, {fencing} fencing")];
        world
    }

    /// Returns whether the cluster has accepted the edit.
    pub(super) fn apply(&mut self, config: Config) -> bool {
        let command = Command::Apply { text: config.text(&self.layout), base: None, options: None };
        let before = self.status().config;
        let is_accepted =
            self.ask(&format!("apply {}", config.summary(self.layout.things)), command);
        if is_accepted {
            self.oracle.on_accepted_edit(config);
            self.run_until_rest();
        } else {
            self.run_until(self.lab.now + Span::secs(1));
            let has_changed = self.status().config != before;
            self.note(has_changed.then_some(Finding::Fault(Fault::RefusalChangesSomething)));
        }
        is_accepted
    }

    pub(super) fn maintain(&mut self, group: usize, on: bool) -> bool {
        let words = format!("maintenance {} {}", if on { "on" } else { "off" }, GROUPS[group]);
        let command = Command::Maintain { group: GROUPS[group].into(), on, lasts: None };
        let is_accepted = self.ask(&words, command);
        self.run_until_rest();
        is_accepted
    }

    pub(super) fn clear(&mut self, group: usize) -> bool {
        let command = Command::Clear { group: Some(GROUPS[group].into()), node: None };
        let is_accepted = self.ask(&format!("clear {}", GROUPS[group]), command);
        self.run_until_rest();
        is_accepted
    }

    pub(super) fn has_fenced(&self) -> bool {
        !self.lab.fenced.is_empty()
    }

    /// Gives the cluster all the time that it may need, and judges the result.
    pub(super) fn finish(&mut self) {
        let end = self.lab.now + FOR_EVER;
        while !self.is_finished() {
            if self.lab.now >= end {
                self.tell_state();
                return self.note(Some(Finding::Fault(Fault::WaitNeverEnds)));
            }
            self.run_until(self.lab.now + REST);
            self.run_until_rest();
        }
    }

    fn is_finished(&self) -> bool {
        self.oracle.is_finished(&self.agents.running, &self.status())
    }

    /// Previews a command, gives it, and returns as soon as it is answered.
    fn ask(&mut self, words: &str, command: Command) -> bool {
        let (name, coordinator) = self.coordinator();
        let preview = coordinator.clone().dry_run(Scenario::Command(command.clone()));
        self.oracle.on_command(&preview, &self.agents.running);
        self.trace.push(format!("crm {words}    (preview: {})", summary(&preview)));
        (self.commanded_at, self.busy_until) = (self.lab.now, self.lab.now);

        let answered = self.lab.replies.len();
        self.lab.handle(&name, Input::Operator { request: RequestId(answered as u64), command });
        while self.lab.replies.len() == answered {
            assert!(
                self.lab.now.since(self.commanded_at) < PATIENCE,
                "no answer\n{}",
                self.trace()
            );
            self.run_until(self.lab.now + Span::millis(10));
        }
        match self.lab.replies[answered].2.clone() {
            Outcome::Done { .. } => true,
            Outcome::Refused { reason, .. } => {
                self.tell(format!("refused: {reason}"));
                self.oracle.on_refusal();
                false
            }
            other => panic!("{other:?}\n{}", self.trace()),
        }
    }

    fn coordinator(&self) -> (NodeId, &Node) {
        let mut nodes = self.lab.machines.values().filter_map(|it| it.node.as_ref());
        let name = nodes.find_map(|it| it.status(self.lab.now).coordinator);
        let found = name.and_then(|it| Some((it.clone(), self.lab.machines[&it].node.as_ref()?)));
        found.unwrap_or_else(|| panic!("no coordinator\n{}", self.trace()))
    }

    fn status(&self) -> Status {
        self.coordinator().1.status(self.lab.now)
    }

    fn run_until_rest(&mut self) {
        let limit = self.lab.now + PATIENCE;
        while self.lab.now < limit.min(self.busy_until + REST) {
            self.run_until(limit.min(self.busy_until + REST).min(self.lab.now + Span::secs(1)));
            self.answer_readiness_checks();
        }
    }

    fn run_until(&mut self, end: Time) {
        while self.lab.now < end {
            let next = self.open_calls.iter().map(|it| it.ends_at).fold(end, Time::min);
            let fenced = self.lab.fenced.len();
            self.lab.run(next.since(self.lab.now));
            if let Some(node) = self.lab.fenced.get(fenced).cloned() {
                self.lose(&node);
            }

            for (node, call) in self.lab.calls_for_test.replace(Vec::new()).unwrap_or_default() {
                self.begin(node, call);
            }
            while let Some(due) = self.open_calls.iter().position(|it| it.ends_at <= self.lab.now) {
                let call = self.open_calls.remove(due);
                self.end(call);
            }
        }
    }

    fn lose(&mut self, node: &NodeId) {
        self.tell(format!("{node} is fenced"));
        self.agents.running.retain(|it| it.node != *node);
        self.agents.failing_group = None;
        self.open_calls.retain(|it| it.node != *node);
        self.busy_until = self.busy_until.max(self.lab.now);
    }

    fn begin(&mut self, node: NodeId, call: Operation) {
        let (effect, takes) = self.agents.plan(&node, &call);
        let ends_at = self.lab.now + takes;
        if !matches!(effect, Effect::None) {
            self.busy_until = self.busy_until.max(ends_at);
        }

        let fails = matches!(effect, Effect::FailsToStart(_) | Effect::FailsToStop(_));
        let mut stops = None;
        match effect {
            Effect::None => {}
            Effect::Starts(instance) => self.start(instance),
            Effect::Stops(instance) => {
                let (owner, label) = (GROUPS[instance.entry.group], self.label(&instance));
                self.tell(match call.group.as_str() == owner {
                    true => format!("{owner} stops {label}, in {takes}"),
                    false => format!(
                        "{} stops {}, which ends {owner}'s {label}",
                        call.group, call.resource
                    ),
                });
                let finding = self.oracle.judge_stop(instance.entry, call.group.as_str());
                self.note(finding);
                stops = Some(instance);
            }
            Effect::FailsToStart(group) => {
                self.tell(format!("{} fails to start {} on {node}", GROUPS[group], TYPO.0));
                self.oracle.on_failed_start();
            }
            Effect::FailsToStop(instance) => {
                self.tell(format!("{} fails to stop {}", call.group, self.label(&instance)));
                let finding = self.oracle.judge_stop(instance.entry, call.group.as_str());
                self.note(finding);
                self.oracle.on_failed_stop(instance.entry.group);
            }
        }
        self.open_calls.push(OpenCall { ends_at, node, call, stops, fails });
    }

    fn start(&mut self, new: Instance) {
        self.tell(format!("{} starts {}", GROUPS[new.entry.group], self.label(&new)));
        let mut running = self.agents.running.iter();
        let other = running.find(|it| it.entry.thing == new.entry.thing && **it != new);
        let finding = self.oracle.judge_start(other.is_some());
        if let Some(other) = other {
            self.tell(format!(
                "but {} still runs {}",
                GROUPS[other.entry.group],
                self.label(other)
            ));
        }
        self.note(finding);

        let is_found =
            |it: &Instance| it.node == new.node && self.agents.recognises(new.entry, it.entry);
        if !self.agents.running.iter().any(is_found) {
            self.agents.running.push(new);
        }
    }

    fn end(&mut self, OpenCall { node, call, stops, fails, .. }: OpenCall) {
        self.agents.running.retain(|it| Some(it) != stops.as_ref());
        let result = match fails {
            true => OpResult::of(OpOutcome::Failed { code: 1 }),
            false => self.agents.answer(&node, &call),
        };
        self.lab.handle(&node, Input::Finished { op: call.op, result });
    }

    /// Reports what runs, as a daemon does, so that the cluster finds second copies.
    fn answer_readiness_checks(&mut self) {
        for name in ["a", "b"].map(NodeId::new) {
            let node = self.lab.machines[&name].node.as_ref();
            let Some(order) = node.and_then(|it| it.readiness_due(self.lab.now, |_| true)) else {
                continue;
            };
            let probed = order.resources.iter().filter(|it| it.probe);
            let group = order.subject.group();
            let found = probed.filter(|it| {
                group.and_then(|group| self.agents.find(&name, group, &it.spec)).is_some()
            });
            let running = found.map(|it| it.spec.id.clone()).collect();
            let (order, findings) = (Box::new(order), Findings { running, ..Findings::default() });
            self.lab.handle(&name, Input::Readiness(ReadinessInput::Checked { order, findings }));
        }
    }

    pub(super) fn note(&mut self, finding: Option<Finding>) {
        if let Some(finding) = finding {
            self.tell(format!("^^^ {finding:?}"));
            self.findings.insert(finding);
        }
    }

    fn tell(&mut self, line: String) {
        let seconds = self.lab.now.since(self.commanded_at).as_millis() as f64 / 1000.0;
        self.trace.push(format!("{seconds:8.2} s  {line}"));
    }

    fn tell_state(&mut self) {
        let label = |it: &Instance| format!("{}: {}", GROUPS[it.entry.group], self.label(it));
        let running = Vec::from_iter(self.agents.running.iter().map(label));
        self.tell(format!("what runs is [{}]", running.join(", ")));
        for it in self.status().groups {
            self.tell(format!("the status of {} is {:?}: {}", it.id, it.phase, it.reason));
        }
    }

    fn label(&self, instance: &Instance) -> String {
        format!("{} on {}", instance.entry.label(self.layout.things), instance.node)
    }

    /// The number of lines of the trace.
    pub(super) fn length(&self) -> usize {
        self.trace.len()
    }

    /// What has happened, and then the definitions that it mentions.
    pub(super) fn trace(&self) -> String {
        let mut trace = self.trace.join("\n");
        for (thing, it) in self.layout.things.iter().enumerate() {
            let [first, second] = it.names;
            trace += &format!("\n  {first} (renamed: {second}) is {}", it.definitions[0]);
            let changed = |is_renamed| Entry { group: 0, thing, is_renamed, is_changed: true };
            if [false, true]
                .iter()
                .any(|it| trace.contains(&changed(*it).label(self.layout.things)))
            {
                trace += &format!("\n  {first}' is {}", it.definitions[1]);
            }
        }
        trace
    }
}

fn summary(preview: &Preview) -> String {
    let changes = preview.groups.iter().map(|it| format!("{} {:?}", it.group, it.effect));
    match Vec::from_iter(changes).join(", ") {
        _ if preview.refusal.is_some() => "refused".to_owned(),
        changes if changes.is_empty() => "no effect".to_owned(),
        changes => changes,
    }
}
