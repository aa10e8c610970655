//! Replaces given values in any text.

use crm_collections::{SortedMap, SortedSet};
use std::ops::Range;

pub(super) const BLANK: &str = "***";
/// A shorter value is replaced only as a whole word, because it occurs inside too many other words.
const WHOLE_WORD_BELOW: usize = 4;
/// A message may have been cut off inside a value. A remainder of this length is replaced too.
const REMAINDER_BYTES_MIN: usize = 8;

/// A set of values to mask.
#[derive(Clone, Default)]
pub struct Redactor {
    /// Indexed by their first bytes, so that a long history is searched in one pass.
    long: SortedMap<[u8; WHOLE_WORD_BELOW], SortedSet<String>>,
    short: SortedSet<String>,
}

impl std::fmt::Debug for Redactor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}

impl Redactor {
    #[must_use]
    pub fn new(values: impl IntoIterator<Item = String>) -> Redactor {
        let mut redactor = Redactor::default();
        for value in values.into_iter().filter(|value| !value.is_empty()) {
            match value.as_bytes().first_chunk() {
                Some(start) => redactor.long.entry(*start).or_default().insert(value),
                None => redactor.short.insert(value),
            };
        }
        redactor
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.long.is_empty() && self.short.is_empty()
    }

    /// `text` with `***` in place of the values.
    #[must_use]
    pub fn redact(&self, text: &str) -> String {
        self.redact_tail(text, false)
    }

    /// The same for the end of a program's output. If `is_cut`, it may start in the middle of a value.
    #[must_use]
    pub fn redact_tail(&self, text: &str, is_cut: bool) -> String {
        let mut places = self.find(text);
        if is_cut {
            let values = self.long.values().flatten().chain(&self.short);
            let ends = values.flat_map(|it| it.char_indices().filter_map(|(at, _)| it.get(at..)));
            places.extend(ends.filter(|end| text.starts_with(end)).map(|end| 0..end.len()));
        }
        places.sort_by_key(|place| place.start);

        let (mut shown, mut done) = (String::with_capacity(text.len()), 0);
        for place in places {
            // There is no text between two values that overlap.
            if let Some(between) = text.get(done..place.start) {
                shown.extend([between, BLANK]);
            }
            done = done.max(place.end);
        }
        shown + text.get(done..).unwrap_or_default()
    }

    /// Where each value occurs in `text`.
    #[must_use]
    pub fn find(&self, text: &str) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        for (at, start) in text.as_bytes().windows(WHOLE_WORD_BELOW).enumerate() {
            for value in self.long.get(start).into_iter().flatten() {
                let length = text.get(at..).and_then(|rest| matched_bytes(rest, value));
                found.extend(length.map(|length| at..at + length));
            }
        }
        for value in &self.short {
            let places = text.match_indices(value.as_str()).map(|(at, _)| at..at + value.len());
            let words = places.filter(|place| {
                !text[..place.start].ends_with(char::is_alphanumeric)
                    && !text[place.end..].starts_with(char::is_alphanumeric)
            });
            found.extend(words);
        }
        found
    }
}

/// The length of `value`, or of what a cut has left of it, at the start of `text`.
fn matched_bytes(text: &str, value: &str) -> Option<usize> {
    let same = text.chars().zip(value.chars()).take_while(|(one, other)| one == other);
    let (common, after) = text.split_at(same.map(|(letter, _)| letter.len_utf8()).sum());
    // A plain word is more likely a name: the user `postgres` with the password `postgres1`.
    let is_remainder = common.len() >= REMAINDER_BYTES_MIN
        && common.contains(|it: char| it.is_ascii_digit() || it.is_uppercase())
        && (after.is_empty() || after.starts_with([')', ';', '.']));
    (common == value || after.starts_with('…') || is_remainder).then_some(common.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_masked_even_if_they_overlap_or_are_cut_off() {
        let values = ["hunter2", "hunter2-long", "longer", "ab", "postgres1", "größe"];
        let redactor = Redactor::new(values.map(str::to_owned));
        for (text, shown) in [
            ("admin/hunter2 or hunter2-longer", "admin/*** or ***"),
            ("community ab: no table, ab", "community ***: no table, ***"),
            ("found `hunt…`: hunter2-l", "found `***…`: ***"),
            ("größe grün as postgres", "*** grün as postgres"),
        ] {
            assert_eq!(redactor.redact(text), shown);
        }
        assert_eq!(redactor.redact_tail("ter2 is wrong\nhunter2", true), "*** is wrong\n***");
    }
}
