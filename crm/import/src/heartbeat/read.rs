//! Parses `ha.cf` and `haresources`, and registers each of their words.

use super::model::{Directive, Line, Script};
use crate::agents::is_address;
use crate::finding::Origin;
use crate::ledger::Ledger;
use crate::limits::at_most;
use crate::{File, ImportError};
use std::sync::Arc;

/// The lines of `ha.cf` that say something.
pub(super) fn directives(file: &File, ledger: &Ledger) -> Result<Vec<Directive>, ImportError> {
    check_size(file)?;
    let name = Arc::from(file.name.as_str());
    let mut directives = Vec::new();
    for (line, text) in (1..).zip(file.text.lines().map(without_comment)) {
        let Some(first) = text.split_whitespace().next() else { continue };
        let rest = text.trim_start().get(first.len()..).unwrap_or_default();
        let first = first.to_lowercase();
        // Commas separate values too, except in commands and parameters.
        let is_list =
            !matches!(first.as_str(), "respawn" | "failfast" | "stonith_host" | "apiauth");
        let words = rest.split(|letter: char| letter.is_whitespace() || is_list && letter == ',');
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        // Hide a fencing device's parameters, because they include the password.
        let shown = if first.starts_with("stonith_") { words.len().min(3) } else { words.len() };
        let hidden = if shown < words.len() { " …" } else { "" };
        let at = Origin::new(&name, line, &format!("{first} {}{hidden}", words[..shown].join(" ")));
        let arg = |(index, word): (usize, &&str)| {
            let words = match index < shown {
                true => format!("{first} … {word}"),
                false => format!("{first}, word {}", index + 2),
            };
            ledger.token(if is_list { word.trim_matches('"') } else { word }, at.part(&words))
        };
        let args = words.iter().enumerate().map(arg).collect();
        directives.push(Directive { name: ledger.token(first.as_str(), at), args });
    }
    Ok(directives)
}

/// The groups of `haresources`.
pub(super) fn lines(file: &File, ledger: &Ledger) -> Result<Vec<Line>, ImportError> {
    check_size(file)?;
    let name = Arc::from(file.name.as_str());
    let mut lines: Vec<Line> = Vec::new();
    for Word { text, line, begins } in words(file) {
        if text == "\\" {
            return Err(file.refuse(
                line,
                "`\\` is not a service",
                "to continue a line, end it with a single `\\`",
            ));
        }
        // Some web pages about Heartbeat show the line continuation in a Korean font.
        if matches!(text.as_str(), "W" | "₩" | "￦") {
            return Err(file.refuse(
                line,
                &format!("`{text}` is not a service"),
                "a Korean font shows a backslash like this: to continue a line, end it with `\\` instead",
            ));
        }
        let at = Origin::new(&name, line, &text);
        let is_resource = text.contains("::") || is_address(&text);
        match (lines.last_mut(), begins) {
            (Some(last), None) => last.resources.push(script(&text, at, ledger)),
            (Some(last), Some(_)) if is_resource => {
                last.notes.push(at.guess(
                    "this is no node, so the line is taken to continue the one before it, which lacks a `\\`",
                ));
                last.resources.push(script(&text, at, ledger));
            }
            (_, whole) => {
                let whole = at.part(whole.unwrap_or_default());
                let (node, resources) = match is_resource {
                    true => (ledger.token("", whole.clone()), vec![script(&text, at, ledger)]),
                    false => (ledger.token(text, at), Vec::new()),
                };
                lines.push(Line { node, resources, at: whole, notes: Vec::new() });
            }
        }
    }
    Ok(lines)
}

/// A word of `haresources`.
struct Word<'f> {
    text: String,
    line: usize,
    /// The text of its line, if it is the first word of a logical line.
    begins: Option<&'f str>,
}

fn words(file: &File) -> Vec<Word<'_>> {
    let mut words: Vec<Word<'_>> = Vec::new();
    let (mut in_line, mut in_word) = (false, false);
    for (line, text) in (1..).zip(file.text.lines().map(without_comment)) {
        let continued = text.trim_end().strip_suffix('\\');
        let text = continued.unwrap_or(text);
        // A backslash joins two lines without a blank.
        in_word &= !text.starts_with(char::is_whitespace);
        for word in text.split_whitespace() {
            match words.last_mut().filter(|_| in_word) {
                Some(last) => last.text.push_str(word),
                None => words.push(Word {
                    text: word.to_owned(),
                    line,
                    begins: (!in_line).then_some(text),
                }),
            }
            (in_line, in_word) = (true, false);
        }
        in_line &= continued.is_some();
        in_word = in_line && text.ends_with(|letter: char| !letter.is_whitespace());
    }
    words
}

fn script(word: &str, at: Origin, ledger: &Ledger) -> Script {
    // Do not split an IPv6 address, which can contain `::` too.
    let (name, rest) = word.split_once("::").filter(|_| !is_address(word)).unwrap_or((word, ""));
    let args: Vec<&str> = match name.starts_with("IP") && is_address(rest) {
        true => vec![rest],
        // Heartbeat passes them through a shell, so an empty one disappears.
        false => rest.split("::").filter(|arg| !arg.is_empty()).collect(),
    };
    let args = args.into_iter().map(|arg| ledger.token(arg, at.part(arg))).collect();
    Script { name: ledger.token(name, at), args }
}

fn check_size(file: &File) -> Result<(), ImportError> {
    let words = file.text.lines().map(without_comment).flat_map(str::split_whitespace);
    let parts = words.flat_map(|word| word.split("::")).flat_map(|word| word.split(','));
    at_most(parts.count(), "words", &file.name)
}

/// Any `#` begins a comment, even one inside a word.
pub(super) fn without_comment(line: &str) -> &str {
    line.split('#').next().unwrap_or_default()
}
