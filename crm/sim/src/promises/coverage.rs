//! How often each check judged a case, and how often it excused one.
//!
//! A check that never judges cannot fail, so a campaign reports it.

use crm_collections::SortedMap;
use serde::Serialize;
use std::fmt;

/// In fewer runs, a sound check may find no case by chance.
const RUNS_MIN: u64 = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Coverage(SortedMap<&'static str, Counts>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct Counts {
    /// The runs to which the check applies.
    runs: u64,
    judged: u64,
    /// The judged cases by their cause, if the check looks for one.
    causes: SortedMap<&'static str, u64>,
    /// The cases in which the check could not have failed, by reason.
    excused: SortedMap<&'static str, u64>,
}

impl Coverage {
    fn of(&mut self, check: &'static str) -> &mut Counts {
        self.0.entry(check).or_default()
    }

    /// Declares that the checks apply to this run. The caller must not decide that from the state
    /// that the checks examine.
    pub fn expect(&mut self, checks: &[&'static str]) {
        checks.iter().for_each(|check| self.of(check).runs = 1);
    }

    /// Counts a case. Returns whether it is to be judged.
    pub fn count(&mut self, check: &'static str, excuse: Option<&'static str>) -> bool {
        match excuse {
            Some(reason) => *self.of(check).excused.entry(reason).or_default() += 1,
            None => self.of(check).judged += 1,
        }
        excuse.is_none()
    }

    pub fn count_cause(&mut self, check: &'static str, cause: &'static str) {
        *self.of(check).causes.entry(cause).or_default() += 1;
    }

    pub fn add(&mut self, other: Coverage) {
        for (check, Counts { runs, judged, causes, excused }) in other.0 {
            let sum = self.of(check);
            sum.runs += runs;
            sum.judged += judged;
            for (sum, more) in [(&mut sum.causes, causes), (&mut sum.excused, excused)] {
                more.into_iter().for_each(|(key, count)| *sum.entry(key).or_default() += count);
            }
        }
    }

    /// The checks that applied to enough runs, and judged nothing.
    #[must_use]
    pub fn idle_checks(&self) -> Vec<&'static str> {
        let idle = self.0.iter().filter(|(_, it)| it.runs >= RUNS_MIN && it.judged == 0);
        idle.map(|(check, _)| *check).collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>12} {:>10}  check", "judged", "excused")?;
        for (check, counts) in &self.0 {
            let excused: u64 = counts.excused.values().sum();
            writeln!(f, "{:>12} {excused:>10}  {check}", counts.judged)?;
            for (cause, count) in &counts.causes {
                writeln!(f, "{count:>12} {:>10}    {cause}", "")?;
            }
            for (reason, count) in &counts.excused {
                writeln!(f, "{:>12} {count:>10}    {reason}", "")?;
            }
        }

        for check in self.idle_checks() {
            writeln!(f, "FAILED: the check {check} applies to these runs, but judged nothing")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_only_excuses_or_never_runs_is_reported() {
        let mut run = Coverage::default();
        run.expect(&["excuses", "judges", "never_runs"]);
        run.count("judges", None);
        run.count("excuses", Some("a reason"));
        run.count("does_not_apply", Some("a reason"));

        let mut campaign = Coverage::default();
        for _ in 0..RUNS_MIN {
            assert!(campaign.idle_checks().is_empty());
            campaign.add(run.clone());
        }
        assert_eq!(campaign.idle_checks(), ["excuses", "never_runs"]);
    }
}
