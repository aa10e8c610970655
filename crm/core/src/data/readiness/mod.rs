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
