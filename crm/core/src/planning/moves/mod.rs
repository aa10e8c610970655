//! Grants and moves.

pub(crate) mod adoption;
pub(crate) mod evidence;
pub(crate) mod failback;
pub(crate) mod given_up_moves;
pub(crate) mod grants;
pub(crate) mod move_checks;
pub(crate) mod placement_input;
pub(crate) mod planned_moves;
pub(crate) mod stop_proof;
