//! `crm verify`: runs the real core under every fault that a configuration can meet, and reports
//! the effect on its groups.
//!
//! [`Subject`] is the configuration, [`single_faults::single`] lists its faults, [`try_once`] runs
//! one or two of them from a seed, [`verify`] runs all and summarises, and [`replay`] and
//! [`simulate`] return the timeline of one run. The deliberately broken rules of the simulator are
//! never used here.

mod agent_times;
mod case;
mod cluster_under_test;
mod fault;
mod inject;
mod outage_limits;
mod outage_tracker;
mod render;
mod report;
pub mod single_faults;
mod timeline;
mod token;
mod trial;
mod verify;

pub use agent_times::assumed;
pub(crate) use agent_times::is_event_driven;
pub use case::Case;
pub use cluster_under_test::Subject;
pub use fault::{Assumption, Fault};
pub use outage_limits::{Excess, OutageLimit, outage_limits, unknown_fault};
pub use render::draw;
pub use report::{Report, Row, Tally, Worst};
#[cfg(test)]
pub(crate) use timeline::decisions;
pub use timeline::{Moment, replay, simulate};
pub use token::Token;
pub use trial::{End, GroupOutcome, Trial, try_once};
pub use verify::{Order, Progress, verify};
