//! Work in several steps.

pub(crate) mod groups_under_way;
pub(crate) mod reboot;
pub(crate) mod rolling_restart;
pub(crate) mod rollout;
