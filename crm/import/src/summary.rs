//! Whether an import is complete, in one line.

use crate::finding::{Finding, Kind};
use std::fmt;

/// The number of findings of each kind that keeps an import from being complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    pub not_carried_over: usize,
    pub changed: usize,
    pub guesses: usize,
    pub to_fill_in: usize,
    /// Differing defaults do not make an import incomplete.
    pub other_defaults: usize,
}

impl Summary {
    #[must_use]
    pub fn of(findings: &[Finding]) -> Summary {
        let count = |kind| findings.iter().filter(|finding| finding.kind == kind).count();
        Summary {
            not_carried_over: count(Kind::NotCarriedOver),
            changed: count(Kind::Changed),
            guesses: count(Kind::Guess),
            to_fill_in: count(Kind::ToFillIn),
            other_defaults: count(Kind::OtherDefault),
        }
    }

    /// Whether every setting of the files was imported with the same meaning. Values that the files
    /// do not contain may still be missing.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.not_carried_over + self.changed == 0
    }

    /// The result can be used as it is.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_whole() && self.guesses + self.to_fill_in == 0
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.other_defaults > 0 {
            writeln!(
                f,
                "crm behaves differently where the files are silent: read each `another default` above"
            )?;
        }
        if self.is_complete() {
            return write!(f, "complete: everything was carried over");
        }
        let counts = [
            (self.not_carried_over, "not carried over"),
            (self.changed, "changed"),
            (self.guesses, "guessed"),
            (self.to_fill_in, "to fill in"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let counts: Vec<String> = counts.map(|(count, what)| format!("{count} {what}")).collect();
        let whole = if self.is_whole() { "; nothing was lost or changed" } else { "" };
        write!(f, "not complete: {}{whole}", counts.join(", "))
    }
}
