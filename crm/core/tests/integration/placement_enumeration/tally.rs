//! Counts what a search has covered and found.

use super::oracle::Fault;
use std::collections::BTreeMap;
use std::fmt;

/// The worst that follows from one first state or event, over all orders of calls.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outcome {
    /// The most stops of one group.
    pub(super) stops: u8,
    /// One bit for each kind of fault.
    pub(super) faults: u16,
}

impl Outcome {
    pub(super) fn of(fault: Fault) -> Outcome {
        Outcome { stops: 0, faults: 1 << fault as u16 }
    }

    pub(super) fn add(&mut self, other: Outcome) {
        self.stops = self.stops.max(other.stops);
        self.faults |= other.faults;
    }
}

#[derive(Default)]
pub(super) struct Tally {
    pub(super) first_states: usize,
    pub(super) states: usize,
    /// The number of cases, by the most stops of one group. A case is a first state, or an event in
    /// a state of rest.
    pub(super) stops: BTreeMap<u8, usize>,
    pub(super) faults: BTreeMap<Fault, Found>,
}

pub(super) struct Found {
    cases: usize,
    /// The length and the trace of the shortest run with this fault.
    example: (usize, String),
}

impl Tally {
    pub(super) fn count(&mut self, outcome: Outcome) {
        *self.stops.entry(outcome.stops).or_default() += 1;
        for (fault, found) in &mut self.faults {
            found.cases += usize::from(outcome.faults & Outcome::of(*fault).faults != 0);
        }
    }

    pub(super) fn offer(&mut self, fault: Fault, length: usize, trace: impl FnOnce() -> String) {
        let none = Found { cases: 0, example: (usize::MAX, String::new()) };
        let found = self.faults.entry(fault).or_insert(none);
        if length < found.example.0 {
            found.example = (length, trace());
        }
    }

    pub(super) fn merge(mut self, other: Tally) -> Tally {
        self.first_states += other.first_states;
        self.states += other.states;
        for (stops, cases) in other.stops {
            *self.stops.entry(stops).or_default() += cases;
        }
        for (fault, Found { cases, example: (length, trace) }) in other.faults {
            self.offer(fault, length, || trace);
            self.faults.entry(fault).and_modify(|found| found.cases += cases);
        }
        self
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { first_states, states, stops, faults } = self;
        let cases: usize = stops.values().sum();
        writeln!(f, "{first_states} first states, {cases} cases, {states} states")?;
        writeln!(f, "cases by the most stops of one group: {stops:?}")?;
        for (fault, Found { cases, example: (_, trace) }) in faults {
            writeln!(f, "\n{fault:?} in {cases} cases, for example:\n{trace}")?;
        }
        Ok(())
    }
}
