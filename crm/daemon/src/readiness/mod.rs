//! Carries out the core's checks of whether a standby could take over (I11), on the process thread.

mod absent_parts;
mod changed_address;
mod file_digests;
mod group;
pub(crate) mod machine;
mod mounted_disk;
mod named_paths;
pub(crate) mod orders;

use crm_core::data::readiness::{Findings, ReadinessOrder};

/// A readiness check has ended.
#[derive(Debug)]
pub(crate) struct ReadinessChecked {
    pub(crate) order: Box<ReadinessOrder>,
    /// `None` if the check gave way to a start or a stop, or could not begin.
    pub(crate) findings: Option<Findings>,
}
