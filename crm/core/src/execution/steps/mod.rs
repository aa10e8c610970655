//! Chooses and takes the next step of a group.
//!
//! `change` decides how the group must change, and `next_step` turns that into one step.
//! `group_order` and `planned_stop` may delay the step. `advance` carries it out.

mod advance;
pub(super) mod change;
pub(super) mod group_order;
pub(super) mod next_step;
pub(super) mod planned_stop;
mod repeat_start;
pub(super) mod restarts;
