//! The steps that commands share: preview, precheck, confirm, send a change and wait for it.
//!
//! Commands import steps. No step imports a command.

pub(crate) mod apply_preview;
pub(crate) mod apply_settings;
pub(crate) mod confirm;
pub(crate) mod drained;
pub(crate) mod drbd_review;
pub(crate) mod everywhere;
pub(crate) mod group_change;
pub(crate) mod group_progress;
pub(crate) mod history;
pub(crate) mod key_file;
mod outdated_edit;
pub(crate) mod precheck;
mod restart_progress;
pub(crate) mod revisions;
pub(crate) mod script_result;
pub(crate) mod setup_facts;
pub(crate) mod side_effects;
mod start_obstacle;
pub(crate) mod this_machine;
pub(crate) mod wait;
pub(crate) mod witness_store;
