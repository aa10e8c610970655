//! Drawing for people. The text says everything; colours only help.

pub(crate) mod devices;
pub(crate) mod event;
mod groups;
pub(crate) mod links;
pub(crate) mod nagios;
pub(crate) mod needs;
pub(crate) mod plan;
pub(crate) mod problems;
pub(crate) mod repeats;
pub(crate) mod services;
pub(crate) mod status;
pub(crate) mod table;
pub(crate) mod tie_wait;
pub(crate) mod why;
pub(crate) mod why_not;
pub(crate) mod witness;
