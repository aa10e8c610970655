//! Counts what an enumeration has covered and found.

use super::cases::Obstacle;
use super::oracle::{Fault, Finding};
use super::world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[derive(Default)]
pub(super) struct Tally {
    pub(super) cases: usize,
    pub(super) refused: usize,
    /// The situations that do not arise, because the cluster refuses their earlier edit.
    pub(super) refused_earlier: usize,
    found: BTreeMap<(Finding, Obstacle), Found>,
}

struct Found {
    cases: usize,
    /// The length and the text of the shortest trace.
    example: (usize, String),
}

impl Tally {
    pub(super) fn count(&mut self, obstacle: Obstacle, world: &World, is_accepted: bool) {
        self.cases += 1;
        self.refused += usize::from(!is_accepted);
        for finding in &world.findings {
            let example = (world.length(), world.trace());
            self.add((*finding, obstacle), Found { cases: 1, example });
        }
    }

    fn add(&mut self, kind: (Finding, Obstacle), new: Found) {
        let found =
            self.found.entry(kind).or_insert(Found { cases: 0, example: new.example.clone() });
        found.cases += new.cases;
        if new.example < found.example {
            found.example = new.example;
        }
    }

    pub(super) fn merge(mut self, other: Tally) -> Tally {
        self.cases += other.cases;
        self.refused += other.refused;
        self.refused_earlier += other.refused_earlier;
        for (kind, found) in other.found {
            self.add(kind, found);
        }
        self
    }

    pub(super) fn faults(&self) -> BTreeSet<Fault> {
        let faults = self.found.keys().filter_map(|(finding, _)| match finding {
            Finding::Fault(fault) => Some(*fault),
            Finding::Excused(_) => None,
        });
        faults.collect()
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { cases, refused, refused_earlier, found } = self;
        writeln!(f, "{cases} cases, of which {refused} are refused edits")?;
        writeln!(
            f,
            "{refused_earlier} situations are left out, because the earlier edit is refused"
        )?;
        for ((finding, obstacle), Found { cases, example: (_, trace) }) in found {
            writeln!(f, "\n{finding:?} in {cases} cases with {obstacle:?}, for example:\n{trace}")?;
        }
        Ok(())
    }
}
