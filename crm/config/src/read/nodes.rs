//! `nodes`: the machines and their links.

use super::Reader;
use super::section::Section;
use crate::keys::{node, top};
use crate::yaml_tree::{Entry, Value};
use crm_core::model::NodeSpec;
use crm_core::types::id::NodeId;

/// Nodes beyond this number do not vote by default: a bigger quorum is slower, not safer.
pub(crate) const VOTERS_BY_DEFAULT_MAX: usize = 7;

impl Reader<'_> {
    pub(super) fn nodes(&mut self, top: &Section<'_>) -> Vec<NodeSpec> {
        let example = "nodes: {alpha: {links: [192.0.2.1]}, beta: {links: [192.0.2.2]}}";
        let Some(entry) = top.required(top::NODES, example, self) else { return Vec::new() };
        let Some(section) = Section::open(&entry.value, "`nodes`".to_owned(), self) else {
            return Vec::new();
        };
        section
            .entries
            .iter()
            .enumerate()
            .filter_map(|(index, entry)| self.node(entry, index < VOTERS_BY_DEFAULT_MAX))
            .collect()
    }

    fn node(&mut self, entry: &Entry, votes_by_default: bool) -> Option<NodeSpec> {
        let path = format!("nodes/{}", entry.key);
        self.places.note(path.as_str(), &entry.key_at);
        self.valid_name(&entry.key, &entry.key_at, "a node");
        let section = Section::open(&entry.value, format!("node `{}`", entry.key), self)?
            .allow(node::ALL, self);
        Some(NodeSpec {
            id: NodeId::new(&entry.key),
            links: self.links(&section, &path),
            voter: self.given(&section, node::VOTER).unwrap_or(votes_by_default),
            watchdog: section
                .entry(node::WATCHDOG)
                .and_then(|entry| self.watchdog_device(entry, &path)),
        })
    }

    fn links(&mut self, section: &Section<'_>, path: &str) -> Vec<String> {
        let Some(entry) = section.required(node::LINKS, "links: [192.0.2.1, 198.51.100.1]", self)
        else {
            return Vec::new();
        };
        if let Some(count) = self.refuse_list_without_brackets(entry) {
            // Placeholders, as for an invalid address below.
            return vec![String::new(); count];
        }
        let items = match &entry.value.value {
            Value::List(items) => items.as_slice(),
            Value::Scalar(_) => std::slice::from_ref(&entry.value),
            _ => {
                self.wrong(&entry.value, "`links`", "a list of addresses, one for each network");
                return Vec::new();
            }
        };
        self.places.note(format!("{path}/links"), &entry.key_at);
        let mut links = Vec::new();
        for item in items {
            self.places.note(format!("{path}/links/{}", links.len()), &item.at);
            // Keep a placeholder for an invalid address, so that the other links keep their index.
            links.push(self.address(item, "this link").unwrap_or_default());
        }
        links
    }

    fn watchdog_device(&mut self, entry: &Entry, path: &str) -> Option<String> {
        let expected = "the path of a watchdog device, such as `/dev/watchdog`";
        let device = self.text(&entry.value, "`watchdog`", expected)?;
        if !device.starts_with("/dev/") {
            self.wrong(&entry.value, "`watchdog`", expected);
            return None;
        }
        self.places.note(format!("{path}/watchdog"), &entry.value.at);
        Some(device.to_owned())
    }
}
