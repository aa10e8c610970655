//! Chooses and takes the next step of a group.

mod advance;
pub(super) mod change;
pub(super) mod group_order;
pub(super) mod next_step;
pub(super) mod planned_stop;
mod repeat_start;
pub(super) mod restarts;
