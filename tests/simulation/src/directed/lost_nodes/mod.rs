//! Directed plans in which nodes are lost without a proof, and the others must continue.

pub(super) mod last_survivors;
pub(super) mod survivor;
pub(super) mod two_sides;
