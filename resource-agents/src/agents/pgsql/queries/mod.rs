//! SQL queries to the local server. `session` is the interface for actions, `client` classifies
//! the answers, and `psql` keeps the connection.

pub(super) mod client;
pub(super) mod login_probe;
mod psql;
pub(super) mod server_state;
pub(super) mod session;
