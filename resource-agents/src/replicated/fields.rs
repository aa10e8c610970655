//! The lines `NAME: VALUE` in which MariaDB's client and Redis describe a server.

use crm_collections::SortedMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Fields(SortedMap<String, String>);

impl Fields {
    pub(crate) fn parse(text: &str) -> Fields {
        let pairs = text.lines().filter_map(|line| line.split_once(':'));
        Fields(pairs.map(|(name, value)| (name.trim().into(), value.trim().into())).collect())
    }

    /// Empty if the field is missing.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.text(name).parse().ok()
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        matches!(self.text(name), "1" | "ON")
    }
}
