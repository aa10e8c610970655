//! Text that YAML reads differently from what its author meant.

use crate::diagnostic::{Findings, Severity};
use crate::yaml_tree::{Entry, Tree, Value, shorten};

/// Cuts off a final `---`. People end a file with it, and YAML begins a second, empty document there.
pub(crate) fn without_final_marker(text: &str) -> &str {
    let is_blank = |rest: &str| rest.trim().is_empty() || rest.trim_start().starts_with('#');
    let (mut start, mut end) = (text.len(), text.len());
    for line in text.split_inclusive('\n').rev() {
        start -= line.len();
        if line.strip_prefix("---").is_some_and(is_blank) {
            end = start;
        } else if !is_blank(line.strip_prefix("...").unwrap_or(line)) {
            break;
        }
    }
    text.get(..end).unwrap_or(text)
}

/// Reports values that a comma inside braces has cut short: `{options: noatime,ro}` has the two keys `options` and `ro`. Returns false after an error.
pub(crate) fn check_commas(text: &str, tree: &Tree, findings: &mut Findings) -> bool {
    let mut is_fine = true;
    if let Value::List(items) = &tree.value {
        items.iter().for_each(|item| is_fine &= check_commas(text, item, findings));
    }
    let mut last_with_value: Option<&Entry> = None;
    for entry in tree.entries() {
        is_fine &= check_commas(text, &entry.value, findings);
        let after_key = text.get(entry.key_at.end..).unwrap_or_default();
        if !matches!(entry.value.value, Value::Empty) || after_key.trim_start().starts_with(':') {
            last_with_value = Some(entry);
        } else if let Some(cut) = last_with_value.take()
            && matches!(cut.value.value, Value::Scalar(_))
        {
            let key = shorten(&cut.key);
            let found = findings
                .new_error(entry.key_at.clone(), format!("a comma ends the value of `{key}`"))
                .label("inside `{…}`, YAML reads this as another key")
                .help(format!(
                    "write `{key}: \"a,b\"` for a value with a comma, or `{key}: [a, b]` for a list; if this is a key, add a colon and a space after it"
                ));
            is_fine &= found.severity != Severity::Error;
        }
    }
    is_fine
}
