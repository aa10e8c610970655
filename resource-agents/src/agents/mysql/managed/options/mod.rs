//! The server's options: how they are read, which the agent sets, and what follows from them.

pub(super) mod engine_files;
pub(super) mod filters;
pub(super) mod required_options;
pub(super) mod server_options;
