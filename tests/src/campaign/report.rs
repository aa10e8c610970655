//! What the judges have counted.

use crm_collections::SortedMap;
use std::fmt;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) steps: u64,
    /// The steps that began before the last one had ended.
    pub(super) overlapping: u64,
    /// The longest outage that ended without help, counted from the last step before its end.
    pub(super) longest_outage: Duration,
    /// The kinds of steps, excuses, repairs and so on, each with its number.
    counts: SortedMap<String, usize>,
    pub(super) failures: Vec<String>,
}

impl Report {
    pub(super) fn count(&mut self, what: impl Into<String>, number: usize) {
        if number > 0 {
            *self.counts.entry(what.into()).or_default() += number;
        }
    }

    /// Prints the report, and fails the test if it has failures.
    pub(super) fn conclude(self, name: &str) {
        println!("{name}: {self}");
        assert!(self.failures.is_empty(), "{name}: {:#?}", self.failures);
    }

    pub(super) fn add(&mut self, other: Report) {
        self.steps += other.steps;
        self.overlapping += other.overlapping;
        self.longest_outage = self.longest_outage.max(other.longest_outage);
        other.counts.into_iter().for_each(|(what, number)| self.count(what, number));
        self.failures.extend(other.failures);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { steps, overlapping, longest_outage, failures, .. } = self;
        writeln!(f, "{steps} steps, of which {overlapping} overlapped the last one")?;
        writeln!(f, "  longest outage on an ordinary day: {longest_outage:.1?}")?;
        for (what, number) in &self.counts {
            writeln!(f, "  {what}: {number}")?;
        }
        writeln!(f, "  failures: {}", failures.len())?;
        failures.iter().try_for_each(|line| writeln!(f, "    {line}"))
    }
}
