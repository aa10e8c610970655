//! The readiness checks that the shell makes, and their results (I11).

mod order;
mod precheck;
mod report;
mod resource_order;

pub use order::{Findings, ReadinessInput, ReadinessOrder, Subject};
pub(crate) use order::{service_commands, validate_commands};
pub use precheck::{Precheck, PrecheckAnswer, PrecheckFindings, PrecheckTask, precheck_limit};
pub use report::{
    FileState, GroupFindings, LinkFinding, NodeFindings, Readiness, ReadinessFault,
    ReadinessReport, SetupFault, WatchdogFault,
};
pub use resource_order::{AbsentParts, ResourceOrder};
pub(crate) use resource_order::{compared_files, is_on_volume, resource_orders};

/// By path.
pub type FileDigests = crm_collections::SortedMap<String, FileState>;

/// For each group and volume, the users who own its data, as `NAME=UID` words.
pub type DataOwners = crm_collections::SortedMap<crate::types::id::GroupId, VolumeOwners>;
pub type VolumeOwners = crm_collections::SortedMap<crate::types::id::ResourceId, String>;
