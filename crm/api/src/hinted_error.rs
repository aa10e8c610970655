//! An error message for an operator: the cause, and advice.

use std::fmt;

const HINT: &str = "\nhint: ";

/// The caller decides how the two parts are shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hinted {
    /// The cause of the error: the expected and the actual value.
    pub reason: String,
    /// Advice for the operator; may be empty.
    pub hint: String,
}

impl Hinted {
    /// An error with both parts.
    pub fn new(reason: impl Into<String>, hint: impl Into<String>) -> Hinted {
        Hinted { reason: reason.into(), hint: hint.into() }
    }

    /// Both parts without a break between them, for an event.
    #[must_use]
    pub fn one_line(self) -> String {
        if self.hint.is_empty() { self.reason } else { format!("{}; {}", self.reason, self.hint) }
    }
}

impl fmt::Display for Hinted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.reason)?;
        if self.hint.is_empty() { Ok(()) } else { write!(out, "{HINT}{}", self.hint) }
    }
}

impl std::error::Error for Hinted {}

/// The reverse of `Display`, for errors that arrive as text: those of `crmd --check`, key files, the store and the
/// simulator.
impl From<String> for Hinted {
    fn from(text: String) -> Hinted {
        let (reason, hint) = text.split_once(HINT).unwrap_or((&text, ""));
        Hinted::new(reason, hint)
    }
}
