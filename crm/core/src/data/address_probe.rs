//! The question whether another machine answers for the groups' addresses.

use crm_collections::SortedSet;

/// An address at which clients reach a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupAddress {
    pub address: String,
    /// The interface that its resource names.
    pub interface: Option<String>,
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
}
