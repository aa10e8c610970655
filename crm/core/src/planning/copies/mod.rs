//! Copies of replicated data.

pub(crate) mod complete_copies;
pub(crate) mod early_takeover;
pub(crate) mod guards;
pub(crate) mod hung_disks;
pub(crate) mod last_good_copy;
pub(crate) mod rolled_back_copies;
pub(crate) mod second_copies;
pub(crate) mod shutdown_wait;
pub(crate) mod stale_copies;
