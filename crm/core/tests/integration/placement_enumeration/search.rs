//! Follows every run of one layout, and shows each to the oracle. Placement is asked once for each
//! state, and runs that meet in a state with the same history are followed once from there.

use super::cluster::{Progress, applied, planned, reports};
use super::events::{Event, events};
use super::layout::Layout;
use super::oracle::{Fault, Finding, Oracle, judge_hold, judge_rest};
use super::planner::{Answer, Planner, Reply};
use super::state::{State, first_states, with_a_node_away};
use super::tally::{Outcome, Tally};
use super::trace::{Change, TraceStep, trace};
use std::collections::BTreeMap;

/// How far the search goes.
#[derive(Clone, Copy)]
pub(super) struct Scope {
    /// The most groups that are stopped, maintained or failed in a first state.
    pub(super) abnormal: usize,
    /// How many events happen one after the other, each at rest.
    pub(super) events: usize,
    /// Whether one more event can happen at any moment of the first event's run.
    pub(super) interrupts: bool,
    /// Whether all events happen in the first states with a node away, or only `crm online`.
    pub(super) disturbs_while_away: bool,
    /// Whether plans and nodes can lag. Otherwise only the ends of calls come in any order.
    pub(super) lags: bool,
    /// Changes placement's answers, to show that the oracle notices.
    pub(super) sabotage: fn(&State, &mut Answer),
}

/// A state that the search has reached.
struct Vertex {
    state: State,
    answer: Answer,
    /// What can happen by itself, each with the next vertex. Empty at rest, `None` until known.
    next: Option<Vec<(Progress, usize)>>,
    /// The outcome of the runs from here, by history and by whether an event may interrupt them.
    outcomes: Vec<(Oracle, bool, Outcome)>,
    /// What the oracle has against it as a state of rest, once a run has ended here.
    findings: Option<Vec<Finding>>,
}

struct Search<'a> {
    layout: &'a Layout,
    scope: Scope,
    planner: Planner<'a>,
    vertices: Vec<Vertex>,
    positions: BTreeMap<State, usize>,
    /// The present run: its first vertex, and each change with the vertex that it leads to.
    first: usize,
    run: Vec<(Change, usize)>,
    /// The states of rest in which no event has been tried yet.
    rests: Vec<usize>,
    tally: Tally,
}

pub(super) fn search(layout: &Layout, scope: Scope) -> Tally {
    let mut search = Search {
        layout,
        scope,
        planner: Planner::new(layout),
        vertices: Vec::new(),
        positions: BTreeMap::new(),
        first: 0,
        run: Vec::new(),
        rests: Vec::new(),
        tally: Tally::default(),
    };

    let states = first_states(layout, scope.abnormal);
    search.tally.first_states = states.len();
    search.settle(&states);
    let mut rests = std::mem::take(&mut search.rests);
    search.settle(&with_a_node_away(layout, &states));
    if !scope.disturbs_while_away {
        for rest in std::mem::take(&mut search.rests) {
            search.bring_back(rest);
        }
        search.rests.clear();
    }
    search.rests.append(&mut rests);

    for round in 0..scope.events {
        for rest in std::mem::take(&mut search.rests) {
            search.first = rest;
            let may_interrupt = scope.interrupts && round == 0;
            for outcome in search.try_events(rest, Oracle::default(), may_interrupt) {
                search.tally.count(outcome);
            }
        }
    }
    Tally { states: search.vertices.len(), ..search.tally }
}

impl Search<'_> {
    fn settle(&mut self, states: &[State]) {
        for state in states {
            self.first = self.vertex(*state);
            let outcome = self.follow(self.first, Oracle::default(), false);
            self.tally.count(outcome);
        }
    }

    fn bring_back(&mut self, rest: usize) {
        self.first = rest;
        for (event, after) in events(self.layout, &self.vertices[rest].state, true) {
            if matches!(event, Event::Standby { on: false, .. }) {
                let outcome = self.try_event(event, after, Oracle::default(), false);
                self.tally.count(outcome);
            }
        }
    }

    fn vertex(&mut self, state: State) -> usize {
        let state = if self.scope.lags { state } else { applied(self.layout, state) };
        *self.positions.entry(state).or_insert_with(|| {
            let (answer, outcomes) = (Answer::default(), Vec::new());
            self.vertices.push(Vertex { state, answer, next: None, outcomes, findings: None });
            self.vertices.len() - 1
        })
    }

    fn next(&mut self, at: usize) -> Vec<(Progress, usize)> {
        if let Some(next) = &self.vertices[at].next {
            return next.clone();
        }
        let state = self.vertices[at].state;
        let Reply { mut answer, held, memory } = self.planner.ask(&state);
        for (group, mut held) in held {
            (self.scope.sabotage)(&state, &mut held);
            self.note(&judge_hold(self.layout, &state, group, (&answer, &held)));
        }
        (self.scope.sabotage)(&state, &mut answer);

        let planned = State { memory, ..planned(self.layout, &state, &answer) };
        let mut next = Vec::from_iter((planned != state).then_some((Progress::Plan, planned)));
        if next.is_empty() || self.scope.lags {
            next.extend(reports(self.layout, &state));
        }
        let next: Vec<_> = next.into_iter().map(|(it, state)| (it, self.vertex(state))).collect();
        (self.vertices[at].answer, self.vertices[at].next) = (answer, Some(next.clone()));
        next
    }

    /// The outcome of each event that can happen in this state.
    fn try_events(&mut self, at: usize, oracle: Oracle, may_interrupt: bool) -> Vec<Outcome> {
        let (state, is_at_rest) = (self.vertices[at].state, self.next(at).is_empty());
        let mut outcomes = Vec::new();
        for (event, after) in events(self.layout, &state, is_at_rest) {
            let oracle = oracle.after(self.layout, &state, event);
            outcomes.push(self.try_event(event, after, oracle, may_interrupt));
        }
        outcomes
    }

    fn try_event(
        &mut self,
        event: Event,
        after: State,
        oracle: Oracle,
        may_interrupt: bool,
    ) -> Outcome {
        let to = self.vertex(after);
        self.run.push((Change::Event(event), to));
        let outcome = self.follow(to, oracle, may_interrupt);
        self.run.pop();
        outcome
    }

    /// The worst of all runs from this state.
    fn follow(&mut self, at: usize, oracle: Oracle, may_interrupt: bool) -> Outcome {
        let mut known = self.vertices[at].outcomes.iter();
        if let Some((_, _, outcome)) = known.find(|it| it.0 == oracle && it.1 == may_interrupt) {
            return *outcome;
        }
        if self.is_repeated(at) {
            return self.note(&[(Fault::NeverRests, 0)]);
        }

        let next = self.next(at);
        let mut outcome = Outcome { stops: oracle.most_stops(), ..Outcome::default() };
        if next.is_empty() {
            outcome.add(self.rest(at, &oracle));
        }
        for (progress, to) in next.iter().copied() {
            let mut oracle = oracle;
            self.run.push((Change::Progress(progress), to));
            let (from, after) = (&self.vertices[at], &self.vertices[to].state);
            if progress == Progress::Plan {
                let findings = oracle.judge_plan(self.layout, (&from.state, after), &from.answer);
                outcome.add(self.note(&findings));
            }
            outcome.add(self.follow(to, oracle, may_interrupt));
            self.run.pop();
        }

        // An event finds the grants of the last plan in place.
        if may_interrupt && next.first().is_some_and(|it| it.0 != Progress::Plan) {
            self.try_events(at, oracle, false).into_iter().for_each(|it| outcome.add(it));
        }
        self.vertices[at].outcomes.push((oracle, may_interrupt, outcome));
        outcome
    }

    /// Whether the run has been in this state before, since its last event.
    fn is_repeated(&self, at: usize) -> bool {
        let mut steps = self.run.windows(2).rev();
        let last = steps.find(|it| matches!(it[1].0, Change::Event(_)) || it[0].1 == at);
        last.is_some_and(|it| matches!(it[1].0, Change::Progress(_)))
    }

    fn rest(&mut self, at: usize, oracle: &Oracle) -> Outcome {
        let Vertex { state, findings, .. } = &mut self.vertices[at];
        let findings = findings.get_or_insert_with(|| {
            self.rests.push(at);
            judge_rest(self.layout, state)
        });
        let findings = [oracle.judge_promises(state), findings.clone()].concat();
        self.note(&findings)
    }

    /// Keeps the present run as the example of each fault for which it is the shortest.
    fn note(&mut self, findings: &[Finding]) -> Outcome {
        let mut outcome = Outcome::default();
        for finding in findings {
            outcome.add(Outcome::of(finding.0));
            let mut from = &self.vertices[self.first];
            let first = &from.state;
            self.tally.offer(finding.0, self.run.len(), || {
                let trace_steps = self.run.iter().map(|(change, to)| {
                    let Vertex { state, answer, .. } =
                        std::mem::replace(&mut from, &self.vertices[*to]);
                    TraceStep { before: state, answer, change: *change, after: &from.state }
                });
                trace(self.layout, first, &Vec::from_iter(trace_steps), *finding)
            });
        }
        outcome
    }
}
