//! The configuration that every server of a managed service gets.

use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// Unlike the parameters, these change without a restart: the agent gets them with each call, and
/// applies them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ServerSettings {
    /// `settings`, by their lower-case names. No value contains a line break.
    pub values: SortedMap<String, String>,
    /// The access rules; `None` if each node keeps its own.
    pub hba: Option<Vec<String>>,
}
