//! Errors and warnings about a configuration, each with its position, what was expected and found, and what to do.

use crate::redact::Redactor;
use crate::redact::known::{SecretValue, is_secret_line};
use crate::yaml_tree::TextRange;
use annotate_snippets::renderer::DecorStyle;
use annotate_snippets::{Annotation, AnnotationKind, Group, Level, Origin, Renderer, Snippet};
use crm_collections::{SortedMap, SortedSet};
use crm_core::model::ConfigRisk;
use std::fmt;
use std::sync::Arc;

/// Limit on the diagnostics reported for one file.
pub const DIAGNOSTICS_MAX: usize = 100;

/// A warning that is found this often is shown only once.
const MERGED_FROM: usize = 3;
/// How many of the merged places a warning names.
const NAMED_MAX: usize = 6;

/// How serious a diagnostic is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The configuration works, and the admin should know this about it.
    Warning,
    /// The configuration is refused.
    Error,
}

/// One error or warning, with its position in the text.
#[derive(Clone, PartialEq, Eq)]
pub struct Diagnostic {
    pub severity: Severity,
    /// The fault, in one line.
    pub message: String,
    /// Printed beside the caret: what was expected and found.
    pub label: String,
    /// Advice on how to fix the fault.
    pub help: Option<String>,
    /// Line in the file, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
    /// Set if `crm status` reports it while the configuration is in force: the message before secrets were masked.
    risk: Option<String>,
    /// The group or service that the message names.
    subject: Option<String>,
    /// The same warning about other places. They are only mentioned in a note.
    repeats: Vec<Diagnostic>,
    at: TextRange,
    also: Vec<(TextRange, String)>,
    source: Arc<Source>,
}

#[derive(PartialEq, Eq)]
struct Source {
    name: String,
    text: String,
    /// The lines that have a secret. They are blank in `text`.
    secret_lines: Vec<TextRange>,
}

impl Diagnostic {
    /// Sets the text beside the caret: what was expected and found.
    pub(crate) fn label(&mut self, label: impl Into<String>) -> &mut Diagnostic {
        self.label = label.into();
        self
    }
    /// Sets the advice on what to do.
    pub(crate) fn help(&mut self, help: impl Into<String>) -> &mut Diagnostic {
        self.help = Some(help.into());
        self
    }
    /// Points at a second place.
    pub(crate) fn also(&mut self, at: TextRange, label: impl Into<String>) -> &mut Diagnostic {
        self.also.push((at, label.into()));
        self
    }

    /// This diagnostic, and those that were merged into it.
    pub(crate) fn with_repeats(&self) -> impl Iterator<Item = &Diagnostic> {
        std::iter::once(self).chain(&self.repeats)
    }

    /// The texts of a warning without the name of its subject.
    fn pattern(&self) -> Option<[String; 3]> {
        let quoted = self.subject.as_ref().map(|name| format!("`{name}`"));
        let texts = [&self.message, &self.label, self.help.as_deref().unwrap_or_default()];
        let general =
            |text: &str| quoted.as_ref().map_or(text.into(), |name| text.replace(name, ""));
        (self.severity == Severity::Warning).then(|| texts.map(general))
    }

    fn repeats_note(&self) -> Option<String> {
        let place = |repeat: &Diagnostic| match &repeat.subject {
            Some(name) => format!("`{name}`"),
            None => format!("line {}", repeat.line),
        };
        let named = Vec::from_iter(self.repeats.iter().take(NAMED_MAX).map(place));
        let more = match self.repeats.len() - named.len() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        (!named.is_empty()).then(|| format!("the same holds for {}{more}", named.join(", ")))
    }

    /// The risk that `crm status` reports for this diagnostic while the configuration is in force.
    pub(crate) fn as_risk(&self) -> Option<ConfigRisk> {
        self.risk.is_some().then(|| ConfigRisk {
            line: u32::try_from(self.line).unwrap_or(u32::MAX),
            what: self.message.clone(),
            why: self.label.clone(),
            help: self.help.clone().unwrap_or_default(),
        })
    }

    /// Identifies a risk from one text to the next.
    pub(crate) fn risk_identity(&self) -> Option<String> {
        self.risk.clone()
    }

    /// The name of the file, as the caller gave it.
    #[must_use]
    pub fn file(&self) -> &str {
        &self.source.name
    }

    /// `FILE:LINE:COLUMN: message; help`, for logs and for one-line answers.
    #[must_use]
    pub fn one_line(&self) -> String {
        let mut line = format!("{}:{}:{}: {}", self.file(), self.line, self.column, self.message);
        if !self.label.is_empty() {
            line.push_str(": ");
            line.push_str(&self.label);
        }
        for part in self.help.iter().chain(&self.repeats_note()) {
            line.push_str("; ");
            line.push_str(part);
        }
        line.replace('\n', " ")
    }

    /// The message with the affected lines of the file, optionally coloured for a terminal. A line with a secret is never quoted.
    #[must_use]
    pub fn render(&self, colours: bool) -> String {
        let level = match self.severity {
            Severity::Error => Level::ERROR,
            Severity::Warning => Level::WARNING,
        };
        let mut group = Group::with_title(level.primary_title(self.message.as_str()));
        if self.points_at_secret_line() {
            group =
                group.element(Origin::path(self.file()).line(self.line).char_column(self.column));
            let others = self.also.iter().map(|(at, label)| {
                let head = self.source.text.get(..at.start).unwrap_or_default();
                format!("line {}: {label}", head.matches('\n').count() + 1)
            });
            let notes =
                std::iter::once(self.label.clone()).chain(others).filter(|it| !it.is_empty());
            group = group.elements(notes.map(|note| Level::NOTE.message(note)));
        } else {
            group = group.element(self.snippet());
        }
        group = group.elements(self.repeats_note().map(|note| Level::NOTE.message(note)));
        if let Some(help) = &self.help {
            group = group.element(Level::HELP.message(help.as_str()));
        }

        let renderer = if colours { Renderer::styled() } else { Renderer::plain() };
        renderer.decor_style(DecorStyle::Ascii).render(&[group])
    }

    fn points_at_secret_line(&self) -> bool {
        let mut places = self.also.iter().map(|(at, _)| at).chain([&self.at]);
        places.any(|at| self.source.secret_lines.iter().any(|line| line.contains(&at.start)))
    }

    fn snippet(&self) -> Snippet<'_, Annotation<'_>> {
        let text = &self.source.text;
        let first = self.also.iter().map(|(at, _)| at.start).fold(self.at.start, usize::min);
        let last = self.also.iter().map(|(at, _)| at.end).fold(self.at.end, usize::max);
        // Only the lines around are given to the renderer: a file may be large.
        let from = text.get(..first).and_then(|head| head.rfind('\n')).map_or(0, |end| end + 1);
        let to =
            text.get(last..).and_then(|tail| tail.find('\n')).map_or(text.len(), |end| last + end);
        let shown = text.get(from..to).unwrap_or_default();
        let line_start = text.get(..from).unwrap_or_default().matches('\n').count() + 1;
        let local = |at: &TextRange| {
            let start = at.start.saturating_sub(from).min(shown.len());
            start..at.end.saturating_sub(from).clamp(start, shown.len())
        };
        let mut snippet = Snippet::source(shown).line_start(line_start).path(self.file());
        let mut primary = AnnotationKind::Primary.span(local(&self.at));
        if !self.label.is_empty() {
            primary = primary.label(self.label.as_str());
        }
        snippet = snippet.annotation(primary);
        for (at, label) in &self.also {
            snippet =
                snippet.annotation(AnnotationKind::Context.span(local(at)).label(label.as_str()));
        }
        snippet
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl fmt::Debug for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.one_line())
    }
}

/// Everything that is wrong with a configuration; never empty.
#[derive(Clone, PartialEq, Eq)]
pub struct Diagnostics(pub Vec<Diagnostic>);

impl Diagnostics {
    /// The first error and the number of further ones, on one line.
    #[must_use]
    pub fn one_line(&self) -> String {
        let errors: Vec<&Diagnostic> =
            self.0.iter().filter(|found| found.severity == Severity::Error).collect();
        match errors.as_slice() {
            [] => "the configuration is refused without a reason".to_owned(),
            [only] => only.one_line(),
            [first, rest @ ..] => format!("{} (and {} more)", first.one_line(), rest.len()),
        }
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for diagnostic in &self.0 {
            writeln!(f, "{diagnostic}\n")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.0).finish()
    }
}

impl std::error::Error for Diagnostics {}

/// Collects what is wrong while a text is read.
pub(crate) struct Findings {
    source: Arc<Source>,
    /// The known secrets, once the text is parsed.
    pub(crate) secrets: Vec<SecretValue>,
    /// Further values that may be secrets.
    hidden: Vec<TextRange>,
    list: Vec<Diagnostic>,
    errors: usize,
    /// The text may be in force already.
    in_force: bool,
    /// The risks of the configuration that this text replaces.
    inherited: Vec<String>,
}

impl Findings {
    pub(crate) fn new(name: &str, text: &str) -> Findings {
        let source = Arc::new(Source {
            name: name.to_owned(),
            text: text.to_owned(),
            secret_lines: Vec::new(),
        });
        Findings {
            source,
            secrets: Vec::new(),
            hidden: Vec::new(),
            list: Vec::new(),
            errors: 0,
            in_force: false,
            inherited: Vec::new(),
        }
    }

    /// For a text that may already be in force: whatever was once accepted stays so.
    pub(crate) fn in_force(name: &str, text: &str) -> Findings {
        Findings { in_force: true, ..Findings::new(name, text) }
    }

    /// For a text that replaces a configuration with these risks. They may stay, so that an urgent change need not wait until the hardware is rewired.
    pub(crate) fn replacing(name: &str, text: &str, inherited: Vec<String>) -> Findings {
        Findings { inherited, ..Findings::new(name, text) }
    }

    /// An error that a released version did not know. It refuses a new text. In a text that may be in force it is a
    /// [risk](Findings::risk), because a node that refused that text would run nothing after an upgrade.
    ///
    /// The message identifies the fault from one text to the next, so it should name the node or group.
    pub(crate) fn new_error(
        &mut self,
        at: TextRange,
        message: impl Into<String>,
    ) -> &mut Diagnostic {
        let message = message.into();
        let known = self.inherited.iter().position(|risk| *risk == message);
        let is_inherited = known.map(|index| self.inherited.remove(index)).is_some();
        if self.in_force || is_inherited { self.risk(at, message) } else { self.error(at, message) }
    }

    /// An [error](Findings::error) if every released version refused it too, else a [new error](Findings::new_error).
    pub(crate) fn error_if_released(
        &mut self,
        released: bool,
        at: TextRange,
        message: String,
    ) -> &mut Diagnostic {
        if released { self.error(at, message) } else { self.new_error(at, message) }
    }

    /// A warning that `crm status` repeats as a RISK while the configuration is in force. Its help says what to change.
    pub(crate) fn risk(&mut self, at: TextRange, message: impl Into<String>) -> &mut Diagnostic {
        let found = self.warning(at, message);
        found.risk = Some(found.message.clone());
        found
    }

    pub(crate) fn error(&mut self, at: TextRange, message: impl Into<String>) -> &mut Diagnostic {
        self.errors += 1;
        self.add(Severity::Error, at, message.into())
    }
    pub(crate) fn warning(&mut self, at: TextRange, message: impl Into<String>) -> &mut Diagnostic {
        self.add(Severity::Warning, at, message.into())
    }

    /// Whether any error was found so far.
    pub(crate) fn has_errors(&self) -> bool {
        self.errors > 0
    }

    /// Whether there is an error at exactly this position, so that follow-up errors can be left out.
    pub(crate) fn has_error_at(&self, at: &TextRange) -> bool {
        self.list.iter().any(|found| found.severity == Severity::Error && found.at == *at)
    }

    /// Notes which of these groups and services each diagnostic is about, so that equal warnings
    /// about several of them can be merged.
    pub(crate) fn note_subjects(&mut self, names: &SortedSet<&str>) {
        for found in &mut self.list {
            let mut quoted = found.message.split('`').skip(1).step_by(2);
            found.subject = quoted.find(|word| names.contains(word)).map(str::to_owned);
        }
    }

    /// Keeps the lines of this value out of every diagnostic.
    pub(crate) fn hide(&mut self, at: &TextRange) {
        self.hidden.push(at.clone());
    }

    /// The source without the lines that have a secret.
    fn shown(&self) -> Source {
        let (mut text, mut secret_lines) = (String::new(), Vec::new());
        for line in self.source.text.split_inclusive('\n') {
            let place = text.len()..text.len() + line.len();
            let mut hidden = self.secrets.iter().map(|value| &value.at).chain(&self.hidden);
            if hidden.any(|at| at.start < place.end && place.start < at.end) || is_secret_line(line)
            {
                // One space per byte, so that byte positions stay valid.
                text.extend(line.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
                secret_lines.push(place);
            } else {
                text.push_str(line);
            }
        }
        Source { name: self.source.name.clone(), text, secret_lines }
    }

    /// All diagnostics in text order, at most [`DIAGNOSTICS_MAX`]. If there are more, warnings are dropped first.
    pub(crate) fn finish(self) -> Vec<Diagnostic> {
        if self.list.is_empty() {
            return Vec::new();
        }
        let source = Arc::new(self.shown());
        let redactor = Redactor::new(self.secrets.into_iter().flat_map(|it| it.secrets));
        let mut list = self.list;
        for found in &mut list {
            found.source = Arc::clone(&source);
            let others = found.also.iter_mut().map(|(_, label)| label).chain(&mut found.help);
            for text in [&mut found.message, &mut found.label].into_iter().chain(others) {
                *text = redactor.redact(text);
            }
        }

        list.sort_by_key(|found| found.at.start);
        let mut list = merge_repeats(list);
        if list.len() > DIAGNOSTICS_MAX {
            list.sort_by_key(|found| std::cmp::Reverse(found.severity));
            list.truncate(DIAGNOSTICS_MAX);
        }
        list.sort_by_key(|found| (found.at.start, std::cmp::Reverse(found.severity)));
        list
    }

    fn add(&mut self, severity: Severity, at: TextRange, message: String) -> &mut Diagnostic {
        let head = self.source.text.get(..at.start).unwrap_or_default();
        let line_head = head.rsplit('\n').next().unwrap_or_default();
        let found = Diagnostic {
            severity,
            message,
            label: String::new(),
            help: None,
            line: head.matches('\n').count() + 1,
            column: line_head.chars().count() + 1,
            risk: None,
            subject: None,
            repeats: Vec::new(),
            at,
            also: Vec::new(),
            source: Arc::clone(&self.source),
        };
        // Bound the memory used for a garbage file: further diagnostics overwrite the last one.
        if self.list.len() >= 10 * DIAGNOSTICS_MAX {
            self.list.pop();
        }
        let index = self.list.len();
        self.list.push(found);
        &mut self.list[index]
    }
}

/// Moves the repetitions of a frequent warning into its first occurrence.
fn merge_repeats(list: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let mut counts: SortedMap<[String; 3], usize> = SortedMap::new();
    for pattern in list.iter().filter_map(Diagnostic::pattern) {
        *counts.entry(pattern).or_default() += 1;
    }

    let (mut merged, mut firsts) = (Vec::<Diagnostic>::new(), SortedMap::new());
    for found in list {
        let frequent = found.pattern().filter(|pattern| counts.get(pattern) >= Some(&MERGED_FROM));
        let first = frequent.map(|pattern| *firsts.entry(pattern).or_insert(merged.len()));
        match first.and_then(|index| merged.get_mut(index)) {
            Some(first) => first.repeats.push(found),
            None => merged.push(found),
        }
    }
    merged
}
