//! The readiness checks that the shell makes, and their results (I11).

mod order;
mod report;

pub use order::{AbsentParts, Findings, ReadinessInput, ReadinessOrder, ResourceOrder, Subject};
pub(crate) use order::{compared_files, service_commands};
pub use report::{
    FileState, GroupFindings, LinkFinding, NodeFindings, Readiness, ReadinessFault,
    ReadinessReport, WatchdogFault,
};

/// By path.
pub type FileDigests = crm_collections::SortedMap<String, FileState>;

/// For each group and volume, the users who own its data, as `NAME=UID` words.
pub type DataOwners = crm_collections::SortedMap<crate::types::id::GroupId, VolumeOwners>;
pub type VolumeOwners = crm_collections::SortedMap<crate::types::id::ResourceId, String>;
