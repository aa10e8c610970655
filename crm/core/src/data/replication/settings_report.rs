//! A node's report about the settings of its running server.

use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsReport {
    /// Settings whose new values need a restart.
    pub pending_restart: SortedSet<String>,
    /// Those of them that are lowered limits. The primary has to get them before its standbys.
    pub lowered: SortedSet<String>,
    /// Those lowered limits that this standby cannot get yet, even by a restart.
    pub held: SortedSet<String>,
    /// Settings of the service that have another value on this node, each with the place that sets
    /// it.
    pub overridden: SortedMap<String, String>,
    /// Why a part of the service's settings or access rules is not in force.
    pub fault: Option<String>,
    /// The other settings that do not have their default and should be the same on all nodes. A
    /// text is replaced by a checksum.
    pub values: SortedMap<String, String>,
}

impl SettingsReport {
    /// Reads the attributes of a `status`; `None` if the agent has not checked the settings.
    pub(crate) fn read(attributes: &SortedMap<String, String>) -> Option<SettingsReport> {
        attributes.get("settings")?;
        let text = |name: &str| attributes.get(name).map_or("", String::as_str);
        let names = |name: &str| text(name).split_whitespace().map(str::to_owned).collect();
        let values = attributes.iter().filter(|(name, _)| name.starts_with("values_"));
        Some(SettingsReport {
            pending_restart: names("pending_restart"),
            lowered: names("lowered"),
            held: names("held"),
            overridden: pairs(text("overridden")).collect(),
            fault: attributes.get("settings_fault").cloned(),
            values: values.flat_map(|(_, text)| pairs(text)).collect(),
        })
    }
}

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = text.split_whitespace().filter_map(|word| word.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned()))
}
