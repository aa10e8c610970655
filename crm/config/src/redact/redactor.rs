//! Replaces given values in any text.

use super::output::secrets_in_line;
use crm_collections::{SortedMap, SortedSet};
use std::ops::Range;
use std::sync::Arc;

pub(super) const BLANK: &str = "***";
/// A shorter value is replaced only as a whole word, because it occurs inside too many other words.
const WHOLE_WORD_BELOW: usize = 4;
/// A message may have been cut off inside a value. A remainder of this length is replaced too.
const REMAINDER_BYTES_MIN: usize = 8;
/// The same for a remainder that consists of plain words, and could be a part of a sentence.
const PLAIN_REMAINDER_BYTES_MIN: usize = 12;

/// A set of values to mask.
#[derive(Clone, Default)]
pub struct Redactor {
    /// Indexed by their first bytes, so that a long history is searched in one pass.
    long: SortedMap<[u8; WHOLE_WORD_BELOW], SortedSet<String>>,
    short: SortedSet<String>,
    /// The shortest parts of the secrets that are masked wherever they occur. Sorted.
    fragments: Arc<[String]>,
    finds_patterns: bool,
}

impl std::fmt::Debug for Redactor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}

impl Redactor {
    #[must_use]
    pub fn new(values: impl IntoIterator<Item = String>) -> Redactor {
        Redactor::default().with(values)
    }

    /// For the output of programs. It also masks parts of these secrets, and other secrets that it
    /// recognises by a pattern, such as the password in a URL.
    #[must_use]
    pub fn of_secrets(secrets: impl IntoIterator<Item = String>) -> Redactor {
        let secrets = Vec::from_iter(secrets);
        let fragments = secrets.iter().flat_map(|it| fragments(it)).map(|(_, it)| it.to_owned());
        let mut fragments = Vec::from_iter(fragments);
        fragments.sort_unstable();
        Redactor { fragments: fragments.into(), finds_patterns: true, ..Redactor::new(secrets) }
    }

    /// Adds values.
    #[must_use]
    pub fn with(mut self, values: impl IntoIterator<Item = String>) -> Redactor {
        for value in values.into_iter().filter(|value| !value.is_empty()) {
            match value.as_bytes().first_chunk() {
                Some(start) => self.long.entry(*start).or_default().insert(value),
                None => self.short.insert(value),
            };
        }
        self
    }

    /// Whether it has no values.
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
        if !self.fragments.is_empty() {
            let is_known = |part| self.fragments.binary_search_by(|it| it.as_str().cmp(part));
            let known = fragments(text).filter(|(_, part)| is_known(*part).is_ok());
            found.extend(known.map(|(at, part)| at..at + part.len()));
        }
        let mut at = 0;
        for line in text.split_inclusive('\n').filter(|_| self.finds_patterns) {
            let places = Redactor::new(secrets_in_line(line)).find(line);
            found.extend(places.into_iter().map(|place| at + place.start..at + place.end));
            at += line.len();
        }
        found
    }
}

/// For each position, the shortest part that does not occur in another text by chance.
fn fragments(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.char_indices().filter_map(|(at, _)| {
        let part = |bytes| {
            text.get(at..).filter(|rest| rest.len() >= bytes).map(|rest| start(rest, bytes))
        };
        let short = part(REMAINDER_BYTES_MIN).filter(|it| !is_plain(it));
        Some((at, short.or_else(|| part(PLAIN_REMAINDER_BYTES_MIN))?))
    })
}

fn start(text: &str, bytes: usize) -> &str {
    &text[..text.ceil_char_boundary(bytes)]
}

/// A number, or words that have a capital at most at their beginning.
fn is_plain(text: &str) -> bool {
    let has_inner_capital = text.chars().skip(1).any(char::is_uppercase);
    !text.contains(char::is_alphabetic) || !(has_inner_capital || text.contains(char::is_numeric))
}

/// The length of `value`, or of what a cut has left of it, at the start of `text`.
fn matched_bytes(text: &str, value: &str) -> Option<usize> {
    let same = text.chars().zip(value.chars()).take_while(|(one, other)| one == other);
    let (common, after) = text.split_at(same.map(|(letter, _)| letter.len_utf8()).sum());
    // A plain word is more likely a name: the user `postgres` with the password `postgres1`.
    let is_remainder = common.len() >= REMAINDER_BYTES_MIN
        && common.contains(|it: char| it.is_ascii_digit() || it.is_uppercase())
        && (after.is_empty() || after.starts_with([')', ';', '.']));
    let is_marked = after.starts_with('…') || (after.starts_with("...") && !is_plain(common));
    (common == value || is_marked || is_remainder).then_some(common.len())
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

    #[test]
    fn a_part_of_a_secret_is_masked_unless_it_is_a_word() {
        let secrets = ["Zq7mK2vXw9Lp", "correcthorsebattery", "Password2024", "postgres1"];
        let redactor = Redactor::of_secrets(secrets.map(str::to_owned));
        for (text, shown) in [
            ("Zq7mK2vXw or mK2vXw9Lp or q7mK2vXw9 is wrong", "*** or *** or *** is wrong"),
            ("tried Zq7mK... and correcthorseba again", "tried ***... and *** again"),
            ("Password of postgres not correct...", "Password of postgres not correct..."),
        ] {
            assert_eq!(redactor.redact(text), shown);
        }
    }
}
