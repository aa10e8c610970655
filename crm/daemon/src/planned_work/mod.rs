//! The daemon's part in planned moves and in `crm reboot`. All of it runs on the process thread.

pub(crate) mod held_addresses;
pub(crate) mod move_steps;
mod open_requests;
pub(crate) mod reboot_commands;
