//! The document as a tree in which every key and value knows its place in the text.

use std::ops::Range;

/// Bytes of the text, from the first to the one after the last.
pub(crate) type TextRange = Range<usize>;

/// One value and its position.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    pub(crate) at: TextRange,
    pub(crate) value: Value,
}

/// The kinds of value that a configuration has.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// Nothing was written, or `~` or `null`.
    Empty,
    /// Text, numbers and booleans alike, exactly as written.
    Scalar(String),
    List(Vec<Tree>),
    Map(Vec<Entry>),
}

/// One `key: value`.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) key_at: TextRange,
    pub(crate) value: Tree,
}

impl Tree {
    /// Empty unless it is a map.
    pub(crate) fn entries(&self) -> &[Entry] {
        match &self.value {
            Value::Map(entries) => entries,
            _ => &[],
        }
    }

    /// Describes this value for an error message.
    pub(crate) fn found(&self) -> String {
        match &self.value {
            Value::Empty => "nothing".to_owned(),
            Value::Scalar(text) => format!("`{}`", shorten(text)),
            Value::List(_) => "a list".to_owned(),
            Value::Map(_) => "a map".to_owned(),
        }
    }
}

/// `text` on one line and short enough for a message.
pub(crate) fn shorten(text: &str) -> String {
    const CHARS_MAX: usize = 60;
    let mut short: String =
        text.chars().take(CHARS_MAX).map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect();
    if text.chars().nth(CHARS_MAX).is_some() {
        short.push('…');
    }
    short
}
