//! Edits of the configuration: what they stop first, and whether they have worked.
//!
//! `config_change` runs once, in the record that has the new configuration. It keeps the old
//! definitions that may still run, and notes who waits for them (`order`, `handovers`).
//! `finished_edits` removes those entries as the owners report, and `probation` judges the result.
//!
//! This folder writes `retired`, `handovers`, `last_ran`, `probation` and `revisions` in the
//! record, and begins `rollouts`. For a renamed group, it also carries the other entries over.

mod changed_services;
mod config_change;
mod finished_edits;
mod handovers;
mod last_ran;
mod order;
mod probation;
mod renames;

pub(crate) use config_change::{carry_over, check_change};
pub(crate) use finished_edits::{drop_finished_edits, forget_what_ended};
pub(crate) use handovers::held_up;
pub(crate) use last_ran::reserve_resources;
pub(crate) use probation::{Delays, EditFailure, RevisionWatch};
pub(crate) use renames::pair_up;
