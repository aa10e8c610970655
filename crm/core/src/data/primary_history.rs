//! R49: which node of an observed service was promoted last, and which primaries it has replaced.

use super::record::Record;
use crate::types::id::{NodeId, ServiceId};
use crm_collections::SortedMap;
use serde::{Deserialize, Serialize};

/// The role that placement sees in place of a stale node's claim to be the primary.
pub const STALE_PRIMARY: &str = "stale-primary";

/// An attribute of a role report: the server was a primary before it last stopped answering, or
/// before its daemon started, and has had no other role since.
pub const WAS_PRIMARY_ATTRIBUTE: &str = "was-primary";

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct PrimaryHistory {
    /// Nothing is known about a node that is missing here.
    pub nodes: SortedMap<NodeId, Standing>,
    /// Some node has reported a standby. Many programs of `observe` know only the primary.
    pub shows_standbys: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Standing {
    /// If it claims to be the primary next, it has been promoted.
    Standby,
    /// It was promoted last, or chosen by an operator.
    Primary,
    /// It has been replaced, but is still open and serves clients. It keeps the groups that run
    /// there, because the other promotion may be a mistake, and starts none.
    Outgoing,
    /// Its claim to be the primary does not count.
    Stale,
}

impl PrimaryHistory {
    pub(crate) fn of(&self, node: &NodeId) -> Option<Standing> {
        self.nodes.get(node).copied()
    }

    pub(crate) fn with(&self, standing: Standing) -> impl Iterator<Item = &NodeId> {
        self.nodes.iter().filter(move |(_, it)| **it == standing).map(|(node, _)| node)
    }

    /// Makes `node` the only primary that counts.
    pub(crate) fn choose(&mut self, node: &NodeId) {
        for standing in self.nodes.values_mut().filter(|it| **it != Standing::Standby) {
            *standing = Standing::Stale;
        }
        self.nodes.insert(node.clone(), Standing::Primary);
    }
}

impl Record {
    pub(crate) fn standing(&self, service: &ServiceId, node: &NodeId) -> Option<Standing> {
        self.primaries.get(service)?.of(node)
    }

    /// Whether another node has become the primary of the service after this one.
    pub(crate) fn is_replaced(&self, service: &ServiceId, node: &NodeId) -> bool {
        matches!(self.standing(service, node), Some(Standing::Outgoing | Standing::Stale))
    }
}
