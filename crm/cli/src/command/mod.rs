//! The commands. Each command or family of similar commands has a file, and so does code that only
//! one command uses. Code that several commands share is in `steps`. Only `change` calls other
//! commands.

pub(crate) mod agents;
pub(crate) mod alerts;
mod already_member;
pub(crate) mod apply;
mod apply_reminders;
mod apply_wait;
mod booting_target;
pub(crate) mod change;
pub(crate) mod check;
mod completion;
pub(crate) mod config;
mod confirm_dead;
mod confirm_power;
mod daemon_exit;
pub(crate) mod demo;
pub(crate) mod drbd;
pub(crate) mod events;
pub(crate) mod explain;
mod fence;
mod fence_drill;
pub(crate) mod generate;
pub(crate) mod import;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod keygen;
mod maintenance;
pub(crate) mod plan;
mod probation;
mod promote;
mod reboot;
pub(crate) mod rehearse;
pub(crate) mod report;
pub(crate) mod service;
mod standby;
pub(crate) mod status;
pub(crate) mod top;
pub(crate) mod web;
pub(crate) mod why;
pub(crate) mod witness;
