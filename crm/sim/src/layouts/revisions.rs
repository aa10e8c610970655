//! The layouts in which commits wait for one standby, and the operator's edits of them.

pub const QUORUM: &str = include_str!("pg-quorum.yaml");
pub const MIXED: &str = include_str!("pg-mixed.yaml");

/// Switches `wait_for` and changes the asynchronous standbys. Any other file stays as it is.
pub(crate) fn edit(file: &str, revision: u64) -> String {
    let mut text = file.to_owned();
    if file != QUORUM && file != MIXED {
        return text;
    }
    if revision % 2 == 1 {
        text = text.replace("wait_for: one", "wait_for: all");
    }
    match revision % 3 {
        1 => text.replace("asynchronous: delta, never_promote: delta", "asynchronous: beta"),
        2 => text.replace(" asynchronous: delta, never_promote: delta,", ""),
        _ => text,
    }
}
