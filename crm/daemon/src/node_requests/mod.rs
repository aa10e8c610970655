//! Requests between nodes: for `crm report`, `crm drbd create`, copies of databases and the
//! search for earlier configurations.
//!
//! `crm` fetches each node's part chunk by chunk, and asks again for what is lost. Its daemon
//! passes each question on over the links, outside the core, so no quorum is needed. One chunk per
//! client is under way at a time, and a thread prepares the answers; the event loop only carries
//! the datagrams and refuses replayed questions.

mod copy_source;
pub(crate) mod message;
pub(crate) mod replay_filter;
mod volume_step;
pub(crate) mod worker;

pub use volume_step::VOLUME_STEP_PROGRAM;
