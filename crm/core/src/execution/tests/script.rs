//! Scenarios as text: one input a line, and everything the executor makes of it.
//!
//! `INPUT => OUTPUT, OUTPUT [phase]`. Inputs: `groups g: a b=move c#2 d*` (on_fail after `=`,
//! a parameter after `#`, `*` observed everywhere, `+` the same without data, `?` with a check,
//! `!` with the `validate` command `test`),
//! `want run|stop|hold`, `a start done`, `changed a`, `check 1 passes|fails|unknown`, `+30ms`,
//! `clear`, `announce`, `maintenance on|off`, `restart 3`, `boot` (first of all). Outputs: `a
//! start`, `cancel a start`, `unwatch a`, `!event-kind`.

use crate::data::checks::{CheckFailure, CheckRun, Health, LastProbe};
use crate::data::operation::{OpOutcome, OpResult};
use crate::execution::{ExecuteInput, ExecuteOutput, Executor, Want};
use crate::model::{
    AgentClass, AgentRef, Check, Cluster, Fencing, Group, OnFail, Probe, Resource, RestartPolicy,
    Timeouts, Timing,
};
use crate::types::id::{GroupId, OpId};
use crate::types::time::{Span, Time};
use crm_collections::SortedMap;
use std::sync::Arc;

pub(super) struct Bench {
    pub(super) executor: Executor,
    pub(super) now: Time,
    /// Open operations by `resource action`.
    open: SortedMap<String, OpId>,
    /// Those that were probes, in order.
    pub(super) probes: Vec<String>,
    /// The timeout of the last operation on each resource.
    pub(super) timeouts: SortedMap<String, Span>,
    /// How long the condition had lasted at the last event of each kind.
    pub(super) lasted: SortedMap<String, Option<Span>>,
}

/// Runs a script from a fresh executor; each line must give exactly what it says.
pub(super) fn check(script: &str) -> Bench {
    let mut bench = Bench::new();
    bench.check(script);
    bench
}

/// The script that adopts a group of `a`, up to its first poll.
pub(super) const RUNS: &str = "
    want run => a status
    a status done => !adopted
    +10s => a status";

/// The script that brings a group of `a b c` up from nothing.
pub(super) const UP: &str = "
    groups g: a b c => a status, b status, c status [unknown]
    a status not-running =>
    b status not-running =>
    c status not-running => [stopped]
    want run => a start, !group-starting
    a start done => b start
    b start done => c start
    c start done => !group-running [running]";

impl Bench {
    pub(super) fn new() -> Bench {
        let (open, probes, lasted) = (SortedMap::new(), Vec::new(), SortedMap::new());
        let (executor, now) = (Executor::new(false), Time(1_000_000_000));
        Bench { executor, now, open, probes, timeouts: SortedMap::new(), lasted }
    }

    pub(super) fn check(&mut self, script: &str) {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (input, expected) = line.split_once("=>").expect("a line has =>");
            let (outputs, phase) = match expected.split_once('[') {
                Some((outputs, phase)) => (outputs, Some(phase.trim_end().trim_end_matches(']'))),
                None => (expected, None),
            };
            let made = self.step(input.trim()).join(", ");
            assert_eq!(made, outputs.trim(), "after `{}`", input.trim());
            if let Some(phase) = phase {
                assert_eq!(self.phase(), phase, "after `{}`", input.trim());
            }
        }
    }

    pub(super) fn phase(&self) -> String {
        let phase = self.executor.phase(&"g".into());
        let is_proof = phase.is_stopped();
        assert!(!self.executor.everything_stopped() || is_proof);
        format!("{phase:?}").to_lowercase()
    }

    pub(super) fn is_open(&self, call: &str) -> bool {
        self.open.contains_key(call)
    }

    pub(super) fn reason(&self) -> String {
        let reports = self.executor.reports();
        reports.get(&"g".into()).and_then(|report| report.reason.clone()).unwrap_or_default()
    }

    /// Takes one input and returns everything the executor makes of it.
    pub(super) fn step(&mut self, input: &str) -> Vec<String> {
        let now = self.now;
        let words: Vec<&str> = input.split_whitespace().collect();
        let mut made = Vec::new();
        match words.as_slice() {
            ["groups", ..] => self.executor.configure(now, &cluster(&input["groups".len()..])),
            ["want", want] => {
                let want = match *want {
                    "run" => Want::Run,
                    "stop" => Want::Stop,
                    "hold" => Want::Hold,
                    other => panic!("want {other}"),
                };
                self.executor.want(now, &[("g".into(), want)].into());
            }
            ["want"] => self.executor.want(now, &SortedMap::new()),
            ["announce"] => self.executor.announce(now, [&"g".into()]),
            ["boot"] => self.executor = Executor::new(true),
            ["clear"] => self.executor.clear(now, None),
            ["maintenance", on] => self.executor.maintenance(now, *on == "on", &Default::default()),
            ["restart", counter] => {
                let counter = counter.parse().expect("a number");
                self.executor.restarts(now, &[("g".into(), counter)].into());
            }
            ["changed", resource] => {
                let (group, resource) = (GroupId::new("g"), (*resource).into());
                let input = ExecuteInput::Changed { group, resource, what: "test".into() };
                self.executor.handle(now, input);
            }
            ["observed", resource, verdict] => {
                let (group, resource) = (GroupId::new("g"), (*resource).into());
                // The check has taken a second.
                let (began, works) = (now - Span::secs(1), *verdict == "works");
                let input = ExecuteInput::Observed { group, resource, began, works };
                self.executor.handle(now, input);
            }
            ["check", run, last @ ("hangs" | "answers")] => {
                let run = CheckRun(run.parse().expect("a number"));
                let last = if *last == "hangs" { LastProbe::TimedOut } else { LastProbe::Settled };
                self.executor.note_probe(now, run, last);
                self.executor.handle(now, ExecuteInput::Checked { run, health: Health::Passing });
            }
            ["check", run, verdict] => {
                let run = CheckRun(run.parse().expect("a number"));
                let health = match *verdict {
                    "passes" => Health::Passing,
                    "fails" => Health::Failing(CheckFailure::HttpStatus { status: 503 }),
                    "expired" => Health::Failing(CheckFailure::CertificateExpired),
                    _ => Health::Unknown { reason: "no script".into() },
                };
                self.executor.handle(now, ExecuteInput::Checked { run, health });
            }
            [resource, action, outcome] => {
                let op = self.open.remove(&format!("{resource} {action}"));
                let op = op.unwrap_or_else(|| panic!("no operation is open for `{input}`"));
                let result = result(outcome);
                self.executor.handle(now, ExecuteInput::Finished { op, result });
            }
            [span] => return self.pass(parse_span(span)),
            other => panic!("not understood: {other:?}"),
        }
        self.drain(&mut made);
        made
    }

    /// Lets time pass, waking the executor at each of its deadlines.
    fn pass(&mut self, span: Span) -> Vec<String> {
        let end = self.now + span;
        let mut made = Vec::new();
        for _ in 0..1000 {
            let Some(at) = self.executor.deadline().filter(|at| *at <= end) else {
                self.now = end;
                return made;
            };
            self.now = at.max(self.now);
            self.executor.wake(self.now);
            self.drain(&mut made);
        }
        panic!("the executor spins: {made:?}");
    }

    fn drain(&mut self, made: &mut Vec<String>) {
        while let Some(output) = self.executor.poll_output() {
            made.push(match output {
                ExecuteOutput::Run(operation) => {
                    let params = match operation.validates.is_empty() {
                        true => operation.spec.params.values().cloned().collect::<String>(),
                        false => "test".to_owned(),
                    };
                    let mark = if params.is_empty() { params } else { format!("#{params}") };
                    let call = format!("{} {}", operation.resource, operation.action.as_str());
                    assert!(!self.open.keys().any(|open| open.split(' ').next()
                        == Some(operation.resource.as_str())), "two operations on one resource");
                    if operation.probe {
                        self.probes.push(call.clone());
                    }
                    self.timeouts.insert(operation.resource.to_string(), operation.timeout);
                    self.open.insert(call, operation.op);
                    format!("{}{mark} {}", operation.resource, operation.action.as_str())
                }
                ExecuteOutput::Cancel { op } => {
                    let call = self.open.iter().find(|(_, open)| **open == op);
                    format!("cancel {}", call.expect("only what is open is cancelled").0)
                }
                ExecuteOutput::StartCheck(order) => format!("check {}", order.run.0),
                ExecuteOutput::MoveStep(order) => format!("{:?}", order.step),
                ExecuteOutput::StopCheck { run } => format!("uncheck {}", run.0),
                ExecuteOutput::Unwatch { resource, .. } => format!("unwatch {resource}"),
                ExecuteOutput::Event(event) => {
                    self.lasted.insert(event.kind.to_string(), event.lasted);
                    format!("!{}", event.kind)
                }
            });
        }
    }
}

fn parse_span(word: &str) -> Span {
    let word = word.strip_prefix('+').expect("a span begins with +");
    match (word.strip_suffix("ms"), word.strip_suffix('s')) {
        (Some(millis), _) => Span::millis(millis.parse().expect("a number")),
        (None, Some(secs)) => Span::secs(secs.parse().expect("a number")),
        _ => panic!("a span such as +10s"),
    }
}

/// `done`, `failed:the disk is full`, `done/eligible=yes`.
fn result(text: &str) -> OpResult {
    let (text, attributes) = text.split_once('/').unwrap_or((text, ""));
    let (word, reason) = match text.split_once(':') {
        Some((word, reason)) => (word, Some(reason.to_owned())),
        None => (text, None),
    };
    let outcome = match word {
        "done" => OpOutcome::Done,
        "not-running" => OpOutcome::NotRunning,
        "failed" => OpOutcome::Failed { code: 1 },
        "not-installed" => OpOutcome::Failed { code: 5 },
        "timeout" => OpOutcome::TimedOut,
        "cancelled" => OpOutcome::Cancelled,
        "missing" => OpOutcome::Missing,
        other => panic!("outcome {other}"),
    };
    let attributes = attributes.split('/').filter_map(|attribute| attribute.split_once('='));
    let attributes = attributes.map(|(name, value)| (name.into(), value.into())).collect();
    OpResult { outcome, reason, attributes }
}

/// ` g: a b=move c#2 d* / h: a`.
pub(super) fn cluster(text: &str) -> Arc<Cluster> {
    let groups = text.split('/').filter_map(|group| group.split_once(':'));
    let groups = groups.map(|(name, resources)| group(name.trim(), resources)).collect();
    Arc::new(Cluster {
        name: "test".into(),
        nodes: Vec::new(),
        witness: None,
        witness_store: None,
        timing: Timing::default(),
        fencing: Fencing::None,
        tiebreak_ping: None,
        power_on_after_fencing: false,
        checks: Vec::new(),
        groups,
        services: Vec::new(),
        operators: Vec::new(),
        everywhere: Vec::new(),
        operate_only: Vec::new(),
        reset_connections: Default::default(),
        planned: Default::default(),
        risks: Vec::new(),
        readiness: Default::default(),
    })
}

fn group(name: &str, resources: &str) -> Group {
    Group {
        restart: RestartPolicy { count: 2, window: Span::secs(600) },
        ..Group::new(name.into(), resources.split_whitespace().map(resource).collect())
    }
}

fn resource(word: &str) -> Resource {
    let (probe, second) = (Probe::Command { command: "true".into(), user: None }, Span::secs(1));
    let check = Check { probe, interval: second, timeout: second, rise: 1, fall: 1 };
    let (validate, word) = (word.ends_with('!').then(|| "test".into()), word.trim_end_matches('!'));
    let (check, word) = (word.ends_with('?').then(|| check.into()), word.trim_end_matches('?'));
    let stateless = word.ends_with('+');
    let observe_everywhere = word.ends_with(['*', '+']);
    let word = word.trim_end_matches(['*', '+']);
    let (word, on_fail) = match word.split_once('=') {
        Some((word, "move")) => (word, OnFail::Move),
        Some((word, "ignore")) => (word, OnFail::Ignore),
        Some((word, "block")) => (word, OnFail::Block),
        Some((_, other)) => panic!("on_fail {other}"),
        None => (word, OnFail::Restart),
    };
    let (id, value) = word.split_once('#').map_or((word, None), |(id, v)| (id, Some(v)));
    // `c@a`: the same thing as `a`, under another name.
    let (id, agent) = id.split_once('@').unwrap_or((id, id));
    let name = if agent == "hook" { agent.to_owned() } else { format!("{agent}-agent") };
    Resource {
        id: id.into(),
        agent: AgentRef { class: AgentClass::Own, name },
        params: value.map(|value| ("value".to_owned(), value.to_owned())).into_iter().collect(),
        args: Vec::new(),
        timeouts: Timeouts::default(),
        interval: Span::secs(10),
        may_rest: true,
        options: crate::model::ResourceOptions { validate, ..Default::default() },
        check,
        described_claims: Vec::new(),
        on_fail,
        stateless,
        observe_everywhere,
    }
}
