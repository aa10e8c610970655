//! Managed services: the cluster decides which node is the primary of a replicated database.
//!
//! The role of the primary is a group with the service's name. So one node holds it, and it moves
//! only after a reported stop or a proved death, by the same rules as every group. This module adds
//! what a database needs besides:
//!
//! - `primary_candidates`: which node may be granted the role.
//! - `sync_standby`: which standby is in sync.
//! - `replica_controller`: the calls of the agent on one node. It also runs the standby, which
//!   needs no grant.
//! - `standby_tracker`: the primary's view of its standbys.

pub(crate) mod primary_candidates;
pub(crate) mod replica_controller;
mod standby_tracker;
pub(crate) mod sync_standby;
