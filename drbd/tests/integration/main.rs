//! The readers of DRBD's output and configuration, on recorded texts.

mod common;
mod conf;
mod conf_findings;
mod event_stream;
mod malformed_input;
mod proc_drbd;
mod recorded_states;
mod refusals;
mod split_brain;
mod states;
