//! Puts a new definition of a group into effect.

pub(super) mod fallback;
pub(super) mod progress;
mod reconfigure;
pub(super) mod validation;
mod withdrawal;
