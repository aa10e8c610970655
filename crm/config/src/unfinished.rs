//! Finds the placeholders that `crm import` leaves for values that its input did not contain.

use crate::diagnostic::Findings;

/// Begins a comment that asks for something.
pub const TO_FILL_IN: &str = "TO FILL IN";

/// Warns of each mark that is left, because the text may be valid with its placeholders.
pub(crate) fn warn(text: &str, findings: &mut Findings) {
    for (start, mark) in text.match_indices(TO_FILL_IN).take(WARNINGS_MAX) {
        findings
            .warning(start..start + mark.len(), format!("a `{TO_FILL_IN}` mark is left"))
            .label("the configuration is not finished")
            .help("do what the comment says, then delete it");
    }
}

/// More would crowd out the errors.
const WARNINGS_MAX: usize = 20;
