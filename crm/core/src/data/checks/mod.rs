//! Health checks. The core decides which checks run and what their verdicts mean. The shell repeats
//! the probes, and reports only when a verdict changes.
//!
//! The checks of resources belong to the executor (`execution/checks/health_check.rs`).

mod health;

mod rise_and_fall;

pub use health::{CheckFailure, CheckFault, Health};
pub use rise_and_fall::{LastProbe, RiseAndFall};

use crate::model::Check;
use crate::types::id::{CheckId, GroupId, ResourceId, ServiceId};
use std::sync::Arc;

/// Identifies a check from its [`crate::Output::StartCheck`] to its [`crate::Output::StopCheck`],
/// so that a late verdict on an earlier start or definition is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CheckRun(pub u64);

/// What is checked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CheckSubject {
    /// An entry of `checks`.
    Named(CheckId),
    /// An observed service.
    Service(ServiceId),
    Resource {
        group: GroupId,
        resource: ResourceId,
    },
}

/// A check for the shell to repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckOrder {
    pub run: CheckRun,
    pub subject: CheckSubject,
    pub check: Arc<Check>,
    /// A start waits for the first success. Until then probes follow each other quickly, and each
    /// result is a verdict.
    pub starting: bool,
}
