//! Sends one alert when a problem opens and one when it is over, and not from every node.
//!
//! The service runs on every node and follows the status and the history of the cluster. The
//! coordinator's node sends, and notes that in the history. So a later coordinator repeats nothing,
//! and resolves what its predecessor opened. Each attempt to deliver first asks what is true now.
//! It is a separate process, so a mail server that hangs cannot affect the daemon.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod alert;
mod conditions;
mod deliver;
mod delivery_test;
mod duty;
mod formats;
mod maintenance;
mod marks;
mod notices;
mod queue;
mod redelivery;
mod serve;
mod spool;
mod triggers;
mod truth;
mod variables;

pub use alert::{Alert, State};
pub use deliver::{Undelivered, deliver};
pub use delivery_test::test_delivery;
pub use serve::serve;
