//! Directed plans about the starts, stops and moves of groups.

pub(super) mod optional_moves;
pub(super) mod other_copies;
pub(super) mod reports;
