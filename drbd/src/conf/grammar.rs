//! Checks keywords and values against the grammar of DRBD 8.4 or 9. drbdadm rejects a whole configuration for one unknown keyword.

use crm_text::nearest;

use super::finding::{Finding, Harm, Place, Severity};
use super::sections::{Inside, SECTIONS};
use super::takes::{Era, Known, Takes};
use super::tree::{Item, Section, Statement};
use crate::clip;

/// The result of checking against one version's grammar.
pub(super) struct GrammarCheck {
    /// The statements that this version rejects.
    pub(super) findings: Vec<Finding>,
    /// The number of keywords that only this version allows at their position.
    pub(super) only: usize,
}

/// Checks the items against the grammar of one version.
pub(super) fn validate(items: &[Item], era: Era) -> GrammarCheck {
    let mut validate = Checker { era, resource: String::new(), findings: Vec::new(), only: 0 };
    validate.items(items, Inside::File, "the file");
    GrammarCheck { findings: validate.findings, only: validate.only }
}

struct Checker {
    era: Era,
    resource: String,
    findings: Vec<Finding>,
    only: usize,
}

impl Checker {
    fn add(&mut self, severity: Severity, place: &Place, what: String, hint: String) {
        if self.findings.len() < MOST_FINDINGS {
            let resource = self.resource.clone();
            self.findings.push(Finding {
                severity,
                harm: Harm::Other,
                resource,
                place: place.clone(),
                what,
                hint,
            });
        }
    }

    fn items(&mut self, items: &[Item], inside: Inside, name: &str) {
        // A plugin's lines are passed to the proxy unchecked.
        if inside == Inside::Plugin {
            return;
        }
        let mut single: Vec<&Section> = Vec::new();
        for item in items {
            match item {
                Item::Statement(statement) => self.statement(statement, inside, name),
                Item::Section(section) => {
                    if inside == Inside::File && section.keyword == "resource" {
                        self.resource = clip(section.words.first().map_or("", |name| &name.text));
                    }
                    self.section(section, inside, name);
                    match single.iter().find(|one| one.keyword == section.keyword) {
                        Some(first) => {
                            let what = format!("a second `{}` in {name}", section.keyword);
                            let hint = format!("merge it into the one at {}", first.place);
                            self.add(Severity::Error, &section.place, what, hint);
                        }
                        None if ONCE.contains(&section.keyword.as_str()) => single.push(section),
                        None => {}
                    }
                }
            }
        }
        if inside == Inside::File {
            self.resource.clear();
        }
    }

    fn statement(&mut self, statement: &Statement, inside: Inside, name: &str) {
        let keyword = statement.keyword.as_str();
        let era = self.era;
        let place = &statement.place;
        if let Some((word, takes, known)) = inside.statement(keyword, era) {
            if let Known::Before(today) = known {
                let what = format!("`{word}` is only valid in DRBD 8.3 and earlier");
                self.add(Severity::Warning, place, what, format!("8.4 has {today}"));
            }
            self.only += usize::from(*known != Known::Always);
            if let Some(invalid) = takes.value_error(word, &statement.words) {
                self.add(Severity::Error, place, invalid.what, invalid.hint);
            }
            return;
        }
        // `no-tcp-cork`: 8.3 has no `tcp-cork no`.
        let negated = keyword.strip_prefix("no-").and_then(|word| inside.statement(word, era));
        if let Some((_, Takes::YesNo, _)) = negated
            && (era == Era::Nine || NEGATED.contains(&keyword))
        {
            return;
        }
        self.unknown(keyword, place, inside, name);
    }

    fn section(&mut self, section: &Section, inside: Inside, name: &str) {
        let keyword = section.keyword.as_str();
        let Some((_, kind, known, _)) = inside.section(keyword, self.era) else {
            return self.unknown_section(section, inside, name);
        };
        self.only += usize::from(*known != Known::Always);
        let words = section.words.len();
        let expected = match (keyword, kind) {
            ("resource", _) if words != 1 => "one name",
            ("stacked-on-top-of", _) if words != 1 => "the name of one resource",
            ("volume", _) if words != 1 || number(section).is_none() => "a number",
            ("on", _) if words == 0 => "the name of a host",
            ("connection", _) if words > 1 => "`{`",
            (_, Inside::Host | Inside::ProxyHost) => "",
            ("resource" | "stacked-on-top-of" | "volume" | "connection", _) => "",
            _ if words > 0 => "`{`",
            _ => "",
        };
        if !expected.is_empty() {
            let what = format!("expected {expected} after `{keyword}`");
            self.add(
                Severity::Error,
                &section.place,
                what,
                "`man drbd.conf` shows examples".to_owned(),
            );
        }
        let name = match section.words.as_slice() {
            [one] if *kind != Inside::Resource => format!("`{keyword} {}`", clip(&one.text)),
            _ => format!("`{keyword}`"),
        };
        self.items(&section.items, *kind, &name);
    }

    fn unknown_section(&mut self, section: &Section, inside: Inside, name: &str) {
        // A line without a semicolon swallows the next section's header.
        let swallowed = section.words.windows(2).find_map(|pair| match pair {
            [keyword, name] if keyword.text == "resource" => Some((keyword.line, &name.text)),
            _ => None,
        });
        match swallowed {
            Some((line, resource)) if inside == Inside::File => {
                let what = format!(
                    "expected `resource`, `common`, `global`, `include` or `skip`, found `{}`, and `resource {}` in line {line} becomes a part of it",
                    clip(&section.keyword),
                    clip(resource)
                );
                self.add(
                    Severity::Error,
                    &section.place,
                    what,
                    "remove that line, or begin it with `#`".to_owned(),
                );
            }
            _ => self.unknown(&section.keyword, &section.place, inside, name),
        }
    }

    /// Reports an unknown keyword, and suggests another spelling, section or DRBD version.
    fn unknown(&mut self, keyword: &str, place: &Place, inside: Inside, name: &str) {
        let era = self.era;
        let here = |era| {
            inside.statement(keyword, era).is_some() || inside.section(keyword, era).is_some()
        };
        let other = if era == Era::Nine { Era::Eight } else { Era::Nine };
        let elsewhere = SECTIONS.iter().find(|(_, kind, known, _)| {
            known.to(era)
                && (inside == Inside::File || !matches!(kind, Inside::Common | Inside::Resource))
                && (kind.statement(keyword, era).is_some() || kind.section(keyword, era).is_some())
        });
        let word = clip(keyword);
        let hint = match (nearest(keyword, inside.words(era)), elsewhere) {
            _ if inside == Inside::File
                && elsewhere.is_some_and(|part| part.1 == Inside::Resource) =>
            {
                format!("put `{word}` into a `resource`")
            }
            (_, Some((home, ..))) => format!("put `{word}` into `{home}`"),
            _ if here(other) => {
                format!("only DRBD {} allows it here", if other == Era::Nine { "9" } else { "8.4" })
            }
            (Some(meant), _) => format!("did you mean `{meant}`?"),
            (None, None) => "check its spelling; `man drbd.conf` lists all keywords".to_owned(),
        };
        self.add(Severity::Error, place, format!("`{word}` is not allowed in {name}"), hint);
    }
}

fn number(section: &Section) -> Option<u32> {
    section.words.first().and_then(|word| crate::fields::number(&word.text))
}

/// Sections that drbdadm allows only once.
const ONCE: [&str; 9] =
    ["common", "disk", "global", "handlers", "net", "options", "proxy", "startup", "syncer"];
/// The only options that DRBD 8.4 accepts with the prefix `no-`.
const NEGATED: [&str; 5] =
    ["no-disk-barrier", "no-disk-drain", "no-disk-flushes", "no-md-flushes", "no-tcp-cork"];
const MOST_FINDINGS: usize = 100;
