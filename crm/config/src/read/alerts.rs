//! `alerts`: the recipients and the kinds of alert that each gets. Only `crm alerts` uses it, not the core.

use super::Reader;
use super::section::Section;
use crate::diagnostic::Findings;
use crate::keys::{alert, top};
use crate::yaml_tree::{Entry, Tree, Value};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The kinds of alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AlertKind {
    Down,
    Risk,
    Moved,
    Fenced,
    Failed,
    NoOtherNode,
    QuorumLost,
    Repaired,
    /// From `crm alerts test`. Every recipient gets it.
    Test,
}

/// The kinds that `on` can choose.
const KINDS: &[(&str, AlertKind)] = &[
    ("down", AlertKind::Down),
    ("risk", AlertKind::Risk),
    ("moved", AlertKind::Moved),
    ("fenced", AlertKind::Fenced),
    ("failed", AlertKind::Failed),
    ("no-other-node", AlertKind::NoOtherNode),
    ("quorum-lost", AlertKind::QuorumLost),
    ("repaired", AlertKind::Repaired),
];

impl AlertKind {
    #[must_use]
    pub fn named(word: &str) -> Option<AlertKind> {
        KINDS.iter().find(|(known, _)| *known == word).map(|(_, kind)| *kind)
    }
}

impl fmt::Display for AlertKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = KINDS.iter().find(|(_, kind)| kind == self).map_or("test", |(word, _)| word);
        f.pad(word)
    }
}

/// One recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlertSpec {
    pub to: AlertTo,
    /// All kinds unless the configuration chooses.
    pub on: Vec<AlertKind>,
    /// For the agents of Pacemaker: `CRM_alert_recipient`.
    pub recipient: Option<String>,
    pub hook: Hook,
}

/// The options of a web hook.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hook {
    pub format: HookFormat,
    pub headers: HookHeaders,
    /// PagerDuty's integration key, or the path of a file that holds it.
    pub routing_key: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HookFormat {
    #[default]
    Json,
    Slack,
    Alertmanager,
    PagerDuty,
}

const FORMATS: &[(&str, HookFormat)] = &[
    ("json", HookFormat::Json),
    ("slack", HookFormat::Slack),
    ("alertmanager", HookFormat::Alertmanager),
    ("pagerduty", HookFormat::PagerDuty),
];

impl HookFormat {
    /// Whether the recipient keeps an alert open until it is resolved.
    #[must_use]
    pub fn is_pager(self) -> bool {
        matches!(self, HookFormat::Alertmanager | HookFormat::PagerDuty)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HookHeaders {
    Listed(Vec<(String, String)>),
    /// The path of a file with one `Name: value` in each line.
    File(String),
}

impl Default for HookHeaders {
    fn default() -> HookHeaders {
        HookHeaders::Listed(Vec::new())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlertTo {
    /// A command line.
    Command(String),
    /// An address.
    Mail(String),
    /// An address that begins with http, or a file that holds one.
    Webhook(String),
}

impl AlertSpec {
    /// Identifies this recipient on all nodes, and shows no secret.
    #[must_use]
    pub fn id(&self) -> u32 {
        crm_core::types::digest::digest(format!("{self:?}").as_bytes()).0 as u32
    }
}

/// Without the arguments of a command and the path of a URL, which may be secrets.
impl fmt::Display for AlertTo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AlertTo::Command(line) => {
                let (first, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
                match first.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
                    true => {
                        write!(f, "command `{first}{}`", if rest.is_empty() { "" } else { " …" })
                    }
                    false => f.write_str("command"),
                }
            }
            AlertTo::Mail(address) => write!(f, "mail to {address}"),
            AlertTo::Webhook(file) if file.starts_with('/') => write!(f, "web hook in {file}"),
            AlertTo::Webhook(_) => f.write_str("web hook"),
        }
    }
}

/// The recipients of a configuration; none if it cannot be read.
#[must_use]
pub fn alerts(text: &str) -> Vec<AlertSpec> {
    let (text, _) = crm_core::model::split_committed(text);
    let tree = crate::yaml_parser::read(text, &mut Findings::in_force(crate::FILE_NAME, text));
    tree.map(|tree| alerts_in(&tree, text)).unwrap_or_default()
}

/// [`alerts`] of a text that has been parsed already.
pub(crate) fn alerts_in(tree: &Tree, text: &str) -> Vec<AlertSpec> {
    let mut findings = Findings::in_force(crate::FILE_NAME, text);
    let mut reader = Reader::new(&mut findings);
    let top = Section::open(tree, "the configuration".to_owned(), &mut reader);
    top.map(|top| reader.alerts(&top)).unwrap_or_default()
}

impl Reader<'_> {
    pub(super) fn alerts(&mut self, top: &Section<'_>) -> Vec<AlertSpec> {
        let Some(entry) = top.entry(top::ALERTS) else { return Vec::new() };
        match &entry.value.value {
            Value::Empty => Vec::new(),
            Value::List(items) => items.iter().filter_map(|item| self.recipient(item)).collect(),
            _ => {
                let expected = "a list, such as `- mail: kim@example.org`";
                self.wrong(&entry.value, "`alerts`", expected);
                Vec::new()
            }
        }
    }

    fn recipient(&mut self, tree: &Tree) -> Option<AlertSpec> {
        let section = Section::open(tree, "a recipient of alerts".to_owned(), self)?;
        let section = section.allow(alert::ALL, self);
        let ways = [alert::COMMAND, alert::MAIL, alert::WEBHOOK].map(|key| section.entry(key));
        let mut ways = ways.into_iter().flatten();
        let (Some(way), None) = (ways.next(), ways.next()) else {
            self.findings
                .error(tree.at.clone(), "a recipient of alerts needs exactly one delivery method")
                .label("expected one of `command`, `mail`, `webhook`")
                .help("write a separate list item for each method");
            return None;
        };

        let what = format!("`{}`", way.key);
        let text = self.text(&way.value, &what, "a text")?.trim().to_owned();
        let (to, fits, expected) = match way.key.as_str() {
            alert::MAIL => {
                let is_one = text.contains('@')
                    && !text.contains(|c: char| c.is_whitespace() || c.is_control() || c == ',');
                (AlertTo::Mail(text), is_one, "one address such as kim@example.org")
            }
            alert::WEBHOOK => {
                let begins =
                    ["http://", "https://", "/"].iter().any(|start| text.starts_with(start));
                let is_one = begins && !text.contains(char::is_whitespace);
                let expected =
                    "an address that begins with https://, or the path of a file that holds one";
                (AlertTo::Webhook(text), is_one, expected)
            }
            _ => {
                let is_one = !text.is_empty() && !text.contains(['\n', '\0']);
                (AlertTo::Command(text), is_one, "a command line")
            }
        };
        if !fits {
            self.wrong(&way.value, &what, expected);
            return None;
        }

        let hook = self.hook_options(&section, way, matches!(to, AlertTo::Webhook(_)));
        let on = match section.entry(alert::ON) {
            Some(entry) => self.kinds(entry),
            None if hook.format.is_pager() => vec![AlertKind::Down, AlertKind::Risk],
            None => KINDS.iter().map(|(_, kind)| *kind).collect(),
        };
        Some(AlertSpec { to, on, recipient: self.given(&section, alert::RECIPIENT), hook })
    }

    fn hook_options(&mut self, section: &Section<'_>, way: &Entry, is_hook: bool) -> Hook {
        let [format, headers, key] =
            [alert::FORMAT.name, alert::HEADERS.name, alert::ROUTING_KEY.name]
                .map(|key| section.entry(key));
        for entry in [format, headers, key].into_iter().flatten() {
            if !is_hook {
                self.findings
                    .error(
                        entry.key_at.clone(),
                        format!("`{}` is an option of `webhook`", entry.key),
                    )
                    .help(format!("remove it; `{}` does not use it", way.key));
            }
        }

        let hook = Hook {
            format: self.value(section, alert::FORMAT),
            headers: self.value(section, alert::HEADERS),
            routing_key: self.given(section, alert::ROUTING_KEY),
        };
        match (format, key, hook.format == HookFormat::PagerDuty) {
            (Some(format), None, true) => {
                self.findings
                    .error(format.value.at.clone(), "`format: pagerduty` needs a `routing_key`")
                    .help("add the service's integration key, or the path of a file that holds it");
            }
            (_, Some(key), false) if is_hook => {
                self.findings
                    .error(key.key_at.clone(), "`routing_key` is an option of `format: pagerduty`")
                    .help("add that format, or remove the key");
            }
            _ => {}
        }
        hook
    }

    pub(crate) fn hook_format(&mut self, entry: &Entry) -> Option<HookFormat> {
        let expected = "`json`, `slack`, `alertmanager` or `pagerduty`";
        let word = self.text(&entry.value, "`format`", expected)?;
        let found = FORMATS.iter().find(|(known, _)| *known == word).map(|(_, format)| *format);
        if found.is_none() {
            self.wrong(&entry.value, "`format`", expected);
        }
        found
    }

    pub(crate) fn hook_headers(&mut self, entry: &Entry) -> Option<HookHeaders> {
        let mut all = Vec::new();
        match &entry.value.value {
            Value::Scalar(file) if file.starts_with('/') => {
                return Some(HookHeaders::File(file.clone()));
            }
            Value::Map(headers) => {
                for header in headers {
                    let Some(value) = self.text(&header.value, "a header", "a text") else {
                        continue;
                    };
                    let is_name = !header.key.is_empty()
                        && header
                            .key
                            .chars()
                            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
                    if !is_name || value.contains(char::is_control) {
                        self.findings
                            .error(header.key_at.clone(), "this header cannot be sent")
                            .label("expected a name of letters, digits and `-`, and a value on one line");
                    }
                    all.push((header.key.clone(), value.to_owned()));
                }
            }
            _ => {
                let expected =
                    "a map such as `{Authorization: Bearer TOKEN}`, or the path of a file";
                self.wrong(&entry.value, "`headers`", expected);
            }
        }
        Some(HookHeaders::Listed(all))
    }

    fn kinds(&mut self, entry: &Entry) -> Vec<AlertKind> {
        let words = self.names(entry, "alerts/on");
        let known: Vec<&str> = KINDS.iter().map(|(word, _)| *word).collect();
        let mut kinds = Vec::new();
        for word in words {
            match AlertKind::named(&word) {
                Some(kind) => kinds.push(kind),
                None => {
                    let expected = format!("some of `{}`", known.join("`, `"));
                    self.wrong(
                        &entry.value,
                        &format!("`{}`", crate::yaml_tree::shorten(&word)),
                        &expected,
                    );
                }
            }
        }
        kinds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn errors(alerts: &str) -> Vec<String> {
        let text = format!(
            "cluster: x\nfencing: none\nnodes: {{a: {{links: [10.0.0.1]}}}}\nalerts:\n{alerts}\n"
        );
        let checked = crate::check("x", &text, &crate::NoCatalog);
        let errors =
            checked.diagnostics.iter().filter(|found| found.severity == crate::Severity::Error);
        errors.map(|found| found.render(false)).collect()
    }

    #[test]
    fn recipients_are_parsed_with_their_alert_kinds() {
        let text = "alerts:\n  - mail: kim@example.org\n    on: [failed, moved]\n  - command: /etc/page -v\n    recipient: kim\n  - webhook: /etc/crm/hook\n";
        let all = alerts(text);
        assert_eq!(all.len(), 3);
        assert_eq!(all[0].on, [AlertKind::Failed, AlertKind::Moved]);
        assert_eq!((all[1].on.len(), all[1].recipient.as_deref()), (8, Some("kim")));
        assert_eq!(all[2].to, AlertTo::Webhook("/etc/crm/hook".to_owned()));
        assert!(
            alerts("alerts:").is_empty()
                && alerts("cluster: x").is_empty()
                && alerts("[").is_empty()
        );
    }

    #[test]
    fn errors_have_a_position() {
        assert_eq!(errors("  - mail: kim@example.org"), [""; 0]);
        for (wrong, said) in [
            ("  - {}", "one delivery method"),
            ("  - {mail: a@b, command: x}", "one delivery method"),
            ("  - mail: kim", "kim@example.org"),
            ("  - webhook: ftp://x", "https://"),
            ("  - {mail: a@b, on: [movd]}", "`moved`"),
            ("  - {mial: a@b}", "did you mean `mail`"),
            ("  mail: a@b", "a list"),
            ("  - {mail: a@b, format: slack}", "option of `webhook`"),
            ("  - {webhook: /u, format: teams}", "`alertmanager`"),
            ("  - {webhook: /u, format: pagerduty}", "needs a `routing_key`"),
            ("  - {webhook: /u, headers: {a b: c}}", "cannot be sent"),
        ] {
            let all = errors(wrong).join("\n");
            assert!(all.contains(said), "{wrong}: {all}");
        }
    }
}
