//! The configuration as it is committed: the operator's text, followed by the meta-data of its
//! agents.
//!
//! Both parts form one string, so that one digest covers them and they always travel together. A
//! NUL separates them. YAML forbids that character, so no valid `cluster.yaml` contains it.

const SEPARATOR: char = '\0';

/// Returns the operator's text and the encoded meta-data, which may be empty.
#[must_use]
pub fn split_committed(committed: &str) -> (&str, &str) {
    committed.split_once(SEPARATOR).unwrap_or((committed, ""))
}

/// The reverse of [`split_committed`].
#[must_use]
pub fn join_committed(text: &str, meta_data: &str) -> String {
    if meta_data.is_empty() { text.to_owned() } else { format!("{text}{SEPARATOR}{meta_data}") }
}
