//! keepalived's preprocessor: comments, `$NAME=` definitions, `@HOST` conditions and `include`.

use super::Disk;
use crate::finding::{Finding, Origin};
use crate::limits::FILE_BYTES_MAX;
use crate::{File, ImportError};
use crm_collections::{SortedMap, SortedSet};
use std::sync::Arc;

/// The machine for which `@HOST` conditions are evaluated.
#[derive(Clone, Debug)]
pub(super) enum Host {
    Named(String),
    /// A host that the file does not name.
    Unnamed,
    /// Any of them, so conditional lines cannot be used.
    Unknown,
}

/// A file as one machine reads it.
#[derive(Debug, Default)]
pub(super) struct Text {
    pub(super) name: String,
    pub(super) lines: Vec<(String, Origin)>,
    /// The names in conditions.
    pub(super) hosts: SortedSet<String>,
    /// The lines for other machines.
    pub(super) skipped: Vec<Origin>,
    /// Some lines are missing, so a name that is not defined here may be defined there.
    pub(super) has_gaps: bool,
    pub(super) notes: Vec<Finding>,
}

struct Definition {
    value: String,
    /// The position of the definition, until a line uses it.
    unused: Option<Origin>,
}

struct Expander<'a> {
    input: usize,
    host: &'a Host,
    disk: Option<&'a dyn Disk>,
    definitions: SortedMap<String, Definition>,
    /// The bytes that includes and definitions may still add.
    room: usize,
    words: &'a mut usize,
    text: Text,
}

/// Where a line comes from.
#[derive(Clone, Copy)]
struct Place<'a> {
    file: &'a Arc<str>,
    line: usize,
    is_included: bool,
    depth: usize,
}

/// `words` counts the words of the whole import, because their number is limited.
pub(super) fn expand(
    file: &File,
    input: usize,
    host: &Host,
    disk: Option<&dyn Disk>,
    words: &mut usize,
) -> Result<Text, ImportError> {
    let built_in = [("_HASH", "#"), ("_BANG", "!")].map(|(name, value)| {
        (name.to_owned(), Definition { value: value.to_owned(), unused: None })
    });
    let text = Text { name: file.name.clone(), ..Text::default() };
    let mut expander = Expander {
        input,
        host,
        disk,
        definitions: built_in.into(),
        room: FILE_BYTES_MAX,
        words,
        text,
    };
    expander.file(file, 0)?;
    let unused = expander.definitions.into_values().filter_map(|definition| definition.unused);
    expander.text.notes.extend(unused.map(|at| at.not_needed(UNUSED)));
    Ok(expander.text)
}

impl Expander<'_> {
    fn file(&mut self, file: &File, depth: usize) -> Result<(), ImportError> {
        let name = Arc::from(file.name.as_str());
        let mut lines = (1..).zip(file.text.lines());
        while let Some((line, text)) = lines.next() {
            let mut text = without_comment(text);
            let is_definition = definition(condition(&text).map_or(&*text, |it| it.2)).is_some();
            while is_definition && text.ends_with('\\') {
                text.pop();
                text.push('\n');
                text.extend(lines.next().map(|(_, next)| without_comment(next)));
            }
            self.line(&text, Place { file: &name, line, is_included: depth > 0, depth })?;
        }
        Ok(())
    }

    fn line(&mut self, text: &str, place: Place<'_>) -> Result<(), ImportError> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(());
        }
        if place.depth > DEPTH_MAX {
            return Err(place.refuse("definitions or includes are nested too deeply"));
        }
        if text.lines().any(|line| line.len() > LINE_BYTES_MAX) {
            return Err(place.refuse(&format!(
                "keepalived cannot read a line of more than {LINE_BYTES_MAX} bytes"
            )));
        }
        *self.words +=
            text.split([' ', '\t', '{', '}', '"']).filter(|word| !word.is_empty()).count().max(1);
        if *self.words > WORDS_MAX {
            return Err(place
                .refuse(&format!("the files of all machines have more than {WORDS_MAX} words")));
        }
        let deeper = Place { depth: place.depth + 1, ..place };
        let at = || Origin::new(place.file, place.line, &shown(text));
        if let Some((host, is_negated, rest)) = condition(text) {
            self.text.hosts.insert(host.to_owned());
            let is_meant = matches!(self.host, Host::Named(own) if own == host) != is_negated;
            match self.host {
                Host::Unknown => self.gap(at().left(
                    "it applies to some machines only: name each file after its machine, as `HOST.conf`",
                )),
                _ if is_meant => self.line(rest, deeper)?,
                _ => self.text.skipped.push(at()),
            }
        } else if let Some((name, value)) = definition(text) {
            // A definition may hold a password.
            let unused = Some(Origin::new(place.file, place.line, &format!("${name}=…")));
            let new = Definition { value: value.to_owned(), unused };
            let old = self.definitions.insert(name.to_owned(), new).and_then(|old| old.unused);
            self.text.notes.extend(old.map(|at| at.not_needed(UNUSED)));
        } else if text.starts_with('~') {
            self.gap(at().left("loops are not expanded: write the lines out, and import again"));
        } else if let Some(expanded) = self.substitute(text, place)? {
            for line in expanded.split('\n') {
                self.line(line, deeper)?;
            }
        } else if let Some(pattern) = include(text) {
            self.include(pattern, &at(), place)?;
        } else {
            if ["_PWD", "_INSTANCE", "_RANDOM"].iter().any(|name| {
                text.contains(&format!("${name}")) || text.contains(&format!("${{{name}"))
            }) {
                let why =
                    "keepalived sets this variable when it runs: write its value, and import again";
                self.text.notes.push(at().left(why));
            }
            self.text.lines.push((text.to_owned(), at()));
        }
        Ok(())
    }

    fn include(&mut self, pattern: &str, at: &Origin, place: Place<'_>) -> Result<(), ImportError> {
        let from = place.is_included.then_some(&**place.file);
        let found = match self.disk {
            Some(disk) => disk.read(self.input, from, pattern),
            None => Err("the file was not read".to_owned()),
        };
        match found {
            Ok(files) if files.is_empty() => {
                self.spend(INCLUDE_COST, place)?;
                self.text.notes.push(at.not_needed("no file matches"));
            }
            Ok(files) => {
                for file in files {
                    self.spend(file.text.len() + INCLUDE_COST, place)?;
                    self.file(&file, place.depth + 1)?;
                }
            }
            Err(why) => {
                self.spend(INCLUDE_COST, place)?;
                self.gap(at.left(format!("{why}; paste the content here, and import again")));
            }
        }
        Ok(())
    }

    fn gap(&mut self, finding: Finding) {
        self.text.has_gaps = true;
        self.text.notes.push(finding);
    }

    fn spend(&mut self, bytes: usize, place: Place<'_>) -> Result<(), ImportError> {
        self.room = self.room.checked_sub(bytes).ok_or_else(|| {
            place.refuse(&format!("definitions and includes add more than {FILE_BYTES_MAX} bytes"))
        })?;
        Ok(())
    }

    /// Replaces `${NAME}`, and `$NAME` at the end of a word. `None` if the line has no defined name; the others may be a script's variables.
    fn substitute(&mut self, text: &str, place: Place<'_>) -> Result<Option<String>, ImportError> {
        let (mut result, mut rest, mut any) = (String::new(), text, false);
        while let Some((before, after)) = rest.split_once('$') {
            result.push_str(before);
            let inside = after.strip_prefix('{');
            let start = inside.unwrap_or(after);
            let (name, next) =
                start.split_at(start.find(|it| !is_of_a_name(it)).unwrap_or(start.len()));
            let next = match inside {
                Some(_) => next.strip_prefix('}'),
                None => {
                    Some(next).filter(|it| it.is_empty() || it.starts_with([' ', '\t', ',', ')']))
                }
            };
            let Some((definition, next)) = self.definitions.get_mut(name).zip(next) else {
                result.push('$');
                rest = after;
                continue;
            };
            definition.unused = None;
            result.push_str(&definition.value);
            let added = definition.value.len() + 1;
            self.spend(added, place)?;
            (rest, any) = (next, true);
        }
        Ok(any.then(|| result + rest))
    }
}

impl Place<'_> {
    fn refuse(&self, reason: &str) -> ImportError {
        ImportError {
            reason: format!("{}:{}: {reason}", self.file, self.line),
            hint: "is it the right file, and does nothing in it refer to itself?".to_owned(),
        }
    }
}

/// `#` and `!` begin a comment anywhere outside double quotes, unless a backslash precedes them.
fn without_comment(line: &str) -> String {
    let (mut text, mut is_quoted) = (String::new(), false);
    let mut letters = line.trim().chars();
    while let Some(letter) = letters.next() {
        match letter {
            '#' | '!' if !is_quoted => break,
            '\\' => match letters.next() {
                Some(next @ ('#' | '!')) if !is_quoted => text.push(next),
                next => text.extend(std::iter::once('\\').chain(next)),
            },
            _ => {
                is_quoted ^= letter == '"';
                text.push(letter);
            }
        }
    }
    text.trim_end().to_owned()
}

/// The text without the password that it may have.
pub(super) fn shown(text: &str) -> String {
    let start = text.trim_start();
    match text.split_once("auth_pass") {
        Some((before, _)) => format!("{before}auth_pass ***"),
        None if start.split_whitespace().next() == Some("password") => "password ***".to_owned(),
        None => text.to_owned(),
    }
}

/// `@HOST REST` or `@^HOST REST`
fn condition(text: &str) -> Option<(&str, bool, &str)> {
    let (host, rest) = text.strip_prefix('@')?.split_once([' ', '\t'])?;
    Some((host.strip_prefix('^').unwrap_or(host), host.starts_with('^'), rest.trim_start()))
}

/// `$NAME=VALUE`
fn definition(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.strip_prefix('$')?.split_once('=')?;
    let name = name.trim_end();
    (!name.is_empty() && name.chars().all(is_of_a_name)).then(|| (name, value.trim()))
}

/// The letter after `include` says which errors are fatal.
fn include(text: &str) -> Option<&str> {
    let (variant, pattern) = text.strip_prefix("include")?.split_once([' ', '\t'])?;
    matches!(variant, "" | "r" | "m" | "w" | "b" | "a").then(|| pattern.trim().trim_matches('"'))
}

fn is_of_a_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

const UNUSED: &str = "no line uses this definition";
const DEPTH_MAX: usize = 16;
const LINE_BYTES_MAX: usize = 1024;
const WORDS_MAX: usize = 100_000;
/// What an `include` counts for besides the text, so that the number of files that are opened is limited too.
const INCLUDE_COST: usize = 1024;
