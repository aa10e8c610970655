//! The settings of the checks by which a standby finds out whether it could take over.

use crate::types::id::{GroupId, ResourceId};
use crate::types::time::Span;
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadinessConfig {
    /// How long a result counts.
    pub interval: Span,
    /// The files that must be equal on all nodes that may run a group.
    pub same_files: SortedMap<GroupId, Vec<String>>,
    /// The resources whose `validate` is not called.
    pub no_validate: SortedSet<(GroupId, ResourceId)>,
}

impl Default for ReadinessConfig {
    fn default() -> ReadinessConfig {
        ReadinessConfig {
            interval: Span::secs(60),
            same_files: SortedMap::new(),
            no_validate: SortedSet::new(),
        }
    }
}
