//! Reads what a child prints, removes secrets from it, and turns an agent's reports into events.

pub(super) mod fd3_reader;
pub(super) mod hook_output;
pub(super) mod output_tail;
pub(super) mod progress_events;
pub(super) mod redact;
