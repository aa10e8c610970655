//! Errors and warnings about a DRBD configuration.

use std::fmt;
use std::rc::Rc;

/// A position in a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The file, as it was named.
    pub file: Rc<str>,
    /// From 1.
    pub line: u32,
    /// In characters, from 1.
    pub column: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}:{}", self.file, self.line, self.column)
    }
}

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The setting works, but could be safer.
    Warning,
    /// Data can be lost, two nodes may serve, or DRBD refuses the file.
    Error,
}

/// The effect of a finding on a takeover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Nothing in particular.
    Other,
    /// The takeover may lose acknowledged writes.
    LostWrites,
    /// DRBD refuses the takeover.
    NoTakeover,
}

/// One error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub severity: Severity,
    /// The effect on a takeover.
    pub harm: Harm,
    /// The resource; empty for what belongs to none.
    pub resource: String,
    /// Where.
    pub place: Place,
    /// The problem and its consequence.
    pub what: String,
    /// What to write instead.
    pub hint: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        let Finding { place, resource, what, hint, .. } = self;
        write!(out, "{place}: {severity}: ")?;
        if !resource.is_empty() {
            write!(out, "{resource}: ")?;
        }
        write!(out, "{what}; {hint}")
    }
}

/// A syntax error after which the rest of the file cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {what}")]
pub struct SyntaxError {
    /// Where.
    pub place: Place,
    /// The message: the expected and the actual setting.
    pub what: String,
}
