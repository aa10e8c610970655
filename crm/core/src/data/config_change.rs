//! What the record keeps while a change of the configuration is carried out.

use crate::model::Group;
use crate::types::id::{GroupId, NodeId};
use crm_collections::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The protocol version that knows these types, previews, and maintenance of single groups.
pub const CHANGES_MINOR: u8 = 5;

/// The attribute of a role that was found by an earlier definition of an observed service. Its value
/// says why the new definition fails, and is empty until that has been tried.
pub const OUTDATED_ATTRIBUTE: &str = "outdated";

/// A changed or removed service whose earlier definition some nodes still use (R35).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Rollout {
    /// The definition on each of those nodes, with the name that the service had.
    pub earlier: SortedMap<NodeId, Arc<Group>>,
    /// The health check has changed too, so it says nothing about those nodes.
    pub check_changed: bool,
    /// The managed service whose ledger this one gets once all its servers have stopped.
    pub renamed_from: Option<GroupId>,
}

/// Resources of one agent that an edit may have moved between groups (R34).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Handover {
    /// These groups may still run such a resource, although they no longer have it.
    pub from: SortedSet<GroupId>,
    /// These have gained one, and start nothing until then.
    pub to: SortedSet<GroupId>,
}
