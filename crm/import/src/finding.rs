//! Findings: remarks about how a line was imported.

use crm_config::TO_FILL_IN;
use std::fmt;
use std::sync::Arc;

/// The result of importing a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// It is not in the new configuration, or only as a comment.
    NotCarriedOver,
    /// It was carried over, but the cluster behaves differently in some situation.
    Changed,
    /// The files allow several readings, and one was chosen.
    Guess,
    /// The imported files lack something that has to be filled in.
    ToFillIn,
    /// The files are silent, and crm's default differs from the other tool's.
    OtherDefault,
    /// The line has no counterpart, and does not affect where or when anything runs. A log setting
    /// is an example.
    NotNeeded,
    /// The line was imported with the same meaning, and the remark explains how.
    Note,
}

impl Kind {
    /// Whether such a finding is also a comment in the result.
    #[must_use]
    pub fn needs_decision(self) -> bool {
        !matches!(self, Kind::OtherDefault | Kind::NotNeeded | Kind::Note)
    }
}

/// One remark, with its position in the imported files.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Finding {
    pub kind: Kind,
    pub at: Origin,
    /// Why, and what to do.
    pub why: String,
}

/// A position in the imported files, and the text there.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Origin {
    pub file: Arc<str>,
    /// From 1.
    pub line: usize,
    /// Short, in one line, without secrets.
    pub words: String,
}

impl Origin {
    pub(crate) fn new(file: &Arc<str>, line: usize, words: &str) -> Origin {
        // The work must not grow with a long line, of which each word may get an origin.
        let end = words.trim_start().char_indices().nth(WORDS_READ_MAX).map(|(end, _)| end);
        let words = end.and_then(|end| words.trim_start().get(..end)).unwrap_or(words);
        Origin { file: Arc::clone(file), line, words: one_line(&without_secrets(words), WORDS_MAX) }
    }

    /// Another part of the same line.
    pub(crate) fn part(&self, words: &str) -> Origin {
        Origin::new(&self.file, self.line, words)
    }

    pub(crate) fn left(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::NotCarriedOver, why.into())
    }
    pub(crate) fn changed(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::Changed, why.into())
    }
    pub(crate) fn guess(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::Guess, why.into())
    }
    pub(crate) fn not_needed(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::NotNeeded, why.into())
    }
    pub(crate) fn note(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::Note, why.into())
    }
    pub(crate) fn other_default(&self, subject: &str, why: &str) -> Finding {
        Origin::new(&self.file, 1, subject).finding(Kind::OtherDefault, why.to_owned())
    }
    pub(crate) fn to_fill_in(&self, why: impl Into<String>) -> Finding {
        self.finding(Kind::ToFillIn, why.into())
    }

    fn finding(&self, kind: Kind, why: String) -> Finding {
        Finding { kind, at: self.clone(), why: one_line(&why, WHY_MAX) }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding { kind, at: Origin { file, line, words }, why } = self;
        match kind {
            Kind::NotCarriedOver => write!(f, "{file}:{line}: not carried over: `{words}`: {why}"),
            Kind::Changed => write!(f, "{file}:{line}: changed: `{words}`: {why}"),
            Kind::Guess => write!(f, "{file}:{line}: a guess: `{words}`: {why}"),
            Kind::OtherDefault => write!(f, "{file}: another default: {words}: {why}"),
            Kind::NotNeeded => write!(f, "{file}:{line}: not needed: `{words}`: {why}"),
            Kind::Note => write!(f, "{file}:{line}: `{words}`: {why}"),
            Kind::ToFillIn => write!(f, "{TO_FILL_IN}: {why} ({file}:{line})"),
        }
    }
}

/// `passwd=***` for `passwd=hunter2`: findings are copied into mails and tickets.
fn without_secrets(text: &str) -> String {
    let between = |letter: char| letter.is_whitespace() || matches!(letter, ',' | ';');
    let mut shown = String::with_capacity(text.len());
    for piece in text.split_inclusive(between) {
        match piece.split_once('=') {
            Some((name, value)) if names_a_secret(name) => {
                shown.push_str(name);
                shown.push_str("=***");
                shown.extend(value.chars().last().filter(|letter| between(*letter)));
            }
            _ => shown.push_str(piece),
        }
    }
    shown
}

/// Whether a parameter of this name holds a secret itself, and not the place of one. Other tools use more names than crm knows.
pub(crate) fn names_a_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    !crm_config::secrets_of(&name, "value").is_empty()
        || !["file", "script", "path"].iter().any(|part| name.contains(part))
            && ["pass", "pwd", "secret", "token", "community"]
                .iter()
                .any(|part| name.contains(part))
}

/// Makes untrusted text safe for one line of output: no line breaks, control characters or direction overrides.
pub(crate) fn one_line(text: &str, chars_max: usize) -> String {
    let words = text.split(|letter: char| letter.is_whitespace() || letter.is_control());
    let mut line = String::new();
    for word in words.filter(|word| !word.is_empty()) {
        if !line.is_empty() {
            line.push(' ');
        }
        line.extend(word.chars().map(|letter| if is_unseen(letter) { '?' } else { letter }));
    }
    if line.chars().count() > chars_max {
        line = line.chars().take(chars_max).collect();
        line.push('…');
    }
    line
}

fn is_unseen(letter: char) -> bool {
    letter == crm_text::LOST || crm_text::lookalike(letter).is_some_and(|found| found.is_unseen())
}

const WORDS_MAX: usize = 90;
const WORDS_READ_MAX: usize = 1000;
const WHY_MAX: usize = 600;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_one_line_without_secrets() {
        let file = Arc::from("x");
        let words = |text: &str| Origin::new(&file, 1, text).words;
        assert_eq!(words("a\n b\u{2028}c\td\u{202e}"), "a b c d?");
        assert_eq!(words("login=a passwd=\"x\" ip=1"), "login=a passwd=*** ip=1");
        assert_eq!(words("username=a,password=b,ro"), "username=a,password=***,ro");
        assert_eq!(words("passwd_script=/etc/x"), "passwd_script=/etc/x");
        assert_eq!(words(&"y".repeat(500)).chars().count(), WORDS_MAX + 1);
    }
}
