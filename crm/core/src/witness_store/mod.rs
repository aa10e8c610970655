//! A witness whose state is one value in etcd or S3 (R31 in docs/rules.md).
//!
//! A node runs the witness's logic on that value itself (`voter`). It decides when it needs the
//! witness (`demand`), makes one request at a time (`requests`), and uses only the answers that follow
//! from a value which is known to be in the store (`answers`). The shell only carries out the requests
//! and seals the value.
//!
//! The witness stays in the table of peers, where it is never alive, because it sends no heartbeats.

mod answers;
mod client;
mod demand;
mod io;
mod requests;
mod status;
mod value;
mod voter;

pub(crate) use client::StoreClient;
pub(crate) use demand::Demand;
pub use io::{StoreAction, StoreAnswer, StoreFailure, StoreFault, StoreRequest, StoreVersion};
pub use value::StoreValue;
