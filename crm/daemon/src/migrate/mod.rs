//! The only code that knows what older releases have stored, and which of them are too old to run
//! beside this one. `tests/stored` has a state directory of each release.

pub(crate) mod floor;
pub(crate) mod history;
pub(crate) mod state;
