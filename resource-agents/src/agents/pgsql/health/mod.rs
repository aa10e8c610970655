//! The checks that `status` makes on a running server, beyond its answer to a query.

pub(super) mod cancelled_waits;
pub(super) mod client_addresses;
pub(super) mod commit_waits;
pub(super) mod disk_health;
pub(super) mod failed_login;
pub(super) mod read_only;
pub(super) mod slot_space;
