//! Parses and interprets the output of DRBD's tools, and its configuration.
//!
//! Everything here is pure: text comes in, typed values go out. Nothing is run, opened or waited for.
//!
//! - [`state`] is the model that all outputs are parsed into: [`proc_drbd`] (0.7 to 8.4), and
//!   [`events`] with [`tracker`] (`drbdsetup events2`).
//! - [`eligibility`] says whether a node may become Primary, and why not.
//! - [`refusal`] turns exit codes and messages of the tools into reasons and hints.
//! - [`generation`] and [`split_brain`] recognise copies that have diverged.
//! - [`health`] says what each state means for clients and for a takeover, and [`peer_copies`] which copies are behind.
//! - [`conf`] reads `drbd.conf` and `.res` files, finds unsafe settings in them, and writes them.
//!
//! An unknown state is kept as unknown ([`state::Disk::Unknown`] and its siblings); it never allows a promotion.

// No panic on any input.
#![cfg_attr(not(test), warn(clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod conf;
pub mod eligibility;
pub mod events;
pub mod generation;
pub mod health;
pub mod peer_copies;
pub mod proc_drbd;
pub mod quorum;
pub mod refusal;
pub mod resync;
pub mod split_brain;
pub mod state;
pub mod tracker;
pub mod vocabulary;

mod fields;

pub use eligibility::{Eligibility, RecordWord};
pub use state::{DrbdState, Resource};

/// Output that could not be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, found {found:?}")]
pub struct Unreadable {
    /// A description of the expected text.
    pub expected: &'static str,
    /// The beginning of what was there.
    pub found: String,
}

impl Unreadable {
    pub(crate) fn new(expected: &'static str, found: &str) -> Unreadable {
        Unreadable { expected, found: clip(found) }
    }
}

/// The beginning of a text that came from outside, short enough for a message.
pub(crate) fn clip(text: &str) -> String {
    text.chars().take(LONGEST_WORD).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

const LONGEST_WORD: usize = 120;
