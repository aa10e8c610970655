//! The test suite that runs on the simulator, [`crm_sim`]. The product contains none of it.
//!
//! A [`campaign`] runs many seeds of [`random_plan`]s on the layouts of the [`catalogue`].
//! [`directed`] plans cover the rules that random plans miss, the [`random_operator`] covers edits
//! and commands, and the [`search`] tries every placement of a few faults. [`broken_rules`] shows
//! that the checks of the promises can fail.

pub mod broken_rules;
pub mod campaign;
pub mod catalogue;
pub mod directed;
pub mod random_operator;
pub mod random_plan;
pub mod run;
pub mod scenario;
pub mod search;
