//! Single values: names, numbers, times, addresses, and lists of them.

use super::{Reader, Section};
use crate::duration::parse_duration;
use crate::keys::{Key, ListKey};
use crate::yaml_tree::{Entry, TextRange, Tree, Value, shorten};
use crm_collections::SortedSet;
use crm_core::types::id::{NAME_BYTES_MAX, is_valid_name};
use crm_core::types::time::Span;
use crm_metadata::parse_boolean;
use crm_text::nearest;
use std::net::IpAddr;
use std::num::NonZeroU16;
use std::str::FromStr;

impl Reader<'_> {
    /// The value of a key, or its default if the key is missing or invalid.
    pub(super) fn value<T>(&mut self, section: &Section<'_>, key: Key<T>) -> T {
        let default = key.default_value();
        self.given(section, key).unwrap_or(default)
    }

    /// The value of a key, if it is written and valid.
    pub(super) fn given<T, D>(&mut self, section: &Section<'_>, key: Key<T, D>) -> Option<T> {
        (key.read)(self, section.entry(key.name)?)
    }

    /// The names under a key of the section at `path`.
    pub(super) fn list<T>(&mut self, section: &Section<'_>, path: &str, key: ListKey<T>) -> Vec<T> {
        let Some(entry) = section.entry(key.name) else { return Vec::new() };
        let names = self.names(entry, &format!("{path}/{}", key.name));
        names.iter().map(String::as_str).map(key.item).collect()
    }

    pub(crate) fn string(&mut self, entry: &Entry, expected: &str) -> Option<String> {
        self.text(&entry.value, &format!("`{}`", entry.key), expected).map(str::to_owned)
    }

    /// Any scalar, as written.
    pub(crate) fn text<'t>(
        &mut self,
        tree: &'t Tree,
        what: &str,
        expected: &str,
    ) -> Option<&'t str> {
        if let Value::Scalar(text) = &tree.value {
            return Some(text);
        }
        self.wrong(tree, what, expected);
        None
    }

    /// Reports that `tree` is not what `what` should be.
    pub(crate) fn wrong(&mut self, tree: &Tree, what: &str, expected: &str) {
        self.findings
            .error(tree.at.clone(), format!("invalid value for {what}"))
            .label(format!("expected {expected}, found {}", tree.found()));
    }

    pub(crate) fn boolean(&mut self, entry: &Entry) -> Option<bool> {
        const EXPECTED: &str = "`true` or `false`";
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, EXPECTED)?;
        let value = parse_boolean(text);
        if value.is_none() {
            self.wrong(&entry.value, &what, EXPECTED);
        }
        value
    }

    pub(crate) fn number<N: FromStr>(&mut self, entry: &Entry, expected: &str) -> Option<N> {
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, expected)?;
        let number = text.parse().ok();
        if number.is_none() {
            self.wrong(&entry.value, &what, expected);
        }
        number
    }

    pub(crate) fn duration(&mut self, entry: &Entry) -> Option<Span> {
        const EXPECTED: &str = "a time such as `500ms`, `2s`, `1.5s`, `10m` or `1h`";
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, EXPECTED)?;
        match parse_duration(text) {
            Ok(span) => Some(span),
            Err(reason) => {
                self.findings
                    .error(
                        entry.value.at.clone(),
                        format!("`{}` is not a time: {reason}", shorten(text)),
                    )
                    .label(format!("expected {EXPECTED}"))
                    .help("write one number and one unit; a number without a unit means seconds");
                None
            }
        }
    }

    /// A duration greater than zero.
    pub(crate) fn positive_duration(&mut self, entry: &Entry) -> Option<Span> {
        let span = self.duration(entry)?;
        if span == Span::ZERO {
            self.wrong(&entry.value, &format!("`{}`", entry.key), "a time longer than zero");
            return None;
        }
        Some(span)
    }

    pub(crate) fn duration_of_at_least(&mut self, entry: &Entry, least: Span) -> Option<Span> {
        let span = self.duration(entry)?;
        if span < least {
            self.wrong(&entry.value, &format!("`{}`", entry.key), &format!("at least {least}"));
            return None;
        }
        Some(span)
    }

    pub(crate) fn port(&mut self, entry: &Entry) -> Option<u16> {
        self.number(entry, "a UDP port from 1 to 65535").map(NonZeroU16::get)
    }

    /// An IPv4 or IPv6 address without prefix.
    pub(crate) fn address(&mut self, tree: &Tree, what: &str) -> Option<String> {
        let text = self.text(tree, what, "an IP address")?;
        match text.parse::<IpAddr>() {
            Ok(address) if !address.is_unspecified() && !address.is_multicast() => {
                if let Some((found, help)) = unusable(address) {
                    self.findings
                        .new_error(tree.at.clone(), format!("{what} cannot be used: {address}"))
                        .label(found)
                        .help(help);
                }
                Some(address.to_string())
            }
            Ok(_) => {
                self.wrong(tree, what, "the address of one machine");
                None
            }
            Err(_) => {
                let found = self
                    .findings
                    .error(tree.at.clone(), format!("{what} is not an IP address"))
                    .label(format!("expected an IPv4 or IPv6 address, found {}", tree.found()));
                if text.contains('%') {
                    found.help(LINK_LOCAL_HELP);
                } else if text.contains('/') {
                    found.help("leave out the prefix length");
                } else {
                    found.help(
                        "host names are not resolved, because the cluster must work without DNS",
                    );
                }
                None
            }
        }
    }

    /// A name of a node, group, resource or service, or of the cluster.
    pub(crate) fn valid_name(&mut self, name: &str, at: &TextRange, what: &str) -> bool {
        if is_valid_name(name) {
            return true;
        }
        self.findings
            .error(at.clone(), format!("`{}` is not a valid name for {what}", shorten(name)))
            .label("invalid name")
            .help(format!(
                "use 1 to {NAME_BYTES_MAX} of the letters a-z and A-Z, digits, `.`, `_` and `-`; \
                 the first one is a letter or a digit"
            ));
        false
    }

    /// A name, or a list of names; duplicates are reported. The names' places go to `path/INDEX`.
    pub(crate) fn names(&mut self, entry: &Entry, path: &str) -> Vec<String> {
        let what = format!("`{}`", entry.key);
        let items = match &entry.value.value {
            Value::List(items) => items.as_slice(),
            Value::Scalar(_) if self.refuse_list_without_brackets(entry).is_some() => {
                return Vec::new();
            }
            Value::Scalar(_) => std::slice::from_ref(&entry.value),
            _ => {
                self.wrong(&entry.value, &what, "a name or a list of names");
                return Vec::new();
            }
        };
        self.places.note(path, &entry.key_at);
        let mut names: Vec<String> = Vec::new();
        let mut seen: SortedSet<&str> = SortedSet::new();
        for item in items {
            let Some(name) = self.text(item, &what, "a name") else { continue };
            if !seen.insert(name) {
                self.findings
                    .error(item.at.clone(), format!("`{}` is listed twice", shorten(name)))
                    .label(format!("already in this `{}`", entry.key))
                    .help("remove one of the two");
                continue;
            }
            self.places.note(format!("{path}/{}", names.len()), &item.at);
            names.push(name.to_owned());
        }
        names
    }

    /// Reports `key: a, b` or `key: a b` where a list of names or addresses is expected. Returns the number of items if it did.
    pub(crate) fn refuse_list_without_brackets(&mut self, entry: &Entry) -> Option<usize> {
        let Value::Scalar(text) = &entry.value.value else { return None };
        let items: Vec<&str> = text.split([',', ' ']).filter(|item| !item.is_empty()).collect();
        if items.len() < 2 {
            return None;
        }
        self.findings
            .error(entry.value.at.clone(), format!("the list `{}` has no brackets", entry.key))
            .label("YAML reads this as one value")
            .help(format!("write `{}: [{}]`", entry.key, shorten(&items.join(", "))));
        Some(items.len())
    }

    /// Reads a value that must be one of the words in `choices`.
    pub(crate) fn choice<T: Copy>(&mut self, entry: &Entry, choices: &[(&str, T)]) -> Option<T> {
        let words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
        let expected = format!("one of `{}`", words.join("`, `"));
        let what = format!("`{}`", entry.key);
        let text = self.text(&entry.value, &what, &expected)?;
        if let Some((_, chosen)) = choices.iter().find(|(word, _)| *word == text) {
            return Some(*chosen);
        }
        let found = self
            .findings
            .error(entry.value.at.clone(), format!("`{}` cannot be `{}`", entry.key, shorten(text)))
            .label(format!("expected {expected}"));
        if let Some(meant) = nearest(text, words) {
            found.help(format!("did you mean `{meant}`?"));
        }
        None
    }
}

const LINK_LOCAL_HELP: &str = "use an address that does not begin with fe80:, for example one from fd00::/8, added with `ip address add`";

/// Why no daemon can bind this address, or send to it, and what to write instead.
fn unusable(address: IpAddr) -> Option<(&'static str, &'static str)> {
    match address {
        IpAddr::V6(six) if six.is_unicast_link_local() => Some((
            "a link-local address needs an interface name, and those differ between nodes",
            LINK_LOCAL_HELP,
        )),
        IpAddr::V6(six) if six.to_ipv4_mapped().is_some() => {
            Some(("an IPv4-mapped IPv6 address", "write it as IPv4: the part after `::ffff:`"))
        }
        IpAddr::V4(four) if four.is_broadcast() || four.octets()[0] == 0 => {
            Some(("not the address of a machine", "write the address that `ip address` shows"))
        }
        _ => None,
    }
}
