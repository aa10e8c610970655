//! The question whether another machine answers for the groups' addresses.

use crate::model::Group;
use crm_collections::SortedSet;
use crm_metadata::ClaimKind;

/// An address at which clients reach a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupAddress {
    pub address: String,
    /// The interface that its resource names.
    pub interface: Option<String>,
}

impl GroupAddress {
    pub fn all_of(group: &Group) -> impl Iterator<Item = GroupAddress> {
        group.resources.iter().flat_map(|resource| {
            let interface = resource.params.get("interface").or(resource.params.get("nic"));
            let addresses = resource.claimed(ClaimKind::Address);
            addresses.map(move |address| GroupAddress { address, interface: interface.cloned() })
        })
    }
}

/// What one round of probes has found.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum AddressFinding {
    /// No other machine answers. An address that only this machine holds does not count.
    Unanswered,
    /// Other machines answer for these addresses.
    Answered(SortedSet<String>),
    /// This machine reaches none of the addresses' networks, so silence means nothing.
    NoNetwork,
    /// None of these machines, which this node has known as its neighbours, answers. It may be in
    /// another network, so silence means nothing.
    UnknownNetwork(SortedSet<String>),
}
