//! `settings` and `hba` of a managed service.

use super::Reader;
use super::section::Section;
use crate::keys::service;
use crate::yaml_tree::{Entry, Tree, Value, shorten};
use crm_core::model::ServerSettings;

/// The agent gets each of the two in one environment variable, and the kernel limits those.
const BYTES_MAX: usize = 64 * 1024;

impl Reader<'_> {
    pub(super) fn server_settings(&mut self, entry: &Entry, path: &str, into: &mut ServerSettings) {
        let path = format!("{path}/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        let bytes: usize = if entry.key == service::HBA {
            into.hba = self.access_rules(entry, &path);
            into.hba.iter().flatten().map(|rule| rule.len() + 1).sum()
        } else {
            self.setting_values(entry, &path, into);
            into.values.iter().map(|(name, value)| name.len() + value.len() + 2).sum()
        };
        if bytes > BYTES_MAX {
            self.findings
                .error(entry.key_at.clone(), format!("`{}` is too long", entry.key))
                .label(format!("expected at most {BYTES_MAX} bytes, found {bytes}"));
        }
    }

    fn setting_values(&mut self, entry: &Entry, path: &str, into: &mut ServerSettings) {
        let Some(section) = Section::open(&entry.value, "`settings`".to_owned(), self) else {
            return;
        };
        for entry in section.entries {
            let (name, what) =
                (entry.key.to_ascii_lowercase(), format!("`{}`", shorten(&entry.key)));
            if !is_setting_name(&name) {
                self.findings
                    .error(entry.key_at.clone(), format!("{what} is not the name of a setting"))
                    .label("expected letters, digits and `_`, with at most one `.`");
                continue;
            }
            let expected = "one value; write a list as `a, b`, and an empty value as `''`";
            let Some(value) = self.one_line(&entry.value, &what, expected) else { continue };
            self.places.note(format!("{path}/{name}"), &entry.key_at);
            if into.values.insert(name, value).is_some() {
                self.findings
                    .error(entry.key_at.clone(), format!("{what} is given twice"))
                    .label("upper and lower case are the same in these names");
            }
        }
    }

    fn access_rules(&mut self, entry: &Entry, path: &str) -> Option<Vec<String>> {
        let items = match &entry.value.value {
            Value::List(items) if !items.is_empty() => items,
            _ => {
                self.wrong(&entry.value, "`hba`", "a list with at least one line of pg_hba.conf");
                return None;
            }
        };
        let mut rules = Vec::new();
        for item in items {
            if let Some(rule) = self.one_line(item, "a rule of `hba`", "one line of pg_hba.conf") {
                self.places.note(format!("{path}/{}", rules.len()), &item.at);
                rules.push(rule);
            }
        }
        Some(rules)
    }

    /// A block scalar ends with a line break, which is dropped.
    fn one_line(&mut self, tree: &Tree, what: &str, expected: &str) -> Option<String> {
        let text = self.text(tree, what, expected)?.trim_end_matches('\n');
        if text.chars().any(|letter| letter.is_control() && letter != '\t') {
            self.findings
                .error(tree.at.clone(), format!("invalid value for {what}"))
                .label("expected one line without control characters");
            return None;
        }
        Some(text.to_owned())
    }
}

fn is_setting_name(name: &str) -> bool {
    let is_word = |word: &str| {
        word.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
            && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    name.len() < 128 && name.splitn(2, '.').all(is_word)
}
