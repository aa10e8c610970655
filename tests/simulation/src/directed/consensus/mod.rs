//! Directed plans about elections, leases and the record.

pub(super) mod authority;
pub(super) mod clones;
pub(super) mod forks;
pub(super) mod lease_chain;
pub(super) mod sole_voter;
pub(super) mod witness_store;
