//! `readiness`, and the `same_files` of each group.

use super::Reader;
use super::section::Section;
use crate::keys::{group, readiness, top};
use crate::yaml_tree::{Entry, Tree, Value};
use crm_core::model::{Group, ReadinessConfig};
use crm_core::types::id::GroupId;

impl Reader<'_> {
    pub(super) fn readiness(&mut self, top: &Section<'_>, groups: &[Group]) -> ReadinessConfig {
        let mut config = ReadinessConfig::default();
        for group in top.entry(top::GROUPS).map(|it| it.value.entries()).unwrap_or_default() {
            if let Some(entry) = group.value.entries().iter().find(|it| it.key == group::SAME_FILES)
            {
                config.same_files.insert(GroupId::new(&group.key), self.same_files(entry));
            }
        }

        let section = top
            .entry(top::READINESS)
            .and_then(|entry| Section::open(&entry.value, "`readiness`".to_owned(), self));
        let Some(section) = section.map(|section| section.allow(readiness::ALL, self)) else {
            return config;
        };
        config.interval = self.value(&section, readiness::INTERVAL);

        for item in section.entry(readiness::NO_VALIDATE).map(items).unwrap_or_default() {
            const EXPECTED: &str = "GROUP/RESOURCE, with the names that `crm why GROUP` shows";
            let Some(text) = self.text(item, "`no_validate`", EXPECTED) else { continue };
            let found = text.split_once('/').and_then(|(group, resource)| {
                let group = groups.iter().find(|it| it.id.as_str() == group)?;
                let resource = group.resources.iter().find(|it| it.id.as_str() == resource)?;
                Some((group.id.clone(), resource.id.clone()))
            });
            match found {
                Some(name) => _ = config.no_validate.insert(name),
                None => self.wrong(item, "`no_validate`", EXPECTED),
            }
        }
        config
    }

    fn same_files(&mut self, entry: &Entry) -> Vec<String> {
        const EXPECTED: &str = "the absolute path of a file or directory, without a final /";
        let mut files = Vec::new();
        for item in items(entry) {
            match self.text(item, "`same_files`", EXPECTED) {
                Some(path) if path.starts_with('/') && !path.ends_with('/') => {
                    files.push(path.to_owned());
                }
                Some(_) => self.wrong(item, "`same_files`", EXPECTED),
                None => {}
            }
        }
        files
    }
}

/// A list, or a single value as a list of one.
fn items(entry: &Entry) -> &[Tree] {
    match &entry.value.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(&entry.value),
    }
}
