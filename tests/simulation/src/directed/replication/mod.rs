//! Directed plans about replicated data: DRBD and managed databases.

pub(super) mod early_takeover;
pub(super) mod holders;
pub(super) mod promotions;
pub(super) mod stale_marks;
