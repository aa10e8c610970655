//! Events: the changes that are worth one line in the log and in the cluster's history.
//!
//! Programs decide on [`Event::code`] and [`Event::data`]. [`Event::text`] is only for people.

mod catalog;
mod causes;

pub use catalog::{EventCode, EventData};
pub use causes::{
    FenceCause, GrantChange, LinkFault, MoveMotive, OperatorAction, RestartCount, SilenceFinding,
    StopProof, VoteLoss,
};

use crate::types::id::{GroupId, NodeId, ResourceId};
use crate::types::time::Span;
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;

/// One change, with its cause. A cluster in a steady state has no events (I10).
///
/// It is made from an [`EventData`], which determines all other fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub severity: Severity,
    /// A stable name such as `peer-lost`. Related variants of [`EventData`] may share one.
    pub kind: String,
    pub node: Option<NodeId>,
    pub group: Option<GroupId>,
    pub resource: Option<ResourceId>,
    pub text: String,
    /// How long the reported condition had lasted: the silence of a lost node, or the start of a
    /// group that now runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasted: Option<Span>,
    #[serde(default, deserialize_with = "known_data", skip_serializing_if = "is_other")]
    pub data: EventData,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Info,
    Warning,
    Error,
}

impl Event {
    /// A line of the log that is not an event of the cluster. Its kind is empty.
    #[must_use]
    pub fn plain(text: impl Into<String>) -> Event {
        Event { text: text.into(), ..EventData::Other.into() }
    }

    #[must_use]
    pub fn node(self, node: &NodeId) -> Event {
        Event { node: Some(node.clone()), ..self }
    }

    #[must_use]
    pub fn group(self, group: &GroupId) -> Event {
        Event { group: Some(group.clone()), ..self }
    }

    #[must_use]
    pub fn resource(self, resource: &ResourceId) -> Event {
        Event { resource: Some(resource.clone()), ..self }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind, self.text)
    }
}

fn is_other(data: &EventData) -> bool {
    matches!(data, EventData::Other)
}

/// An event of a later release may have data that this one cannot read. The rest of it is kept.
fn known_data<'de, D: Deserializer<'de>>(deserializer: D) -> Result<EventData, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Data {
        Known(EventData),
        Unknown(serde::de::IgnoredAny),
    }
    Ok(match Data::deserialize(deserializer)? {
        Data::Known(data) => data,
        Data::Unknown(_) => EventData::Other,
    })
}

/// Lists the names for a message.
pub(crate) fn list(nodes: &crm_collections::SortedSet<NodeId>) -> String {
    let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
    match names.as_slice() {
        [one] => format!("node {one}"),
        _ => format!("nodes {}", names.join(", ")),
    }
}
