//! Edits of the configuration.

pub(crate) mod config_change;
pub(crate) mod handovers;
pub(crate) mod last_ran;
pub(crate) mod probation;
pub(crate) mod renames;
pub(crate) mod similar_settings;
