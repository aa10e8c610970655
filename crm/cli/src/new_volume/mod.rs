//! The steps of `crm drbd create` that run on each node.
//!
//! The filesystem is made on the first node's disk before DRBD knows that disk, and DRBD then
//! copies every block. So no write ever waits for a peer, and both copies end up equal.

mod file;
mod file_location;
pub(crate) mod filesystem;
pub(crate) mod handler_timeout;
mod inspect;
pub(crate) mod progress;
pub(crate) mod remote;
mod steps;

pub(crate) use inspect::{Contents, Inspection, Wish};
pub(crate) use steps::{Step, drbdadm};
